import type { EngineNode } from '@holdfast/domain';
import { MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { startForeignMysql } from '../../support/foreign-mysql.js';
import { mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { migrationContract } from './migration.contract.js';
import { specificsOfMigration } from './migration-mysql.specifics.js';

// HOLDFAST_TEST_ENGINES is mariadb or mysql.
const software = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'mariadb') as 'mariadb' | 'mysql';
const version = software === 'mariadb' ? '10.11' : '9.7';
const { migrator } = new MysqlEngine(software === 'mariadb' ? MARIADB : MYSQL);

const makeHarness = async () => {
  const [local, foreign] = await Promise.all([localHarness(), startForeignMysql({ engine: software, version })]);
  const nodes = mysqlHarness(software, version, (name, port) => local.provider.create(request([port], name)), () => local.destroy());
  return { nodes, migrator, foreign, shopOn: (node: EngineNode) => ({ ...foreign.shop, host: node.machine.address, port: node.port }) };
};

migrationContract(software, makeHarness);
specificsOfMigration(software, makeHarness);

// What a source of MariaDB or MySQL can hold and send. HOLDFAST_TEST_ENGINES is mariadb or mysql.
import { MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { startForeignMysql } from '../../support/foreign-mysql.js';
import { mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { handOverSteps, newJob } from './migration.contract.js';
import { carriedAccounts, carriedContents, namedDifferences } from './migration-mysql.contents.js';
import { replicatedEvents } from './migration-mysql.events.js';
import { type Scene, TEST_MS } from './migration-mysql.scene.js';

const software = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'mariadb') as 'mariadb' | 'mysql';
const isMariadb = software === 'mariadb';
const version = isMariadb ? '10.11' : '9.7';
const scene = { isMariadb, migrator: new MysqlEngine(isMariadb ? MARIADB : MYSQL).migrator } as unknown as Scene;
let destroy: () => Promise<unknown>;

beforeAll(async () => {
  const [local, foreign] = await Promise.all([localHarness(), startForeignMysql({ engine: software, version })]);
  const nodes = mysqlHarness(
    software,
    version,
    (name, port) => local.provider.create(request([port], name)),
    () => local.destroy(),
  );
  destroy = () => Promise.all([nodes.destroy(), foreign.destroy()]);
  const job = await newJob({ nodes, foreign, migrator: scene.migrator, shopOn: () => foreign.shop }, 'all', 0);
  Object.assign(scene, { foreign, job: { ...job, source: { ...job.source, databases: ['shop'] } } });
}, TEST_MS);
afterAll(() => destroy(), TEST_MS);

describe(`the validation of a source of ${software}`, () => namedDifferences(scene));
describe('the copy', () => carriedContents(scene));
describe('the copy of accounts', () => carriedAccounts(scene));
describe('replication into the cluster', () => replicatedEvents(scene, 'source'));
describe('replication back to the source', () => {
  beforeAll(async () => {
    for (const step of handOverSteps(scene.migrator, scene.job, 'source')) await step();
  }, TEST_MS);
  replicatedEvents(scene, 'target');
});

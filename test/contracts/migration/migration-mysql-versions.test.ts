// A migration from MySQL 8.4, which does not log the rows that a foreign key cascades to, into 9.7, which does.
import { MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { startForeignMysql } from '../../support/foreign-mysql.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { ask, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { handOverSteps, newJob } from './migration.contract.js';
import { runOn, type Scene, TEST_MS } from './migration-mysql.scene.js';

const { migrator } = new MysqlEngine(MYSQL);
let scene: Scene;
let destroy: () => Promise<unknown>;

beforeAll(async () => {
  const [local, foreign] = await Promise.all([localHarness(), startForeignMysql({ engine: 'mysql', version: '8.4' })]);
  const nodes = mysqlHarness('mysql', '9.7', (name, port) => local.provider.create(request([port], name)), local.destroy);
  destroy = () => Promise.all([nodes.destroy(), foreign.destroy()]);
  await foreign.sql(
    'USE shop',
    'CREATE TABLE parent (id INT PRIMARY KEY)',
    'CREATE TABLE child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE)',
    'CREATE TABLE note (id INT PRIMARY KEY, child INT, FOREIGN KEY (child) REFERENCES child (id) ON DELETE SET NULL ON UPDATE CASCADE)',
    'INSERT INTO parent VALUES (1), (2), (3), (4), (5), (6), (7), (8)',
    // Statements then begin with a parent that has no child.
    'INSERT INTO child VALUES (2), (4), (7), (8)',
    'INSERT INTO note SELECT id, id FROM child',
  );
  const job = await newJob({ nodes, foreign, migrator, shopOn: () => foreign.shop }, 'newer', 1);
  scene = { isMariadb: false, migrator, foreign, job: { ...job, source: { ...job.source, databases: ['shop'] } } };
  await migrator.copy(scene.job, () => undefined);
}, TEST_MS);
afterAll(() => destroy(), TEST_MS);

it.each(['source', 'target'] as const)(
  'replicates the cascades of the %s, and hands over from it',
  async (writer) => {
    await runOn(
      scene,
      writer,
      'USE shop',
      'UPDATE parent SET id = id + 10',
      'DELETE FROM parent ORDER BY id LIMIT 2',
      'REPLACE INTO parent SELECT MAX(id) FROM parent',
    );
    for (const step of handOverSteps(migrator, scene.job, writer)) await step();
    for (const listing of ['parent', 'child', 'note'].map((table) => `SELECT * FROM shop.${table} ORDER BY id`)) {
      const rows = await scene.foreign.sql(listing);
      for (const node of [scene.job.target, ...scene.job.replicas])
        await holdsSoon(async () => expect([node.name, await ask(node, listing)]).toEqual([node.name, rows]));
    }
  },
  TEST_MS,
);

it(
  'stops counting differences, but still finds the rows that a source has lost',
  async () => {
    const fill = (value: number, rows: number) => [
      'SET sql_log_bin = 0, cte_max_recursion_depth = 100000',
      'CREATE TABLE shop.stale (id INT PRIMARY KEY, value INT)',
      `INSERT INTO shop.stale WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < ${rows})
      SELECT id, ${value} * (id < 30000) FROM ids`,
    ];
    await runOn(scene, 'source', ...fill(1, 40_000));
    await runOn(scene, 'target', ...fill(2, 40_001));
    const { differences } = await migrator.compare({ ...scene.job, method: 'offline' }, 'source', () => undefined);
    expect(differences).toContainEqual({
      table: 'shop.stale',
      problem: 'At least 20001 rows differ.',
      keys: expect.arrayContaining([{ key: '40001', is: 'extra' }]),
    });
  },
  TEST_MS,
);

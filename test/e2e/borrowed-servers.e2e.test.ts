import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { readBackups } from '@holdfast/domain';
import { BorrowingScene } from '../support/borrowing-scene.js';
import { UPGRADE_LIMIT_MS, UPGRADE_VERSIONS } from '../support/major-upgrade-scene.js';
import { TestStack } from '../support/test-stack.js';
import { stopWriters } from '../support/write-through-endpoint.js';

/** One engine, such as `mariadb`, or its group: `mariadb-group`. */
const [ENGINE = '', GROUP] = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'valkey').split('-');
const [OLD = '', NEW = ''] = UPGRADE_VERSIONS[ENGINE] ?? [];
const NAME = `borrow-${ENGINE}`;
jest.setTimeout(UPGRADE_LIMIT_MS);

let stack: TestStack;
let scene: BorrowingScene;

beforeAll(async () => {
  stack = await TestStack.start();
  scene = new BorrowingScene(stack, NAME, NEW);
  const shape =
    GROUP === undefined ? { mode: 'primary-replica', replication: 'sync' } : { mode: 'multi-primary', ...(ENGINE === 'mysql' && { version: '9.7' }) };
  const input = { name: NAME, engine: ENGINE, version: OLD, nodes: 3, provider: 'local', ...shape, preview: true, supportLevel: 3 };
  await scene.succeeded(await stack.api.accepted('POST', '/clusters', input));
});
afterAll(async () => {
  await stopWriters();
  await stack?.stop();
});

if (GROUP === undefined) it('upgrades on borrowed servers, rolls back and finishes, and loses no write', () => scene.upgradesAndRollsBack());

it('restores on borrowed servers, reverts and accepts, and backs up as a cluster of three meanwhile', async () => {
  await scene.succeeded(await scene.beginRestore('', await scene.backUp({ kind: 'local' })));
  await scene.revertsAndAccepts();
  const { id, mode } = await scene.cluster();
  const { backups } = await readBackups(stack.store, id);
  expect(backups.length).toBeGreaterThan(1);
  for (const { shape } of backups) expect(shape).toMatchObject({ mode, nodes: 3 });
});

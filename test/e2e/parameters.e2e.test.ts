// What `clusters show` lists is in force on every node, or is shown as pending; and every change can be taken back.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { replicasOf } from '@holdfast/domain';
import { run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, serversSayWhatFactsSay } from '../support/truth.js';

const LIMIT_MS = 600_000;
let stack: TestStack;

beforeAll(async () => void (stack = await TestStack.start()), LIMIT_MS);
afterAll(() => stack.stop(), LIMIT_MS);

describe('PostgreSQL', () => {
  const NAME = 'tuned';
  const configure = (options: string): Promise<string> => run(stack, `clusters configure ${NAME} ${options} --wait`);
  /** The primary's answer first. */
  const onEach = async (expression: string): Promise<string[]> => {
    const cluster = await readCluster(stack, NAME);
    const nodes = [...cluster.nodes.filter(({ role }) => role === 'primary'), ...replicasOf(cluster)];
    const answers = await Promise.all(nodes.map((node) => onNode(stack, cluster, node, (client) => client.query(`select (${expression})::text as value`))));
    return answers.map(({ rows }) => (rows[0] as { value: string }).value);
  };
  const setting = (name: string): Promise<string[]> => onEach(`current_setting('${name}')`);
  const expectPending = (expected: readonly string[]): Promise<void> =>
    holdsSoon(async () => {
      const nodes = (await stack.api.get(`/clusters/${NAME}`)).body['nodes'] as unknown as { role: string; health?: { pendingRestart?: string[] } }[];
      expect(nodes.flatMap(({ role, health }) => health?.pendingRestart?.map((name) => `${role} ${name}`) ?? [])).toEqual(expected);
    });

  beforeAll(() => stack.deploy(NAME, { engine: 'postgresql', version: undefined, supportLevel: 2, nodes: 2 }), LIMIT_MS);

  it(
    'shows a pending restart, and restarts nothing for a later change that needs only a reload',
    async () => {
      expect(await configure('--set max_connections=400')).toMatch(/primary: max_connections/);
      expect(await setting('max_connections')).toEqual(['200', '400']);
      const started = await onEach('pg_postmaster_start_time()');
      await configure('--set work_mem=16mb');
      expect([await setting('work_mem'), await onEach('pg_postmaster_start_time()')]).toEqual([['16MB', '16MB'], started]);
      await expectPending(['primary max_connections']);
      expect(await run(stack, `clusters show ${NAME}`)).toMatch(/Not applied +max_connections on tuned-\d/);
    },
    LIMIT_MS,
  );

  it(
    'ends the pending restart by a switchover, and lowers the limit again without a failover',
    async () => {
      const [replica] = replicasOf(await readCluster(stack, NAME));
      await run(stack, `nodes promote ${replica?.name} --confirm ${replica?.name} --wait`);
      expect(await setting('max_connections')).toEqual(['400', '400']);
      await expectPending([]);
      await configure('--set max_connections=100');
      expect(await setting('max_connections')).toEqual(['100', '100']);
      expect((await readCluster(stack, NAME)).nodes.find(({ role }) => role === 'primary')?.id).toBe(replica?.id);
      await serversSayWhatFactsSay(stack, NAME);
    },
    LIMIT_MS,
  );

  it(
    'puts a value in force on every node with one switchover',
    async () => {
      const [replica] = replicasOf(await readCluster(stack, NAME));
      await configure('--set max_locks_per_transaction=512 --switchover');
      expect(await setting('max_locks_per_transaction')).toEqual(['512', '512']);
      // With nothing pending, it does not switch back.
      await configure('--switchover');
      expect((await readCluster(stack, NAME)).nodes.find(({ role }) => role === 'primary')?.id).toBe(replica?.id);
      await serversSayWhatFactsSay(stack, NAME);
    },
    LIMIT_MS,
  );

  it(
    'restarts the primary on request, and has raised and lowered values in force after an undeletion',
    async () => {
      const expectInForce = async (): Promise<void> => {
        expect(await onEach("current_setting('max_connections') || ' ' || current_setting('max_prepared_transactions')")).toEqual(['100 10', '100 10']);
        await expectPending([]);
      };
      await configure('--set max_prepared_transactions=10 --restart');
      await expectInForce();
      await run(stack, `backups configure ${NAME} local`);
      await run(stack, `backups schedule ${NAME} local --every never`);
      await holdsSoon(async () => void (await run(stack, `clusters delete ${NAME} --confirm ${NAME} --wait`)), LIMIT_MS / 2);
      await run(stack, `clusters undelete ${NAME} --wait`);
      await expectInForce();
    },
    LIMIT_MS,
  );
});

// HOLDFAST_TEST_ENGINES: engines with commas, such as `postgresql`, `mariadb-group` or `valkey-sharded`.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { clusterStream, operationStream } from '@holdfast/domain';
import { provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { UPGRADE_LIMIT_MS, UPGRADE_VERSIONS, UpgradeScene } from '../support/major-upgrade-scene.js';
import { queryOnce } from '../support/pooled-clients.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster, readClusterById } from '../support/truth.js';

jest.setTimeout(UPGRADE_LIMIT_MS);

const SHAPES: Readonly<Record<string, object>> = {
  group: { mode: 'multi-primary', nodes: 3 },
  sharded: { mode: 'sharded', nodes: 3, shards: 3, replicasPerShard: 0 },
};
let stack: TestStack;

beforeAll(async () => {
  stack = await TestStack.start();
});
afterAll(() => stack.stop());

describe.each((process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split(','))('a rehearsal of %s', (chosen) => {
  const [engine = '', mode = ''] = chosen.split('-');
  const [from = '', version = ''] = UPGRADE_VERSIONS[engine] ?? [];
  const name = `tried-${chosen}`;
  const path = `/clusters/${name}/upgrade/rehearsal`;
  let backup: string;
  const sql = async (text: string): Promise<unknown> => queryOnce(clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body), text);
  const sourceFacts = async (): Promise<string[]> => (await stack.store.readStream(clusterStream((await readCluster(stack, name)).id))).map(({ type }) => type);

  /** Returns the report, once nothing is left of the copy. */
  const rehearse = async (input: object = {}): Promise<unknown> => {
    const { body } = await stack.api.post(path, { version, backup, ...input });
    expect(body).toHaveProperty('operation');
    const [id, copyId] = [String(body['operation']['id']), String(body['operation']['cluster']['id'])];
    expect((await readCluster(stack, name)).busyWith).toBeUndefined();
    await new UpgradeScene(stack, name, version).ended(id);
    expect(await leftovers(stack, copyId)).toEqual({ processes: [], directories: [] });
    expect((await readClusterById(stack, copyId)).status).toBe('deleted');
    expect(JSON.stringify(await stack.store.readStream(operationStream(id)))).not.toContain('checkpoints_timed');
    const { state, failure } = (await stack.api.get(path)).body;
    return { state, failure };
  };

  beforeAll(async () => {
    await stack.deploy(name, { engine, version: from, mode: 'single', nodes: 1, preview: true, supportLevel: 3, allow: ['127.0.0.0/8'], ...SHAPES[mode] });
    if (engine === 'postgresql') {
      await run(stack, `clusters configure ${name} --set work_mem=9MB --wait`);
      await sql('create table orders (id int primary key); select checkpoints_timed from pg_stat_bgwriter; select * from orders a join orders b using (id)');
    }
    await run(stack, `backups configure ${name} local`);
    backup = String((await provenBackups(stack, name, 1)).items[0]?.id);
  });

  it('refuses the present version, and has no report yet', async () => {
    expect((await stack.cli('clusters', 'upgrade', name, '--rehearse', '--version', from)).stderr).toContain('already runs');
    expect((await stack.api.get(path)).body).toMatchObject({ code: 'no-rehearsal' });
  });

  it('upgrades a copy, reports on it, and records nothing in the cluster', async () => {
    const before = await sourceFacts();
    expect(await rehearse()).toEqual({ state: 'succeeded' });
    expect(await sourceFacts()).toEqual(before);
    const report = await run(stack, `clusters rehearsal ${name}`);
    expect(report).toContain(mode in SHAPES ? 'start-new-version' : 'open-after-switch');
    if (engine === 'postgresql') expect(report).toMatch(/roll-back[^]*invalid: [^]*"checkpoints_timed" does not exist[^]*changed: [^]*before .*Join/);
  });

  if (chosen === 'postgresql') {
    it('reports what would fail', async () => {
      await sql('create table keyless (id int)');
      await run(stack, `backups create ${name} --wait`);
      backup = String((await provenBackups(stack, name, 2)).items.find(({ id }) => id !== backup)?.id);
      expect(await rehearse()).toMatchObject({ state: 'failed', failure: { phase: 'check', message: expect.stringContaining('public.keyless') } });
    });
  }

  if (!(mode in SHAPES)) {
    it('measures the pause that the offline plan quotes', async () => {
      expect(await rehearse({ offline: true })).toEqual({ state: 'succeeded' });
      expect((await readCluster(stack, name)).measuredUpgrade?.durationMs).toBeGreaterThan(0);
      expect(await run(stack, `clusters upgrade ${name} --version ${version} --offline --plan-only`)).toMatch(/measured\s+in\s+the\s+rehearsal/);
    });
  }
});

// HOLDFAST_TEST_IN_PLACE: `offline`, `shards` or `timescaledb`; several may be given, with commas.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { connectToShards } from '../support/servers/shard-client.js';
import { lostBy, whileShardsAreWritten } from '../support/servers/shard-writer.js';
import { shardsAreWhole } from '../support/servers/shards-truth.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, serversSayWhatFactsSay, stepStarted } from '../support/truth.js';
import { stopWriters, writeThroughEndpoint } from '../support/write-through-endpoint.js';

const CHOSEN = (process.env['HOLDFAST_TEST_IN_PLACE'] ?? 'offline').split(',');
const LIMIT_MS = 120_000;
let stack: TestStack;

jest.setTimeout(900_000);
beforeAll(async () => void (stack = await TestStack.start()));
afterAll(() => stopWriters().then(() => stack.stop()));

const deploy = (name: string): Promise<void> => stack.deploy(name, { version: '15', nodes: 2, replication: 'sync', supportLevel: 2 });
const upgrade = (name: string, input: object = { version: '18', offline: true }): Promise<string> =>
  stack.api.accepted('POST', `/clusters/${name}/upgrade`, { confirm: name, withoutBackup: true, ...input });

/** The writer must be served again at the same address, and lose nothing. */
const underWriter = async (name: string, change: () => Promise<unknown>): Promise<void> => {
  const writer = await writeThroughEndpoint(stack, name);
  await writer.nextAcknowledged(LIMIT_MS);
  await change();
  await writer.nextAcknowledged(LIMIT_MS);
  expect((await writer.stop()).missingIds).toEqual([]);
};

const expectUpgraded = async (name: string): Promise<void> => {
  const cluster = await readCluster(stack, name);
  expect([cluster.version, cluster.unconfirmed]).toEqual(['18', undefined]);
  await serversSayWhatFactsSay(stack, name);
  for (const node of cluster.nodes) {
    const { rows } = await onNode(stack, cluster, node, (client) => client.query('show server_version'));
    expect(rows[0].server_version).toMatch(/^18\./);
  }
};

if (CHOSEN.includes('offline')) {
  it('wants a backup, measures, upgrades a synchronous cluster, and backs it up again', async () => {
    const command = 'clusters upgrade linked --version 18 --offline --confirm linked';
    await deploy('linked');
    await expect(run(stack, command)).rejects.toThrow('--without-backup');
    await run(stack, 'backups configure linked local');
    await run(stack, 'backups schedule linked local --every 1d');
    await run(stack, `${command} --check-only --wait`);
    await provenBackups(stack, 'linked', 1);
    expect(await run(stack, `${command} --plan-only`)).toMatch(/lower\s+bound/);
    await underWriter('linked', async () => stack.succeeded(await upgrade('linked')));
    await expectUpgraded('linked');
    expect((await provenBackups(stack, 'linked', 2)).problem).toBeUndefined();
  });

  it.each(['convert-data', 'start-new-version'])('fails over in the old version when the primary is lost in %s', async (step) => {
    await deploy(step);
    const primary = servingPrimaryOf(await readCluster(stack, step));
    await underWriter(step, async () => {
      const id = await upgrade(step);
      await stepStarted(stack, id, step, LIMIT_MS);
      await holdsSoon(() => loseMachine(stack, primary, 'local'));
      expect(await stack.ended(id, LIMIT_MS)).toBe('failed');
      await holdsSoon(async () => {
        const { health } = (await stack.api.get(`/clusters/${step}`)).body;
        if (servingPrimaryOf(await readCluster(stack, step)).id === primary.id) throw new Error(`No failover: ${JSON.stringify(health)}`);
      }, 60_000);
    });
    const { version, nodes } = await readCluster(stack, step);
    expect([version, ...nodes.map((node) => node.version ?? version)]).toEqual(['15', '15', '15']);
  });
}

// HOLDFAST_TIMESCALEDB must name a build as for contract/major-upgrade-timescaledb.
if (CHOSEN.includes('timescaledb')) {
  it('refuses a live upgrade of TimescaleDB, and keeps its hypertables in an offline one', async () => {
    await stack.deploy('series', { engine: 'timescaledb', version: '17', nodes: 2 });
    const cluster = await readCluster(stack, 'series');
    const sql = async (text: string): Promise<unknown> => (await onNode(stack, cluster, servingPrimaryOf(cluster), (client) => client.query(text))).rows;
    await sql(`create table reading (at int not null); select create_hypertable('reading', by_range('at', 10)); insert into reading values (1), (11)`);
    await expect(run(stack, 'clusters upgrade series --version 18 --plan-only')).rejects.toThrow('hypertables');
    await underWriter('series', async () => stack.succeeded(await upgrade('series')));
    await expectUpgraded('series');
    await sql('insert into reading values (21)');
    expect(await sql('select count(distinct tableoid)::int as chunks from reading')).toEqual([{ chunks: 3 }]);
  });
}

if (CHOSEN.includes('shards')) {
  it('upgrades shards under a writer, and continues after it was cancelled half way', async () => {
    await stack.deploy('rolled', { engine: 'valkey', version: '8', mode: 'sharded', nodes: 6, shards: 3 });
    const { nodes } = await shardsAreWhole(stack, 'rolled');
    const { body } = await stack.api.get('/clusters/rolled/credentials');
    const seeds = nodes.map(({ address = '', port = 0 }) => ({ host: address, port }));
    const client = await connectToShards(seeds, { user: String(body['user']), password: String(body['password']) }, body['authority']);
    const writer = await whileShardsAreWritten(client, 'upgrade', async () => {
      const first = await upgrade('rolled', { version: '9' });
      await stepStarted(stack, first, 'check-node-4', LIMIT_MS);
      await stack.api.post(`/operations/${first}/cancel`, {});
      expect(await stack.ended(first, LIMIT_MS)).toBe('cancelled');
      expect(new Set((await readCluster(stack, 'rolled')).nodes.map(({ version = '8' }) => version))).toEqual(new Set(['8', '9']));
      await stack.succeeded(await upgrade('rolled', { version: '9' }));
    });
    expect(await lostBy(client, writer).finally(() => client.close())).toEqual([]);
    expect((await shardsAreWhole(stack, 'rolled')).version).toBe('9');
    const provider = new LocalProvider({ rootDirectory: stack.configuration.machinesDirectory, toolsDirectory: stack.configuration.tools });
    for (const { id } of nodes) {
      const log = await (await provider.get(id)).serviceLog('redis', 500);
      expect(log.findLast((line) => line.includes('version='))).toContain('version=9.');
    }
  });
}

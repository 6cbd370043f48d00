// HOLDFAST_TEST_ENGINES: one engine with one primary. Default: postgresql.
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { grantorsOf, operationStream, replicasOf, servingPrimaryOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { LEASE_TIMES } from '../../infra/src/providers/debian/debian-leases.js';
import { eventually } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { underPooledClients } from '../support/pooled-clients.js';
import { startSshCluster, type SshCluster } from '../support/ssh-cluster.js';
import { readCluster, stopWriters, writeThroughEndpoint } from '../support/truth.js';
import { watchWritableNodes } from '../support/writable-nodes.js';

const engine = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const hasPool = engine === 'postgresql';
const { listsSyncReplicas: canExclude = false, syncCommitSurvivesFailover } = traitsOf(engine);
const PATIENCE_MS = 90_000;
jest.setTimeout(400_000);

describe(`three nodes of ${engine} with the address on the primary`, () => {
  let hosts: SshCluster;
  let [primary, first, second] = [] as unknown as [ClusterNode, ClusterNode, ClusterNode];
  const at = ({ address = '' }: ClusterNode): string => address;
  const state = (): Promise<ExistingCluster> => readCluster(hosts.stack, hosts.name);
  const view = async (path = '') => (await hosts.stack.api.get(`/clusters/${hosts.name}${path}`)).body;
  const operation = async (path: string, body = {}) => hosts.stack.succeeded(await hosts.stack.api.accepted('POST', `/clusters/${hosts.name}${path}`, body));

  beforeAll(async () => {
    hosts = await startSshCluster({ hosts: 3, engine, input: (servers) => ({ replication: 'sync', address: servers.spareAddress(), addressOn: 'primary' }) });
    if (hasPool) await operation('/enable-pool');
    primary = servingPrimaryOf(await state());
    [first, second] = replicasOf(await state()) as [ClusterNode, ClusterNode];
    await whole();
  }, 900_000);
  afterEach(stopWriters);
  afterAll(() => hosts?.stop(), 200_000);

  const lastSteps = async (): Promise<string> => {
    const { id = '' } = Object.values((await state()).operations).at(-1) ?? {};
    const facts = await hosts.stack.store.readStream(operationStream(id));
    return [id, ...facts.map((fact) => `${fact.at} ${fact.type} ${JSON.stringify(fact.data).slice(0, 120)}`)].join('\n');
  };
  const settled = async (what: string, is: (cluster: ExistingCluster) => boolean | Promise<boolean>): Promise<void> => {
    try {
      await eventually(what, PATIENCE_MS, () => state().then(async (cluster) => (cluster.busyWith === undefined && (await is(cluster))) || undefined));
    } catch (cause) {
      throw new Error(`${String(cause)}\n${JSON.stringify([(await view())['health'], (await state()).endpoint])}\n${await lastSteps()}`, { cause });
    }
  };
  const whole = () => settled('it is healthy, and two grant', async (now) => grantorsOf(now).length === 2 && (await view())['health']?.['state'] === 'healthy');
  const grantedOnlyBy = ({ name }: ClusterNode) => settled(`only ${name} grants`, (now) => String(grantorsOf(now).map((node) => node.name)) === name);
  const excluded = ({ id }: ClusterNode) =>
    settled('it has left the quorum', ({ nodes }) => !canExclude || nodes.some((node) => node.id === id && node.quorum === 'excluded'));

  /** `work` is given a check that writes go on after every lease from before has expired. */
  const undisturbed = async (work: (stillWrites: () => Promise<void>) => Promise<unknown>): Promise<void> => {
    const writer = await writeThroughEndpoint(hosts.stack, hosts.name);
    await work(() => delay(LEASE_TIMES.waitMs).then(() => writer.nextAcknowledged(PATIENCE_MS)));
    const report = await writer.stop();
    console.log(`${expect.getState().currentTestName}: the longest gap was ${report.longestGapMs} ms.`);
    expect(report).toMatchObject({ brokenCount: 0, missingIds: [] });
    expect(await hosts.containers.inside(at(primary), 'journalctl', '-u', 'holdfast-lease')).not.toContain('had expired');
  };

  // The later tests depend on its acknowledgements.
  it('take writes while a replica leaves the quorum and returns', () =>
    undisturbed(async () => {
      await hosts.containers.cutOff(at(second));
      await grantedOnlyBy(first);
      await excluded(second);
      await hosts.containers.reconnect(at(second));
      await whole();
    }));

  it.each([
    ['the first replica is cut off', () => first, 'cutOff', 'reconnect'],
    ['the second replica loses power', () => second, 'kill', 'boot'],
  ] as const)('take writes without a worker while %s', async (_, node, lose, bringBack) => {
    await undisturbed(async (stillWrites) => {
      await hosts.stack.stopPart('worker');
      await hosts.containers[lose](at(node()));
      await stillWrites();
    });
    await hosts.containers[bringBack](at(node()));
    await hosts.stack.startPart('worker');
    await whole();
  });

  it('drop a lost grantor and take it back, in maintenance too, and break no connection', async () => {
    const maintenance = `/clusters/${hosts.name}/maintenance`;
    expect((await hosts.stack.api.request('PUT', maintenance, { forMs: 600_000, reason: 'a test' })).status).toBe(200);
    const loseAndReturn = () =>
      undisturbed(async (stillWrites) => {
        await hosts.containers.cutOff(at(first));
        await grantedOnlyBy(second);
        await stillWrites();
        await hosts.containers.reconnect(at(first));
        await whole();
      });
    if (!hasPool) await loseAndReturn();
    else expect(await underPooledClients(clientUrl(await view('/credentials'), 'pooled'), loseAndReturn)).toMatchObject({ errors: [], missingCount: 0 });
    await hosts.stack.api.request('PUT', maintenance, { forMs: 0 });
  });

  const failsOver = async (): Promise<readonly number[]> => {
    const direct = await watchWritableNodes(hosts.stack, await state());
    try {
      const writer = await writeThroughEndpoint(hosts.stack, hosts.name);
      await hosts.containers.cutOff(at(primary));
      await settled('a replica has taken over', (now) => servingPrimaryOf(now).id !== primary.id);
      await writer.nextAcknowledged(PATIENCE_MS);
      const { longestGapMs, longestGapAt, missingIds } = await writer.stop();
      console.log(`The failover's gap was ${longestGapMs} ms from ${longestGapAt}. ${await lastSteps()}`);
      return missingIds;
    } finally {
      await direct.stop();
    }
  };

  it('fail over, and make the former primary a grantor', async () => {
    const missingIds = await failsOver();
    if (syncCommitSurvivesFailover) expect(missingIds).toEqual([]);
    await hosts.containers.reconnect(at(primary));
    await eventually('it is repaired', PATIENCE_MS, async () => {
      // Sooner than the watcher would. Refused while another operation runs.
      if ((await state()).nodes.every(({ status }) => status === 'active')) return true;
      return void (await hosts.stack.api.post(`/clusters/${hosts.name}/repair`));
    });
    await whole();
  });

  it('fail over to the last replica, if they lost the other earlier', async () => {
    if (!canExclude) await operation('/replication', { to: 'async' });
    primary = servingPrimaryOf(await state());
    [first, second] = replicasOf(await state()) as [ClusterNode, ClusterNode];
    await undisturbed(async (stillWrites) => {
      await hosts.containers.kill(at(first));
      await grantedOnlyBy(second);
      await stillWrites();
    });
    await excluded(first);
    const missingIds = await failsOver();
    if (canExclude) expect(missingIds).toEqual([]);
    expect(servingPrimaryOf(await state()).id).toBe(second.id);
  });
});

import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { grantorOf, holderOf, operationStream, servingPrimaryOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { queryOnce } from '../support/pooled-clients.js';
import { startSshCluster, type SshCluster } from '../support/ssh-cluster.js';
import { readCluster, serversSayWhatFactsSay, stopWriters, writeThroughEndpoint } from '../support/truth.js';
import { watchWritableNodes } from '../support/writable-nodes.js';

const PATIENCE_MS = 150_000;
const TEST_MS = 400_000;
/** `address`: one that moves. `nodes`: none does, and clients are given all nodes. */
const isMoving = (process.env['HOLDFAST_TEST_ENDPOINT'] ?? 'address') === 'address';

describe('three synchronous nodes on three servers, with a pool and an allowlist', () => {
  let hosts: SshCluster;

  beforeAll(async () => {
    hosts = await startSshCluster({
      hosts: 3,
      // This computer is the network's gateway.
      input: (containers) => ({
        ...{ replication: 'sync', allow: [containers.clientAddress.replace(/\d+$/, '1')], allowLockout: true },
        ...(isMoving && { address: containers.spareAddress(), addressOn: 'replica' }),
      }),
    });
    await operation('/enable-pool');
    await hosts.stack.api.request('PUT', `/clusters/${hosts.name}/settings`, { failoversPerHour: 10 });
    await expectWhole();
  }, 900_000);
  afterEach(stopWriters);
  afterAll(() => hosts?.stop(), 200_000);

  const operation = async (path: string, method = 'POST', body = {}): Promise<void> =>
    hosts.stack.succeeded(await hosts.stack.api.accepted(method, `/clusters/${hosts.name}${path}`, body), TEST_MS);

  const settled = async (what: string, is: (cluster: ExistingCluster) => boolean): Promise<ExistingCluster> => {
    try {
      return await eventually(what, PATIENCE_MS, async () => {
        const cluster = await readCluster(hosts.stack, hosts.name);
        return cluster.busyWith === undefined && is(cluster) ? cluster : undefined;
      });
    } catch (cause) {
      const { body } = await hosts.stack.api.get(`/clusters/${hosts.name}`);
      const cluster = await readCluster(hosts.stack, hosts.name);
      throw new Error(`${String(cause)}\n${JSON.stringify([body['health'], cluster.endpoint])}\n${await lastSteps(cluster, 3)}`, { cause });
    }
  };

  const lastSteps = async ({ operations }: ExistingCluster, count: number): Promise<string> => {
    const lines = Object.values(operations)
      .slice(-count)
      .map(async ({ id, kind, outcome }) => {
        const facts = await hosts.stack.store.readStream(operationStream(id));
        const told = facts.map(({ type, data, at }) => ({ type, at, ...(data as { step?: string; problem?: { message: string } }) }));
        return `${kind} ${outcome}: ${told.map(({ type, at, step = '', problem }) => `${at.slice(14, 23)} ${type} ${step} ${problem?.message ?? ''}`).join('; ')}`;
      });
    return (await Promise.all(lines)).join('\n');
  };

  const isWhole = ({ nodes, endpoint }: ExistingCluster): boolean =>
    nodes.every(({ status }) => status === 'active') && endpoint?.grantorId !== undefined && (endpoint.formerHolderIds ?? endpoint.isPending) === undefined;

  /** Every address leads where it should, and only the holder runs a proxy. */
  const expectWhole = async (): Promise<ExistingCluster> => {
    await eventually('it is healthy', PATIENCE_MS, async () => {
      const { body } = await hosts.stack.api.get(`/clusters/${hosts.name}`);
      if (body['health']?.['state'] === 'healthy') return true;
      // Sooner than the watcher would. Refused while another operation runs.
      if ((await readCluster(hosts.stack, hosts.name)).nodes.some(({ status }) => status === 'fenced'))
        await hosts.stack.api.post(`/clusters/${hosts.name}/repair`);
      return undefined;
    });
    const cluster = await settled('all nodes serve, and one grants leases', isWhole);
    await serversSayWhatFactsSay(hosts.stack, hosts.name);
    const { body } = await hosts.stack.api.get(`/clusters/${hosts.name}/credentials`);
    expect(await queryOnce(clientUrl(body, 'pooled'), 'select pg_is_in_recovery() as standby')).toEqual([{ standby: false }]);
    const script = `pgrep -x haproxy > /dev/null && echo proxy; hostname -I | grep -qwF ${cluster.endpoint?.address ?? ''} && echo address; :`;
    const found = await Promise.all(cluster.nodes.map(({ address = '' }) => hosts.containers.inside(address, 'sh', '-c', script)));
    expect(found).toEqual(cluster.nodes.map(({ id }) => (id === cluster.endpoint?.machineId ? 'proxy\naddress' : '')));
    return cluster;
  };

  /** Returns the cluster as it was before the server came back. */
  const survives = async (how: 'kill' | 'cutOff', choose: (cluster: ExistingCluster) => ClusterNode | undefined): Promise<ExistingCluster> => {
    const before = await settled('it is whole', isWhole);
    const { id, address = '' } = choose(before) as ClusterNode;
    const direct = await watchWritableNodes(hosts.stack, before);
    try {
      const writer = isMoving ? await writeThroughEndpoint(hosts.stack, hosts.name) : undefined;
      const lostAt = new Date().toISOString();
      await hosts.containers[how](address);
      const hasNoRole = (cluster: ExistingCluster): boolean =>
        ![servingPrimaryOf(cluster).id, holderOf(cluster)?.id, grantorOf(cluster)?.id ?? id].includes(id);
      const after = await settled('others have its roles', hasNoRole);
      console.log(`Lost at ${lostAt.slice(14, 23)}. ${await lastSteps(after, 1)}`);
      await (writer ?? (await writeThroughEndpoint(hosts.stack, hosts.name))).nextAcknowledged(PATIENCE_MS);
      await (how === 'kill' ? hosts.containers.boot(address) : hosts.containers.reconnect(address));
      await expectWhole();
      if (writer !== undefined) expect((await writer.stop()).missingIds).toEqual([]);
      return after;
    } finally {
      await direct.stop();
    }
  };

  it('give both roles to a replica', async () => {
    const cluster = await readCluster(hosts.stack, hosts.name);
    expect([holderOf(cluster)?.role, grantorOf(cluster)?.id]).toEqual(['replica', holderOf(cluster)?.id]);
    expect(cluster.endpoint?.readWritePort).toBe(isMoving ? 5432 : 15432);
  });

  it(
    'keep their primary when the holder loses power',
    async () => {
      const before = await readCluster(hosts.stack, hosts.name);
      expect(servingPrimaryOf(await survives('kill', holderOf)).id).toBe(servingPrimaryOf(before).id);
    },
    TEST_MS,
  );

  it(
    'leave the address with a holder that is promoted, and survive the loss of the grantor alone',
    async () => {
      const { id, name } = holderOf(await readCluster(hosts.stack, hosts.name)) as ClusterNode;
      await operation(`/nodes/${name}/promote`, 'POST', { confirm: name });
      const after = await survives('cutOff', grantorOf);
      expect([holderOf(after)?.id, servingPrimaryOf(after).id]).toEqual([id, id]);
    },
    TEST_MS,
  );

  it(
    'fail over when the primary, which is the holder, is cut off',
    async () => {
      const after = await survives('cutOff', servingPrimaryOf);
      expect(Object.values(after.operations).filter(({ kind }) => kind === 'fail-over-cluster')).toEqual([expect.objectContaining({ outcome: 'succeeded' })]);
    },
    TEST_MS,
  );

  it(
    'come back after a power cut of all servers',
    async () => {
      for (const address of hosts.addresses) await hosts.containers.kill(address);
      await Promise.all(hosts.addresses.map((address) => hosts.containers.boot(address)));
      await eventually('clients can write', PATIENCE_MS, () => writeThroughEndpoint(hosts.stack, hosts.name).catch(() => undefined));
      await expectWhole();
    },
    TEST_MS,
  );
});

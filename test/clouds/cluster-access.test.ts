// Who reaches a cluster on a cloud, with real machines. HOLDFAST_TEST_CLOUD chooses the cloud. Each test goes on with the cluster of the one before.
import { once } from 'node:events';
import { connect } from 'node:net';
import { holderOf, peerAddressOf, servingPrimaryOf } from '@holdfast/domain';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { holdsSoon } from '../support/holds-soon.js';
import { readCluster } from '../support/truth.js';
import { CloudScene, NAME, PATIENCE_MS } from './cluster.scene.js';
import type { CloudName } from './server/types.js';

jest.setTimeout(900_000);
const scene = new CloudScene((process.env['HOLDFAST_TEST_CLOUD'] ?? 'hetzner') as CloudName);

const LISTED = { name: 'listed', nodes: 1, mode: 'single', allow: ['203.0.113.0/24'], allowLockout: true };

const deploy = async (changes: object): Promise<void> =>
  scene.succeeded(await scene.stack.api.accepted('POST', '/clusters', scene.deployment({ noBackups: true, ...changes })));

beforeAll(async () => {
  await scene.start();
  await Promise.all([deploy(LISTED), deploy({ private: true, nodes: 2 })]);
});
afterAll(() => scene.stop());

/** The cloud's firewall drops a packet, and the machine's answers it with a reset. */
const attempt = async (host: string | undefined, port: number): Promise<string> => {
  const socket = connect({ host, port, localAddress: scene.cloud.containers.clientAddress });
  const ended = once(socket, 'connect', { signal: AbortSignal.timeout(3_000) });
  return ended
    .then(
      () => 'admitted',
      ({ code }: NodeJS.ErrnoException) => (code === 'ECONNREFUSED' ? 'refused by the machine' : 'dropped by the cloud'),
    )
    .finally(() => socket.destroy());
};

describe('a cluster with an allowlist', () => {
  const { name } = LISTED;
  const allow = (...entries: string[]): Promise<void> => scene.operate('PUT', '/allowlist', { allow: entries, allowLockout: true }, name);
  const attempts = async (): Promise<string[]> => {
    const { endpoint } = await readCluster(scene.stack, name);
    return Promise.all([attempt(endpoint!.address, 5432), attempt(servingPrimaryOf(await readCluster(scene.stack, name)).address, 5432)]);
  };

  it('is closed at the cloud from its deployment on, and opened there by a change', async () => {
    expect(await attempts()).toEqual(['dropped by the cloud', 'dropped by the cloud']);
    await allow(scene.cloud.containers.clientAddress);
    expect(await attempts()).toEqual(['admitted', 'admitted']);
  });

  it('shuts a client out while the cloud’s API is down, and the cloud follows once it is back', async () => {
    scene.cloud.faults.isDown = true;
    await allow('203.0.113.0/24');
    expect(await attempts()).toEqual(['refused by the machine', 'refused by the machine']);
    scene.cloud.clearFaults();
    // A worker sweeps when it starts, and then every five minutes.
    await scene.stack.stopPart('worker');
    await scene.stack.startPart('worker');
    await holdsSoon(async () => expect(await attempts()).toEqual(['dropped by the cloud', 'dropped by the cloud']), PATIENCE_MS);
  });
});

describe('a private cluster', () => {
  const leased = () => scene.settled('its primary has a lease', ({ endpoint }) => endpoint?.leasedNodeId !== undefined);

  /** Writes from a machine in the private network with the URL that clients are given, which has the certificate verified. */
  const write = async (from: string | undefined): Promise<void> => {
    const { readWrite, authority } = (await scene.stack.api.get(`/clusters/${NAME}/credentials`)).body;
    const script =
      'echo "$2" > /tmp/ca.pem && psql "$1&sslrootcert=/tmp/ca.pem" -c "create table if not exists written (id int); insert into written values (1)"';
    await scene.cloud.containers.inside(from!, 'sh', '-c', script, 'sh', readWrite.drivers[0].text, authority);
  };

  it('has no floating address, shows only private ones, and serves only in its network', async () => {
    const cluster = await leased();
    // The other cluster's.
    expect(await scene.held('address')).toHaveLength(1);
    const read = async (path: string) => (await scene.stack.api.get(`/clusters${path}`)).body;
    const [{ nodes, endpoint }, credentials, list] = await Promise.all([read(`/${NAME}`), read(`/${NAME}/credentials`), read('')]);
    const shown = JSON.stringify([nodes.map(({ address }) => address), endpoint, credentials, list]);
    for (const node of cluster.nodes) {
      expect([shown.includes(peerAddressOf(node)), shown.includes(String(node.address))]).toEqual([true, false]);
      const ports = [5432, cluster.endpoint!.readWritePort];
      expect(await Promise.all(ports.map((port) => attempt(node.address, port)))).toEqual(['dropped by the cloud', 'dropped by the cloud']);
    }
    await write(servingPrimaryOf(cluster).address);
  });

  it('cannot be opened, and says so in its file', async () => {
    for (const allow of [[], ['203.0.113.0/24']]) {
      const { body } = await scene.stack.api.request('PUT', `/clusters/${NAME}/allowlist`, { allow });
      expect(JSON.stringify(body)).toContain('cluster-is-private');
    }
    expect((await scene.stack.cli('clusters', 'export', NAME)).stdout).toContain('private: true');
  });

  it('fails over when its primary is lost', async () => {
    const before = await leased();
    await scene.cloud.containers.kill(servingPrimaryOf(before).address!);
    await holdsSoon(() => write(holderOf(before)!.address), PATIENCE_MS);
  });
});

import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { startSshHosts, type SshHosts } from '../support/ssh-cluster.js';

jest.setTimeout(480_000);

describe('a cluster on hosts with zones and labels', () => {
  let ssh: SshHosts;
  const addresses: Record<string, string> = {};

  const addHost = async (name: string, memory: string, setup: object): Promise<void> => {
    const { address, user } = await ssh.containers.start({ preinstalled: 'postgresql', memory });
    addresses[name] = address;
    await ssh.containers.inside(address, 'mkdir', '/srv/disk');
    const { body } = await ssh.stack.api.post('/hosts', { address, user, privateKey: ssh.containers.privateKey, labels: { env: 'prod' }, ...setup });
    expect((await ssh.stack.api.post(`/hosts/${String(body['id'])}/check`)).body).toMatchObject({ status: 'free' });
  };
  const nodeAddresses = async (): Promise<string[]> =>
    ((await ssh.stack.api.get('/clusters/shop')).body['nodes'] as { address: string }[]).map(({ address }) => address);

  beforeAll(async () => {
    ssh = await startSshHosts({ hosts: 0 });
    await addHost('small', '768m', { zone: 'a' });
    await addHost('large', '2g', { zone: 'a', dataDirectory: '/srv/disk' });
    await addHost('otherZone', '1g', { zone: 'b', dataDirectory: '/srv/disk' });
    await addHost('unlabelled', '3g', { zone: 'c', labels: {} });
  });
  afterAll(() => ssh.stop());

  it('runs where its plan says: the node on the largest host, the endpoint on the smallest', async () => {
    await ssh.deploy({ mode: 'single', nodes: 1, hostLabels: { env: 'prod' }, noBackups: true });
    expect(await nodeAddresses()).toEqual([addresses['large']]);
    const { items } = (await ssh.stack.api.get('/hosts')).body as { items: { address: string; machineId?: string }[] };
    expect(items.find(({ machineId }) => machineId?.endsWith('endpoint'))?.address).toBe(addresses['small']);
  });

  it('gives a later node a host with its labels, and copies the data to the disk of that host', async () => {
    await ssh.stack.succeeded(await ssh.stack.api.accepted('POST', '/clusters/shop/nodes', {}));
    expect(await nodeAddresses()).toEqual([addresses['large'], addresses['otherZone']]);
    expect(await ssh.containers.inside(addresses['otherZone'] ?? '', 'sh', '-c', 'cat /srv/disk/holdfast-*/pgdata/PG_VERSION')).toBe('15');
    expect((await ssh.stack.api.post('/clusters/shop/nodes', {})).body).toMatchObject({
      code: 'not-enough-machines',
      detail: expect.stringContaining('env=prod'),
    });
  });
});

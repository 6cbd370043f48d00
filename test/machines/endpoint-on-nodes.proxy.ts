import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import type { Machine, Routing } from '@holdfast/domain';
import { HaproxyEndpoint } from '@holdfast/infra/endpoints/haproxy';
import { PgbouncerPool } from '@holdfast/infra/endpoints/pgbouncer';
import { eventually } from '../contracts/machines/machine.harness.js';
import { at, GREETER, type Scene } from './endpoint-on-nodes.scene.js';

const PORTS = { readWrite: 5432, readOnly: 5433 };
const POOL = { port: 6432, readWritePort: 5432, password: 'of the pool', clients: [] };
const ALL_PORTS = [5432, 5433, 6432];
/** As infra/src/endpoints/README.md has it. */
const LOG = `perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new("/var/lib/holdfast/data/admin.sock") or die $!; print $s "show events connections\\n"; print <$s>'`;

const [proxy, pool] = [new HaproxyEndpoint(), new PgbouncerPool()];
const routingTo = ({ address }: Machine): Routing => ({ readWrite: { name: 'server', host: address, port: 5432 }, readOnly: [] });
const open = (machine: Machine, server: Machine): Promise<unknown> => Promise.all([proxy.open(machine, PORTS, routingTo(server)), pool.open(machine, POOL)]);

export const proxyTests = (scene: () => Scene): void => {
  let [holder, other, client] = [] as unknown as Scene['nodes'];
  const answers = (from: Machine, address = scene().spare): Promise<boolean[]> =>
    Promise.all(ALL_PORTS.map(async (port) => (await scene().greeting(from, address, port)) !== ''));

  beforeAll(async () => {
    [holder, other, client] = scene().nodes;
    await Promise.all([proxy.install(holder), holder.movingAddress.install(), holder.leases.install()]);
    await pool.install(holder);
    for (const [name, machine] of Object.entries({ holder, other })) {
      await machine.ensureService({ name: 'server', argv: ['perl', '-e', GREETER, name, machine.address, '5432'], stopSignal: 'SIGTERM' });
    }
  }, 600_000);
  afterAll(() => holder.movingAddress.release());

  it('start before the address is there, on the port of the node’s own server', async () => {
    const ensureSoftware = { value: () => Promise.reject(new Error('Clients must not wait for a package source.')) };
    await open(Object.create(at(holder, scene().spare), { ensureSoftware }) as Machine, holder);
    await holder.movingAddress.hold(scene().spare);
    expect(await answers(client)).toEqual([true, true, true]);
  });

  it('reach the server from the node’s own address, and log who that was', async () => {
    const [, source] = (await scene().greeting(client, scene().spare, 5432)).split(' ');
    expect(source).toMatch(`${holder.address}:`);
    expect(await scene().sh(holder, LOG)).toMatch(new RegExp(`client=${client.address}:\\d+ port=5432 source=${source} server=${holder.address}:5432`));
  });

  it('let nothing through on a primary without a lease, also for clients on its machine', async () => {
    await holder.leases.require(await other.leases.grant(holder.id), other.address, ALL_PORTS);
    const seen = async (): Promise<boolean[]> => (await Promise.all([answers(client), answers(holder)])).flat();
    expect(await seen()).toEqual(Array(6).fill(true));
    await delay(await other.leases.end(0));
    expect(await seen()).toEqual(Array(6).fill(false));
    await holder.leases.waive();
    expect(await seen()).toEqual(Array(6).fill(true));
  });

  it('follow a new routing and a new address although they were never closed', async () => {
    const next = scene().spare.replace(/\d+$/, '201');
    await open(at(holder, next), other);
    await holder.movingAddress.hold(next);
    expect([await answers(client, next), await answers(client)]).toEqual([Array(3).fill(true), Array(3).fill(false)]);
    expect(await scene().greeting(client, next, 5432)).toMatch(/^other /);
  });

  it('come back after a reboot with the address, and stay off once they are closed', async () => {
    await open(at(holder, scene().spare), other);
    await holder.movingAddress.hold(scene().spare);
    await scene().provider.reboot(holder.id);
    await eventually('all ports answer', async () => (await answers(client)).every(Boolean));
    await pool.close(holder);
    await proxy.close(holder);
    expect(await answers(client)).toEqual([false, false, false]);
    expect(await scene().sh(holder, 'ls /etc/systemd/system /var/lib/holdfast/wanted')).not.toMatch(
      /^holdfast-(haproxy|pgbouncer|pool)|^(haproxy|pgbouncer|pool-control)$/m,
    );
    expect(await scene().greeting(client, holder.address, 5432)).toMatch(/^holder /);
  });
};

// The cloud's firewall follows the allowlist in a real event store. Machines are records, so the test says what they know of Holdfast's addresses.
import { randomUUID } from 'node:crypto';
import { clusterStream, ControlPlaneSuperseded, PRIVATE_RANGES, type Cloud, type ClusterEvent } from '@holdfast/domain';
import { inNetworks } from '@holdfast/infra/networks';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { CloudFirewalls } from '../../infra/src/providers/cloud/cloud-firewalls.js';
import { about } from '../../infra/src/providers/cloud/holdings-ledger.js';
import type { OpenDriver } from './driver-bench.js';
import { intercepted, newClusterId, startScene, type ProviderScene } from './provider-scene.js';
import type { CloudName, TestMachine } from './server/types.js';

const PATIENCE_MS = 180_000;
const [WORKER, CLIENT, STRANGER] = ['198.51.100.7', '203.0.113.5', '192.0.2.99'];
const RELAY_PORT = 30_123;
/** As many ranges as PostgreSQL has. */
const PORTS = [5432, 5433, 5452, 6432, 15432, 15433];

export const describeFirewall = (name: CloudName, open: OpenDriver, speed = 200): void => {
  describe(`a cluster's firewall at ${name}`, () => {
    jest.setTimeout(PATIENCE_MS);
    let scene: ProviderScene;
    beforeAll(async () => void (scene = await startScene(name, open, { machines: 'records', speed })), PATIENCE_MS);
    afterEach(() => scene.cloud.clearFaults());
    afterAll(() => scene.stop(), PATIENCE_MS);

    /** A cluster with one ready machine, whose firewall is as the order has left it. */
    const deploy = async (fields: object = {}) => {
      const clusterId = newClusterId();
      const record = (event: object) =>
        scene.store.append(clusterStream(clusterId), 'any', [
          { id: randomUUID(), ...(event as ClusterEvent), schemaVersion: 1, meta: { actor: 'test', correlationId: clusterId } },
        ]);
      await record({ type: 'ClusterRequested', data: { clusterId, name: 'shop', ...fields } });
      const { order, ledger } = scene.worker();
      const add = (ordinal: number) => order({ ...scene.request(clusterId, ordinal), cloud: { ...scene.wish, publicPorts: [...PORTS, RELAY_PORT] } });
      const { id } = await add(1);
      const [first] = (await ledger.read(clusterId)).orders;
      await ledger.advance(first!, () => ({ type: 'CloudMachineReady', data: about(first!) }));
      const machine = (await scene.held('server')).find((one) => one.id === id)!.machine as TestMachine;
      const known = { addresses: [WORKER] as string[] | undefined, lies: {} as Record<string, string[]>, isOurs: true };
      const firewallsOf = (driver: Cloud = scene.driver, waitMs = PATIENCE_MS) => {
        const accounts = { list: async () => [], open: async () => driver };
        const parts = {
          provider: name,
          accounts,
          ledger,
          secrets: scene.secrets,
          time: scene.cloud.time,
          debianRelease: 13,
          recipes: [],
          warn: () => undefined,
        };
        return new CloudFirewalls(
          parts,
          async ({ machineId }) => known.lies[machineId] ?? known.addresses ?? Promise.reject(new Error('It is silent.')),
          async () => (known.isOurs ? undefined : Promise.reject(new ControlPlaneSuperseded(clusterId, 0, 0, 1))),
          waitMs,
        );
      };
      const admitting = (port = 5432) => {
        const { tcp, tcpFrom = [] } = machine.firewall!;
        const sources = tcpFrom.filter(({ ports }) => ports.includes(port)).flatMap((rule) => rule.sources);
        return tcp.includes(port) ? () => true : inNetworks(sources);
      };
      const admitted = (port?: number) => [WORKER, CLIENT, STRANGER].filter(admitting(port));
      const allow = (allowlist: readonly string[]) => record({ type: 'AllowlistChanged', data: { clusterId, allowlist } });
      return { clusterId, machineId: first!.machineId, machine, known, add, allow, admitting, admitted, firewalls: firewallsOf(), firewallsOf };
    };

    it('follows each change, always admits Holdfast, and leaves SSH, leases and a migration’s relay open', async () => {
      const { clusterId, machine, firewalls, allow, admitted, add } = await deploy();
      await allow([CLIENT, '2001:db8::/32']);
      expect(await firewalls.update(clusterId)).toBeUndefined();
      for (const port of PORTS) expect(admitted(port)).toEqual([WORKER, CLIENT]);
      expect([new Set(machine.firewall!.tcp), machine.firewall!.udp]).toEqual([new Set([22, RELAY_PORT]), [4747]]);
      await add(2);
      expect(admitted()).toEqual([WORKER, CLIENT]);
      await allow(['192.0.2.0/24']);
      await firewalls.update(clusterId);
      expect(admitted()).toEqual([WORKER, STRANGER]);
      await allow([]);
      await firewalls.update(clusterId);
      expect([admitted(), machine.firewall!.tcpFrom]).toEqual([[WORKER, CLIENT, STRANGER], []]);
    });

    it('gets the list of an older cluster in a sweep, but not before Holdfast’s address is known, and then costs no call', async () => {
      const { clusterId, firewalls, known, admitted } = await deploy({ allowlist: [CLIENT] });
      known.addresses = undefined;
      await firewalls.sweep(clusterId);
      expect(admitted()).toEqual([WORKER, CLIENT, STRANGER]);
      known.addresses = [WORKER];
      await firewalls.sweep(clusterId);
      expect(admitted()).toEqual([WORKER, CLIENT]);
      const calls = scene.cloud.calls.length;
      await firewalls.sweep(clusterId);
      expect(scene.cloud.calls.length).toBe(calls);
    });

    it('admits a worker at a new address, and keeps the addresses that a silent machine has told', async () => {
      const { clusterId, machineId, firewalls, known, allow, admitted } = await deploy({ allowlist: [CLIENT] });
      await firewalls.update(clusterId);
      known.addresses = [WORKER, STRANGER];
      await firewalls.admitHoldfast(machineId);
      expect(admitted()).toEqual([WORKER, CLIENT, STRANGER]);
      known.addresses = undefined;
      await allow(['10.1.2.3']);
      await firewalls.update(clusterId);
      expect(admitted()).toEqual([WORKER, STRANGER]);
    });

    it('admits no address that only one of several machines has told', async () => {
      const { clusterId, machineId, firewalls, known, add, admitted } = await deploy({ allowlist: [CLIENT] });
      await add(2);
      const { ledger } = scene.worker();
      const [, second] = (await ledger.read(clusterId)).orders;
      await ledger.advance(second!, () => ({ type: 'CloudMachineReady', data: about(second!) }));
      known.lies = { [machineId]: [WORKER, STRANGER, STRANGER] };
      await firewalls.update(clusterId);
      expect(admitted()).toEqual([WORKER, CLIENT]);
    });

    it('is opened on request although the events, as after a recovery, say that it is open', async () => {
      const { clusterId, machine, firewalls, admitted } = await deploy();
      machine.firewall = { ...machine.firewall!, tcp: [22], tcpFrom: [{ ports: PORTS, sources: [`${CLIENT}/32`] }] };
      await firewalls.update(clusterId, 'always');
      expect(admitted()).toEqual([WORKER, CLIENT, STRANGER]);
    });

    it('takes lists of any length within the cloud’s limits, one after another, and shuts out nobody on them', async () => {
      const { clusterId, firewalls, allow, admitting } = await deploy();
      for (const first of [20, 60]) {
        const list = Array.from({ length: 10_000 }, (_, index) => `${first + (index % 20)}.${index % 250}.${Math.floor(index / 250)}.1`);
        await allow(list);
        expect(await firewalls.update(clusterId)).toEqual({ notice: expect.stringContaining('wider ranges') });
        expect([[...list, WORKER].every(admitting()), admitting()(STRANGER)]).toEqual([true, false]);
      }
    });

    it('does not wait for a cloud that is down or slow, and catches up afterwards', async () => {
      const { clusterId, firewalls, firewallsOf, allow, admitted } = await deploy({ allowlist: [STRANGER] });
      await firewalls.update(clusterId);
      await allow([CLIENT]);
      const behind = { notice: expect.stringContaining('does not have it yet') };
      const hanging = intercepted(scene.driver, (method, call, args) => (method === 'setFirewall' ? new Promise(() => undefined) : call(...args)));
      expect(await firewallsOf(hanging, 200).update(clusterId)).toEqual(behind);
      scene.cloud.faults.isDown = true;
      expect(await firewalls.update(clusterId)).toEqual(behind);
      scene.cloud.clearFaults();
      await firewallsOf().sweep(clusterId);
      expect(admitted()).toEqual([WORKER, CLIENT]);
    });

    it('is corrected after the late call of a paused worker', async () => {
      const { clusterId, firewalls, firewallsOf, allow, admitted } = await deploy({ allowlist: [STRANGER] });
      let isFirst = true;
      const paused = intercepted(scene.driver, (method, call, args) => {
        if (method !== 'setFirewall' || !isFirst) return call(...args);
        isFirst = false;
        return allow([CLIENT])
          .then(() => firewalls.update(clusterId))
          .then(() => call(...args));
      });
      await firewallsOf(paused).update(clusterId);
      expect(admitted()).toEqual([WORKER, CLIENT]);
    });

    it('is left alone by a control plane that another has superseded', async () => {
      const { clusterId, machineId, firewalls, known, allow, admitted } = await deploy({ allowlist: [CLIENT] });
      await firewalls.update(clusterId);
      Object.assign(known, { isOurs: false, addresses: [WORKER, STRANGER] });
      await firewalls.admitHoldfast(machineId);
      await allow([]);
      await firewalls.sweep(clusterId);
      expect(admitted()).toEqual([WORKER, CLIENT]);
    });

    it('is never open for a private cluster', async () => {
      const { clusterId, machine, firewalls, admitted, admitting } = await deploy({ private: true, allowlist: PRIVATE_RANGES });
      expect([machine.firewall!.tcp, admitted(), admitting()('10.210.0.9')]).toEqual([[22], [], true]);
      await firewalls.sweep(clusterId);
      expect([admitted(), admitted(RELAY_PORT)]).toEqual([[WORKER], [WORKER]]);
    });
  });
};

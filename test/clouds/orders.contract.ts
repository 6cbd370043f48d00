// What the provider orders and deletes under faults. The machines are records, and the clock is fast.
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { CloudUnavailable, MachineExists, type Provider } from '@holdfast/domain';
import { eventually } from '../contracts/machines/machine.harness.js';
import { DriverBench, type OpenDriver } from './driver-bench.js';
import { intercepted, newClusterId, startScene, type ProviderScene } from './provider-scene.js';
import type { CloudName } from './server/types.js';

const MINUTE_MS = 60_000;
const KILLED = new Error('killed');

export const describeOrders = (name: CloudName, open: OpenDriver, speed = 300): void => {
  jest.setTimeout(400_000);
  let scene: ProviderScene, clusterId: string, machineId: string;
  const order = (ordinal = 1) => scene.worker().order(scene.request(clusterId, ordinal));
  const count = async (kind: string) => (await scene.held(kind)).length;
  /** As a step is repeated. */
  const retried = <T>(work: () => Promise<T>): Promise<T> =>
    work().catch((error: Error) => (error instanceof CloudUnavailable ? work() : Promise.reject(error)));
  const destroyAll = async () => {
    const { provider } = scene.worker();
    await Promise.all([1, 2, 3].map((ordinal) => provider.destroy(`${clusterId}-n${ordinal}`, { orderedBy: 'deploy' })));
  };

  beforeAll(async () => void (scene = await startScene(name, open, { machines: 'records', speed })));
  afterAll(() => scene.stop());
  beforeEach(() => {
    clusterId = newClusterId();
    machineId = `${clusterId}-n1`;
  });
  afterEach(async () => {
    scene.cloud.clearFaults();
    await destroyAll();
    expect(await scene.held()).toEqual([]);
    expect(await scene.inventory.clustersUsing('account')).toEqual([]);
  });

  describe(`orders at ${name}`, () => {
    it('give each machine one server in a zone of its own, also when two workers order at once', async () => {
      scene.cloud.faults.lagMs = scene.driver.lagMs / 2;
      const workers = [scene.worker(), scene.worker()];
      const made = await Promise.all(workers.flatMap((one) => [1, 2, 3].map((ordinal) => retried(() => one.order(scene.request(clusterId, ordinal))))));
      expect([new Set(made.map(({ id }) => id)).size, await count('server')]).toEqual([3, 3]);
      if (name === 'aws') expect(new Set((await scene.held('server')).map(({ zone }) => zone)).size).toBe(3);
    });

    it.each([
      ['create-server', 'repeated'],
      ['create-server', 'undone'],
      ['create-address', 'repeated'],
      ['create-address', 'undone'],
    ])('leave nothing extra when the answer to %s is lost, lists lag, and the step is %s', async (effect, how) => {
      Object.assign(scene.cloud.faults, { lagMs: scene.driver.lagMs / 2, losesAnswer: (call: { effect: string }) => call.effect === effect });
      const deploy = () => order().then(() => scene.worker().provider.reserveAddress(clusterId));
      await deploy().catch((error: unknown) => expect(error).toBeInstanceOf(CloudUnavailable));
      expect(scene.cloud.faults.losesAnswer).toBeUndefined();
      await (how === 'repeated' ? deploy() : destroyAll());
      expect([await count('server'), await count('address')]).toEqual(how === 'repeated' ? [1, 1] : [0, 0]);
    });

    it.each(['repeated', 'undone'])('leave nothing when the worker is killed after any change, and the step is %s', async (how) => {
      for (let changes = 1; ; changes += 1) {
        clusterId = newClusterId();
        let [left, isDeleting] = [changes, false];
        const mortal = async (method: string, call: (...args: unknown[]) => unknown, args: unknown[]) => {
          if (left <= 0) throw KILLED;
          if (/^(append|ensure|create|reserve|remove)/.test(method)) left -= 1;
          return call(...args);
        };
        const deploy = (one = scene.worker()) => one.order(scene.request(clusterId)).then(() => one.provider.reserveAddress(clusterId));
        const killed = scene.worker({ driver: intercepted(scene.driver, mortal), store: intercepted(scene.store, mortal) });
        try {
          await deploy(killed);
          isDeleting = true;
          await killed.provider.destroy(`${clusterId}-n1`);
          return expect(changes).toBeGreaterThan(10);
        } catch (error) {
          if (error !== KILLED) throw error;
        }
        if (how === 'repeated' && isDeleting) return;
        if (how === 'repeated') await deploy().then(async () => expect([changes, await count('server'), await count('address')]).toEqual([changes, 1, 1]));
        await destroyAll();
        expect([changes, await scene.held()]).toEqual([changes, []]);
      }
    });

    it.each(['goes on', 'dies'])('delete a server that a paused worker creates after the undo, if it then %s', async (fate) => {
      await order(2);
      const late = intercepted(scene.driver, async (method, call, args) => {
        if (method !== 'createServer') return call(...args);
        await scene.worker().provider.destroy(machineId);
        const server = await call(...args);
        return fate === 'dies' ? Promise.reject(KILLED) : server;
      });
      await expect(scene.worker({ driver: late }).order(scene.request(clusterId))).rejects.toThrow(/killed|destroyed meanwhile/);
      if (fate === 'dies') {
        expect((await scene.inventory.resources(scene.driver)).filter(({ kind, standing }) => kind === 'server' && standing === 'unknown')).toHaveLength(1);
        await scene.cloud.time.sleep(71 * MINUTE_MS);
        await scene.worker().provider.sweep();
      }
      expect(await count('server')).toBe(1);
    });

    it('end with the cause and with alternatives when capacity, quota or credentials are lacking', async () => {
      const cases = [
        [{ withoutCapacity: [scene.wish.size] }, 'cloud-no-capacity', /large enough \(--size\): \S+ \(.* a month\).*--region/],
        [{ serverQuota: 0 }, 'cloud-quota-reached', /fewer nodes/],
        [{ refusesCredentials: true }, 'cloud-credentials-refused', /token|credentials/i],
      ] as const;
      for (const [faults, code, message] of cases) {
        Object.assign(scene.cloud.faults, faults);
        await expect(order()).rejects.toMatchObject({ code, message: expect.stringMatching(message) });
        await destroyAll();
        expect(await scene.held()).toEqual([]);
        scene.cloud.clearFaults();
      }
    });

    it("keep the cluster's Debian release when the setting changes", async () => {
      await order(1);
      const later = scene.worker({ debianRelease: 12 });
      await later.order(scene.request(clusterId, 2));
      const [first, second] = (await later.ledger.read(clusterId)).orders;
      expect([second?.debianRelease, second?.request?.site]).toEqual([13, first?.request?.site]);
    });

    it('leave nothing of a server that the cloud accepts and then fails to create', async () => {
      scene.cloud.faults.failedCreates = 10;
      await expect(order()).rejects.toMatchObject({ name: 'CloudRefused' });
      expect(await count('server')).toBe(0);
    });

    it('delete a lost machine once the API is back, and then make no calls', async () => {
      await Promise.all([order(1), order(2)]);
      const { provider } = scene.worker();
      scene.cloud.faults.isDown = true;
      await provider.destroy(machineId, { isLost: true });
      expect([await provider.presence(machineId), await count('server')]).toEqual(['unknown', 2]);
      scene.cloud.clearFaults();
      await provider.sweep();
      const calls = scene.cloud.calls.length;
      expect([await provider.presence(machineId), (await provider.sweep()).length, await count('server')]).toEqual(['gone', 1, 1]);
      expect(scene.cloud.calls.slice(calls)).toEqual([]);
    });

    it('touch no server of another installation, nor one whose labels were removed', async () => {
      const other = new DriverBench(scene.cloud, open);
      await other.server(await other.site(clusterId));
      const { id } = await order();
      await scene.cloud.front.removeLabels(id);
      const { provider } = scene.worker();
      await expect(provider.powerOff(machineId)).rejects.toThrow('leaves it alone');
      await expect(provider.destroy(machineId)).rejects.toThrow('leaves it alone');
      expect(await count('server')).toBe(2);
      await scene.cloud.front.deleteServer(id);
      await destroyAll();
      expect(await count('server')).toBe(1);
      await other.removeAll();
    });

    it('report, and neither reuse nor delete, a server that a restored event store does not know', async () => {
      const lostFacts = intercepted(scene.store, (_, call, [stream, ...rest]) => call(`lost-${String(stream)}`, ...rest));
      const before = scene.worker({ store: lostFacts });
      await before.order(scene.request(clusterId));
      await expect(order()).rejects.toBeInstanceOf(MachineExists);
      const { provider } = scene.worker();
      const listed = await provider.sweep();
      expect(listed).toMatchObject([{ machineId: expect.stringContaining(machineId), clusterId, state: 'present' }]);
      const unknownId = listed[0]!.machineId;
      for (const id of [machineId, unknownId]) await provider.destroy(id);
      expect(await scene.inventory.resources(scene.driver)).toContainEqual(expect.objectContaining({ kind: 'server', standing: 'unknown' }));
      await provider.quarantine(unknownId);
      expect(await scene.worker().provider.list()).toMatchObject([{ machineId: unknownId, state: 'quarantined' }]);
      await provider.destroy(unknownId);
      expect(await count('server')).toBe(0);
      await before.provider.destroy(machineId);
    });
  });

  describe(`late work at ${name}`, () => {
    /** A driver whose first call of a method waits for `resume`, which returns when that call has ended. */
    const stalled = (stalls: string) => {
      const gate: { resume?: () => Promise<unknown> } = {};
      const driver = intercepted(scene.driver, (method, call, args) => {
        if (method !== stalls || gate.resume) return call(...args);
        let go: (value?: unknown) => void;
        const ended = new Promise((resolve) => (go = resolve)).then(() => call(...args));
        gate.resume = () => Promise.allSettled([ended, Promise.resolve(go())]);
        return ended;
      });
      return { driver, gate };
    };

    it('does not cut the power after its caller was told that it failed', async () => {
      const [server, { driver, gate }] = [await order(), stalled('power')];
      await expect(scene.worker({ driver, powerMs: 200 }).provider.powerOff(machineId)).rejects.toThrow('has not powered');
      await eventually('the call has begun', () => gate.resume !== undefined);
      await gate.resume!();
      expect(await scene.driver.getServer(server)).toMatchObject({ state: 'running' });
    }, 40_000);

    it('neither delays nor undoes a newer move of the address', async () => {
      const [, second] = [await order(1), await order(2)];
      const { driver, gate } = stalled('pointAddress');
      const { addresses, ledger } = scene.worker({ driver });
      await addresses.reserve(clusterId);
      const { orders } = await ledger.read(clusterId);
      const older = addresses.point(orders[0]!).catch((error: unknown) => error);
      await eventually('the call has begun', () => gate.resume !== undefined);
      await addresses.point(orders[1]!);
      await gate.resume!();
      expect([await older, (await scene.held('address'))[0]?.machine?.publicAddress]).toEqual([expect.any(CloudUnavailable), second.publicAddress]);
    }, 40_000);

    it.each(['answers', 'loses its answer', 'answers late', 'is down'])('releases the address of an undone move if the cloud %s', async (how) => {
      await order();
      const { driver, gate } = stalled(how === 'answers late' ? 'reserveAddress' : '');
      const { provider } = scene.worker({ driver });
      if (how === 'loses its answer') scene.cloud.faults.losesAnswer = ({ effect }) => effect === 'create-address';
      const reserving = provider.reserveAddress(clusterId).catch((error: unknown) => expect(error).toBeInstanceOf(CloudUnavailable));
      await (how === 'answers late' ? eventually('the call has begun', () => gate.resume !== undefined) : reserving);
      scene.cloud.faults.isDown = how === 'is down';
      await provider.releaseAddress(clusterId);
      scene.cloud.clearFaults();
      await Promise.all([gate.resume?.(), reserving]);
      await scene.worker().provider.sweep();
      expect([await count('server'), await count('address')]).toEqual([1, 0]);
      await provider.reserveAddress(clusterId);
      await provider.sweep();
      expect(await count('address')).toBe(1);
    });

    it('of an undone move leaves the address of the next one alone', async () => {
      await order();
      const { driver, gate } = stalled('findResources');
      const { addresses, ledger } = scene.worker();
      await ledger.change(clusterId, () => ({ type: 'CloudAddressRequested', data: { clusterId, at: new Date(0).toISOString() } }));
      await ledger.change(clusterId, () => ({ type: 'CloudAddressGivenUp', data: { clusterId } }));
      const late = scene.worker({ driver }).addresses.sweep(clusterId);
      await eventually('the call has begun', () => gate.resume !== undefined);
      await addresses.reserve(clusterId);
      await Promise.all([gate.resume!(), late]);
      await addresses.point((await ledger.read(clusterId)).orders[0]!);
      await addresses.release(clusterId);
      expect(await count('address')).toBe(1);
    });

    it('quarantines a server whose restored facts end before it was ready', async () => {
      const store = intercepted(scene.store, (_, call, args) => (JSON.stringify(args).includes('CloudServerCreated') ? Promise.reject(KILLED) : call(...args)));
      await expect(scene.worker({ store }).order(scene.request(clusterId))).rejects.toBe(KILLED);
      await scene.cloud.time.sleep(scene.driver.lagMs);
      await scene.worker().provider.quarantine(machineId);
      expect([await count('server'), await scene.worker().provider.list()]).toMatchObject([1, [{ state: 'quarantined' }]]);
    });

    it('releases the address once the unknown server that held it up is gone', async () => {
      await order(1);
      const { provider } = scene.worker();
      await provider.reserveAddress(clusterId);
      const lostFacts = intercepted(scene.store, (_, call, [stream, ...rest]) => call(`lost-${String(stream)}`, ...rest));
      const unknown = await scene.worker({ store: lostFacts }).order(scene.request(clusterId, 2));
      await provider.destroy(machineId);
      expect(await count('address')).toBe(1);
      await scene.driver.remove(unknown);
      scene.cloud.faults.isAnotherAccount = true;
      expect(await scene.inventory.isSameAccount('account', scene.driver)).toBe(false);
      scene.cloud.clearFaults();
      await provider.sweep();
      expect(await count('address')).toBe(0);
    });
  });

  describe(`a silent machine at ${name}`, () => {
    /** The answer once the cloud has said all that it was asked. */
    const presence = async () => {
      let [asked, pending] = [0, 0];
      const driver = intercepted(scene.driver, (_, call, args) => {
        [asked, pending] = [asked + 1, pending + 1];
        return Promise.resolve(call(...args)).finally(() => (pending -= 1));
      });
      const provider: Provider = scene.worker({ driver }).provider;
      const first = await provider.presence!(machineId);
      await eventually('the cloud has answered', () => asked > 0 && pending === 0);
      return first === 'unknown' ? provider.presence!(machineId) : first;
    };

    it('is gone only when the right account does not find its id', async () => {
      const { id } = await order();
      await scene.cloud.time.sleep(6 * MINUTE_MS);
      await scene.cloud.front.removeLabels(id);
      await eventually('it is present, although no list has it', async () => (await presence()) === 'present');
      for (const fault of ['isDown', 'refusesCredentials', 'isAnotherAccount'] as const) {
        scene.cloud.faults[fault] = true;
        expect([fault, await presence()]).toEqual([fault, 'unknown']);
        await expect(scene.worker().provider.powerOff(machineId)).rejects.toMatchObject({ name: expect.stringMatching(/^Cloud/) });
        scene.cloud.clearFaults();
      }
      await scene.cloud.front.deleteServer(id);
      await eventually('it is gone', async () => (await presence()) === 'gone');
    });

    it('is off when a slow power-off returns, and does not count as gone', async () => {
      const server = await order();
      scene.cloud.faults.powerOffMs = 30_000;
      await scene.worker().provider.powerOff(machineId);
      expect(await scene.driver.getServer(server)).toMatchObject({ state: 'off' });
      expect(['present', 'unknown']).toContain(await presence());
    });
  });
};

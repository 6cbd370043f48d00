import { expect, it, jest } from '@jest/globals';
import { checkPasswordReference } from '@holdfast/domain';
import { FIRST, Scene, SECOND, THIRD } from './activities.harness.js';
import { installed, serving } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const olderCluster = async (): Promise<Scene> => {
  const scene = new Scene(store, keys);
  await serving(scene);
  return scene;
};
const provesPassword = ({ world }: Scene): boolean => 'provesPassword' in { ...world.endpoint.routing?.check };

it('leaves the check of an older cluster as it is while clients are connected', async () => {
  const scene = await olderCluster();
  const configure = jest.spyOn(scene.driver().server, 'configure');
  await scene.run((a, c) => a.openEndpoint(c));
  await scene.run((a, c, id) => a.configureNode(c, id(1), {}));
  expect([provesPassword(scene), configure.mock.calls.map(([, , { isCheckOpen }]) => isCheckOpen)]).toEqual([false, [true]]);
});

it.each(['start-cluster', 'repair-cluster'])('secures the servers and the endpoint in %s', async (kind) => {
  const scene = await olderCluster();
  await scene.nextOperation(kind);
  const configure = jest.spyOn(scene.driver().server, 'configure');
  await scene.run((a, c) => (kind === 'start-cluster' ? a.openEndpoint(c) : a.openEndpoint(c, 'secure-check')));
  expect([provesPassword(scene), configure.mock.calls.map(([, , { isCheckOpen }]) => isCheckOpen ?? false)]).toEqual([true, [false, false, false]]);
});

it('changes nothing on request while a node is unreachable, and names a server that fails', async () => {
  const scene = await olderCluster();
  scene.world.lost.set(scene.id(3), 'machine');
  expect(await scene.failureOf((a, c) => a.openEndpoint(c, 'secure-check'))).toMatchObject({ nonRetryable: true });
  expect(await scene.recorded()).toEqual([]);
  scene.world.lost.clear();
  scene.world.gate = (call) => (call.startsWith(`configure ${THIRD.name}`) ? Promise.reject(new Error('It is down.')) : Promise.resolve());
  expect(await scene.run((a, c) => a.openEndpoint(c, 'secure-check'))).toEqual({ notice: expect.stringMatching(/It is down.*--health-check/) });
  expect(provesPassword(scene)).toBe(true);
});

it.each([
  ['this version', false, 0],
  ['an earlier version', true, 3],
])('secures a deployment whose nodes %s has made', async (_, isOpen, count) => {
  const scene = new Scene(store, keys);
  await installed(scene);
  for (const { name } of [FIRST, SECOND, THIRD]) scene.world.runs(name, name === FIRST.name ? 'primary' : 'replica');
  Object.assign(scene.driver(), { internalPasswords: { isCheckOpen: async ({ name }: { name: string }) => isOpen && name === FIRST.name } });
  const configure = jest.spyOn(scene.driver().server, 'configure');
  await scene.run((a, c) => a.openEndpoint(c));
  expect([provesPassword(scene), configure.mock.calls.map(([, , { isCheckOpen }]) => isCheckOpen ?? false)]).toEqual([true, Array(count).fill(false)]);
});

it.each([false, true])('replaces the check’s password only if the check is secured: %s', async (isSecured) => {
  const scene = await olderCluster();
  await scene.run((a, c) => a.openEndpoint(c, isSecured ? 'secure-check' : undefined));
  Object.assign(scene.driver(), { internalPasswords: { use: async () => undefined, admits: async () => true } });
  const stored = (): string | undefined => scene.world.passwords.get(checkPasswordReference(scene.clusterId));
  const former = stored();
  for (const call of ['addNextPasswords', 'useNextPasswords', 'finishPasswordRotation'] as const) await scene.run((a, c) => a[call](c));
  expect([stored() !== former, scene.world.calls.includes('set check passwords')]).toEqual([isSecured, isSecured]);
});

it('opens the ports of a group only to its members', async () => {
  const scene = new Scene(store, keys);
  await scene.serving('async', { engine: 'mariadb', version: '10.11', mode: 'multi-primary', nodes: 3 });
  const { providers, engines } = scene.ports.drivers;
  Object.assign(engines, { mariadb: [scene.driver('group')] });
  const [provider, restrict] = [providers['local']!, jest.fn(async (..._: unknown[]) => undefined)];
  const get = provider.get.bind(provider);
  provider.get = async (...given) => {
    const machine = await get(...given);
    return Object.assign(machine, { firewall: { ...machine.firewall, restrict } });
  };
  await scene.run((a, c) => a.enforceAllowlist(c, ['10.0.0.0/8']));
  const members = restrict.mock.calls.flatMap(([, , each]) => each ?? []);
  expect(members).toEqual(Array(3).fill({ ports: [4567, 4568, 4444], addresses: expect.not.arrayContaining(['10.0.0.0/8']) }));
});

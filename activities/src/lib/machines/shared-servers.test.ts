import { setImmediate as tick } from 'node:timers/promises';
import { afterEach, expect, it, jest } from '@jest/globals';
import { asyncLocalStorage, type Context } from '@temporalio/activity';
import { idOf, membersBeside, onThreeServers } from '../../../../domain/src/control-plane/members.test-support.js';
import { sparingMembers } from './shared-servers.js';

const NAMES = ['prepareRestart', 'routeEndpoint', 'stopNode', 'takeOutNode', 'rebootNode', 'restartUpdated'] as const;
type Name = (typeof NAMES)[number];

afterEach(() => void jest.restoreAllMocks());

/** A rebooted member is back after the next pause; `lost` ones stay away. */
const scene = (kind: string, leader: number, ...lost: number[]) => {
  const cluster = { ...onThreeServers(), busyWith: { operationId: 'op', kind } };
  const done: string[] = [];
  let [nowMs, rebooted] = [0, [] as number[]];
  jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const sleep = async (ms: number): Promise<void> => {
    nowMs += ms;
    done.push(...rebooted.map((at) => `${at} is back`));
    rebooted = [];
  };
  const work = (name: Name) => async (_: object, id: string) => {
    await tick();
    done.push(`${name} ${id.at(-1)}`);
    if (name === 'rebootNode') rebooted.push(Number(id.at(-1)));
  };
  const moveTo = async (name: string): Promise<void> => {
    done.push(`move to ${name}`);
    leader = Number(name.at(-1));
  };
  const activities = sparingMembers(
    { addresses: () => [], look: async () => membersBeside(cluster, leader, ...lost, ...rebooted), moveTo },
    { held: async () => cluster },
    Object.fromEntries(NAMES.map((name) => [name, work(name)])) as Record<Name, (...args: unknown[]) => Promise<void>>,
  );
  const context = { sleep, cancellationSignal: new AbortController().signal } as unknown as Context;
  const call = (name: Name, ...args: unknown[]) => asyncLocalStorage.run(context, () => activities[name]({}, ...args));
  return { cluster, done, call, run: (name: Name, at: number) => call(name, idOf(at)) };
};

it.each<Name>(['prepareRestart', 'takeOutNode', 'rebootNode'])('%s moves the leader, and leaves the work to the next attempt', async (name) => {
  const { done, run } = scene('update-cluster', 2);
  await expect(run(name, 2)).rejects.toMatchObject({ code: 'control-plane-moving', final: false });
  await run(name, 2);
  expect(done).toEqual(['move to member-3', `${name} 2`]);
});

it('refuses before the clients of a single node have to wait', async () => {
  const { cluster, call } = scene('reboot-node', 2, 3);
  cluster.nodes = cluster.nodes.slice(0, 1);
  await expect(call('routeEndpoint', { without: [idOf(1)] })).rejects.toMatchObject({ code: 'control-plane-at-risk' });
  await expect(call('stopNode', idOf(1), 'writes-wait')).rejects.toMatchObject({ code: 'control-plane-at-risk' });
});

it('reboots no second member, but the one that is not healthy, and other servers', async () => {
  const { done, run } = scene('reboot-node', 1, 3);
  for (const at of [1, 2]) await expect(run('rebootNode', at)).rejects.toMatchObject({ code: 'control-plane-at-risk', final: true });
  for (const at of [3, 4]) await run('rebootNode', at);
  expect(done).toEqual(['rebootNode 3', 'rebootNode 4']);
});

it('lets concurrent reboots take turns', async () => {
  const { done, run } = scene('reboot-node', 1);
  await Promise.all([run('rebootNode', 2), run('rebootNode', 3)]);
  expect(done).toEqual(['rebootNode 2', '2 is back', 'rebootNode 3']);
});

it('does not hold up the restart of a database server', async () => {
  const { done, run } = scene('retune-cluster', 2, 3);
  await run('takeOutNode', 2);
  await run('restartUpdated', 2);
  expect(done).toEqual(['takeOutNode 2', 'restartUpdated 2']);
});

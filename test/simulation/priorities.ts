// Stories of failovers in which the replica with the lower priority has the last acknowledged writes.
import assert from 'node:assert/strict';
import { primaryOf } from '@holdfast/domain';
import { switchFailoverOff } from './outage.js';
import type { Simulation } from './simulation.js';
import type { Server } from './world/server.js';

const serversOf = (simulation: Simulation) => simulation.cluster().nodes.map((node) => simulation.server(node)) as [Server, Server, Server];

/** Prefers the second node, and lets the primary crash after a write that only the third has. */
export const onlyOnThird = async (simulation: Simulation, ofThird: 'normal' | 'never'): Promise<void> => {
  const [primary, second, third] = serversOf(simulation);
  await simulation.run('set-priority', ofThird === 'never' ? { node: third.name, to: 'never' } : { node: second.name, to: 'preferred' });
  second.host.isCutOff = true;
  assert.ok(simulation.client.write(simulation.cluster()));
  second.host.isCutOff = false;
  primary.hasCrashed = true;
  primary.host.struckAt = Date.now();
};

const expectPrimary = async (simulation: Simulation, { name }: Server): Promise<void> => {
  await simulation.pass(45_000);
  assert.equal(primaryOf(simulation.cluster())?.name, name);
};

const story = (ofThird: 'normal' | 'never', then: (simulation: Simulation, ...servers: [Server, Server, Server]) => Promise<void>) =>
  [{ replication: 'sync' }, (simulation: Simulation) => onlyOnThird(simulation, ofThird).then(() => then(simulation, ...serversOf(simulation)))] as const;

/** Keeps the server from receiving anything meanwhile. */
const whileStalled = async ({ data }: Server, work: () => Promise<void>): Promise<void> => {
  data!.catchUpWith = () => undefined;
  await work();
  Reflect.deleteProperty(data!, 'catchUpWith');
};

export const PRIORITIES = {
  'never-promoted-has-last-write': story('never', (simulation, _, second) => expectPrimary(simulation, second)),
  'preferred-lacks-last-write': story('normal', (simulation, _, second) => expectPrimary(simulation, second)),
  'preferred-cannot-catch-up': story('normal', (simulation, _, second, third) => whileStalled(second, () => expectPrimary(simulation, third))),
  // The undo of the refused failover starts the primary again.
  'last-write-cannot-be-fetched': story('never', (simulation, primary, second) => whileStalled(second, () => expectPrimary(simulation, primary))),
  'consent-to-a-loss-drops-no-reachable-write': story('never', (simulation, primary, second) =>
    whileStalled(second, async () => {
      await switchFailoverOff(simulation, simulation.cluster().id);
      await assert.rejects(simulation.run('fail-over-cluster', { allowDataLoss: true }));
      await expectPrimary(simulation, primary);
    }),
  ),
  'only-never-promoted-is-left': [
    { replication: 'sync', nodes: 2 },
    async (simulation: Simulation, primary: Server, second: Server) => {
      await simulation.run('set-priority', { node: second.name, to: 'never' });
      primary.hasCrashed = true;
      await expectPrimary(simulation, primary);
      await assert.rejects(simulation.run('fail-over-cluster'));
      await simulation.run('set-priority', { node: second.name, to: 'normal' });
      await expectPrimary(simulation, second);
    },
  ],
} as const;

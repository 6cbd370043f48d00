// A cluster of peers grows from one node, loses two and is cloned. HOLDFAST_TEST_ENGINES names the engine; one that keeps no copies is only cloned.
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect } from '@jest/globals';
import type { ClusterNode } from '@holdfast/domain';
import { readStandings, reap } from '@holdfast/infra/providers';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { connectedTo, deploymentOf, targetOf } from '../peers/deployed-peers.js';
import { freezeMachine } from '../peers/frozen-machine.js';
import { inOrder, STEP_MS } from '../peers/in-order.js';
import type { PeersClient } from '../peers/peers-client.js';
import { modeOf, subjectOf } from '../peers/subjects.js';
import { Writes } from '../peers/writes.js';
import { run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster } from '../support/truth.js';

const CHOSEN = process.env['HOLDFAST_TEST_ENGINES'] ?? 'kafka';
const subject = await subjectOf(CHOSEN);
const { keepsCopies, hasVoters } = modeOf(subject);
const [NAME, CLONE] = [`lost-${subject.engine}`, `clone-${subject.engine}`];
const PATH = `/clusters/${NAME}`;
const NOTICED_MS = 180_000;
/** Several rounds of heartbeats, gossip or discovery. */
const REJOIN_MS = 15_000;

describe(`a cluster of ${subject.engine}`, () => {
  let stack: TestStack;
  let writes = new Writes('first');
  let founder: ClusterNode;
  let thaw: (() => Promise<void>) | undefined;
  const shown = async () => (await stack.api.get(PATH)).body;
  const { check, change } = inOrder(async () => JSON.stringify(await shown()));
  const connected = <T>(work: (client: PeersClient) => Promise<T>, name = NAME): Promise<T> => connectedTo(stack, subject, name, work);
  const fill = (table: Writes, copies: number) => connected((client) => client.create(table.name, copies).then(() => table.add(client, 20)));
  const oldest = async () => (await readCluster(stack, NAME)).nodes[0] as ClusterNode;
  const replaceAfter = async (replaceAfterMs: number) => expect((await stack.api.request('PUT', `${PATH}/settings`, { replaceAfterMs })).status).toBe(200);
  const warningsOfAdding = async () => String((await stack.api.post(`${PATH}/plans`, { operation: 'add-node', input: {} })).body.plan.warnings);

  const outcomeOf = async (id: string): Promise<object> => {
    for (; ; await delay(500)) {
      const { state, problem, stuck, endedAt } = (await stack.api.get(`/operations/${id}`)).body;
      if (state === 'stuck' || endedAt !== undefined) return { state, problem: problem ?? stuck };
    }
  };
  const operate = async (method: string, path: string, body: object = {}): Promise<void> =>
    expect(await outcomeOf(await stack.api.accepted(method, path, body))).toEqual({ state: 'succeeded' });
  const expectWhole = async (...ordinals: number[]): Promise<void> => {
    await holdsSoon(async () => expect((await shown()).health).toMatchObject({ state: 'healthy' }), NOTICED_MS);
    expect((await readCluster(stack, NAME)).nodes.map(({ ordinal }) => ordinal)).toEqual(ordinals);
    expect((await targetOf(stack, subject, NAME)).seeds).toHaveLength(ordinals.length);
    expect(await connected((client) => writes.add(client).then(() => writes.missing(client)))).toEqual([]);
  };
  const unnoticed = async (work: () => Promise<void>): Promise<void> => {
    const { errors, count } = await connected((client) => writes.during(client, work));
    expect([[...new Set(errors)], count > 0]).toEqual([[], true]);
  };

  beforeAll(async () => {
    stack = await TestStack.start();
  }, STEP_MS);
  afterAll(() => Promise.resolve(thaw?.()).finally(() => stack.stop()), STEP_MS);

  change('is deployed with one node', async () => {
    await operate('POST', '/clusters', { ...deploymentOf({ ...subject, mode: 'single' }, NAME), preview: true });
    await fill(writes, 1);
    await expectWhole(1);
  });

  if (keepsCopies) {
    change('grows to three nodes while a client writes', async () => {
      expect(await warningsOfAdding()).toMatch(/2 nodes.*loss/);
      await unnoticed(() => operate('POST', `${PATH}/nodes`).then(() => operate('POST', `${PATH}/nodes`)));
      await expectWhole(1, 2, 3);
      expect((await shown()).mode).toBe('multi-primary');
      // The watcher gives up no node that has the only copy of some data.
      await connected((client) => client.drop(writes.name));
      await fill((writes = new Writes('kept')), 3);
    });

    check('warns of an even number of nodes if they vote', async () => {
      expect((await warningsOfAdding()).includes('an even number')).toBe(hasVoters);
    });

    change('replaces its silent founder by itself', async () => {
      founder = await oldest();
      thaw = await freezeMachine(stack, founder);
      await replaceAfter(5_000);
      const replacements = async () => {
        const items = (await stack.api.get(`/operations?cluster=${NAME}`)).body.items as { id: string; kind: string; actor: string }[];
        return items.filter(({ kind, actor }) => kind === 'add-node' && actor === 'system:watcher');
      };
      await holdsSoon(async () => expect(await replacements()).toHaveLength(1), NOTICED_MS);
      expect(await Promise.all((await replacements()).map(({ id }) => outcomeOf(id)))).toEqual([{ state: 'succeeded' }]);
      await replaceAfter(0);
      await expectWhole(2, 3, 4);
    });

    change('gives the replaced machine no data when it returns, and stops and quarantines it', async () => {
      const provider = new LocalProvider({ rootDirectory: stack.configuration.machinesDirectory, toolsDirectory: stack.configuration.tools });
      const later = new Writes('later');
      await unnoticed(async () => {
        await thaw?.();
        await delay(REJOIN_MS);
        await fill(later, 1);
        // The worker does this only every five minutes, and spares new machines.
        await reap(provider, { readStandings: (machines) => readStandings(stack.store, machines), clock: { now: () => new Date() }, ageMinMs: 0 });
      });
      expect((await provider.list()).filter(({ state }) => state === 'quarantined')).toMatchObject([{ machineId: founder.id }]);
      expect((await leftovers(stack, founder.id)).processes).toEqual([]);
      await expectWhole(2, 3, 4);
      expect(await connected((client) => later.missing(client).finally(() => client.drop(later.name)))).toEqual([]);
    });

    change('removes one of four nodes with --lost, but only once it is lost', async () => {
      await operate('POST', `${PATH}/nodes`);
      const lost = await oldest();
      const removal = ['DELETE', `${PATH}/nodes/${lost.name}`, { confirm: lost.name, lost: true }] as const;
      expect(await outcomeOf(await stack.api.accepted(...removal))).toMatchObject({ problem: { code: 'machine-answers' } });
      await loseMachine(stack, lost, 'local');
      await holdsSoon(async () => expect((await shown()).health).toMatchObject({ state: 'degraded' }), NOTICED_MS);
      await operate(...removal);
      await expectWhole(3, 4, 5);
    });
  }

  // Kafka refuses this until the topic is deleted, and Cassandra's variant has no time for it.
  if (subject.engine === 'opensearch') {
    change('replaces a node that had the only copy of some data, but only with --allow-data-loss', async () => {
      const [fragile, lost] = [new Writes('fragile'), await oldest()];
      // Each of the three nodes gets one of its shards.
      await fill(fragile, 1);
      await loseMachine(stack, lost, 'local');
      const refused = await stack.api.accepted('POST', `${PATH}/nodes`, { replace: lost.name });
      expect(await outcomeOf(refused)).toMatchObject({ problem: { code: 'data-at-risk' } });
      const alert = expect.objectContaining({ rule: 'data-unavailable' });
      await holdsSoon(async () => expect((await stack.api.get('/alerts')).body.items).toContainEqual(alert), NOTICED_MS);
      await operate('POST', `${PATH}/nodes`, { replace: lost.name, allowDataLoss: true });
      // The option deletes nothing.
      expect((await stack.api.get('/alerts')).body.items).toContainEqual(alert);
      await connected(async (client) => {
        expect(await writes.missing(client)).toEqual([]);
        await client.drop(fragile.name);
      });
      await expectWhole(4, 5, 6);
    });
  }

  check('is cloned as it is now into one node, which has its own password and its own data', async () => {
    await run(stack, `backups configure ${NAME} local`);
    const newest = new Writes('newest');
    await fill(newest, 1);
    await operate('POST', `${PATH}/clones`, { name: CLONE, nodes: 1, noBackups: true });
    expect((await targetOf(stack, subject, CLONE)).password).not.toBe((await targetOf(stack, subject, NAME)).password);
    await connected(async (client) => {
      for (const table of [writes, newest]) expect(await table.missing(client)).toEqual([]);
      await newest.add(client);
    }, CLONE);
    expect(await connected((client) => newest.missing(client))).toEqual(newest.acknowledged.slice(-1));
  });
});

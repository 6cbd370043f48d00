// What the journeys of peers do not check: errors that clients see, refusals, a cancellation, alerts and leaked secrets.
// HOLDFAST_TEST_ENGINES names the engine.
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect } from '@jest/globals';
import type { ClusterNode, PeerChange } from '@holdfast/domain';
import { connectedTo, deploymentOf, targetOf } from '../peers/deployed-peers.js';
import { freezeMachine } from '../peers/frozen-machine.js';
import { inOrder, STEP_MS } from '../peers/in-order.js';
import type { PeersClient } from '../peers/peers-client.js';
import { rotationEnded } from '../peers/rotation-ended.js';
import { copiesOf, modeOf, nodesOf, subjectOf } from '../peers/subjects.js';
import { Writes } from '../peers/writes.js';
import { provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { SecretSearch } from '../support/secret-search.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster } from '../support/truth.js';

const CHOSEN = process.env['HOLDFAST_TEST_ENGINES'] ?? 'influxdb';
const subject = await subjectOf(CHOSEN);
const { keepsCopies, refusals } = modeOf(subject);
const NAME = `peers-${subject.engine}`;
const PATH = `/clusters/${NAME}`;
const NOTICED_MS = 120_000;
const can = (change: PeerChange): boolean => subject.mode !== 'single' && refusals?.[change] === undefined;

describe(`a cluster of ${CHOSEN}`, () => {
  let stack: TestStack;
  let search: SecretSearch;
  const writes = new Writes('kept');
  const shown = async (path = '') => (await stack.api.get(`${PATH}${path}`)).body;
  const { check, change } = inOrder(async () => JSON.stringify((await shown()).health));
  const connected = <T>(work: (client: PeersClient) => Promise<T>): Promise<T> => connectedTo(stack, subject, NAME, work);
  const oldest = async () => (await readCluster(stack, NAME)).nodes[0] as ClusterNode;
  const processes = async () => (await leftovers(stack, (await readCluster(stack, NAME)).id)).processes;

  const viewUntil = async (id: string, isSo: (view: Awaited<ReturnType<typeof shown>>) => boolean) => {
    for (; ; await delay(500)) {
      const { body } = await stack.api.get(`/operations/${id}`);
      if (body.state === 'stuck') throw new Error(`${id} is stuck: ${JSON.stringify(body.stuck)}`);
      if (isSo(body) || body.endedAt !== undefined) return body;
    }
  };
  const ended = (id: string) => viewUntil(id, () => false);
  const operate = async (method: string, path: string, body: object = {}): Promise<void> => {
    const id = await stack.api.accepted(method, path, body);
    const { state, problem } = await ended(id);
    expect({ state, problem }).toEqual({ state: 'succeeded' });
  };
  const expectWhole = async (nodes = nodesOf(subject)): Promise<void> => {
    await holdsSoon(async () => expect((await shown()).health).toMatchObject({ state: 'healthy' }), NOTICED_MS);
    expect((await targetOf(stack, subject, NAME)).seeds).toHaveLength(nodes);
    expect(await connected((client) => writes.missing(client))).toEqual([]);
  };
  const unnoticed = async (work: () => Promise<void>): Promise<void> => {
    const { errors, count } = await connected((client) => writes.during(client, work));
    expect([[...new Set(errors)], count > 0]).toEqual([[], true]);
  };

  beforeAll(async () => {
    stack = await TestStack.start();
    search = await SecretSearch.start(stack);
  }, STEP_MS);
  afterAll(() => stack.stop().finally(() => search.stop()), STEP_MS);

  change('is deployed, and takes writes', async () => {
    await operate('POST', '/clusters', { ...deploymentOf(subject, NAME), preview: true });
    await connected((client) => client.create(writes.name, copiesOf(subject)).then(() => writes.add(client, 20)));
    await expectWhole();
  });

  check('shows a snippet, metrics and logs, and refuses what needs a primary', async () => {
    const { name, address = '' } = await oldest();
    expect(JSON.stringify((await shown('/credentials')).snippet)).toContain(address);
    await holdsSoon(async () => expect((await shown('/metrics')).nodes[0].latest).toHaveProperty('writesPerSecond'), NOTICED_MS);
    expect((await shown(`/nodes/${name}/logs`)).items.length).toBeGreaterThan(0);
    for (const path of [`/nodes/${name}/promote`, '/enable-pool'])
      expect([409, 422]).toContain((await stack.api.post(`${PATH}${path}`, { ...(path.endsWith('promote') && { confirm: name }) })).status);
  });

  if (keepsCopies) {
    change('keeps a node whose removal would cost a copy or the quorum', async () => {
      const { name } = await oldest();
      const { status, body } = await stack.api.request('DELETE', `${PATH}/nodes/${name}`, { confirm: name });
      expect(JSON.stringify(status === 202 ? (await ended(body.operation.id)).problem : body)).toMatch(/cop(y|ies)|replica|quorum|majority/);
      await expectWhole();
    });
  }

  if (can('add')) {
    change('gets a node while a client writes', async () => {
      await unnoticed(() => operate('POST', `${PATH}/nodes`));
      await expectWhole(nodesOf(subject) + 1);
    });

    change('drains and removes its founding node while a client writes', async () => {
      const { id, name } = await oldest();
      await unnoticed(async () => {
        for (const verb of can('drain') ? ['drain', 'undrain'] : []) await operate('POST', `${PATH}/nodes/${name}/${verb}`);
        await operate('DELETE', `${PATH}/nodes/${name}`, { confirm: name });
      });
      await expectWhole();
      expect(await leftovers(stack, id)).toEqual({ processes: [], directories: [] });
    });
  }

  change('takes a parameter, a new password and new certificates', async () => {
    const before = await targetOf(stack, subject, NAME);
    await operate('POST', `${PATH}/configure`, { set: { [subject.parameter.name]: subject.parameter.value } });
    await operate('POST', `${PATH}/rotate-credentials`, { graceMs: 0 });
    await rotationEnded(stack, NAME);
    if (subject.encrypts) await operate('POST', `${PATH}/renew-certificates`, {});
    await expect(subject.connect(before).then((client) => client.read(writes.name).finally(() => client.close()))).rejects.toThrow();
    await expectWhole();
  });

  change('restarts its nodes in turn', async () => {
    const before = await processes();
    await (keepsCopies ? unnoticed(() => operate('POST', `${PATH}/reboot`)) : operate('POST', `${PATH}/reboot`, { allowDowntime: true }));
    expect((await processes()).filter((pid) => before.includes(pid))).toEqual([]);
    await expectWhole();
  });

  if (keepsCopies) {
    change('is whole after a rolling restart that is cancelled while a server is down', async () => {
      const { nodes } = await readCluster(stack, NAME);
      const counts = () => Promise.all(nodes.map(async ({ id }) => (await leftovers(stack, id)).processes.length));
      const id = await stack.api.accepted('POST', `${PATH}/reboot`, {});
      await holdsSoon(async () => expect(await counts()).toContain(0), NOTICED_MS);
      await stack.api.post(`/operations/${id}/cancel`);
      expect((await ended(id)).state).toBe('cancelled');
      await expectWhole();
    });
  }

  if (can('replace')) {
    change('reports a lost node, and replaces it', async () => {
      const lost = await oldest();
      await loseMachine(stack, lost, 'local');
      await holdsSoon(async () => expect((await shown()).health).toMatchObject({ state: 'degraded' }), NOTICED_MS);
      await holdsSoon(async () => expect(JSON.stringify((await stack.api.get('/alerts')).body)).toContain(lost.name), NOTICED_MS);
      await operate('POST', `${PATH}/nodes`, { replace: lost.name });
      await expectWhole();
    });
  }

  if (!can('replace')) {
    change('raises an alert for a silent node that cannot be replaced, and is whole when it returns', async () => {
      const silent = await oldest();
      const alert = { rule: 'node-down', nodeIds: [silent.id], advice: expect.stringContaining('Restore a backup') };
      const alerts = async () => (await stack.api.get('/alerts')).body.items;
      expect(await alerts()).not.toContainEqual(expect.objectContaining(alert));
      const thaw = await freezeMachine(stack, silent);
      await holdsSoon(async () => expect(await alerts()).toContainEqual(expect.objectContaining(alert)), NOTICED_MS).finally(thaw);
      await expectWhole();
    });
  }

  change('is backed up with proof, deleted and undeleted', async () => {
    const [{ id }, { password }] = [await readCluster(stack, NAME), await targetOf(stack, subject, NAME)];
    await run(stack, `backups configure ${NAME} local`);
    await operate('POST', `${PATH}/backups`);
    await provenBackups(stack, NAME, 1);
    await connected((client) => writes.add(client, 5));
    await operate('DELETE', PATH, { confirm: NAME });
    expect(await leftovers(stack, id)).toEqual({ processes: [], directories: [] });
    await operate('POST', `${PATH}/undelete`);
    expect((await targetOf(stack, subject, NAME)).password).toBe(password);
    expect(await connected((client) => writes.missing(client))).toEqual([]);
  });

  check('has left no secret in an event, a history, the arguments of a process or a file that others can read', async () => {
    search.stop();
    expect([...search.commandLines].join()).toContain((await oldest()).id);
    // A folder's login is stored as an empty object.
    const secrets = (await search.everySecret()).filter(([name, value]) => !name.includes('identity') && value !== '{}');
    expect((await search.find(secrets)).filter((place) => !place.includes('in private file') || place.includes('/services/'))).toEqual([]);
  });
});

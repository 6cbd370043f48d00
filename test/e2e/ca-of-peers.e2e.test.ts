// The CA of a cluster of peers is replaced with a company's intermediate CA. HOLDFAST_TEST_ENGINES names the engine.
import { once } from 'node:events';
import { connect as connectPlain } from 'node:net';
import { connect, type ConnectionOptions } from 'node:tls';
import { afterAll, beforeAll, describe, expect } from '@jest/globals';
import { authorityReference, DAY_MS, identityIn, type ClusterNode, type Identity } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { X509Issuer } from '@holdfast/infra/certificates';
import { STORAGE_PORT } from '../../engines/src/cassandra/spec.js';
import { CLIENT_PORT, listenersAt } from '../../engines/src/kafka/spec/ports.js';
import { TRANSPORT_PORT } from '../../engines/src/opensearch/spec.js';
import { connectedTo, deploymentOf, targetOf } from '../peers/deployed-peers.js';
import { freezeMachine } from '../peers/frozen-machine.js';
import { inOrder, STEP_MS } from '../peers/in-order.js';
import type { PeersClient } from '../peers/peers-client.js';
import { copiesOf, modeOf, subjectOf } from '../peers/subjects.js';
import { Writes } from '../peers/writes.js';
import { provenBackups, run } from '../support/backups.js';
import { companyCa } from '../support/company-ca.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster, stepStarted } from '../support/truth.js';

const subject = await subjectOf(process.env['HOLDFAST_TEST_ENGINES'] ?? 'influxdb');
const { keepsCopies } = modeOf(subject);
const { authorityRestarts = false, trustsOnlySigners = false } = traitsOf(subject.engine).peers ?? {};
const NAME = `ca-${subject.engine}`;
const PATH = `/clusters/${NAME}`;
const NOTICED_MS = 120_000;
const DOWNTIME = keepsCopies ? {} : { allowDowntime: true };
const { CONTROLLER, PEERS } = listenersAt(CLIENT_PORT);
/** Where members connect to each other. */
const MEMBER_PORTS = { opensearch: [TRANSPORT_PORT], cassandra: [STORAGE_PORT], kafka: [CONTROLLER, PEERS] }[subject.engine] ?? [];

/** In TLS 1.2, a server that refuses the client's certificate fails the handshake. */
const shakeHands = async (node: ClusterNode, port: number, options: ConnectionOptions): Promise<void> => {
  const host = String(node.address);
  const plain = connectPlain(port, host);
  await (subject.askForTls?.(plain) ?? once(plain, 'connect'));
  const socket = connect({ socket: plain, host, maxVersion: 'TLSv1.2', ...options });
  await once(socket, 'secureConnect').finally(() => socket.destroy());
};

const clientOf = async (authority: Identity): Promise<ConnectionOptions> => {
  const period = { issuedAt: new Date(), expiresAt: new Date(Date.now() + DAY_MS) };
  const { key, certificate } = await new X509Issuer().issue(authority, { name: 'visitor', addresses: ['127.0.0.1'], ...period });
  return { key, cert: certificate };
};

describe(`the CA of ${subject.engine}`, () => {
  let stack: TestStack;
  let former: Identity;
  const root = companyCa('Root', { key: 'rsa:2048' });
  const underRoot = (name: string): Identity => {
    const { key, certificate } = companyCa(name, { issuer: root, key: 'rsa:2048' });
    return { key, certificate: certificate + root.certificate };
  };
  const next = underRoot('Databases');
  const writes = new Writes('kept');
  const health = async () => (await stack.api.get(PATH)).body.health;
  const { check, change } = inOrder(async () => JSON.stringify(await health()));
  const connected = <T>(work: (client: PeersClient) => Promise<T>): Promise<T> => connectedTo(stack, subject, NAME, work);
  const nodes = async () => (await readCluster(stack, NAME)).nodes;
  const processes = async () => (await leftovers(stack, (await readCluster(stack, NAME)).id)).processes;
  const stored = async () => identityIn(await stack.secrets.get(authorityReference((await readCluster(stack, NAME)).id)));
  const ended = async (id: string) => {
    const view = async () => (await stack.api.get(`/operations/${id}`)).body;
    await holdsSoon(async () => expect((await view()).endedAt).toBeDefined(), STEP_MS);
    const { state, problem } = await view();
    return { state, problem };
  };
  const operate = async (path: string, body: object = {}): Promise<void> =>
    expect(await ended(await stack.api.accepted('POST', path, body))).toEqual({ state: 'succeeded' });
  const expectWhole = async (): Promise<void> => {
    await holdsSoon(async () => expect(await health()).toMatchObject({ state: 'healthy' }), NOTICED_MS);
    expect(await connected((client) => writes.add(client).then(() => writes.missing(client)))).toEqual([]);
  };

  beforeAll(async () => void (stack = await TestStack.start()), STEP_MS);
  afterAll(() => stack.stop(), STEP_MS);

  change('is announced to clients', async () => {
    await operate('/clusters', { ...deploymentOf(subject, NAME), preview: true });
    await connected((client) => client.create(writes.name, copiesOf(subject)).then(() => writes.add(client, 10)));
    former = await stored();
    await operate(`${PATH}/rotate-ca`, next);
    expect((await targetOf(stack, subject, NAME)).authority).toBe(former.certificate + next.certificate);
  });

  if (subject.mode !== 'single') change('is given to a node that is added meanwhile', () => operate(`${PATH}/nodes`));

  if (!keepsCopies) {
    change('stays while a node is down', async () => {
      const [[node], before] = [await nodes(), await stored()];
      const thaw = await freezeMachine(stack, node);
      const retiring = stack.api.accepted('POST', `${PATH}/retire-ca`, { confirm: NAME, ...DOWNTIME });
      const { problem } = await retiring.then(ended).finally(thaw);
      expect([problem.message, await stored()]).toEqual([expect.stringContaining(node.name), before]);
      await expectWhole();
    });
  }

  change('is replaced while a client writes, although the worker is killed', async () => {
    const before = await processes();
    const retire = async (): Promise<void> => {
      const id = await stack.api.accepted('POST', `${PATH}/retire-ca`, { confirm: NAME, ...DOWNTIME });
      const round = subject.mode === 'single' ? '' : 'round-2-';
      await stepStarted(stack, id, authorityRestarts ? `${round}certify-turn-1` : 'sign-with-next-ca', STEP_MS);
      await stack.kill('worker');
      await stack.startPart('worker');
      expect(await ended(id)).toEqual({ state: 'succeeded' });
    };
    const { errors, count } = await connected((client) => writes.during(client, retire));
    expect([keepsCopies ? [...new Set(errors)] : [], count > 0]).toEqual([[], true]);
    expect((await processes()).some((pid) => before.includes(pid))).toBe(!authorityRestarts);
    expect((await targetOf(stack, subject, NAME)).authority).toBe(next.certificate);
    await expectWhole();
  });

  check('is the only one on every port', async () => {
    const member = await clientOf(next);
    for (const node of await nodes()) {
      await shakeHands(node, Number(node.port), { ca: root.certificate });
      await expect(shakeHands(node, Number(node.port), { ca: former.certificate })).rejects.toThrow(/certificate/);
      for (const port of MEMBER_PORTS) await shakeHands(node, port, { ca: root.certificate, ...member });
    }
  });

  if (trustsOnlySigners) {
    check('admits no member of the former CA, or of another under the same root', async () => {
      for (const stranger of await Promise.all([former, underRoot('Printers'), root].map(clientOf))) {
        for (const node of await nodes()) await expect(shakeHands(node, MEMBER_PORTS[0], { ca: root.certificate, ...stranger })).rejects.toThrow();
      }
    });
  }

  if (keepsCopies && !authorityRestarts) {
    change('lets a restarted node connect to the others', async () => {
      await operate(`${PATH}/nodes/${(await nodes())[0].name}/reboot`);
      await expectWhole();
    });
  }

  check('serves for backups and their verification', async () => {
    await run(stack, `backups configure ${NAME} local`);
    await operate(`${PATH}/backups`);
    await provenBackups(stack, NAME, 1);
  });
});

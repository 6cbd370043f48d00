// What only Kafka does, and the traps of operating it.
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:tls';
import { expect } from '@jest/globals';
import type { AcceptedLogins, PeerNode, Peers, ServerParameters } from '@holdfast/domain';
import * as kafka from '@holdfast/engines/kafka';
import { identityFor } from '../../contracts/engines/node-identity.js';
import { holdsSoon } from '../../support/holds-soon.js';
import type { PeersTarget } from '../peers-client.js';
import { expectWhole, type PeersContext } from '../peers.contract.js';
import { newPassword, type PeersScene } from '../peers.scene.js';
import { Writes } from '../writes.js';
import type { KafkaClient } from './client.js';

const SLOW_MS = 120_000;
const NO_QUORUM = 'only 1 of 3 voters would be up, which is no quorum';

const asClient = <T>(scene: PeersScene, work: (client: KafkaClient) => Promise<T>, login?: Partial<PeersTarget>): Promise<T> =>
  scene.connected((client) => work(client as KafkaClient), login);
const asHoldfast = <T>(scene: PeersScene, work: (session: kafka.Session) => Promise<T>): Promise<T> =>
  kafka.withSession(scene.member(), scene.credentials.superuser, work);
const partitions = (scene: PeersScene): Promise<kafka.Partition[]> => asHoldfast(scene, (session) => kafka.partitionsOf(session, []));
const sorted = (ids: readonly number[]): number[] => [...new Set(ids)].sort((one, other) => one - other);
const voters = async (scene: PeersScene): Promise<number[]> => sorted((await asHoldfast(scene, kafka.quorumOf)).voters.map(({ id }) => id));
const brokers = async (scene: PeersScene): Promise<number[]> => sorted((await asHoldfast(scene, kafka.brokersOf)).map(({ id }) => id));
const holders = async (scene: PeersScene, name?: string): Promise<number[]> =>
  sorted((await partitions(scene)).filter(({ topic }) => topic === (name ?? topic)).flatMap(({ replicas }) => replicas));
const topicSettings = async (scene: PeersScene, topic: string): Promise<unknown> =>
  (await asHoldfast(scene, (session) => kafka.readSettings(session, kafka.TOPIC, [topic], { source: kafka.SOURCES.topic }))).get(topic);
const usersOn = (scene: PeersScene, node: PeerNode): Promise<string[]> =>
  kafka.withSession(node, scene.credentials.superuser, async (session) =>
    (await session.ask(kafka.DESCRIBE_USERS, { users: null })).users.map(({ name }) => name),
  );
const configure = (scene: PeersScene, parameters: ServerParameters): Promise<unknown> =>
  scene.driver.configure(scene.member(), { parameters }, scene.credentials);

const inTerminal = async (scene: PeersScene, command: string): Promise<string> => {
  const startup = await scene.part('terminal')({ ...scene.member(), isReplica: false }, scene.credentials.superuser);
  return (await scene.member().machine.run({ argv: ['bash', '-e'], stdin: `${startup}\n${command}\n`, timeoutMs: SLOW_MS })).stdout;
};

const accounts = ({ scene, writes, check }: PeersContext): void => {
  check('lets no client set the superuser’s password or delete an internal topic', async () => {
    const attempts = async (client: KafkaClient): Promise<void> => {
      await expect(client.setPassword('holdfast', newPassword())).rejects.toThrow(/ClusterAuthorization/);
      await expect(client.drop('__consumer_offsets')).rejects.toThrow(/TopicAuthorization/);
    };
    await asClient(scene, attempts);
    await asClient(scene, attempts, { user: 'admin', password: scene.credentials.administrator?.password ?? '' });
  });

  check('accepts two logins during a grace period', async () => {
    const [passwords, node, { credentials }] = [scene.part('passwords'), scene.member(), scene];
    const logins: AcceptedLogins = [{ user: 'app_alt', password: newPassword() }, credentials.application];
    await passwords.set(node, 'app', logins, credentials);
    await holdsSoon(async () => expect(await asClient(scene, (client) => writes.missing(client), logins[0])).toEqual([]));
    expect(await passwords.compare(node, 'app', [logins[1]], credentials)).toEqual({ hasAll: true, hasOthers: true });
    await passwords.set(node, 'app', [logins[1]], credentials);
    await holdsSoon(async () => expect(await passwords.compare(node, 'app', [logins[1]], credentials)).toEqual({ hasAll: true, hasOthers: false }));
  });

  check('loses the retired user, as in a rotation by an earlier release', async () => {
    await asHoldfast(scene, (session) => session.ask(kafka.ALTER_USERS, { remove: [{ name: 'app_alt', mechanism: 2 }], set: [] }));
    await holdsSoon(async () => expect(await usersOn(scene, scene.member())).not.toContain('app_alt'));
  });

  check('renews the certificate again, on all three listeners and without a restart', async () => {
    const node = scene.member();
    const [identity, before] = [await identityFor(node), await node.machine.serviceStatus(scene.service)];
    await scene.driver.certify?.(node, identity, scene.credentials);
    for (const port of [9092, 9093, 9094]) {
      await holdsSoon(async () => {
        const socket = connect({ host: node.machine.address, port, ca: node.authority });
        const shown = await once(socket, 'secureConnect')
          .then(() => socket.getPeerCertificate().fingerprint256)
          .finally(() => socket.destroy());
        expect([port, shown]).toEqual([port, new X509Certificate(identity.certificate).fingerprint256]);
      });
    }
    expect(await node.machine.serviceStatus(scene.service)).toEqual(before);
  });
};

export const specifics = (context: PeersContext): void => {
  const { scene, writes, check } = context;
  accounts(context);

  check('warns of a topic that needs all of its replicas, and still allows a restart', async () => {
    await asClient(scene, (client) => client.create('tight', 2));
    await holdsSoon(async () => expect(await scene.health(scene.member())).toMatchObject({ warnings: [expect.stringContaining('tight')] }));
    expect(await scene.driver.whyUnsafeToStop(scene.member(), scene.peers)).toBeUndefined();
    await asClient(scene, (client) => client.drop('tight'));
  });

  check('says which parameters and sizes need a restart', async () => {
    expect(await configure(scene, { 'log.retention.ms': '86400000' })).toEqual({ restartNeeded: ['num.partitions'], changedPasswords: [] });
    await expect(configure(scene, { 'num.io.threads': '0' })).rejects.toMatchObject({ name: 'ParameterRefused' });
    const larger = { ...scene.member(), memoryBytes: 8 * 1024 ** 3 };
    expect(await scene.part('tuning').apply(larger, scene.credentials)).toEqual(expect.arrayContaining(['heap', 'num.io.threads']));
    expect(await scene.part('tuning').apply(scene.member(), scene.credentials)).toEqual([]);
  });

  check('counts each message once', async () => {
    const probes = scene.members.map((node) => scene.part('monitor').probe(node, scene.credentials.superuser));
    const count = async (): Promise<number> =>
      (await Promise.all(probes.map((probe) => probe.look()))).reduce((sum, seen) => sum + ('writes' in seen ? seen.writes : NaN), 0);
    try {
      await holdsSoon(async () => expect(await count()).toBe(0));
      await asClient(scene, (client) => writes.add(client, 7));
      expect(await count()).toBe(7);
    } finally {
      for (const probe of probes) probe.close();
    }
  });

  check('serves consumer groups, and Kafka’s tools in the terminal', async () => {
    expect(sorted(await asClient(scene, (client) => client.read(writes.name, 'billing')))).toEqual(writes.acknowledged);
    await asHoldfast(scene, (session) => kafka.alterSettings(session, kafka.TOPIC, [[writes.name, { 'retention.ms': '-1' }]]));
    await inTerminal(scene, 'kafka-acls --add --allow-principal User:reports --operation Read --topic kept');
    expect(await inTerminal(scene, 'kafka-configs --alter --user reports --add-config consumer_byte_rate=5000')).toContain('Completed');
  });
};

/** With the node that is killed and replaced later. */
let formerPeers: Peers;

const whileStopped = async (scene: PeersScene, node: PeerNode, assertions: () => Promise<void>): Promise<void> => {
  await scene.driver.stop(node, scene.credentials, SLOW_MS);
  await holdsSoon(assertions, SLOW_MS);
  await scene.start(node);
};

export const afterAdding = (context: PeersContext): void => {
  const { scene, check, change } = context;
  check('keeps three voters among four nodes, and gives the new node its share of every topic', async () => {
    formerPeers = scene.peers;
    expect(await voters(scene)).toEqual([1, 2, 3]);
    for (const topic of ['kept', '__consumer_offsets', '__transaction_state', '__share_group_state']) expect(await holders(scene, topic)).toEqual([1, 2, 3, 4]);
  });

  check('has created the retired user again, so that the new node has all users', async () => {
    expect(await usersOn(scene, scene.member(-1))).toEqual(expect.arrayContaining(['admin', 'app', 'app_alt']));
  });

  change('refuses a stop that would cost min.insync.replicas while a node without a vote is down', () =>
    whileStopped(scene, scene.member(-1), async () => {
      expect(await scene.driver.whyUnsafeToStop(scene.member(), scene.peers)).toMatch(/partitions of kept.* would fall below min\.insync\.replicas/);
    }),
  );

  change('throttles a drain, takes writes to a moving topic with one replica, and undoes an interrupted one', async () => {
    const [node, bulk, interruption] = [scene.member(-1), new Writes('bulk'), new AbortController()];
    const limit = (rate: string | null): Promise<unknown> => configure(scene, { 'follower.replication.throttled.rate': rate });
    await asClient(scene, async (client) => {
      await client.create(bulk.name, 1);
      for (let id = 1000; id < 1032; id += 1) await client.write(bulk.name, id, 600_000);
      await limit('1024');
      const onProgress = (awaited: string): void => (/^moving .*bulk/.test(awaited) ? interruption.abort(new Error('interrupted')) : undefined);
      await expect(scene.driver.drain?.(node, scene.peers, { signal: interruption.signal, onProgress })).rejects.toThrow('interrupted');
      await bulk.add(client, 100);
      // A broker lists the new replica of a move that has just ended before it lists it as in sync.
      await holdsSoon(async () => expect(await scene.health(scene.member())).toMatchObject({ data: 'complete', detail: expect.stringContaining('in sync') }));
      expect(await asHoldfast(scene, kafka.movesOf)).toContainEqual(expect.objectContaining({ topic: bulk.name }));
      await scene.driver.resume?.(scene.peers, scene.wait());
      await holdsSoon(async () => expect([await asHoldfast(scene, kafka.movesOf), await topicSettings(scene, bulk.name)]).toEqual([[], {}]));
      await limit(null);
      await scene.driver.drain?.(node, scene.peers, scene.wait());
      await holdsSoon(async () => expect([await holders(scene), await topicSettings(scene, bulk.name)]).toEqual([[1, 2, 3], {}]));
      expect(await client.read(bulk.name)).toHaveLength(132);
      await expect(client.create('wide', 4)).rejects.toThrow(/cordoned/);
      await scene.driver.resume?.(scene.peers, scene.wait());
      await holdsSoon(() => client.create('wide', 4));
      await holdsSoon(async () => expect(await scene.driver.whyUnsafeToRemove(node, scene.peers)).toContain('wide'));
      for (const topic of ['wide', bulk.name]) await client.drop(topic);
    });
    await expectWhole(context);
  });

  // The drain has left the fourth node empty, so it could take every replica of the founder.
  change('refuses a removal that would cost the quorum while another voter is down', () =>
    whileStopped(scene, scene.member(2), async () => {
      expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toContain(NO_QUORUM);
    }),
  );
};

export const whileLost = ({ scene, check }: PeersContext): void => {
  check('says what a second node’s stop or removal would cost', async () => {
    expect(await scene.driver.whyUnsafeToStop(scene.member(), scene.peers)).toContain(NO_QUORUM);
    expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toMatch(/1 running node could not hold all replicas of .* kept/);
  });
};

export const afterReplacing = ({ scene, writes, check }: PeersContext): void => {
  const members = (): number[] => scene.members.map(({ number }) => number);
  check('gives a killed node no partition or vote when it has registered again', async () => {
    const gone = formerPeers.members.slice(1).find(({ number }) => !members().includes(number)) as PeerNode;
    await scene.driver.start(gone, formerPeers, 'restart', scene.wait());
    try {
      await holdsSoon(async () => expect(await scene.health(gone)).toMatchObject({ isServing: true, membersUp: 4 }), SLOW_MS);
      await expect(asClient(scene, (client) => client.create('wide', 4))).rejects.toThrow(/cordoned/);
      expect([await voters(scene), await holders(scene)]).toEqual([members(), members()]);
    } finally {
      await scene.driver.stop(gone, scene.credentials, SLOW_MS);
    }
    await scene.settled();
    expect(await brokers(scene)).toEqual(members());
  });

  check('undoes the addition of a node that never started', async () => {
    await scene.remove(await scene.newMember());
    expect([await voters(scene), await brokers(scene)]).toEqual([members(), members()]);
  });

  check('has kept a group’s offsets through every change', async () => {
    const unread = await asClient(scene, (client) => client.read(writes.name, 'billing'));
    expect([unread.includes(1), unread.includes(writes.acknowledged.at(-1) ?? 0)]).toEqual([false, true]);
  });
};

const expectGrowth = async (copy: PeersScene): Promise<void> => {
  const writes = new Writes('kept');
  copy.mode = 'multi-primary';
  await asClient(copy, async (client) => {
    const { errors } = await writes.during(client, async () => {
      await copy.add();
      expect(await voters(copy)).toEqual([1]);
      await copy.add();
    });
    expect([errors, await writes.missing(client), await voters(copy)]).toEqual([[], [], [1, 2, 3]]);
  });
  expect(sorted((await partitions(copy)).filter(({ isInternal }) => isInternal).map(({ inSync }) => inSync.length))).toEqual([3]);
  expect(await topicSettings(copy, '__consumer_offsets')).not.toHaveProperty(['min.insync.replicas']);
  expect(await copy.health(copy.member())).toMatchObject({
    pendingRestart: ['default.replication.factor'],
    serverVersion: expect.stringMatching(/^4\.\d+\.\d+$/),
  });
};

const expectLastReplicaKept = async (copy: PeersScene): Promise<void> => {
  const lost = copy.member(-1);
  await copy.kill(lost);
  expect(await copy.driver.whyUnsafeToRemove(lost, copy.peers)).toMatch(/No running node has a current replica of .* kept/);
  await holdsSoon(
    async () => expect(await copy.health(copy.member())).toMatchObject({ data: 'unavailable', detail: expect.stringContaining('offline') }),
    SLOW_MS,
  );
};

/** Begins with one of three nodes killed. */
const expectStopWithoutQuorum = async (copy: PeersScene): Promise<void> => {
  const [last, lost] = [copy.member(), copy.member(-1)];
  await expect(copy.driver.drain?.(lost, copy.peers, copy.wait())).rejects.toThrow(/has the only replica of .* kept/);
  await lost.machine.removePath('data');
  await expect(copy.driver.start(lost, copy.peers, 'restart', copy.wait())).rejects.toThrow(/has lost Kafka's files/);
  await copy.kill(copy.member(1));
  await holdsSoon(async () => expect(await copy.health(last)).toMatchObject({ data: 'unavailable', detail: 'the quorum has no leader' }), SLOW_MS);
  await copy.driver.stop(last, copy.credentials, SLOW_MS);
  expect(await copy.health(last)).toMatchObject({ reachable: false, because: 'down' });
};

const expectRenewalAfterExpiry = async (copy: PeersScene): Promise<void> => {
  const node = copy.member();
  await copy.driver.certify?.(node, await identityFor(node, { expiresAt: new Date(Date.now() + 10_000) }), copy.credentials);
  await holdsSoon(() => expect(copy.health(node)).rejects.toMatchObject({ name: 'ServerNotProven' }), SLOW_MS);
  await copy.driver.certify?.(node, await identityFor(node), copy.credentials);
  await copy.settled();
};

/** The copy is the suite's only single node, so it also shows what only such a cluster can. */
export const restored = async (copy: PeersScene): Promise<void> => {
  const found = await kafka.withCluster(copy.peers, kafka.readDefinitions);
  expect(found).toMatchObject({
    topics: [{ name: 'kept', partitions: 4, copies: 1, settings: { 'retention.ms': '-1' } }],
    parameters: { 'log.retention.ms': '86400000' },
    quotas: [{ entity: [{ name: 'reports' }], limits: [{ value: 5000 }] }],
    groups: [{ name: 'billing', offsets: Array(4).fill({ topic: 'kept' }) }],
  });
  // The group had read all before the backup, and one message was written to the copy.
  expect(await asClient(copy, (client) => client.read('kept', 'billing'))).toHaveLength(1);
  expect(found.acls).toContainEqual(expect.objectContaining({ principal: 'User:reports', name: 'kept' }));
  await expectRenewalAfterExpiry(copy);
  await expectGrowth(copy);
  await expectLastReplicaKept(copy);
  await expectStopWithoutQuorum(copy);
};

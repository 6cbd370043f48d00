// What every PeersDriver promises, on one cluster of real servers. `-t 'deploys|WORDS'` runs a part.
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect as connectPlain } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import { afterAll, describe, expect } from '@jest/globals';
import type { AcceptedLogins, PeerChange, PeerNode, Peers, ServerBackup } from '@holdfast/domain';
import { identityFor } from '../contracts/engines/node-identity.js';
import { holdsSoon } from '../support/holds-soon.js';
import { processesNaming } from '../support/leftovers.js';
import { folderRepository, type TestRepository } from '../support/repositories.js';
import { inOrder, STEP_MS } from './in-order.js';
import { expectRefused, rotatePasswords, type FurtherSecrets } from './internal-passwords.js';
import { expectNewAddressServed, type Advertised } from './new-address.js';
import type { PeersSubject, PeersTarget } from './peers-client.js';
import { newPassword, PeersScene, seedsOf, STOP_MS, type SimulatedPeers } from './peers.scene.js';
import { copiesOf, modeOf, nodesOf } from './subjects.js';
import { Writes } from './writes.js';

const NOTICED_MS = 120_000;

export interface PeersContext extends ReturnType<typeof inOrder> {
  readonly scene: PeersScene;
  /** To the table, index or topic `kept`. */
  readonly writes: Writes;
}

type Tests = (context: PeersContext) => void;

export interface PeersContract {
  readonly subject: PeersSubject;
  /** The engine's own tests, on the settled cluster as it was deployed. They leave it settled, as do the others. */
  readonly specifics?: Tests;
  /** With one more node. */
  readonly afterAdding?: Tests;
  /** While a killed node is not yet replaced. */
  readonly whileLost?: Tests;
  /** After the founder was removed and a killed node replaced. */
  readonly afterReplacing?: Tests;
  /** The last tests on the cluster, which need not leave it settled. */
  readonly spoiling?: Tests;
  /** Assertions on a cluster that was restored from a backup taken after `specifics`. */
  readonly restored?: (copy: PeersScene) => Promise<void>;
  /** Absent if the servers give clients no addresses. */
  readonly advertised?: Advertised;
  readonly furtherSecrets?: FurtherSecrets;
  readonly simulated?: SimulatedPeers;
}

export const peersContract = (contract: PeersContract): void =>
  describe(`peers of ${contract.subject.engine} ${contract.subject.version}`, () => {
    const { subject, simulated } = contract;
    const scene = new PeersScene(subject, subject.mode, simulated);
    const copy = new PeersScene(subject, modeOf(subject).keepsCopies ? 'single' : subject.mode, simulated);
    const context = { scene, writes: new Writes('kept'), ...inOrder(async () => `${await scene.logs()}${await copy.logs()}`) };
    const { check, change, writes } = context;
    let store: (Pick<TestRepository, 'repository'> & Partial<TestRepository>) | undefined;
    let taken: { backup: ServerBackup; ids: number[] } | undefined;
    afterAll(() => Promise.all([scene.close(), copy.close()]).finally(() => store?.destroy?.()), STEP_MS);

    change('deploys, and takes writes', async () => {
      await scene.deploy(nodesOf(subject));
      await scene.connected((client) => client.create(writes.name, copiesOf(subject)).then(() => writes.add(client, 30)));
      await expectWhole(context);
    });
    if (simulated === undefined) securing(context);
    configuring(context);
    contract.specifics?.(context);

    check('takes a backup, and proves it', async () => {
      store = simulated ?? (await folderRepository());
      const [backups, job, ids] = [scene.part('backups'), await scene.backupJob(store), [...writes.acknowledged]];
      taken = { backup: await backups.take({ ...job, prefix: 'base/first/' }), ids };
      expect(await backups.verify({ ...job, chain: [taken.backup] })).toMatch(/\d/);
      for (const node of scene.members) await backups.cleanUp(node);
    });

    changingMembers(context, contract);
    restarting(context);
    if (simulated === undefined && !modeOf(subject).keepsCopies) stoppingSlowly(context);
    losing(context, contract);
    contract.afterReplacing?.(context);
    if (simulated === undefined && modeOf(subject).whyPasswordsStay === undefined) rotating(context, contract);
    contract.spoiling?.(context);

    check('restores the backup into a new cluster with other passwords', async () => {
      if (store === undefined || taken === undefined) throw new Error('No backup was taken.');
      await scene.close();
      await copy.deploy(nodesOf({ ...subject, mode: copy.mode }));
      const [job, { backup, ids }] = [await copy.backupJob(store), taken];
      await copy.twice(() => copy.part('backups').restore({ ...job, chain: [backup] }));
      await copy.settled();
      await copy.connected(async (client) => {
        expect((await client.read(writes.name)).sort((one, other) => one - other)).toEqual(ids);
        await writes.add(client);
      });
      await expect(copy.connected((client) => client.read(writes.name), scene.credentials.application)).rejects.toThrow();
      await contract.restored?.(copy);
    });

    if (subject.encrypts) {
      check('serves and advertises a new public address', async () => {
        // `restored` may have left it broken.
        await copy.close();
        copy.mode = 'single';
        await copy.deploy(1);
        await expectNewAddressServed(copy, contract.advertised);
      });
    }
  });

/** Every member serves and sees the others, and no acknowledged write is missing. */
export const expectWhole = async ({ scene, writes }: PeersContext): Promise<void> => {
  const whole = { reachable: true, isServing: true, data: 'complete', membersUp: scene.members.length };
  for (const node of scene.members) await holdsSoon(async () => expect(await scene.health(node)).toMatchObject(whole), NOTICED_MS / 2);
  expect(await scene.connected((client) => writes.missing(client))).toEqual([]);
};

const can = ({ subject }: PeersScene, what: PeerChange): boolean => subject.mode !== 'single' && modeOf(subject).refusals?.[what] === undefined;

const unnoticedByClients = async (context: PeersContext, work: () => Promise<unknown>, target: Partial<PeersTarget> = {}): Promise<void> => {
  const { errors, count } = await context.scene.connected((client) => context.writes.during(client, work), target);
  expect([[...new Set(errors)], count > 0]).toEqual([[], true]);
  await expectWhole(context);
};

const fingerprintAt = async ({ machine, port, authority }: PeerNode, { askForTls }: PeersSubject): Promise<string> => {
  const plain = connectPlain(port, machine.address);
  await (askForTls?.(plain) ?? once(plain, 'connect'));
  const socket = connect({ socket: plain, host: machine.address, ca: authority });
  await once(socket, 'secureConnect');
  const { fingerprint256 } = socket.getPeerCertificate();
  socket.destroy();
  return fingerprint256;
};

const securing: Tests = ({ scene, writes, check }) => {
  const { subject, driver } = scene;
  const readAs = (target: Partial<PeersTarget>): Promise<unknown> => scene.connected((client) => client.read(writes.name), target);

  check('admits the administrator, refuses a wrong password, and shows none in a process list or log', async () => {
    const { superuser, replication, application, administrator } = scene.credentials;
    await readAs({ user: 'admin', password: administrator?.password ?? '' });
    await expect(readAs({ password: newPassword() })).rejects.toThrow();
    const shown = `${processesNaming('').join()}${await scene.logs(5000)}`;
    expect([superuser, replication, application, administrator].filter((login) => shown.includes(login?.password ?? ''))).toEqual([]);
  });

  if (subject.encrypts) {
    check('refuses unencrypted clients, and renews a certificate', async () => {
      await expect(readAs({ authority: undefined })).rejects.toThrow();
      const node = scene.member();
      const identity = await identityFor(node);
      expect(await driver.certify?.(node, identity, scene.credentials)).toBe(true);
      await holdsSoon(async () => expect(await fingerprintAt(node, subject)).toBe(new X509Certificate(identity.certificate).fingerprint256));
    });
  }

  check('reports metrics and what is on the disk', async () => {
    const probe = scene.part('monitor').probe(scene.member(), scene.credentials.superuser);
    await holdsSoon(async () => expect(await probe.look()).not.toHaveProperty('reachable')).finally(() => probe.close());
    const { dataBytes, logBytes } = await scene.part('disk').survey(scene.member().machine);
    expect(dataBytes + logBytes).toBeGreaterThan(0);
  });
};

const configuring: Tests = ({ scene, writes, check }) => {
  const { subject, driver } = scene;
  const readAs = (target: Partial<PeersTarget>): Promise<unknown> => scene.connected((client) => client.read(writes.name), target);

  check('sets a parameter, and refuses an unknown one', async () => {
    scene.parameters = { [subject.parameter.name]: subject.parameter.value };
    for (const node of scene.members) await driver.configure(node, { parameters: scene.parameters }, scene.credentials);
    const unknown = driver.configure(scene.member(), { parameters: { no_such_parameter: '1' } }, scene.credentials);
    await expect(unknown).rejects.toMatchObject({ name: 'ParameterRefused' });
  });

  check('changes the application’s password', async () => {
    const [passwords, former] = [scene.part('passwords'), scene.credentials.application];
    const logins: AcceptedLogins = [{ user: former.user, password: newPassword() }];
    for (const node of passwords.areReplicated ? [scene.member()] : scene.members) await passwords.set(node, former.user, logins, scene.credentials);
    scene.credentials = { ...scene.credentials, application: { ...former, ...logins[0] } };
    await holdsSoon(async () => {
      for (const node of scene.members)
        expect(await passwords.compare(node, former.user, logins, scene.credentials)).toEqual({ hasAll: true, hasOthers: false });
      await expect(readAs(former)).rejects.toThrow();
    });
    await readAs({});
  });
};

const changingMembers = (context: PeersContext, { afterAdding }: PeersContract): void => {
  const { scene, check, change } = context;
  if (!can(scene, 'add')) return;
  if (modeOf(scene.subject).keepsCopies) {
    check('refuses a removal that leaves fewer nodes than copies', async () => {
      expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toEqual(expect.any(String));
    });
  }
  change('adds a node while a client writes', async () => {
    expect(await scene.driver.whyUnsafeToAdd?.(scene.peers)).toBeUndefined();
    await unnoticedByClients(context, () => scene.add());
  });
  afterAdding?.(context);
  if (!can(scene, 'remove')) return;
  change('removes the founding node while a client writes', async () => {
    expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toBeUndefined();
    // A client that takes one address must not use the one that goes.
    await unnoticedByClients(context, () => scene.remove(scene.member()), { seeds: seedsOf(scene.members).toReversed() });
  });
};

const leaderOf = async (scene: PeersScene): Promise<PeerNode> => {
  const healths = await Promise.all(scene.members.map((node) => scene.health(node)));
  return scene.member(healths.findIndex((health) => health.reachable && health.isLeader));
};

const restarting: Tests = (context) => {
  const { scene, change } = context;
  change('settles after a restart that was prepared and abandoned', async () => {
    await scene.driver.prepareStop?.(scene.member(), scene.peers, scene.wait());
    await scene.driver.resume?.(scene.peers, scene.wait());
    await scene.settled();
    await expectWhole(context);
  });
  if (modeOf(scene.subject).keepsCopies) {
    change('restarts the leader while a client writes', async () => {
      const node = await leaderOf(scene);
      expect(await scene.driver.whyUnsafeToStop(node, scene.peers)).toBeUndefined();
      await unnoticedByClients(context, () => scene.restart(node));
    });
  }
  change('starts after all servers were stopped', async () => {
    await Promise.all(scene.members.map((node) => scene.driver.stop(node, scene.credentials, STOP_MS)));
    expect(await scene.health(scene.member())).toMatchObject({ reachable: false });
    await scene.start(...scene.members);
    await expectWhole(context);
    for (const node of scene.members)
      expect((await scene.driver.configure(node, { parameters: scene.parameters }, scene.credentials)).restartNeeded).toEqual([]);
  });
};

const backUpOnce = async (scene: PeersScene): Promise<void> => {
  const [store, backups] = [await folderRepository(), scene.part('backups')];
  await backups.take({ ...(await scene.backupJob(store)), prefix: 'base/once/' }).finally(() => store.destroy());
  for (const node of scene.members) await backups.cleanUp(node);
};

const rotating = (context: PeersContext, { furtherSecrets }: PeersContract): void => {
  const { scene, writes, change } = context;
  change('replaces Holdfast’s own passwords while a client writes', async () => {
    const [former, expectFurtherRefused] = [scene.credentials, await furtherSecrets?.(scene)];
    // An interrupted rotation must keep no cluster from getting a node, or from being backed up.
    const rotate = (): Promise<void> => rotatePasswords(scene, () => scene.add().then(() => backUpOnce(scene)));
    if (modeOf(scene.subject).keepsCopies) await unnoticedByClients(context, rotate);
    else await scene.connected((client) => writes.during(client, rotate)).then(() => expectWhole(context));
    await expectRefused(scene, former);
    await expectFurtherRefused?.();
  });
};

const stoppingSlowly: Tests = (context) => {
  const { scene, change } = context;
  change('finishes an interrupted stop before it starts the server', async () => {
    const node = scene.member();
    const { pid } = await node.machine.serviceStatus(scene.service);
    process.kill(Number(pid), 'SIGSTOP');
    await expect(scene.driver.stop(node, scene.credentials, 100)).rejects.toThrow();
    const started = scene.driver.start(node, scene.peers, 'restart', scene.wait()).then(() => node.machine.serviceStatus(scene.service));
    // The pause only gives a start that does nothing the time to return.
    await Promise.race([started, sleep(1_000)]).finally(() => process.kill(Number(pid), 'SIGCONT'));
    expect((await started).pid).not.toBe(pid);
    await scene.settled();
    await expectWhole(context);
  });
};

const losing = (context: PeersContext, { whileLost }: PeersContract): void => {
  const { scene, writes, check, change } = context;
  if (!modeOf(scene.subject).keepsCopies) {
    change('has every acknowledged write after a server was killed and started', async () => {
      await scene.connected((client) => writes.during(client, () => writes.add(client, 20).then(() => scene.kill(scene.member(-1)))));
      await scene.start(scene.member(-1));
      await expectWhole(context);
    });
    return;
  }
  let lost: PeerNode;
  let before: Peers;

  change('keeps every acknowledged write, and takes more, when the leader is killed', async () => {
    [lost, before] = [await leaderOf(scene), scene.peers];
    await scene.connected(async (client) => {
      await writes.during(client, () => writes.add(client, 10).then(() => scene.kill(lost)), 5);
      await holdsSoon(() => writes.add(client, 10), NOTICED_MS);
    });
    scene.leaveOut(lost);
    scene.unreachable = [lost];
    // A member that has not noticed yet would ask the killed one for its part of a read.
    for (const node of scene.members)
      await holdsSoon(async () => expect(await scene.health(node)).toMatchObject({ data: 'degraded', membersUp: scene.members.length }), NOTICED_MS);
    expect(await scene.connected((client) => writes.missing(client))).toEqual([]);
  });

  check('refuses to stop or remove a second node while one is killed', async () => {
    expect(await scene.driver.whyUnsafeToStop(scene.member(), scene.peers)).toEqual(expect.any(String));
    expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toEqual(expect.any(String));
  });

  whileLost?.(context);
  change('replaces the killed node while a client writes', () => unnoticedByClients(context, () => scene.add(lost)));

  change('does not depend on a killed node that returns after it was replaced', async () => {
    await scene.driver.start(lost, before, 'restart', scene.wait());
    const { pid } = await lost.machine.serviceStatus(scene.service);
    const hasTried = async (): Promise<boolean> => {
      const health = await scene.health(lost).catch(() => undefined);
      const isSilent = health?.reachable === false && health.because === 'down';
      return !isSilent || (await lost.machine.serviceStatus(scene.service)).pid !== pid;
    };
    await holdsSoon(async () => expect(await hasTried()).toBe(true), NOTICED_MS);
    const later = new Writes('later');
    await scene.connected((client) => client.create(later.name, 1).then(() => later.add(client, 20)));
    await scene.kill(lost);
    await scene.settled();
    await expectWhole(context);
    expect(await scene.connected((client) => later.missing(client))).toEqual([]);
  });
};

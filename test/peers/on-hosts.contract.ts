// The life of a cluster of peers on Debian machines. HOLDFAST_TEST_ENGINES names the engine.
// With `-rest` after it, it runs the operations that the suite leaves out for their length.
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect } from '@jest/globals';
import { operationStream, portsOfNode } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { specOf } from '@holdfast/engines/specs';
import { startArtifactMirror } from '../support/artifact-mirror.js';
import { provenBackups } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { reportEnoughOpenFiles, reportMapCount, reportMapCountAfterBoots, type Inside } from '../support/reported-limits.js';
import { startS3 } from '../support/s3-server.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';
import { connectedTo, deploymentOf, targetOf } from './deployed-peers.js';
import { inOrder, STEP_MS, trace } from './in-order.js';
import type { PeersClient } from './peers-client.js';
import { rotationEnded } from './rotation-ended.js';
import { publishStandIn } from './stand-in-source.js';
import { copiesOf, modeOf, nodesOf, subjectOf } from './subjects.js';
import { Writes } from './writes.js';

/** Where the machines come from. */
export interface Hosts {
  readonly containers: {
    /** Two addresses of this computer. Holdfast uses the first. */
    readonly gateway: string;
    readonly clientAddress: string;
    inside(address: string, ...argv: readonly string[]): Promise<string>;
    kill(address: string): Promise<void>;
  };
  readonly env: Readonly<Record<string, string>>;
  /** Fields of the deployment. */
  readonly placement: object;
  /** Runs an operation that takes so many new machines, and calls `prepare` for each before it gets software. */
  supply(stack: TestStack, count: number, prepare: (address: string) => Promise<void>, operation: () => Promise<void>): Promise<void>;
  /** @param addresses of all nodes that were removed or deleted */
  expectNothingLeft(addresses: readonly string[], except?: readonly string[]): Promise<void>;
  stop(): Promise<void>;
}

const CHOSEN = process.env['HOLDFAST_TEST_ENGINES'] ?? 'influxdb';
const IS_REST = CHOSEN.endsWith('-rest');
const subject = await subjectOf(CHOSEN.replace('-rest', ''));
const BUILDS = PACKAGE_RECIPES.find(({ software }) => software === subject.engine)?.pinned ?? [];
const NAME = 'peers';
const PATH = `/clusters/${NAME}`;
const NOTICED_MS = 180_000;
/** The Java engines, which keep copies, have no time for every operation in their ten minutes. */
const IS_QUICK = !modeOf(subject).keepsCopies;

const connects = async (host: string, port: number, localAddress: string): Promise<boolean> => {
  const socket = connect({ host, port, localAddress });
  const isConnected = await once(socket, 'connect', { signal: AbortSignal.timeout(5_000) }).then(Boolean, () => false);
  socket.destroy();
  return isConnected;
};

/** @param alsoDrained Java engines that have time to drain and remove a node on these hosts */
export const peersOnHosts = (startHosts: () => Promise<Hosts>, alsoDrained: readonly string[] = []): void => {
  let hosts: Hosts;
  let stack: TestStack;
  const started: { stop(): Promise<void> | void }[] = [];
  const writes = new Writes('kept');
  const released = new Set<string>();
  const on = (address: string): Inside => hosts.containers.inside.bind(hosts.containers, address);
  const addresses = async (name = NAME): Promise<string[]> => (await readCluster(stack, name)).nodes.flatMap(({ address }) => address ?? []);
  const health = async (): Promise<unknown> => (await stack.api.get(PATH)).body.health;
  const journalOf = (address: string): Promise<string> => on(address)('journalctl', '-u', `holdfast-${subject.engine}*`, '-o', 'cat', '-n', '40').catch(String);
  const { check, change } = inOrder(async () => [JSON.stringify(await health()), ...(await Promise.all((await addresses()).map(journalOf)))].join('\n\n'));
  const connected = <T>(work: (client: PeersClient) => Promise<T>): Promise<T> => connectedTo(stack, subject, NAME, work);

  const prepare = async (address: string): Promise<void> => {
    for (const { limits } of BUILDS.filter((build) => build.limits.areRequired)) {
      await reportMapCount(on(address), limits.mapCount);
      if (IS_REST) await reportMapCountAfterBoots(on(address), limits.mapCount);
      await reportEnoughOpenFiles(on(address));
    }
  };
  const operate = async (method: string, path: string, input: object): Promise<void> => {
    const id = await stack.api.accepted(method, path, input);
    for (let told = 0; ; await delay(1_000)) {
      const { state, problem, stuck, endedAt } = (await stack.api.get(`/operations/${id}`)).body;
      const facts = await stack.store.readStream(operationStream(id));
      for (const { type, data } of facts.slice(told)) if (/^Step(Started|Failed)/.test(type)) trace(`${type} ${JSON.stringify(data)}`);
      told = facts.length;
      if (state === 'stuck' || endedAt !== undefined) return expect({ state, problem, stuck }).toEqual({ state: 'succeeded' });
    }
  };
  const expectWhole = async (nodes = nodesOf(subject)): Promise<void> => {
    await holdsSoon(async () => expect(await health()).toMatchObject({ state: 'healthy' }), NOTICED_MS);
    expect(await addresses()).toHaveLength(nodes);
    expect(await connected((client) => writes.add(client, 10).then(() => writes.missing(client)))).toEqual([]);
  };
  const unnoticed = async (work: () => Promise<void>): Promise<void> => {
    const { errors, count } = await connected((client) => writes.during(client, work));
    expect([[...new Set(errors)], count > 0]).toEqual([[], true]);
  };
  const deleteCluster = async (name: string, input: object): Promise<void> => {
    for (const address of await addresses(name)) released.add(address);
    await operate('DELETE', `/clusters/${name}`, { confirm: name, ...input });
  };
  /** Tries every port on which a process of Holdfast's account listens, declared or not. */
  const openToClient = async (address: string): Promise<number[]> => {
    const sockets = await on(address)('sh', '-c', 'ss -Hltne | grep -w "uid:$(id -u holdfast)"');
    const ports = [...new Set(sockets.split('\n').map((line) => Number(/:(\d+) /.exec(line)?.[1])))];
    const open = await Promise.all(ports.map((port) => connects(address, port, hosts.containers.clientAddress)));
    return ports.filter((port, at) => open[at] && !subject.portsOfStandIn?.includes(port));
  };
  const stopAll = async (): Promise<void> => {
    try {
      await started.pop()?.stop();
    } finally {
      if (started.length > 0) await stopAll();
    }
  };

  beforeAll(async () => {
    started.push((hosts = await startHosts()));
    const mirror = await startArtifactMirror(hosts.containers.gateway, BUILDS);
    started.push(mirror);
    const key = await publishStandIn(subject.engine, mirror.folder);
    started.push((stack = await TestStack.start({ ...hosts.env, ...key, HOLDFAST_MAKER_SOURCES: 'yes', HOLDFAST_PACKAGE_MIRROR: mirror.url })));
  }, STEP_MS);
  afterAll(stopAll, STEP_MS);

  change(`deploys ${subject.engine}, which takes writes with verified TLS`, async () => {
    const deployment = { ...deploymentOf(subject, NAME), ...hosts.placement, preview: true };
    await hosts.supply(stack, nodesOf(subject), prepare, () => operate('POST', '/clusters', deployment));
    expect((await targetOf(stack, subject, NAME)).authority).toContain('BEGIN CERTIFICATE');
    await connected((client) => client.create(writes.name, copiesOf(subject)));
    await expectWhole();
  });

  check('closes every port to an address outside the allowlist', async () => {
    const { gateway, clientAddress } = hosts.containers;
    const spec = specOf(subject.engine);
    const openWith = async (...allow: string[]): Promise<number[][]> => {
      await operate('PUT', `${PATH}/allowlist`, { allow, allowLockout: true });
      return Promise.all((await addresses()).map(openToClient));
    };
    for (const ports of await openWith(gateway, clientAddress)) {
      expect(ports).toContain(spec.traits.serverPort);
      expect(portsOfNode(spec, subject.mode)).toEqual(expect.arrayContaining(ports));
    }
    expect((await openWith(gateway)).flat()).toEqual([]);
    await expectWhole();
  });

  check('backs up into a bucket, with proof', async () => {
    const s3 = await startS3(undefined, { address: hosts.containers.gateway, pid: process.pid });
    started.push(s3);
    const { body } = await stack.api.request('PUT', `${PATH}/backup-repository`, { ...s3.location, login: s3.login });
    expect(body).toMatchObject({ repositories: [{ kind: 's3' }] });
    await provenBackups(stack, NAME, 1);
  });

  if (subject.mode !== 'single' && modeOf(subject).refusals?.replace === undefined && !IS_REST) {
    change('replaces a node that lost its power, behind the allowlist', async () => {
      const { name, address = '' } = (await readCluster(stack, NAME)).nodes[0]!;
      await hosts.containers.kill(address);
      await holdsSoon(async () => expect(await health()).toMatchObject({ state: 'degraded' }), NOTICED_MS);
      await hosts.supply(stack, 1, prepare, () => operate('POST', `${PATH}/nodes`, { replace: name }));
      await expectWhole();
      expect(await addresses()).not.toContain(address);
      expect(await openToClient((await addresses()).at(-1)!)).toEqual([]);
    });
  }

  // An undeletion restores too, and three more machines would take too long.
  if (subject.mode === 'single') {
    change('restores that backup as another cluster', async () => {
      await hosts.supply(stack, nodesOf(subject), prepare, () => operate('POST', `${PATH}/restores`, { name: 'copy', noBackups: true }));
      expect(await connectedTo(stack, subject, 'copy', (client) => writes.missing(client))).toEqual([]);
      await deleteCluster('copy', { noBackup: true });
    });
  }

  if (subject.mode !== 'single' && (IS_QUICK || alsoDrained.includes(subject.engine) !== IS_REST)) {
    change('drains and removes its oldest node', async () => {
      // Three copies need three nodes that stay.
      if (!IS_QUICK || IS_REST) await hosts.supply(stack, 1, prepare, () => operate('POST', `${PATH}/nodes`, {}));
      const { nodes } = await readCluster(stack, NAME);
      const { name, address = '' } = nodes[0]!;
      const remove = async (): Promise<void> => {
        if (modeOf(subject).refusals?.drain === undefined) await operate('POST', `${PATH}/nodes/${name}/drain`, {});
        await operate('DELETE', `${PATH}/nodes/${name}`, { confirm: name });
      };
      // ClickHouse's stand-in restarts in place of a reload, and can hold back only the requests on its own machine.
      await (subject.engine === 'clickhouse' ? remove() : unnoticed(remove));
      released.add(address);
      await expectWhole(nodes.length - 1);
    });
  }

  if (IS_QUICK || IS_REST) {
    change('shows metrics and logs, and takes a parameter and a new password', async () => {
      const [before, { nodes }] = [await targetOf(stack, subject, NAME), await readCluster(stack, NAME)];
      await holdsSoon(async () => expect((await stack.api.get(`${PATH}/metrics`)).body.nodes[0].latest).toHaveProperty('writesPerSecond'), NOTICED_MS);
      expect((await stack.api.get(`${PATH}/nodes/${nodes[0]!.name}/logs`)).body.items.length).toBeGreaterThan(0);
      await operate('POST', `${PATH}/configure`, { set: { [subject.parameter.name]: subject.parameter.value } });
      await operate('POST', `${PATH}/rotate-credentials`, { graceMs: 0 });
      await rotationEnded(stack, NAME);
      await expect(subject.connect(before).then((client) => client.read(writes.name).finally(() => client.close()))).rejects.toThrow();
      await expectWhole(nodes.length);
    });

    change('restarts its nodes in turn, which stay behind the allowlist', async () => {
      const all = await addresses();
      const runOf = (address: string) => on(address)('systemctl', 'show', '--property=InvocationID', `holdfast-${subject.engine}*`);
      const before = await Promise.all(all.map(runOf));
      const reboot = () => operate('POST', `${PATH}/reboot`, IS_QUICK ? { allowDowntime: true } : {});
      await (IS_QUICK ? reboot() : unnoticed(reboot));
      expect((await Promise.all(all.map(runOf))).filter((run) => before.includes(run))).toEqual([]);
      await expectWhole(all.length);
      expect((await Promise.all(all.map(openToClient))).flat()).toEqual([]);
    });

    change('is deleted, and undeleted with its newest data and its password', async () => {
      const { seeds, password } = await targetOf(stack, subject, NAME);
      await deleteCluster(NAME, {});
      await hosts.supply(stack, seeds.length, prepare, () => operate('POST', `${PATH}/undelete`, { noBackups: true }));
      expect((await targetOf(stack, subject, NAME)).password).toBe(password);
      await expectWhole(seeds.length);
    });
  }

  change('leaves nothing when it is deleted', async () => {
    await deleteCluster(NAME, { noBackup: true });
    await hosts.expectNothingLeft([...released], subject.leftByPackages);
  });
};

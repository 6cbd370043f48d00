import { once } from 'node:events';
import { readdirSync, statSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { type Machine, type MachineMetrics, WorkerStopping } from '@holdfast/domain';
import type { Copying } from '../../../../engines/src/mysql/dialect.js';
import { streamToNode } from '../../../../engines/src/mysql/node-stream.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, files, unlessGone } from './engine-mysql.harness.js';
import type { MysqlContext } from './engine-mysql.specifics.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { join as joinCluster, never, PATIENCE_MS, readRows, writeRows } from '../engine.harness.js';
import { eventually } from '../../machines/machine.harness.js';
import { installWithCertificate } from '../node-identity.js';

/** The upstream cannot be asked any more when the next worker comes: only the copy that went on alone can be what it finds. */
export const outliving = (context: MysqlContext): void => {
  it('is copied although the worker that began it stops', async () => {
    const { harness, cluster } = context;
    const { engine, credentials } = harness;
    const node = await harness.createNode('only-5');
    await installWithCertificate(engine, node);
    const worker = new AbortController();
    const first = engine.cloneFrom(node, cluster.primary, credentials, worker.signal);
    await eventually('a copy runs', async () => (await node.machine.serviceStatus('copy')).state === 'running');
    worker.abort(new WorkerStopping());
    await expect(first).rejects.toThrow();
    await eventually('it is complete', () => node.machine.fileExists('copy.job/result'), TEST_TIMEOUT_MS);
    const thaw = await harness.freeze(cluster.primary);
    try {
      await engine.cloneFrom(node, cluster.primary, credentials, never());
    } finally {
      await thaw();
    }
    await joinCluster(harness, node, cluster.primary);
    expect(await readRows(harness, node)).toEqual(await readRows(harness, cluster.primary));
    expect(await node.machine.serviceStatus('copy')).toEqual({ state: 'absent' });
    await engine.stop(node, credentials, PATIENCE_MS);
    await engine.releaseReplica(cluster.primary, node.name, credentials);
  }, TEST_TIMEOUT_MS);

  it('takes a stream only from its upstream, and only if that has ended well', async () => {
    const { harness: { credentials }, cluster: { primary: upstream } } = context;
    const node = await context.harness.createNode('only-8');
    const copying = { node, upstream, credentials, signal: never() } as Copying;
    const stream = (script: string, to = copying): Promise<void> =>
      streamToNode(to, { pack: async () => ['sh', '-c', script], unpack: ['sh', '-c', 'cat > received'], finish: ['touch', 'finished'] });
    await expect(stream('echo half; echo broken >&2; exit 3')).rejects.toThrow(/send a copy to only-8 ended with 1\. broken/);
    expect(await node.machine.fileExists('finished')).toBe(false);
    // The sender waits until a probe that says nothing and one that says something else have connected.
    const probes: Socket[] = [];
    const probe = async (text: string): Promise<void> => {
      const socket = connect(node.port, node.machine.address);
      await once(socket, 'connect');
      probes.push(socket.on('error', () => socket.destroy()));
      socket.write(text);
    };
    const ensureService: Machine['ensureService'] = async (spec) => {
      const { pid = NaN } = await upstream.machine.serviceStatus(readdirSync(upstream.machine.dataDirectory).find((name) => /^copy-for-\w+$/.test(name)) ?? '');
      process.kill(-pid, 'SIGSTOP');
      await node.machine.ensureService(spec);
      for (const text of ['', 'x'.repeat(64)]) await holdsSoon(() => probe(text));
      process.kill(-pid, 'SIGCONT');
    };
    const machine = new Proxy(node.machine, { get: (target, name) => (name === 'ensureService' ? ensureService : (Reflect.get(target, name, target) as unknown)) });
    await stream('echo whole', { ...copying, node: { ...node, machine } }).finally(() => probes.forEach((socket) => socket.destroy()));
    expect([await node.machine.readFile('received'), await node.machine.fileExists('finished')]).toEqual(['whole\n', true]);
    expect(readdirSync(upstream.machine.dataDirectory).filter((name) => name.startsWith('copy-for'))).toEqual([]);
  }, TEST_TIMEOUT_MS);
};

const MIB = 1024 * 1024;
/** Much more than a copy may put on the primary's disk at one time. */
const LARGE = { rows: 30, rowMib: 8 } as const;
const ON_PRIMARY_BYTES_MAX = 160 * MIB;

export const room = (context: MysqlContext): void => {
  it('is copied without filling the disk of its primary, and tells how far it is', async () => {
    const { harness, cluster } = context;
    const { engine, credentials } = harness;
    const { machine } = cluster.primary;
    await ask(cluster.primary, 'CREATE TABLE app.large (id INT PRIMARY KEY, filler LONGBLOB)');
    for (let row = 0; row < LARGE.rows; row += 1) await ask(cluster.primary, `INSERT INTO app.large VALUES (${row}, REPEAT('x', ${LARGE.rowMib * MIB}))`);
    const node = await harness.createNode('only-6');
    await installWithCertificate(engine, node);
    let most = 0;
    const sizeOf = (file: string): number => unlessGone(() => statSync(file).size, 0);
    const watch = setInterval(() => {
      const copies = readdirSync(machine.dataDirectory).filter((name) => name.startsWith('copy'));
      most = Math.max(most, copies.flatMap((name) => files(join(machine.dataDirectory, name))).reduce((sum, file) => sum + sizeOf(file), 0));
    }, 50);
    const told: number[] = [];
    try {
      await engine.cloneFrom(node, cluster.primary, credentials, never(), ({ doneBytes }) => told.push(doneBytes));
    } finally {
      clearInterval(watch);
    }
    expect(most).toBeLessThan(ON_PRIMARY_BYTES_MAX);
    expect(Math.max(...told)).toBeGreaterThan(LARGE.rowMib * MIB);
    await ask(cluster.primary, 'DROP TABLE app.large');
  }, TEST_TIMEOUT_MS);

  it('is not begun where it does not fit, which says how much it needs and how much there is', async () => {
    const { harness, cluster } = context;
    const node = await harness.createNode('only-7');
    const metrics = async (): Promise<MachineMetrics> => ({ ...(await node.machine.metrics()), diskFreeBytes: 100 * MIB });
    const machine = new Proxy(node.machine, { get: (target, name) => (name === 'metrics' ? metrics : (Reflect.get(target, name, target) as unknown)) });
    await installWithCertificate(harness.engine, node);
    const copying = harness.engine.cloneFrom({ ...node, machine }, cluster.primary, harness.credentials, never());
    await expect(copying).rejects.toMatchObject({ code: 'ENOSPC', message: expect.stringMatching(/^only-7: a copy of only-1 needs [\d.]+ GiB, and 0.1 GiB are free/) });
    expect(files(join(node.machine.dataDirectory, 'data'))).toEqual([]);
  }, TEST_TIMEOUT_MS);
};

/** A replica that is taken back although it lacks something, or has something else, loses data without a word. */
export const histories = (context: MysqlContext): void => {
  it('copies a replica anew that lacks what its new upstream has no log of, also while nobody writes', async () => {
    const { harness, cluster, replica } = context;
    const { engine, credentials } = harness;
    const former = cluster.primary;
    await engine.stop(replica, credentials, PATIENCE_MS);
    await writeRows(harness, former, [70]);
    const primary = await harness.createNode('only-3');
    await joinCluster(harness, primary, former);
    await engine.waitForPosition(primary, await engine.fence(former, credentials, PATIENCE_MS), credentials, PATIENCE_MS);
    await engine.promote(primary, credentials);
    // Else the replica would get the rest from it when it starts.
    await engine.stop(former, credentials, PATIENCE_MS);
    expect(await engine.rejoinAsReplica(replica, primary, credentials, never())).toEqual({ way: 'clone' });
    expect(await engine.rejoinAsReplica(former, primary, credentials, never())).toEqual({ way: 'as-is' });
    for (const node of [replica, former]) await engine.waitUntilCaughtUp(node, primary, credentials, never());
    expect(await readRows(harness, replica)).toContain(70);
    await engine.stop(former, credentials, PATIENCE_MS);
    await engine.releaseReplica(primary, former.name, credentials);
    context.cluster = { primary, replicas: [replica] };
  }, TEST_TIMEOUT_MS);

  it('tells a write that was lost from one that got the same number later', async () => {
    const { harness, cluster, replica } = context;
    const { engine, credentials } = harness;
    const { primary } = cluster;
    const other = await harness.createNode('only-4');
    await joinCluster(harness, other, primary);
    await engine.promote(other, credentials);
    await writeRows(harness, primary, [80]);
    await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    await engine.stop(replica, credentials, PATIENCE_MS);
    const { way, kept } = await engine.rejoinAsReplica(primary, other, credentials, never());
    expect(way).toBe('clone');
    expect(kept).toMatchObject({ contents: 'data', path: expect.stringContaining(primary.machine.dataDirectory) });
    // What only this server had is still there to be read.
    expect(files(kept?.path ?? '').some((file) => file.endsWith('/row_written.ibd'))).toBe(true);
    expect(await engine.rejoinAsReplica(primary, other, credentials, never())).toEqual({ way, kept });
    await engine.waitForPosition(primary, await engine.fence(other, credentials, PATIENCE_MS), credentials, PATIENCE_MS);
    await engine.promote(primary, credentials);
    await writeRows(harness, primary, [81]);
    expect(await engine.rejoinAsReplica(replica, primary, credentials, never())).toMatchObject({ way: 'clone' });
    await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    const rows = await readRows(harness, replica);
    expect(rows).toContain(81);
    expect(rows).not.toContain(80);
    await engine.stop(other, credentials, PATIENCE_MS);
  }, TEST_TIMEOUT_MS);
};

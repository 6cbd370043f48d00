// Kafka's backups while brokers and workers die. The cluster is the source and, once its topics are deleted, the target.
import { afterAll, beforeAll, describe, expect, jest } from '@jest/globals';
import { MIB, WorkerStopping, type BackupJob, type PeerNode, type ServerBackup } from '@holdfast/domain';
import * as kafka from '@holdfast/engines/kafka';
import { alterQuotas } from '../../../../engines/src/kafka/rights.js';
import { diskOf } from '../../../../engines/src/kafka/view.js';
import { DELETE_RECORDS } from '../../../../engines/src/kafka/wire/requests.js';
import { inOrder, STEP_MS } from '../../../peers/in-order.js';
import { SUBJECT } from '../../../peers/kafka/client.js';
import { beforeTransfers, Topics, type Message } from '../../../peers/kafka/messages.js';
import { expectClientsShutOut } from '../../../peers/last-backup.js';
import { PeersScene } from '../../../peers/peers.scene.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { folderRepository, type TestRepository } from '../../../support/repositories.js';

const NAMES = ['lone', 'trimmed', 'wide'];
const scene = new PeersScene(SUBJECT);
const topics = new Topics(scene);
const backups = kafka.backupsWithin();
const { check, change } = inOrder(() => scene.logs(15));
let store: TestRepository;
let chain: [ServerBackup, ...ServerBackup[]];
let source: Record<string, Message[]>;

beforeAll(async () => void (store = await folderRepository()));
afterAll(() => scene.close().finally(() => store.destroy()), STEP_MS);

const leaderOf = async (name: string): Promise<PeerNode> => {
  const found = (await topics.asHoldfast((session) => kafka.partitionsOf(session, []))).find(({ topic }) => topic === name);
  return scene.member(Number(found?.leader) - 1);
};

/** Kills a broker that neither is the first nor has the topic with one replica. Then kills the worker, and lets another continue. */
const withLosses = async <T>(rate: string, hasBegun: (doneBytes: number) => Promise<boolean> | boolean, work: (job: BackupJob) => Promise<T>): Promise<T> => {
  const quota = { entity: [{ type: 'client-id', name: 'holdfast-backup' }], limits: [{ name: rate, value: 200_000 }] };
  const throttle = (verb: 'set' | 'remove') => topics.asHoldfast((session) => alterQuotas(session, [quota], verb));
  const [worker, job] = [new AbortController(), { ...(await scene.backupJob(store)), key: rate }];
  let doneBytes = 0;
  const first = work(beforeTransfers({ ...job, signal: worker.signal, onProgress: (told) => (doneBytes = told.doneBytes) }, () => throttle('set')));
  await Promise.race([first, holdsSoon(async () => expect(await hasBegun(doneBytes)).toBe(true), STEP_MS / 4)]);
  const lone = await leaderOf('lone');
  const lost = scene.members.findLast((node) => node !== lone) as PeerNode;
  worker.abort(new WorkerStopping());
  await expect(first).rejects.toThrow();
  await throttle('remove');
  await scene.kill(lost);
  const result = await work(job);
  await scene.start(lost);
  return result;
};

describe('a backup of kafka', () => {
  change('is taken before a broker loses the end of a log', async () => {
    await scene.deploy(3);
    await topics.create('lone');
    await topics.create('trimmed', {}, 1, 3);
    await topics.create('wide', {}, 3, 3);
    const [holder, segment] = [await leaderOf('lone'), 'data/lone-0/00000000000000000000.log'];
    await topics.send('lone', ['flushed']);
    const flushedBytes = (await holder.machine.run({ argv: ['stat', '-c', '%s', segment], timeoutMs: STEP_MS })).stdout.trim();
    await topics.send('lone', ['lost']);
    await topics.send('trimmed', ['first']);
    chain = [await backups.take({ ...(await scene.backupJob(store)), prefix: 'base/a/' })];
    await scene.kill(holder);
    await holder.machine.run({ argv: ['truncate', '-s', flushedBytes, segment], timeoutMs: STEP_MS });
    await scene.start(holder);
    await topics.send('lone', ['instead', 'more']);
    expect(await topics.keys('lone')).toEqual(['flushed', 'instead', 'more']);
  });

  change('outlives a broker and its worker, and the deletion of messages that it was about to read', async () => {
    for (let round = 0; round < 6; round += 1)
      await topics.send(
        'wide',
        Array.from({ length: 300 }, (_, at) => ({ partition: at % 3, key: `${round}-${at}`, value: 'x'.repeat(20_000) })),
      );
    await topics.send('trimmed', ['second', 'third']);
    const request = { topics: [{ name: 'trimmed', partitions: [{ index: 0, offset: 2 }] }], timeoutMs: 20_000 };
    let trimming: Promise<unknown> | undefined;
    const trim = async () => kafka.withSession(await leaderOf('trimmed'), scene.credentials.superuser, (session) => session.ask(DELETE_RECORDS, request));
    const take = (job: BackupJob) => backups.take({ ...beforeTransfers(job, () => (trimming ??= trim())), prefix: 'base/b/', parent: chain[0] });
    chain.push(await withLosses('consumer_byte_rate', (doneBytes) => doneBytes > 0, take));
    source = await topics.contents(NAMES);
    expect(source).toMatchObject({ trimmed: [{ key: 'third' }], wide: { length: 1800 } });
  });

  check('is verified on a node whose memory does not fit a server and its client', async () => {
    const { machine } = scene.member();
    const metrics = jest.spyOn(machine, 'metrics').mockResolvedValue({ ...(await machine.metrics()), memoryAvailableBytes: 300 * MIB });
    const proof = await backups.verify({ ...(await scene.backupJob(store)), chain }).finally(() => metrics.mockRestore());
    expect(proof).toMatch(/3 topics, .* 0 messages\. All 1804 messages were read from the repository and checked\.$/);
  });

  change('is restored across the loss of a broker and of its worker, without a duplicate or a gap', async () => {
    await topics.drop(...NAMES);
    const hasBegun = async () =>
      (await kafka.withSession(scene.member(), scene.credentials.superuser, diskOf)).partitions.some(({ topic, bytes }) => topic === 'wide' && bytes > 0);
    await withLosses(
      'producer_byte_rate',
      async (doneBytes) => doneBytes > 0 && hasBegun(),
      (job) => backups.restore({ ...job, chain }),
    );
    expect(await topics.contents(NAMES)).toEqual(source);
  });

  check('before a deletion is taken while no broker takes a write', async () => {
    await scene.connected((client) => client.create('closing', 3));
    await expectClientsShutOut(scene, 'closing');
  });
});

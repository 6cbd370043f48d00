import { createHmac, randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer as httpServer, type IncomingHttpHeaders } from 'node:http';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import type { Notifier } from '@holdfast/domain';
import { readConfiguration } from '@holdfast/infra/configuration';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { notifiersFor } from '@holdfast/infra/notifiers';
import { pino } from 'pino';
import { Notifications } from '../../../services/worker/src/background/alerts/notifications.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';

const KEY = randomBytes(32);
const ADDRESSES = { HOLDFAST_MAIL_FROM: 'holdfast@example.org', HOLDFAST_MAIL_TO: 'on-call@example.org' };
const posts: { headers: IncomingHttpHeaders; body: string; status: number }[] = [];
const mailLines: string[] = [];
let status = 200;

const webhook = httpServer((request, response) => void text(request).then((body) => {
  posts.push({ headers: request.headers, body, status });
  response.writeHead(status, { location: '/elsewhere' }).end();
}));
/** Accepts every mail, and cannot encrypt. */
const smtp = createServer((socket) => {
  let inData = false;
  socket.write('220 ready\r\n');
  createInterface(socket).on('line', (line) => {
    mailLines.push(line);
    if (inData && line !== '.') return;
    inData = line === 'DATA';
    socket.write(inData ? '354 go on\r\n' : line === 'STARTTLS' ? '502 no\r\n' : '250 ok\r\n');
  });
});
const hostOf = (listening: Server): string => `127.0.0.1:${(listening.address() as AddressInfo).port}`;
const notifiersOf = (env: NodeJS.ProcessEnv): Notifier[] => notifiersFor(readConfiguration(env, REPOSITORY_ROOT).notifications);

let server: EventStoreServer;
let store: PostgresEventStore;
beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await store.migrate();
  await Promise.all([webhook, smtp].map((each) => once(each.listen(0, '127.0.0.1'), 'listening')));
}, 120_000);
afterAll(async () => {
  for (const each of [webhook, smtp]) each.close();
  await store.close();
  await server.stop();
});

const end = (kind: string): Promise<unknown> => {
  const data = { clusterId: 'c', operationId: kind, kind, step: 'copy', problem: { code: 'disk-full', message: 'The disk is full.\na line of the log' } };
  return store.append('cluster-c', 'any', [{ id: randomUUID(), type: 'OperationFailed', schemaVersion: 1, data, meta: { actor: 'test', correlationId: kind } }]);
};

/** Runs two workers until the assertions hold, and returns what they logged. */
const runUntil = async (assertions: (log: string) => unknown, aheadMs = 0): Promise<string> => {
  const notifiers = notifiersOf({ ...ADDRESSES, HOLDFAST_SMTP_URL: `smtp://${hostOf(smtp)}`, HOLDFAST_WEBHOOK_URL: `http://${hostOf(webhook)}/secret-path`, HOLDFAST_WEBHOOK_SECRET: `whsec_${KEY.toString('base64')}` });
  let log = '';
  const stop = new AbortController();
  const workers = [1, 2].map(() => new Notifications({ store, pool: store.pool }, notifiers, { now: () => new Date(Date.now() + aheadMs) }, pino({}, { write: (line) => void (log += line) })).run(stop.signal));
  try {
    await holdsSoon(async () => void (await assertions(log)));
  } finally {
    stop.abort();
    await Promise.all(workers);
  }
  return log;
};
const mailed = (): string[] => mailLines.flatMap((line) => /^Subject: \[Holdfast] (\w+)/.exec(line)?.[1] ?? []);
const accepted = (): string[] => posts.filter((post) => post.status === 200).map(({ body }) => (JSON.parse(body) as { data: { kind: string } }).data.kind);

it('reports each new end once and signed, over restarts and refusals, and drops what is a day old', async () => {
  await end('past');
  await holdsSoon(async () => expect(await store.head()).toBe((await store.readStream('cluster-c'))[0]?.position));
  await runUntil(async () => expect((await store.pool.query('select from notifications.checkpoints')).rowCount).toBe(2));

  status = 307;
  await end('first');
  await end('second');
  expect(await runUntil(() => expect([mailed(), posts.length > 1]).toEqual([['first', 'second'], true]))).not.toContain('secret-path');
  expect(new Set(posts.map(({ headers }) => headers['webhook-id'])).size).toBe(1);
  status = 200;
  await runUntil(() => expect(accepted()).toEqual(['first', 'second']));

  await end('old');
  await runUntil((log) => expect(log.match(/is dropped/g)).toHaveLength(2), 25 * 60 * 60_000);
  await end('third');
  await runUntil(() => expect([accepted(), mailed()]).toEqual(Array(2).fill(['first', 'second', 'third'])));

  expect(mailLines).toContain('Step copy: The disk is full.');
  for (const { headers, body } of posts) {
    expect(headers['webhook-signature']).toBe(`v1,${createHmac('sha256', KEY).update([headers['webhook-id'], headers['webhook-timestamp'], body].join('.')).digest('base64')}`);
    expect(body).not.toContain('a line of the log');
  }
}, 120_000);

it('reports that backups fail, and that they have recovered', async () => {
  const facts = [{ type: 'BackupProblemFound', problem: 'The bucket is full.' }, { type: 'BackupProblemSolved' }];
  await store.append('backups-c', 'any', facts.map(({ type, problem }) => ({ id: randomUUID(), type, schemaVersion: 1, data: { clusterId: 'c', ...(problem && { problem }) }, meta: { actor: 'test', correlationId: 'test' } })));
  await runUntil(() => expect([posts.slice(-2).map(({ body }): unknown => JSON.parse(body)), mailLines.includes('The bucket is full.')]).toMatchObject([[{ type: 'backups.failing' }, { type: 'backups.recovered' }], true]));
}, 120_000);

it('reports what has happened since the event store was restored, and nothing from before', async () => {
  const before = [accepted().length, mailed().length] as const;
  await runUntil(async () => expect((await store.pool.query('select distinct position from notifications.checkpoints')).rows).toEqual([{ position: await store.head() }]));
  // After a restore, the checkpoints are ahead of every fact.
  await store.pool.query(`update notifications.checkpoints set position = '0000ffffffffffff-0000ffffffffffff'`);
  await end('restored');
  await holdsSoon(async () => expect(await store.head()).toBe((await store.readStream('cluster-c')).at(-1)?.position));
  await runUntil(() => expect([accepted().slice(before[0]), mailed().slice(before[1])]).toEqual([['restored'], ['restored']]));
}, 120_000);

it('sends the rest of a page after a restore', async () => {
  const sent: string[] = [];
  let isDown = true;
  const send: Notifier['send'] = async ({ subject }) => {
    if (isDown && sent.length > 0) throw new Error('The channel is down.');
    sent.push(subject.replace(/ .*/, ''));
  };
  const notifiers: Notifier[] = [{ channel: 'half-way', reports: ['operations'], send }];
  const checkpoint = async (): Promise<unknown> => (await store.pool.query(`select problem from notifications.checkpoints where channel = 'half-way'`)).rows;
  const sendUntil = async (assertions: () => unknown): Promise<void> => {
    const stop = new AbortController();
    const worker = new Notifications({ store, pool: store.pool }, notifiers, { now: () => new Date() }, pino({ enabled: false })).run(stop.signal);
    await holdsSoon(async () => void (await assertions())).finally(() => (stop.abort(), worker));
  };
  await sendUntil(async () => expect(await checkpoint()).toHaveLength(1));
  for (const kind of ['one', 'two', 'three']) await end(kind);
  await holdsSoon(async () => expect(await store.head()).toBe((await store.readStream('cluster-c')).at(-1)?.position));
  await sendUntil(async () => expect(await checkpoint()).toEqual([{ problem: 'The channel is down.' }]));

  await store.pool.query(`update notifications.checkpoints set position = '0000ffffffffffff-0000ffffffffffff' where channel = 'half-way'`);
  isDown = false;
  await end('four');
  await sendUntil(() => expect(sent).toContain('four'));
  expect([...new Set(sent)]).toEqual(['one', 'two', 'three', 'four']);
}, 120_000);

it('sends no password to a mail server that cannot encrypt', async () => {
  const [mail] = notifiersOf({ ...ADDRESSES, HOLDFAST_SMTP_URL: `smtp://user:hidden@${hostOf(smtp)}` });
  await expect(mail?.send({ id: '1', type: 'test', timestamp: '', subject: 'Test', text: '', data: {} })).rejects.toThrow(/STARTTLS/);
});

it.each([
  [{ HOLDFAST_WEBHOOK_URL: 'https://user:hidden@example.org' }, 'HOLDFAST_WEBHOOK_URL'],
  [{ HOLDFAST_WEBHOOK_URL: 'https://example.org', HOLDFAST_WEBHOOK_SECRET: 'whsec_hidden' }, 'HOLDFAST_WEBHOOK_SECRET'],
  [{ HOLDFAST_SMTP_URL: 'smtps://user:hidden@example.org' }, 'HOLDFAST_MAIL_FROM'],
  [ADDRESSES, 'HOLDFAST_SMTP_URL'],
])('refuses %j without repeating a secret', (env, variable) => {
  expect(() => notifiersOf(env)).toThrow(new RegExp(`^${variable}(?!.*hidden)`));
});

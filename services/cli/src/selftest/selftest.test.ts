// The self-test's failure paths, against a scripted API and a scripted psql.
import { EventEmitter, once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { CliContext } from '../context.js';
import { runSelftest } from './index.js';

type Route = (body: Record<string, unknown>) => object;

const COST = {
  currency: 'USD',
  pricedAt: '2026-01-01T00:00:00Z',
  items: [{ count: 2, title: 'small' }],
  total: { perHourMicros: 20_000, perMonthMicros: 12e6 },
};
const DONE = { operation: { id: 'done' } };
const DELETION = 'DELETE /clusters/NAME';
const refusal = (status: number, code: string, more: object = {}): object => ({ status, code, title: code, detail: code, ...more });
const operation = (state: string, more: object = {}): object => ({ id: 'op', state, steps: [], answers: [], allowedAnswers: [], ...more });

let home: string;
let routes: Record<string, Route>;
let changes: string[];
let cluster: { name: unknown; nodes: { id: string; role: string; status: string }[]; operation?: object } | undefined;
let signals: EventEmitter;
let printed: { out: string; err: string };

const psql = (script: string): void =>
  writeFileSync(join(home, 'psql'), `#!/bin/sh\n[ "$1" = --version ] && exec echo 'psql (PostgreSQL) 18.1'\n${script}\n`, { mode: 0o755 });
const withNodes =
  (...roles: string[]): Route =>
  ({ name }) => {
    cluster = { name: name ?? cluster?.name, nodes: roles.map((role, index) => ({ id: `n${index}`, role, status: 'active' })) };
    return DONE;
  };

beforeEach(() => {
  [home, changes, cluster, signals, printed] = [mkdtempSync(join(tmpdir(), 'holdfast-selftest-')), [], undefined, new EventEmitter(), { out: '', err: '' }];
  writeFileSync(join(home, 'token'), 'hf_pat_dummy');
  psql('seq -f record-%g 20');
  const address = { host: '127.0.0.1', port: 0, url: 'postgresql://unused' };
  routes = {
    'GET /session': () => ({ permissions: ['cluster.delete', 'backup.destroy'] }),
    'GET /four-eyes': () => ({ enabled: false }),
    'GET /clusters': () => ({ items: [] }),
    'GET /catalogue/engines': () => ({ items: [{ id: 'postgresql', deployable: true, defaultVersion: '18', available: {} }] }),
    'POST /plans': () => ({ planHash: 'agreed', plan: { cost: COST, machines: [{ accountId: 'main', size: 'small', memoryBytes: 1, diskBytes: 1 }] } }),
    'POST /clusters': (body) => (body['planHash'] === 'agreed' ? withNodes('primary', 'replica')(body) : refusal(412, 'other-plan')),
    'GET /operations/done': () => operation('succeeded'),
    'GET /clusters/NAME': () => (cluster ? { id: cluster.name, health: { state: 'healthy' }, ...cluster } : refusal(404, 'unknown-cluster')),
    'GET /clusters/NAME/credentials': () => ({ user: 'app', password: 'swordfish', readWrite: address, readOnly: address }),
    'POST /clusters/NAME/nodes/n1/promote': withNodes('replica', 'primary'),
    'POST /clusters/NAME/nodes': withNodes('replica', 'primary', 'replica'),
    'DELETE /clusters/NAME/nodes/n0': withNodes('replica', 'primary'),
    'POST /clusters/NAME/nodes/n0/reboot': () => DONE,
    'POST /clusters/NAME/backup-repository/default': () => refusal(409, 'no-repository'),
    'GET /clusters/NAME/nodes/n1/terminal': () => refusal(403, 'terminals-disabled'),
    [DELETION]: ({ noBackup }) => (noBackup === true ? DONE : refusal(422, 'backups-stay')),
    'GET /cloud-accounts/main/resources': () => ({ items: [{ kind: 'network' }, { kind: 'server', cluster: { name: 'shop' } }] }),
  };
});
afterEach(() => rmSync(home, { recursive: true }));

const selftest = async (yes = true): Promise<number> => {
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      const line = `${request.method} ${request.url!.slice(3).replace(/selftest-\w+/, 'NAME')}`;
      if (request.method !== 'GET' && line !== 'POST /plans') changes.push(line);
      const answer: { status?: number } = routes[line]?.(JSON.parse(body || '{}')) ?? refusal(404, 'not-found');
      response.writeHead(answer.status ?? 200).end(JSON.stringify(answer));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const env = { PATH: `${home}:${process.env['PATH']}`, HOLDFAST_HOME: home, HOLDFAST_API_URL: url, HOLDFAST_TOKEN_FILE: join(home, 'token') };
  const into = (name: 'out' | 'err') => ({ write: (piece: string) => (printed[name] += piece) });
  const context = new CliContext({ out: into('out'), err: into('err'), in: new PassThrough(), env }, { yes });
  let now = 0;
  const clock = { now: () => now, sleep: async () => void (now += 5_000) };
  return runSelftest(context, { provider: 'digitalocean' }, clock, signals).finally(() => server.close().closeAllConnections());
};

/** The switchover's operation locks the cluster until it gets this answer. */
const holdUntil = (verb: string, view: Route): void => {
  routes['POST /clusters/NAME/nodes/n1/promote'] = () => ({ operation: (cluster!.operation = { id: 'op' }) });
  routes['GET /operations/op'] = view;
  routes[`POST /operations/op/${verb}`] = withNodes('primary', 'replica');
};

it('states the cost, and creates nothing without consent', async () => {
  await expect(selftest(false)).rejects.toThrow('--yes');
  expect([printed.err, changes]).toEqual([expect.stringContaining('12.00'), []]);
});

it.each([
  ['GET /session', { permissions: ['cluster.delete'] }, 'you lack backup.destroy'],
  ['GET /four-eyes', { enabled: true }, 'four eyes'],
])('creates nothing that it could not delete: %s', async (route, answer, cause) => {
  routes[route] = () => answer;
  await expect(selftest()).rejects.toThrow(cause);
  expect(changes).toEqual([]);
});

it('says what it has skipped, and waits out a restart of the API and a busy cluster', async () => {
  const [reads, reboots] = [[refusal(503, 'starting')], [refusal(409, 'cluster-busy', { operationId: 'repair' })]];
  routes['GET /operations/done'] = () => reads.pop() ?? operation('succeeded');
  routes['POST /clusters/NAME/nodes/n0/reboot'] = () => reboots.pop() ?? DONE;
  expect([await selftest(), printed.out]).toEqual([0, expect.stringMatching(/passed \(3 skipped\).*no-repository.*terminals-disabled/s)]);
});

it('fails for a lost record, and deletes the cluster', async () => {
  psql('grep -o "record-[0-9]*" || echo record-1');
  expect([await selftest(), changes.at(-1)]).toEqual([1, DELETION]);
  expect(printed.out).toMatch(/failover +\| not-run.*Data was lost: the read-write address lacks record-1\./s);
});

it('fails for an operation that changes nothing', async () => {
  routes['POST /clusters/NAME/nodes/n1/promote'] = () => DONE;
  expect([await selftest(), printed.out]).toEqual([1, expect.stringContaining('has not changed')]);
});

it('keeps passwords, URLs and addresses out of the report', async () => {
  psql('echo "no login with $PGPASSWORD at 203.0.113.9:5432 or 2001:db8::7 for s3://key:secret@bucket" >&2');
  expect([await selftest(), printed.out]).toEqual([1, expect.stringContaining('no login with [password] at [address]:5432 or [address] for [url]\n')]);
});

it('aborts a stuck operation in order to delete the cluster', async () => {
  holdUntil('abort', () =>
    operation('stuck', { allowedAnswers: ['retry', 'abort'], stuck: { step: 'fence', problem: { code: 'full', message: 'No space.' } } }),
  );
  expect([await selftest(), changes.slice(-2)]).toEqual([1, ['POST /operations/op/abort', DELETION]]);
  expect(printed.out).toContain('stuck at fence. No space. (full)');
});

it('skips no stuck undo, and says what is left', async () => {
  holdUntil('skip', () => operation('stuck', { allowedAnswers: ['retry', 'skip'], stuck: { step: 'create-machines', undoing: true } }));
  expect([await selftest(), printed.out]).toEqual([1, expect.stringMatching(/may still exist.*--clean-up/)]);
});

it.each(['SIGINT', 'SIGTERM', 'SIGHUP'])('cancels and deletes after %s, also if it arrives twice at once', async (signal) => {
  const pending = [signal, signal];
  holdUntil('cancel', () => {
    for (const each of pending.splice(0)) signals.emit(each);
    return operation('running', { allowedAnswers: ['cancel'] });
  });
  expect([await selftest(), changes.slice(-2)]).toEqual([130, ['POST /operations/op/cancel', DELETION]]);
});

it('stops cleaning up at a later Ctrl-C', async () => {
  holdUntil('cancel', () => (signals.emit('SIGINT'), operation('running')));
  expect([await selftest(), printed.out]).toEqual([130, expect.stringContaining('may still exist')]);
});

it('fails if the account still holds something of the cluster', async () => {
  routes['GET /cloud-accounts/main/resources'] = () => ({ items: [{ kind: 'server', name: 'forgotten', cluster }] });
  expect([await selftest(), printed.out]).toEqual([1, expect.stringContaining('still holds server forgotten')]);
});

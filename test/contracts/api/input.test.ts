// What people type and bring, through the real command line and the real API: see docs/reference/input.md.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { clusterStream, readBackups, recordBackups, type TakenBackup } from '@holdfast/domain';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';
import { StubApi } from '../clients/cli.stub-api.js';

let api: ApiHarness;
/** Only runs the commands; they are sent to the real API. */
const cli = new StubApi();
const folder = mkdtempSync(join(tmpdir(), 'input-'));
const stored = new Map<string, string>();
const put = async (reference: string, value: string): Promise<void> => void stored.set(reference, value);

const fileWith = (content: string | Buffer): string => {
  const file = join(folder, randomUUID());
  writeFileSync(file, content);
  return file;
};
/** As Windows PowerShell saves what a command prints. */
const fromWindows = (text: string): string => fileWith(Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le'));

const holdfast = async (line: string, ...more: string[]): ReturnType<StubApi['holdfast']> => {
  const env = { HOLDFAST_API_URL: await api.app.getUrl(), HOLDFAST_TOKEN_FILE: fileWith(api.token), AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'key' };
  return cli.holdfast([...line.split(' '), ...more], { env });
};
const json = async (line: string, ...more: string[]): Promise<Reply['body']> => {
  const { code, out } = await holdfast(line, ...more, '--json');
  expect({ code, out }).toMatchObject({ code: 0 });
  return JSON.parse(out);
};
const refused = (cause: string): object => ({ code: 2, err: expect.stringContaining(cause) });

const deploy = async (name: string, more: object = {}): Promise<string> => {
  const { id } = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3, ...more })).body.operation.cluster;
  await api.facts.deployed(id);
  return id;
};

/** What the workflow of a cluster's newest operation gets. */
const lastInput = async (clusterId: string): Promise<Reply['body']> =>
  ((await api.store.readStream(clusterStream(clusterId))).findLast(({ type }) => type === 'OperationAccepted')?.data as { input: object }).input;

beforeAll(async () => {
  const secrets = { put, get: async (name: string) => String(stored.get(name)), ensure: (name: string) => put(name, 'key').then(() => 'key') };
  const hosts = { secrets: { put, destroy: async () => undefined }, check: async () => undefined };
  api = await ApiHarness.open({ backups: new FakeBackups(new FakeWorld(), () => new Date()).ports, secrets, hosts: hosts as never });
  api.project();
  await Promise.all([api.app.listen(0, '127.0.0.1'), cli.open(), deploy('shop')]);
}, 120_000);
afterAll(async () => {
  await Promise.all([api.close(), cli.close()]);
  rmSync(folder, { recursive: true });
});

describe('a time', () => {
  const expiryOf = async (text: string): Promise<string> => {
    const { id } = await json(`tokens create t-${randomUUID()} --expires`, text);
    return (await api.get('/tokens')).body.items.find((token: { id: string }) => token.id === id).expiresAt;
  };

  it.each([
    ['tokens create t --expires', '01.03.2099', '2099-03-01 or 2099-01-03'],
    ['audit --since', '05.12.2026', 'ambiguous'],
    ['clusters show shop --at', '05/12/2026', 'ambiguous'],
    ['audit export --until', 'Dec 27', 'no year'],
    ['audit --since', '10', 'without a unit'],
    ['tokens create t --expires', '90', '90d'],
    ['audit --since', '2026-02-30', 'has 28 days'],
    ['backups restore shop --name copy --at', '2026-02-30T00:00:00Z', 'has 28 days'],
  ])('%s %s is refused with its cause', async (line, text, cause) => expect(await holdfast(line, text)).toMatchObject(refused(cause)));

  it.each(['2099-12-26 07:40:00.000+00', '2099-12-26T07:40Z', '2099-12-26t07:40:00z', '4101954000'])('%s is the same for CLI and API', async (text) => {
    expect(await expiryOf(text)).toBe('2099-12-26T07:40:00.000Z');
    expect((await api.get(`/clusters/shop?at=${encodeURIComponent(text)}`)).body.name).toBe('shop');
  });

  it('may be relative', async () => {
    expect((await json('audit --limit 1 --until', '10 minutes ago')).items).toEqual([]);
    expect((await api.get('/audit?until=10%20minutes%20ago')).body.items).toEqual([]);
  });

  it('without a zone is local with or without a time of day, and the API asks for the zone', async () => {
    cli.on('GET /v1/audit', { body: { items: [] } });
    const zone = jest.spyOn(Date.prototype, 'getTimezoneOffset').mockReturnValue(-540);
    await cli.holdfast(['audit', '--since', '2026-12-26', '--until', '2026-12-26 07:00']).finally(() => zone.mockRestore());
    expect(Object.fromEntries(cli.seen.at(-1)?.query ?? [])).toEqual({ since: '2026-12-25T15:00:00.000Z', until: '2026-12-25T22:00:00.000Z' });
    expect(expectProblem(await api.get('/audit?since=2026-12-26'), 400, 'malformed-request').detail).toContain('has no zone');
  });

  it('of a backup is restored as the Backups page shows it, without milliseconds', async () => {
    const clusterId = await deploy('saved');
    await json('backups configure saved s3 s3://bucket');
    const at = '2026-01-26T07:40:18.579Z';
    const backup: TakenBackup = {
      ...{ id: 'b-1', repositoryId: String((await readBackups(api.store, clusterId)).archiveId), origin: 'manual', startedAt: at, durationMs: 1 },
      shape: { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 },
      parts: [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }],
    };
    await recordBackups(api.store, { clusterId, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, () => [
      { type: 'BackupTaken', data: { backup } },
    ]);
    const plan = (time: string): Promise<Reply> => api.post('/clusters/saved/plans', { operation: 'restore-backup', input: { name: 'copy', at: time } });
    const { planHash } = (await plan(at)).body;
    expect(await json('backups restore saved --name copy --plan-only --at', '26 Jan 2026, 08:40:18 GMT+1')).toMatchObject({ planHash });
    expect((await plan('2026-01-26 07:40:18.579+00')).body.planHash).toBe(planHash);
    expectProblem(await plan('2026-01-26T07:40:17Z'), 422, 'time-not-restorable');
    expect(expectProblem(await plan('2026-02-30T00:00:00Z'), 422, 'invalid-time').detail).toContain('has 28 days');
  });
});

describe('a duration or a size', () => {
  it.each(['1h30m', '90min', '1.5 hours'])('%s is the same for CLI and API', async (graceMs) => {
    const plan = (given: unknown): Promise<Reply> => api.post('/clusters/shop/plans', { operation: 'rotate-credentials', input: { graceMs: given } });
    const { planHash } = (await plan(5_400_000)).body;
    expect(await json('credentials rotate shop --timeout 5m --plan-only --grace', graceMs)).toMatchObject({ planHash });
    expect((await plan(graceMs)).body.planHash).toBe(planHash);
  });

  it('is read in the settings', async () => {
    for (const [size, maxLossBytes] of Object.entries({ '32MB': 2 ** 25, '64 MB': 2 ** 26, '1.5GiB': 1.5 * 2 ** 30, 4096: 4096 })) {
      expect(JSON.stringify(await json('clusters auto-failover shop ON --max-loss', size))).toContain(`"maxLossBytes":${maxLossBytes}`);
    }
    expect(JSON.stringify((await api.request('PUT', '/clusters/shop/settings', { maxLossBytes: '2 kB' })).body)).toContain('"maxLossBytes":2048');
  });

  it('is read as the lag limit, within its range', async () => {
    expect(await json('clusters show shop')).toMatchObject({ maxLagMs: 60_000 });
    expect(await json('clusters max-lag shop 1m30s')).toMatchObject({ maxLagMs: 90_000 });
    for (const limit of ['0', '8d']) expect(await holdfast('clusters max-lag shop', limit)).toMatchObject(refused('between 1 second and 7 days'));
    expect(await holdfast('clusters max-lag shop soon')).toMatchObject(refused('not a lag limit'));
    expect((await holdfast('clusters show shop')).out).toContain('Maximum lag   90 s');
  });

  it('is read in a schedule, beside a repository as https://', async () => {
    await deploy('daily');
    const [{ url }] = (await json('backups configure daily s3 https://s3.example.org/bucket/folder')).repositories.filter(
      ({ kind }: { kind: string }) => kind === 's3',
    );
    const same = await json('backups configure daily s3 s3://bucket/folder --endpoint https://s3.example.org');
    expect(same.repositories.filter(({ kind }: { kind: string }) => kind === 's3')).toMatchObject([{ url }]);
    expect((await holdfast('backups schedule daily s3 --every daily --at 2:30')).out).toContain('every day at 02:30 UTC');
    expect((await holdfast('backups schedule daily s3 --every 1w')).out).toContain('every 7 days');
  });
});

it('a command that shows no plan still prints its warnings', async () => {
  expect((await holdfast('clusters deploy warned --engine postgresql --no-backups')).err).toMatch(/Warning: No backups.*requested/);
});

it('a mode without a number of nodes gets as few as it allows', async () => {
  const { planHash } = await json('clusters deploy fewest --engine postgresql --nodes 2 --plan-only');
  expect(await json('clusters deploy fewest --engine postgresql --mode primary-replica --plan-only')).toMatchObject({ planHash });
});

describe('a name', () => {
  it('of the catalogue is recorded in its own spelling', async () => {
    const { planHash } = await json('clusters deploy spelled --engine postgresql --version 18 --plan SMALL-1C-2G --mode single --plan-only');
    expect(await json('clusters deploy spelled --engine postgres --version 18.4 --plan small-1c-2g --mode Single --plan-only')).toMatchObject({ planHash });
    const body = { name: ' Spelled ', engine: ' PostgreSQL', version: 'v18', plan: 'small-1c-2g ', provider: 'Local', planHash };
    expect(await lastInput((await api.post('/clusters', body)).body.operation.cluster.id)).toMatchObject({
      name: 'spelled',
      engine: 'postgresql',
      version: '18',
      plan: 'SMALL-1C-2G',
      provider: 'local',
    });
    expect(await json('clusters show', ' Spelled ')).toMatchObject({ name: 'spelled' });
  });

  it('of a person is a mail address as people write it', async () => {
    for (const name of ['Alice@Example.ORG', " o'brien@example.org"]) expect((await api.post('/members', { name, role: 'viewer' })).status).toBe(201);
    expect((await api.get('/members')).body.items.map(({ name }: { name: string }) => name)).toEqual(['alice@example.org', "o'brien@example.org"]);
    expect((await api.request('DELETE', '/members/Alice@Example.ORG')).status).toBe(204);
  });
});

it('permissions may be separated by commas', async () => {
  const { id } = await json('tokens create listed --permission cluster.read,operation.read');
  expect((await api.get('/tokens')).body.items).toContainEqual(expect.objectContaining({ id, permissions: ['cluster.read', 'operation.read'] }));
});

describe('an allowlist', () => {
  const ME = '127.0.0.1';
  const listed = (name: string, ...allow: string[]): Promise<string> => deploy(name, { allow });
  const lastList = async (clusterId: string): Promise<string[]> => (await lastInput(clusterId)).allow;

  it('that is replaced names what goes, in the plan and in the output', async () => {
    const clusterId = await listed('replaced', ME, '10.0.0.1', '203.0.113.0/24', '2001:db8::7');
    const goes = 'Removed from the allowlist: 203.0.113.0/24, 2001:db8::7.';
    expect((await holdfast(`access allow replaced ${ME},10.0.0.0/8 --plan-only`)).out).toContain(goes);
    expect((await holdfast('access open replaced --plan-only')).out).toContain('10.0.0.1, 127.0.0.1, 203.0.113.0/24');
    expect((await holdfast(`access allow replaced ${ME},10.0.0.0/8`)).err).toContain(goes);
    expect(await lastList(clusterId)).toEqual(['10.0.0.0/8', ME]);
  });

  it('is added to and removed from, and of two changes at once neither is lost', async () => {
    const clusterId = await listed('edited', ME, '203.0.113.0/24');
    const finish = async (): Promise<unknown> =>
      api.facts.succeeded(clusterId, { type: 'AllowlistChanged', data: { clusterId, allowlist: await lastList(clusterId) } });
    const both = await Promise.all(['10.0.0.1', '10.0.0.2'].map(async (address) => ({ address, ...(await holdfast(`access add edited ${address}`)) })));
    const late = both.filter(({ code }) => code !== 0);
    expect(late).toMatchObject([refused('cluster-busy')]);
    await finish();
    await json(`access add edited ${late[0]?.address}`);
    await finish();
    expect((await holdfast('access remove edited 203.0.113.0/24')).err).toMatch(/Removed.*: 203\.0\.113\.0\/24\./);
    expect(await lastList(clusterId)).toEqual(['10.0.0.1', '10.0.0.2', ME]);
  });

  it('is never opened, or left as it is, by mistake', async () => {
    await listed('guarded', ME, '203.0.113.0/24');
    expect(await holdfast(`access allow guarded ${ME} 0.0.0.0`)).toMatchObject(refused('access open'));
    expect(await holdfast('access remove guarded 203.0.113.7')).toMatchObject(refused('part of 203.0.113.0/24'));
    expect(await holdfast('access remove guarded 10.0.0.1')).toMatchObject(refused('not on the allowlist'));
    expect(await holdfast(`access remove guarded ${ME}`)).toMatchObject(refused('locks-you-out'));
    expect(await holdfast(`access remove guarded ${ME} 203.0.113.0/24`)).toMatchObject(refused('access open'));
    for (const body of [{ allow: '' }, { allow: [','] }, { add: [] }, { allow: [ME], add: [ME] }]) {
      expectProblem(await api.request('PUT', '/clusters/guarded/allowlist', body), 400, 'malformed-request');
    }
    expect((await api.post('/clusters/guarded/plans', { operation: 'restrict-access' })).status).toBe(422);
    expect((await holdfast(`access add shop ${ME} --plan-only`)).out).toContain('Until now, every address could connect');
  });
});

describe('the source of a migration', () => {
  const planOf = (...options: string[]): Promise<Reply['body']> => json('migrations configure shop --plan-only', ...options);
  const URL = 'postgres://user:p%40ss-word@db.example.org:7436/db?sslmode=require';

  it('may be a host with its port, or a URL', async () => {
    expect((await planOf('--host', 'db.example.org:7436', '--user', 'user')).plan.steps[0].title).toContain(' db.example.org:7436.');
    const { planHash } = await planOf(...'--host db.example.org --port 7436 --user user --database db --tls require'.split(' '));
    expect(await planOf('--host', URL)).toMatchObject({ planHash });
    expect(await planOf('--url-file', fromWindows(`${URL}\n`))).toMatchObject({ planHash });
    expect((await holdfast('migrations configure shop --plan-only --host', URL)).err).toContain('--url-file');
  });

  it('is refused if the URL of a Redis may have a password in the place of the user', async () => {
    const { status, body } = await api.post('/clusters/shop/migrations', { host: 'redis://ss-word@db.example.org' });
    expect([status, body.detail]).toEqual([400, expect.stringContaining('redis://:password@host')]);
    expect(JSON.stringify(body)).not.toContain('ss-word');
  });

  it('has its password stored as a secret, and nowhere else', async () => {
    const clusterId = await deploy('target');
    expectProblem(await api.post('/proposals', { operation: 'configure-migration', cluster: 'target', input: { host: URL } }), 422, 'secret-in-proposal');
    const refusals = [
      await api.post('/clusters/target/migrations', { host: URL, port: 1 }),
      await api.post('/clusters/target/migrations', { host: URL.replace('postgres', 'mysql') }),
      await api.post('/clusters/target/migrations', { host: URL.replace('require', 'prefer') }),
      await api.post('/clusters/target/migrations', { host: URL.replace('%40', '/') }),
    ];
    expect(refusals.map(({ body }) => body.detail)).toEqual(['port', 'mysql', 'verify-full', '%2F'].map((cause) => expect.stringContaining(cause)));
    expect((await api.post('/clusters/target/migrations', { host: URL })).status).toBe(202);
    expect([...stored.values()]).toContain('p@ss-word');
    expect(JSON.stringify([refusals, api.started, api.log, await api.store.readStream(clusterStream(clusterId))])).not.toContain('ss-word');
  });
});

describe('a file', () => {
  it('with a secret or a certificate is stored in its clean form', async () => {
    await deploy('filed');
    const pem = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
    const line = 'migrations configure filed --host db.example.org --user user --authority-file';
    expect(await holdfast(line, fileWith('<html>Not found</html>'))).toMatchObject(refused('BEGIN CERTIFICATE'));
    await json(line, fileWith(`\ufeff${pem}`), '--password-file', fileWith('s3cret\r'));
    expect([...stored.values()]).toEqual(expect.arrayContaining([pem, 's3cret']));
  });

  it('with a key is read in UTF-16, for a host that has its port', async () => {
    const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ type: 'pkcs1', format: 'pem' }).toString();
    await holdfast('hosts add admin@db1.example.org:2222 --key', fromWindows(key));
    expect((await api.get('/hosts')).body.items).toMatchObject([{ address: 'db1.example.org', port: 2222, user: 'admin' }]);
    expect([...stored.values()]).toContain(key);
  });

  it('with a token or for a recovery is read with a byte order mark and in UTF-16', async () => {
    const recovery = { cluster: 'shop', key: 'key', repositories: [{ id: 'r-1', location: { kind: 'local', url: '/backups' } }] };
    cli.on('POST /v1/backups/import', { status: 404, body: { title: 'No backup', code: 'unknown-backup' } });
    const text = `${JSON.stringify(recovery, undefined, 2)}\n`;
    for (const file of [fileWith(`\ufeff${text}`), fromWindows(text)]) {
      expect(await cli.holdfast(['backups', 'import', file])).toMatchObject(refused('unknown-backup'));
      expect(cli.seen.at(-1)?.body).toMatchObject(recovery);
    }
    const env = { HOLDFAST_API_URL: `${await api.app.getUrl()}\r`, HOLDFAST_TOKEN_FILE: fromWindows(`${api.token}\n`) };
    expect(await cli.holdfast(['clusters', 'show', 'shop'], { env })).toMatchObject({ code: 0 });
  });

  it.each(['null', '[]', '{"name":"shop"}', '{"key":"k","repositories":[{}]}'])('with %s is refused as no recovery file', async (text) => {
    expect(await holdfast('backups import', fileWith(text))).toMatchObject(refused('is not a recovery file'));
  });
});

it.each(['/session', '/clusters', '/codec/decode'])('a body for %s that is nested too deeply is refused unparsed', async (path) => {
  // The brackets are never closed: a parser would report that instead.
  expect(expectProblem(await api.post(path, '['.repeat(800_000)), 400, 'malformed-request').errors).toMatchObject([{ code: 'too-deep' }]);
});

it.each([
  ['/tokens', { name: 'many', permissions: 'a,'.repeat(25_000) }, 1],
  ['/clusters/shop/migrations', { host: 'db', databases: Array(25_000).fill(0) }, 1],
  ['/session', Object.fromEntries(Array.from({ length: 25_000 }, (_, at) => [`k${at}`, 0])), 100],
])('a body for %s with thousands of errors gets a short refusal', async (path, body, most) => {
  const { status, body: problem } = await api.post(path, body);
  expect(status).toBe(400);
  expect(problem.errors.length).toBeLessThanOrEqual(most);
});

it('a list says how to get the rows that it leaves out, and --json stays as it is', async () => {
  const first = await holdfast('audit --limit 1');
  const [, cursor = ''] = /More rows exist.*--cursor (\S+)/.exec(first.err) ?? [];
  const next = await holdfast(`audit --limit 1 --cursor ${cursor}`);
  expect(first.out + next.out).toBe((await holdfast('audit --limit 2')).out);
  expect(await holdfast('audit --limit 1 --json')).toMatchObject({ err: '', out: expect.stringContaining(`"nextCursor": "${cursor}"`) });
});

describe('the login of a bucket', () => {
  const roleArn = 'arn:aws:iam::123456789012:role/backups';

  it('is refused if it is temporary', async () => {
    const key = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'key', AWS_SESSION_TOKEN: 'token' };
    const env = { HOLDFAST_API_URL: await api.app.getUrl(), HOLDFAST_TOKEN_FILE: fileWith(api.token), ...key };
    expect(await cli.holdfast('backups configure shop s3 s3://bucket'.split(' '), { env })).toMatchObject(refused('AWS_SESSION_TOKEN is set'));
    for (const login of [{ accessKeyId: 'id', sessionToken: 'token' }, { accessKeyId: `ASIA${'A'.repeat(16)}` }]) {
      const { status, body } = await api.request('PUT', '/clusters/shop/backup-repository', { kind: 's3', url: 's3://bucket', login });
      expect([status, body.detail]).toEqual([400, expect.stringContaining('Temporary credentials expire')]);
    }
  });

  it("holds no key from the environment if it is the machines' role", async () => {
    await deploy('roled');
    await json(`backups configure roled s3 s3://bucket --machine-role --role-arn ${roleArn} --external-id ours`);
    expect([...stored.values()]).toContain(JSON.stringify({ machineRole: true, roleArn, externalId: 'ours' }));
  });

  it("is the machines' role in a recovery file only if the command says so too", async () => {
    const repository = { id: 'theirs', location: { kind: 's3', url: 's3://bucket', endpoint: 'http://127.0.0.1:1' }, login: { machineRole: true } };
    const file = fileWith(JSON.stringify({ cluster: 'shop', key: 'key', repositories: [repository] }));
    const before = cli.seen.length;
    expect(await cli.holdfast(['backups', 'import', file])).toMatchObject(refused('then add --machine-role'));
    expect(cli.seen).toHaveLength(before);
    await cli.holdfast(['backups', 'import', file, '--machine-role']);
    expect(cli.seen.at(-1)?.body).toMatchObject({ repositories: [repository] });
  });
});

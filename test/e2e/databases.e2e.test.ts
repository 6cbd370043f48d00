// Databases, users and queries on real servers, through the API and the command line. See databases.scene.ts for the engine.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { TestApi } from '../support/api-client.js';
import { run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { SecretSearch } from '../support/secret-search.js';
import { TestStack } from '../support/test-stack.js';
import { stepStarted } from '../support/truth.js';
import { apiAs, connect, DEPLOYMENT, isPostgresql, NAME, queryAs, quoted, type Login } from './databases.scene.js';

const AT = `/clusters/${NAME}`;
const ODD = `<b>'"\`?; ü$1`;
const USER = ODD.padEnd(isPostgresql ? 62 : DEPLOYMENT.engine === 'mysql' ? 32 : 80, 'u');
const DATABASE = ODD.padEnd(isPostgresql ? 62 : 64, 'd');

interface Row {
  readonly id: string;
  readonly name: string;
  readonly user: string;
  readonly node: string;
  readonly text?: string;
  readonly calls: number;
  readonly canCancel: boolean;
  readonly isProtected: boolean;
}

let stack: TestStack;
let search: SecretSearch;
let viewer: TestApi;
let operator: TestApi;
let app: Login;
let administrator: Login;
const passwords: string[] = [];

jest.setTimeout(600_000);

beforeAll(async () => {
  stack = await TestStack.start();
  search = await SecretSearch.start(stack);
  await stack.deploy(NAME, DEPLOYMENT);
  [viewer, operator] = [await apiAs(stack, 'viewer'), await apiAs(stack, 'operator')];
  const loginOf = async (login: string): Promise<Login> => {
    const { user, password } = (await stack.api.get(`${AT}/credentials?login=${login}`)).body as unknown as Login;
    return { user, password, database: 'app' };
  };
  [app, administrator] = [await loginOf('application'), await loginOf('administrator')];
  await holdsSoon(async () => expect((await viewer.get(`${AT}/databases`)).status).toBe(200), 60_000);
});
afterAll(async () => {
  search.stop();
  await stack.stop();
});

const rows = async (path: string, api = stack.api): Promise<Row[]> => {
  const { body } = await api.get(`${AT}/${path}`);
  expect(body).toHaveProperty('items');
  return body['items'];
};
const names = async (path: string): Promise<string[]> => (await rows(path)).map(({ name }) => name);
const change = async (path: string, body: object): Promise<void> => stack.succeeded(await stack.api.accepted('POST', `${AT}/${path}`, body));

/** The code with which the request, or else its operation, is refused. */
const refusal = async (path: string, body: object): Promise<unknown> => {
  const answer = await stack.api.post(`${AT}/${path}`, body);
  if (answer.status !== 202) return answer.body['code'];
  const id = String(answer.body['operation']?.['id']);
  await stack.ended(id, 120_000);
  return (await stack.api.get(`/operations/${id}`)).body['problem']?.['code'];
};

const loginOf = async (user: string, database?: string): Promise<Login> => {
  const { stdout } = await stack.cli('users', 'password', NAME, user);
  passwords.push(stdout.trim());
  return { user, password: stdout.trim(), ...(database !== undefined && { database }) };
};

it('creates a user and its database with odd names at the length limit, although the worker is killed', async () => {
  const operation = await stack.api.accepted('POST', `${AT}/users`, { user: USER, reason: 'for reports' });
  await stepStarted(stack, operation, 'create-user', 60_000);
  await stack.kill('worker');
  await stack.startPart('worker');
  await stack.succeeded(operation);
  expect(await stack.cli('databases', 'create', NAME, DATABASE, '--owner', USER, '--wait')).toMatchObject({ exitCode: 0 });
  await holdsSoon(async () => expect(await rows('users', viewer)).toContainEqual({ name: USER, isProtected: false }), 90_000);
  expect(await run(stack, `databases list ${NAME}`)).toContain(DATABASE);
  const login = await loginOf(USER, DATABASE);
  await queryAs(stack, login, 'create table notes (id int primary key)');
  expect(await queryAs(stack, { ...administrator, database: DATABASE }, 'select * from notes')).toEqual([]);
  for (const sql of ['create database more', 'create user more']) await expect(queryAs(stack, login, sql)).rejects.toThrow(/denied/);
});

it('gives a database to the application by default, and lists by pages', async () => {
  for (const database of ['tenant_1', 'tenant_2']) await change('databases', { database });
  await queryAs(stack, { ...app, database: 'tenant_1' }, 'create table orders (id int primary key)');
  const first = await stack.api.get(`${AT}/databases?search=TENANT&limit=1`);
  expect(first.body['items']).toMatchObject([{ name: 'tenant_1' }]);
  expect(await names(`databases?search=TENANT&cursor=${first.body['nextCursor'] as unknown as string}`)).toEqual(['tenant_2']);
});

it('measures databases on request, and marks what only the system uses', async () => {
  const listed = async (path: string) =>
    (await stack.api.get(`${AT}/${path}`)).body['items'] as unknown as { name: string; sizeBytes?: number; isSystem?: true }[];
  const sizeOfApp = async (): Promise<number> => Number((await listed('databases?sizes=true')).find(({ name }) => name === 'app')?.sizeBytes);
  await holdsSoon(async () => expect(await sizeOfApp()).toBeGreaterThanOrEqual(0), 90_000);
  const before = await sizeOfApp();
  await queryAs(stack, app, 'create table measured (id int primary key, filling text)');
  await queryAs(stack, app, `insert into measured values ${Array.from({ length: 2000 }, (_, id) => `(${id}, repeat('x', 1000))`).join()}`);
  await queryAs(stack, app, isPostgresql ? 'analyze measured' : 'analyze table measured');
  await holdsSoon(async () => expect(await sizeOfApp()).toBeGreaterThan(before + 1_000_000), 90_000);
  await queryAs(stack, app, 'drop table measured');
  expect((await listed('databases')).filter(({ sizeBytes }) => sizeBytes !== undefined)).toEqual([]);
  const system = [...(await listed('databases')), ...(await listed('users'))].flatMap(({ name, isSystem }) => (isSystem ? name : []));
  expect(system).toEqual(expect.arrayContaining([isPostgresql ? 'template1' : 'mysql', expect.stringMatching(/^holdfast/)]));
  expect(system.filter((name) => /^(?:app|admin|tenant)/.test(name))).toEqual([]);
});

it('refuses what exists, is unknown, is too long or is protected, and changes nothing', async () => {
  const before = [await names('databases'), await names('users')];
  const system = isPostgresql ? 'template1' : 'mysql';
  const cases = [
    ['databases', { database: DATABASE }, 'database-exists'],
    ['databases', { database: `${DATABASE}d` }, 'invalid-name'],
    ['databases', { database: 'a\nb' }, 'invalid-name'],
    ['databases', { database: 'new', owner: 'holdfast' }, 'protected-user'],
    ['databases', { database: 'new', owner: 'nobody' }, 'unknown-user'],
    ['databases/drop', { database: `${DATABASE}d`, confirm: `${DATABASE}d` }, 'unknown-database'],
    ['databases/drop', { database: ' tenant_1', confirm: 'tenant_1' }, 'unknown-database'],
    ['databases/drop', { database: system, confirm: system }, 'protected-database'],
    ['databases/drop', { database: 'app', confirm: 'app' }, 'protected-database'],
    ['databases/drop', { database: 'tenant_1', confirm: NAME }, 'wrong-confirmation'],
    ['users', { user: USER }, 'user-exists'],
    ['users', { user: `${USER}u` }, 'invalid-name'],
    ['users', { user: isPostgresql ? 'pg_mine' : 'root' }, 'protected-user'],
    ['users/reset-password', { user: 'admin' }, 'protected-user'],
    ['users/drop', { user: 'holdfast_replication', confirm: 'holdfast_replication' }, 'protected-user'],
    ...(isPostgresql ? ([['users/drop', { user: USER, confirm: USER }, 'user-in-use']] as const) : []),
  ] as const;
  for (const [path, body, code] of cases) expect([path, body, await refusal(path, body)]).toEqual([path, body, code]);
  expect([await names('databases'), await names('users')]).toEqual(before);
  expect((await operator.post(`${AT}/databases`, { database: 'new' })).status).toBe(403);
  expect((await operator.get(`${AT}/users/password?user=${encodeURIComponent(USER)}`)).status).toBe(403);
});

it('resets a password, after which only the new one works', async () => {
  const former = await loginOf(USER);
  expect(await stack.cli('users', 'reset-password', NAME, USER, '--wait')).toMatchObject({ exitCode: 0 });
  await expect(queryAs(stack, former, 'select 1')).rejects.toThrow(/authentication failed|Access denied/);
  expect(await queryAs(stack, await loginOf(USER), 'select 1')).toHaveLength(1);
});

it('shows a query on any node, its text only to operators, and cancels it but not the next one of its session', async () => {
  const client = await connect(stack, app, 'readOnlyPort');
  const sql = `select ${isPostgresql ? 'pg_sleep' : 'sleep'}(120), '<i>\u001b[31m${'x'.repeat(3_000)}'`;
  const start = async (): Promise<[Promise<unknown>, Row]> => {
    const ended = Promise.allSettled([client.query(sql)]);
    await holdsSoon(async () => expect(await rows('queries', operator)).toMatchObject([{ user: 'app', canCancel: true }]), 30_000);
    return [ended, (await rows('queries', operator))[0]!];
  };
  const [first, { id, text }] = await start();
  expect(sql.startsWith(text ?? 'none') && text!.length > 500 && text!.length <= 2_000).toBe(true);
  expect((await rows('queries', viewer)).map((row) => [row.user, row.text])).toEqual([['app', undefined]]);
  expect(await run(stack, `queries list ${NAME}`)).toMatch(/sleep\(120\), '<i>\\/);
  expect((await viewer.post(`${AT}/queries/cancel`, { id })).status).toBe(403);
  expect(await run(stack, `queries cancel ${NAME} ${id} --reason slow`)).toContain('was cancelled');
  await first;

  const [second, next] = await start();
  expect((await operator.post(`${AT}/queries/cancel`, { id })).body).toEqual({ cancelled: false });
  expect(await rows('queries')).toHaveLength(1);
  expect((await operator.post(`${AT}/queries/cancel`, { id: next.id })).body).toEqual({ cancelled: true });
  await second;
  await client.close();
});

it('says how to turn the statistics on, and then shows the most expensive statements', async () => {
  const howTo = async (): Promise<string> => (await viewer.get(`${AT}/queries/top`)).body['howToEnable'] ?? '';
  // MySQL has them from 2 GiB of memory on, and in every group.
  if (DEPLOYMENT.engine === 'mysql' && (await howTo()) !== '') return expect(await howTo()).toContain('2 GiB');
  // PostgreSQL has them from its deployment on.
  expect((await howTo()).includes('run: ')).toBe(DEPLOYMENT.engine === 'mariadb');
  let node = '';
  for (const command of (await howTo()).split(/(?: and then)? \S*holdfast (?=psql|clusters|nodes)/).slice(1)) {
    const words = (command.match(/"[^"]*"|\S+/g) ?? []).map((word) => word.replaceAll('"', ''));
    if (words[0] === 'nodes') node = words[2]!;
    const more = words[0] === 'psql' ? [] : ['--wait'];
    const { exitCode, stderr } = await stack.cli(...words, ...more);
    expect(exitCode === 0 ? '' : stderr).toBe('');
  }
  const top = `queries/top?order=calls&limit=200${node === '' ? '' : `&node=${node}`}`;
  // The node that was restarted may be behind either address now.
  await holdsSoon(async () => {
    for (const address of ['readWritePort', 'readOnlyPort'] as const) {
      const client = await connect(stack, { ...app, database: 'tenant_1' }, address);
      await client.query('select count(*) from orders where id > 7').finally(() => client.close());
    }
    expect(await rows(top, operator)).toContainEqual(expect.objectContaining({ database: 'tenant_1', text: expect.stringMatching(/count.*orders/i) }));
  }, 60_000);
  expect((await rows(top, viewer)).map(({ text }) => text).filter(Boolean)).toEqual([]);
  return expect(await run(stack, `queries top ${NAME}${node === '' ? '' : ` --node ${node}`}`)).toMatch(/count.*orders/i);
});

it('drops a database that is in use, but not under deletion protection, and leaves no privileges on its name', async () => {
  const protect = (terminationProtection: boolean) => stack.api.request('PUT', `${AT}/settings`, { terminationProtection });
  await protect(true);
  expect(await refusal('databases/drop', { database: DATABASE, confirm: DATABASE })).toBe('termination-protected');
  await protect(false);
  const login = await loginOf(USER, DATABASE);
  const client = await connect(stack, login);
  for (const sql of ['begin', 'insert into notes values (1)']) await client.query(sql);
  expect(await stack.cli('databases', 'drop', NAME, DATABASE, '--confirm', DATABASE, '--wait')).toMatchObject({ exitCode: 0 });
  await client.close();
  expect(await names('databases')).not.toContain(DATABASE);
  await change('databases', { database: DATABASE });
  // Before version 15, every user of PostgreSQL can create tables in the schema `public`.
  await expect(queryAs(stack, login, isPostgresql ? 'create schema mine' : 'create table notes (id int primary key)')).rejects.toThrow(/denied/);
});

// PostgreSQL has no transactions across databases.
if (!isPostgresql) {
  it('gives up at once on a database whose table a session of another database has locked', async () => {
    const client = await connect(stack, app);
    for (const sql of ['begin', 'select * from tenant_1.orders']) await client.query(sql);
    expect(await refusal('databases/drop', { database: 'tenant_1', confirm: 'tenant_1' })).toBe('refused-by-server');
    await client.close();
    expect(await names('databases')).toContain('tenant_1');
  });
}

it('drops a database that was made in SQL with a control character in its name', async () => {
  const database = 'made\tby\u001bhand';
  await queryAs(stack, administrator, DEPLOYMENT.engine === 'mariadb' ? `call holdfast.create_database('${database}')` : `create database ${quoted(database)}`);
  await holdsSoon(async () => expect(await run(stack, `databases list ${NAME}`)).toMatch(/made\\\S+by\\\S+hand/));
  await change('databases/drop', { database, confirm: database });
  expect(await names('databases')).not.toContain(database);
});

it('drops a user by a proposal and ends its sessions, and needs a proposal under four eyes', async () => {
  const login = await loginOf(USER);
  const client = await connect(stack, login);
  const admin = await apiAs(stack, 'admin');
  const { body: proposal } = await admin.post('/proposals', { operation: 'drop-user', cluster: NAME, input: { user: USER } });
  const { id, planHash, nameToType } = (await stack.api.get(`/proposals/${proposal['id'] as unknown as string}`)).body as unknown as Record<string, string>;
  expect(nameToType).toBe(USER);
  await stack.succeeded(await stack.api.accepted('POST', `/proposals/${id}/approve`, { planHash, confirm: USER }));
  await expect(client.query('select 1')).rejects.toThrow();
  await client.close();
  expect(await names('users')).not.toContain(USER);
  expect((await stack.api.get(`${AT}/users/password?user=${encodeURIComponent(USER)}`)).body).toMatchObject({ code: 'password-unknown' });
  await stack.api.request('PUT', '/four-eyes', { enabled: true });
  expect(await refusal('databases/drop', { database: 'tenant_2', confirm: 'tenant_2' })).toBe('approval-required');
});

it('has audited each change, and written no password anywhere', async () => {
  await holdsSoon(async () => {
    const audit = JSON.stringify((await stack.api.get('/audit?limit=500')).body);
    for (const words of ['for reports', 'The database tenant_1 of shop was created', 'was reset', 'was dropped', 'of shop was shown', 'Cancelling the query']) {
      expect(audit).toContain(words);
    }
  });
  expect(new Set(passwords).size).toBe(2);
  expect(await search.find([...new Set(passwords)].map((password) => ['password', password]))).toEqual([]);
});

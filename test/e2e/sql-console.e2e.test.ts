// Connection details and the SQL console on real servers, through the API and the command line. See databases.scene.ts for the engine.
import { execFileSync, spawnSync } from 'node:child_process';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { AGENT_PERMISSIONS, CONSOLE_LIMITS, credentialsStream } from '@holdfast/domain';
import { findSoftware } from '@holdfast/engines/programs';
import { TestApi } from '../support/api-client.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';
import { apiAs, DEPLOYMENT, isPostgresql, NAME, queryAs, type Login } from './databases.scene.js';

const AT = `/clusters/${NAME}`;
const REPORTS = { user: "o'neil", database: 'the sales' };
const isMariadb = DEPLOYMENT.engine === 'mariadb';
const SLEEP = isPostgresql ? 'pg_sleep' : 'sleep';

let stack: TestStack;
let viewer: TestApi;
let operator: TestApi;
let app: Login;

jest.setTimeout(600_000);

const change = async (path: string, body: object): Promise<void> => stack.succeeded(await stack.api.accepted('POST', `${AT}/${path}`, body));
const sql = async (statement: string, more: object = {}, api = stack.api) => (await api.post(`${AT}/statements`, { statement, ...more })).body;
const write = async (statement: string, more: object = {}) => {
  const result = await sql(statement, { write: true, ...more });
  expect([statement, result['error'] ?? result['detail']]).toEqual([statement, undefined]);
  return result;
};
const recorded = async () => stack.store.readStream(credentialsStream((await readCluster(stack, NAME)).id));
const running = async (): Promise<unknown[]> => (await stack.api.get(`${AT}/queries`)).body['items'];
const nothingRuns = (): Promise<void> => holdsSoon(async () => expect(await running()).toEqual([]), 20_000);

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy(NAME, DEPLOYMENT);
  [viewer, operator] = [await apiAs(stack, 'viewer'), await apiAs(stack, 'operator')];
  await change('users', { user: REPORTS.user });
  await change('databases', { database: REPORTS.database, owner: REPORTS.user });
  const { user, password } = (await stack.api.get(`${AT}/credentials`)).body as unknown as Login;
  app = { user, password, database: 'app' };
  await holdsSoon(async () => expect((await viewer.get(`${AT}/databases`)).status).toBe(200), 60_000);
  await queryAs(stack, app, 'create table notes (id int primary key, body text)');
  await queryAs(stack, app, `insert into notes values ${Array.from({ length: 1_000 }, (_, id) => `(${id}, 'note')`).join()}`);
});
afterAll(() => stack.stop());

describe('connection details', () => {
  const whose = ['--user', REPORTS.user, '--database', REPORTS.database];

  it('let the engine’s client in as the chosen user, at the endpoint and at a node', async () => {
    const { engine, version, nodes } = await readCluster(stack, NAME);
    const { binDirectory } = await findSoftware(engine, version, stack.configuration.tools, () => undefined);
    const ask = isPostgresql ? ['-Atc', 'select current_user, current_database()'] : ['-Ne', 'select current_user, database()'];
    for (const address of ['read-write', String(nodes[0]?.name)]) {
      const { stdout } = await stack.cli('clusters', 'connect', NAME, ...whose, '--address', address, '--driver', 'shell');
      const env = { PATH: `${binDirectory}:${dirname(execFileSync('which', ['sh'], { encoding: 'utf8' }))}` };
      expect(execFileSync('sh', ['-c', `${stdout.trim()} "$@"`, 'sh', ...ask], { env, encoding: 'utf8' })).toMatch(/^o'neil.*the sales\n$/);
    }
    expect((await stack.cli('psql', NAME, ...whose, '--', ...ask)).stdout).toMatch(/^o'neil.*the sales\n$/);
    expect((await recorded()).at(-1)).toMatchObject({ type: 'UserPasswordRevealed', data: { user: REPORTS.user } });
    expect((await stack.cli('clusters', 'connect', NAME, ...whose, '--driver', 'jdbc')).stdout).toMatch(new RegExp(`^jdbc:${engine}:.*/the%20sales\\?`));
  });

  it('have a password only for those who may see it', async () => {
    const before = (await recorded()).length;
    const statusOf = async (api: TestApi, user: string): Promise<number> => (await api.get(`${AT}/connection?password=true&user=${user}`)).status;
    const asked = [statusOf(viewer, 'app'), statusOf(operator, 'admin'), statusOf(operator, 'admin_alt'), statusOf(operator, "o'neil")];
    expect(await Promise.all([...asked, statusOf(stack.api, 'holdfast')])).toEqual([403, 403, 403, 403, 422]);
    const open = await viewer.get(`${AT}/connection`);
    expect([open.status, JSON.stringify(open.body).includes(app.password), (await recorded()).length]).toEqual([200, false, before]);
    const { password, addresses } = (await operator.get(`${AT}/connection?password=true`)).body;
    const masked = (addresses as { formats: { masked: string }[] }[]).flatMap(({ formats }) => formats.map((format) => format.masked));
    expect([password, masked.filter((text) => text.includes(app.password))]).toEqual([app.password, []]);
  });

  it('leave out a password that Holdfast does not have, and say so', async () => {
    const shown = await stack.cli('clusters', 'connect', NAME, '--user', 'kim');
    expect(shown).toMatchObject({ exitCode: 0, stdout: expect.stringMatching(/^\w+:\/\/kim@/), stderr: expect.stringContaining('no password for a user kim') });
    expect(await sql('select 1', { user: 'kim' })).toMatchObject({ code: 'password-unknown' });
  });

  it('let the application create and drop a database for its tests, as the guide says', async () => {
    if (isPostgresql) await write('ALTER ROLE app CREATEDB', { user: 'admin' });
    else await change('databases', { database: 'test_app' });
    for (const each of ['drop database if exists', 'create database', 'drop database', 'create database']) await queryAs(stack, app, `${each} test_app`);
    expect(await queryAs(stack, { ...app, database: 'test_app' }, 'select 1 as one')).toEqual([{ one: 1 }]);
  });
});

describe('the console', () => {
  it('runs as the chosen user, and returns values as text', async () => {
    const result = await sql(`select current_user as a, null as a, '' as b, 9007199254740993 as c, '<b>ü😀\u001b[2J' as d;`, REPORTS);
    expect(result).toMatchObject({
      columns: ['a', 'a', 'b', 'c', 'd'],
      rows: [[expect.stringMatching(/^o'neil/), null, '', '9007199254740993', '<b>ü😀\u001b[2J']],
    });
    expect(await sql('select * from notes where id < 0')).toMatchObject({ columns: ['id', 'body'], rows: [] });
    expect(await sql(`select * from ${isPostgresql ? 'pg_authid' : 'mysql.user'}`)).toMatchObject({ error: { message: expect.stringContaining('denied') } });
    expect(await sql('select 1', { database: 'nowhere' })).toMatchObject({ status: 409, detail: expect.stringContaining('nowhere') });
    const printed = await stack.cli('queries', 'run', NAME, `select '\u001b[2J', null`);
    expect([printed.stdout, (await stack.cli('queries', 'run', NAME, 'select nothing')).exitCode]).toEqual(['\\x1b[2J\tNULL\n', 1]);
  });

  it('writes nothing unless it is switched', async () => {
    const ofPostgresql = `returns int language plpgsql as 'begin set transaction_read_only = off; delete from notes; return 1; end'`;
    const ofMysql = 'returns int deterministic begin set session transaction read write; delete from notes; return 1; end';
    await write(`create function wipe() ${isPostgresql ? ofPostgresql : ofMysql}`);
    const attempts = [
      ...['delete from notes', 'drop table notes', 'commit; delete from notes', 'set transaction read write', 'select 1; commit; drop table notes'],
      ...['select wipe()', 'with a as (select 1) delete from notes', 'explain analyze delete notes from notes, notes b', `select 1 into outfile 'notes'`],
      ...['set statement tx_read_only = 0 for drop table notes', '/*!50000 drop table notes */', `prepare transaction 'left'`, 'select * into more from notes'],
    ];
    for (const attempt of attempts) {
      const result = await sql(attempt);
      expect([attempt, result['code'] === 'not-read-only' || 'error' in result]).toEqual([attempt, true]);
    }
    expect(await sql('delete from notes', { explain: 'analyze' })).toHaveProperty('error');
    expect(await sql('select count(*) from notes')).toMatchObject({ rows: [['1000']] });
    expect(await write(`update notes set body = 'new' where id < 3`)).toMatchObject({ changedRows: 3 });
    expect(await queryAs(stack, app, `select id from notes where body = 'new'`)).toHaveLength(3);
  });

  it('writes once for a repeated request, and reads anew', async () => {
    const send = async (body: object) => (await stack.api.request('POST', `${AT}/statements`, body, { 'idempotency-key': 'again' })).body;
    const [append, read] = [
      { statement: `update notes set body = concat(body, '!') where id = 7`, write: true },
      { statement: 'select body from notes where id = 7' },
    ];
    const answers = [await send(read), await send(append), await send(append), await send(read)];
    expect(answers).toMatchObject([{ rows: [['note']] }, { changedRows: 1 }, { changedRows: 1 }, { rows: [['note!']] }]);
  });

  it('takes one statement, and sends the server no file', async () => {
    const fromClient = isPostgresql ? 'copy notes from stdin' : `load data local infile '${stack.configuration.tokenFile}' into table notes`;
    for (const statement of ['select 1; delete from notes', fromClient]) expect(await sql(statement, { write: true })).toHaveProperty('error.message');
    expect(await sql('select count(*) from notes')).toMatchObject({ rows: [['1000']] });
  });

  it('explains, also on another node', async () => {
    const node = (await readCluster(stack, NAME)).nodes[1]?.name;
    const planOf = async (explain: string): Promise<string> => JSON.stringify(await sql('select * from notes where id > 5', { explain, node }));
    const measured = isMariadb ? 'r_rows' : 'actual time';
    await holdsSoon(async () => expect(await planOf('analyze')).toContain(measured), 20_000);
    expect(await planOf('plan')).toMatch(new RegExp(`^(?!.*${measured}).*${node}.*notes`));
    await write('delete from notes', { explain: 'plan' });
    expect(await sql('select count(*) from notes')).toMatchObject({ rows: [['1000']] });
  });

  it('cuts a billion rows and huge values, and refuses a statement of 10 MB', async () => {
    const billion = 'select a.id from notes a, notes b, notes c';
    expect(await sql(billion)).toMatchObject({ cutAt: 'rows', rows: { length: CONSOLE_LIMITS.rows.usual } });
    await nothingRuns();
    expect(await sql(billion, { write: true, limit: 5 })).toMatchObject({ rows: { length: 5 }, error: { code: 'size-limit' } });
    expect(await sql(`select repeat('x', 10000) from notes`)).toMatchObject({ cutAt: 'bytes', rows: { length: 104 } });
    expect(await sql(`select repeat('x', 5000000)`)).toMatchObject({ cutValues: 1, rows: [[`${'x'.repeat(CONSOLE_LIMITS.valueCharacters)}…`]] });
    const hugeRow = `select ${Array(10).fill(`repeat('x', 15000000)`).join()}`;
    expect(await sql(hugeRow)).toMatchObject({ rows: [], error: { code: 'size-limit' } });
    await nothingRuns();
    expect(await sql(`select '${'x'.repeat(CONSOLE_LIMITS.statementCharacters)}'`)).toMatchObject({ status: 400 });
    const main = fileURLToPath(new URL('../../services/cli/dist/main.js', import.meta.url));
    const huge = spawnSync(process.execPath, [main, 'queries', 'run', NAME], { env: stack.env, input: `select '${'x'.repeat(10_000_000)}'`, encoding: 'utf8' });
    expect(huge).toMatchObject({ status: 2, stderr: expect.stringContaining('at most 100000 characters') });
  });

  it('stops a statement that has lifted the server’s time limit', async () => {
    const ofMysql = isMariadb ? 'set statement max_statement_time = 0 for select sleep(600)' : 'select /*+ max_execution_time(900000) */ sleep(600)';
    const endless = isPostgresql ? `do 'begin loop begin perform pg_sleep(600); exception when query_canceled then end; end loop; end'` : ofMysql;
    expect(await sql(endless, { write: true, timeoutMs: '1s' })).toMatchObject({ notices: [], error: { code: 'time-limit' } });
    await nothingRuns();
  });

  it('records a statement before it runs, without its literals, and runs only a few at once', async () => {
    const { perCluster } = CONSOLE_LIMITS.atOnce;
    const slow = Array.from({ length: perCluster }, () => sql(`select ${SLEEP}(600), 'ana@example.org' -- for Ana`, { reason: 'a check' }, operator));
    await holdsSoon(async () => expect(await running()).toHaveLength(perCluster), 20_000);
    const data = { user: 'app', database: 'app', mayWrite: false, statement: `select ${SLEEP}(?), ?` };
    expect((await recorded()).at(-1)).toMatchObject({ type: 'StatementSubmitted', data, meta: { reason: 'a check' } });
    expect(await sql('select 1')).toMatchObject({ status: 409, detail: expect.stringContaining('at once') });
    await holdsSoon(async () => {
      for (const { id } of (await running()) as { id: string }[]) await stack.api.post(`${AT}/queries/cancel`, { id });
      expect(await running()).toEqual([]);
    }, 30_000);
    await Promise.all(slow);
  });

  it('needs the permissions for the password, and more for a write', async () => {
    const tokenWith = async (name: string, permissions: readonly string[]): Promise<TestApi> =>
      new TestApi(stack.api.url, (await stack.api.post('/tokens', { name, permissions })).body['token']);
    const before = (await recorded()).length;
    const refused = [
      ...[viewer, await tokenWith('agent', AGENT_PERMISSIONS), await tokenWith('runner', ['query.run'])].map((api) => sql('select 1', {}, api)),
      ...[{ user: 'admin' }, REPORTS, { write: true }].map((more) => sql('select 1', more, operator)),
    ];
    expect((await Promise.all(refused)).map(({ code }) => code)).toEqual(Array(6).fill('forbidden'));
    expect(await sql('select 1', { user: 'holdfast' })).toMatchObject({ code: 'protected-user' });
    await stack.api.request('PUT', `${AT}/settings`, { terminationProtection: true });
    expect(await sql('drop database test_app', { write: true })).toMatchObject({ code: 'termination-protected' });
    expect((await stack.api.request('PUT', '/four-eyes', { enabled: true })).status).toBe(200);
    expect(await sql('delete from notes', { write: true })).toMatchObject({ code: 'console-writes-disabled' });
    expect((await recorded()).length).toBe(before);
    expect(await sql('select count(*) from notes', {}, operator)).toMatchObject({ rows: [['1000']] });
  });
});

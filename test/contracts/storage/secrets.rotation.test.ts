// Needs a build: the command is killed as a process.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, existsSync, lstatSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { NoAnswer } from '@holdfast/infra/networks';
import { RelayCaller, serveCalls, type CallHandlers } from '@holdfast/infra/relay';
import { holdMasterKeys, MasterKeyMissing, MasterKeys, open, PostgresSecrets, SecretsKeyReplaced, type SealedSecret } from '@holdfast/infra/secrets';
import { eventually } from '../../support/api-client.js';
import { runCommandLine } from '../../support/command-line.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { holdOn, keyEventsOf, otherHost, ROTATE, useInstallations, type Installation } from './secrets.installation.js';

const PATIENCE_MS = 40_000;
const installEmpty = useInstallations();

const install = async (): Promise<Installation> => {
  const installation = await installEmpty();
  await installation.storage.migrate();
  await new PostgresSecrets(installation.storage.pool, installation.key).put('kept', 'value');
  return installation;
};

const afterRestart = async ({ storage, configuration }: Installation): Promise<PostgresSecrets> =>
  new PostgresSecrets(storage.pool, await MasterKeys.load(configuration));

const refusal = (code: string): object => ({ code: 2, err: expect.stringContaining(`code: ${code}`) });

it('moves every secret while a process reads and writes, and leaves nothing for the old key', async () => {
  const installation = await install();
  const { storage, key, holdfast } = installation;
  const { secrets } = await holdOn(installation);
  const next = await secrets.prepareNext('kept');
  const ages = async (): Promise<Record<string, string>> => {
    const { items } = JSON.parse((await holdfast('secrets', 'list', '--json')).out) as { items: { name: string; since: string }[] };
    return Object.fromEntries(items.map(({ name, since }) => [name, since]));
  };
  const before = await ages();
  const written = new Map<string, string>();
  let isDone = false;
  const writers = [1, 2, 3].map(async (writer) => {
    for (let count = 0; !isDone; count += 1) {
      written.set(`${writer}/${count}`, await secrets.ensure(`${writer}/${count}`));
      expect(await secrets.get('kept')).toBe('value');
    }
  });
  const results = [await holdfast(...ROTATE), await holdfast(...ROTATE)];
  isDone = true;
  await Promise.all(writers);
  expect(results).toMatchObject([{ code: 0 }, { code: 0 }]);

  const restarted = await afterRestart(installation);
  for (const [reference, value] of written) expect(await restarted.get(reference)).toBe(value);
  expect(await ages()).toMatchObject({
    kept: before['kept'],
    'audit-key': expect.not.stringMatching(`${before['audit-key']}`),
    'master-key': expect.not.stringMatching(`${before['master-key']}`),
  });
  await restarted.activateNext('kept');
  expect(await restarted.get('kept')).toBe(next);

  const sql = 'select reference, key_id as "keyId", version, wrapped_key as "wrappedKey", ciphertext from secrets.secrets';
  const { rows } = await storage.pool.query<SealedSecret & { reference: string }>(sql);
  expect(new Set(rows.map(({ keyId }) => keyId)).size).toBe(1);
  for (const row of rows) expect(() => open(key, row.reference, row)).toThrow('was encrypted with key');
  await expect(new PostgresSecrets(storage.pool, key).put('late', 'value')).rejects.toThrow(SecretsKeyReplaced);
}, 120_000);

it('waits for a host with its own copy of the key file, and does not let one start without the new key', async () => {
  const installation = await install();
  const { holdfast, configuration, storage } = installation;
  const other = otherHost(installation);
  const stale = await MasterKeys.load(other);
  const { secrets } = await holdOn(installation, other);
  expect(await holdfast(...ROTATE, '--timeout', '1s')).toMatchObject({ code: 2, err: expect.stringMatching(/the api on .*Copy .*key-not-everywhere/s) });
  await (await afterRestart(installation)).put('meanwhile', 'readable');
  expect(await secrets.get('meanwhile')).toBe('readable');

  const old = readFileSync(other.keys.secrets);
  copyFileSync(configuration.keys.secrets, other.keys.secrets);
  expect(JSON.parse((await holdfast(...ROTATE, '--json')).out)).toMatchObject({ resumed: true, secrets: 2 });
  writeFileSync(other.keys.secrets, old);
  expect(await secrets.get('kept')).toBe('value');

  const starting = holdMasterKeys(storage.pool, stale, { service: 'worker', logger: console, onMissing: () => undefined });
  await expect(starting).rejects.toThrow(MasterKeyMissing);
  expect(await runCommandLine({ ...installation.env, HOLDFAST_HOME: other.home }, ...ROTATE)).toMatchObject(refusal('key-file-outdated'));
  expect(readFileSync(other.keys.secrets)).toEqual(old);
});

it('tells a process to exit that was cut off during the rotation', async () => {
  const installation = await install();
  const { missing } = await holdOn(installation, otherHost(installation));
  await installation.storage.pool.query(`
    create function expire() returns trigger language plpgsql as 'begin new.until = now(); return new; end';
    create trigger expire before update on secrets.key_holders for each row execute function expire()`);
  expect(await installation.holdfast(...ROTATE)).toMatchObject({ code: 0 });
  expect(await missing).toBeInstanceOf(MasterKeyMissing);
});

it.each([
  ['before it moves the secrets', 'before delete'],
  ['after it has moved them', 'after insert'],
])('refuses a second rotation, survives a kill %s, and is completed by the next run', async (_, when) => {
  const installation = await install();
  const { storage, holdfast, env, key, configuration } = installation;
  const blocker = await storage.pool.connect();
  await blocker.query(`
    select pg_advisory_lock(1);
    create function hold() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return null; end' set lock_timeout = 0;
    create trigger hold ${when} on secrets.secrets execute function hold()`);
  const child = spawn(process.execPath, [join(REPOSITORY_ROOT, 'services/cli/dist/main.js'), ...ROTATE], { env, stdio: 'ignore' });
  const exited = once(child, 'exit');
  const locks = async (condition: string): Promise<number | null> =>
    (await storage.pool.query(`select from pg_locks where locktype = 'advisory' and ${condition}`)).rowCount;
  try {
    await eventually('the rotation is held', PATIENCE_MS, async () => (await locks('not granted')) === 1 || undefined);
    expect(await holdfast(...ROTATE)).toMatchObject(refusal('rotation-running'));
  } finally {
    child.kill('SIGKILL');
    await exited;
    blocker.release(true);
  }
  await eventually('its session ends', PATIENCE_MS, async () => (await locks('true')) === 0 || undefined);
  expect(await new PostgresSecrets(storage.pool, key).get('kept')).toBe('value');
  expect(await (await afterRestart(installation)).get('kept')).toBe('value');

  expect(JSON.parse((await holdfast(...ROTATE, '--json')).out)).toMatchObject({ resumed: true });
  expect((await MasterKeys.load(configuration)).ids).toHaveLength(2);
  expect(await keyEventsOf(installation)).toMatchObject([{ type: 'InstallationKeyRotated', data: { key: 'master-key' } }]);
  expect(await (await afterRestart(installation)).get('kept')).toBe('value');
});

it('keeps a link to the key file, replaces the draft of a killed run, and opens an older state of the database', async () => {
  const installation = await install();
  const { storage, holdfast, configuration } = installation;
  const target = join(configuration.home, 'elsewhere');
  renameSync(configuration.keys.secrets, target);
  symlinkSync(target, configuration.keys.secrets);
  writeFileSync(`${target}.new`, '{"form');
  await storage.pool.query('create table dumped as table secrets.secrets');
  expect(await holdfast(...ROTATE)).toMatchObject({ code: 0 });
  expect([lstatSync(configuration.keys.secrets).isSymbolicLink(), lstatSync(target).mode & 0o777, existsSync(`${target}.new`)]).toEqual([true, 0o600, false]);

  await storage.pool.query('delete from secrets.secrets; insert into secrets.secrets table dumped');
  const secrets = await afterRestart(installation);
  await secrets.put('later', 'too');
  expect([await secrets.get('kept'), await secrets.get('later')]).toEqual(['value', 'too']);
});

it('stops answering calls under the old key', async () => {
  const installation = await install();
  const { storage, key, holdfast, atEnd, configuration } = installation;
  const { keys } = await holdOn(installation);
  const stopping = new AbortController();
  const handlers = { nextSamples: async () => [] } as Partial<CallHandlers> as CallHandlers;
  const served = serveCalls(storage.pool, () => keys.inUse(), handlers, stopping.signal, console.error);
  expect(await holdfast(...ROTATE)).toMatchObject({ code: 0 });
  const callers = [new RelayCaller(storage.pool, key), new RelayCaller(storage.pool, (await MasterKeys.load(configuration)).newest)] as const;
  atEnd(() => {
    stopping.abort();
    return Promise.all([served, ...callers.map((caller) => caller.close())]);
  });
  const call = (caller: RelayCaller, limitMs: number): Promise<unknown> => caller.call('nextSamples', { clusterId: 'c' }, limitMs);

  await eventually('the overlap ends', PATIENCE_MS, async () => keys.inUse().length === 1 || undefined);
  expect(await call(callers[1], PATIENCE_MS)).toEqual([]);
  await expect(call(callers[0], 1_000)).rejects.toThrow(NoAnswer);
});

it('changes no secret if it is refused', async () => {
  const installation = await install();
  const { storage, key, holdfast, env, configuration } = installation;
  expect(await runCommandLine({ ...env, HOLDFAST_MEMBER: '/member.json' }, ...ROTATE)).toMatchObject(refusal('rotation-on-members'));
  expect(await holdfast(...ROTATE, '--via', '127.0.0.1', '--keep-in', 'vault:transit/key')).toMatchObject(refusal('rotation-on-members'));
  expect(await holdfast(...ROTATE, '--context', 'remote')).toMatchObject({ code: 2, err: expect.stringContaining('this computer only') });
  expect(readFileSync(configuration.keys.secrets)).toEqual(key);

  await storage.pool.query("insert into node_health.watchers values ('earlier', now() + interval '1 hour')");
  expect(await holdfast(...ROTATE, '--timeout', '1s')).toMatchObject({ code: 2, err: expect.stringContaining('earlier release') });
  await storage.pool.query('delete from node_health.watchers');

  const secrets = new PostgresSecrets(storage.pool, key);
  await secrets.put('damaged', 'value');
  await storage.pool.query("update secrets.secrets set wrapped_key = $1 where reference = 'damaged'", [randomBytes(60)]);
  expect(await holdfast(...ROTATE)).toMatchObject(refusal('secret-damaged'));

  const whole = readFileSync(configuration.keys.secrets, 'utf8');
  for (const text of [whole.slice(0, 70), whole.replace('"earlier": "', '"earlier": "AAAA'), 'null', '']) {
    writeFileSync(configuration.keys.secrets, text);
    expect(await holdfast(...ROTATE)).toMatchObject({ code: 1, err: expect.stringContaining('is damaged') });
  }
  expect(await secrets.get('kept')).toBe('value');
});

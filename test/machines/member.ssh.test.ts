// What runs on the members of a highly available Holdfast, without a cluster. The tests build on each other.
import { setTimeout as delay } from 'node:timers/promises';
import { MEMBER, MEMBER_PORTS, MEMBER_PROGRAMS, MEMBER_UNITS, storeUrlOf, type MemberConfiguration } from '@holdfast/infra/member';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { TEMPORAL_PORTS, UI_PORT } from '../../services/cli/src/member/temporal-settings.js';
import { eventually } from '../support/api-client.js';
import { ThreeServers } from '../support/three-servers.js';

const TEST_MS = 15 * 60_000;
const WAIT_MS = 4 * 60_000;
const LOOK_MS = 1_000;

/** Connects with TLS but without a certificate, and prints how that ends. */
const CONNECT = `import socket, ssl, sys
try: ssl._create_unverified_context().wrap_socket(socket.create_connection(sys.argv[1:], 30)).recv(1)
except ssl.SSLError as error: print(error.reason)`;

let scene: ThreeServers;
let active: string;
let standbys: [string, string];

const on = (address: string, ...argv: string[]): Promise<string> => scene.containers.inside(address, ...argv);
const member = async <T>(address: string, ...argv: string[]): Promise<T> => JSON.parse(await on(address, `${MEMBER.programs}/member`, ...argv)) as T;
const pidOf = async (part: string): Promise<string> => String((JSON.parse(await on(active, 'cat', `${MEMBER.home}/run/${part}.json`)) as { pid: number }).pid);
const soon = (check: () => Promise<void>): Promise<boolean> =>
  eventually('The check holds', WAIT_MS, () =>
    delay(LOOK_MS)
      .then(check)
      .then(() => true),
  );

const storeUrl = async (): Promise<string> => storeUrlOf(JSON.parse(await on(active, 'cat', MEMBER.configuration)) as MemberConfiguration, 'postgres');
const sql = async (...statements: string[]): Promise<string> =>
  on(active, `${MEMBER_PROGRAMS}/bin/psql`, '-XAt', '-v', 'ON_ERROR_STOP=1', await storeUrl(), ...statements.flatMap((statement) => ['-c', statement]));

const ui = async (address: string, path: string, request: RequestInit = {}): Promise<Response> => {
  const { url, user, password } = await member<Record<string, string>>(address, 'ui');
  return fetch(`${url}${path}`, { headers: { authorization: `Basic ${btoa(`${user}:${password}`)}` }, ...request });
};

const step = (name: string, work: () => Promise<void>): void => {
  const test = async (): Promise<void> => {
    active = await scene.whole();
    standbys = scene.addresses.filter((address) => address !== active) as [string, string];
    await work().catch(async (cause: unknown) => Promise.reject(new Error(`${String(cause)}\n${await scene.evidence()}`, { cause })));
  };
  it(name, test, TEST_MS);
};

// The first run builds Temporal.
beforeAll(async () => void (scene = await ThreeServers.start()), 3 * TEST_MS);
afterAll(() => scene.stop(), TEST_MS);

step('installing again restarts nothing, and mistakes are refused', async () => {
  expect(await member(active, 'install')).toEqual({ changes: [] });
  await expect(member(active, 'check', '/var/lib/no-such-device')).rejects.toThrow('--watchdog none');
  await expect(member(standbys[0], 'token')).rejects.toThrow('not the active member');
  for (const command of ['up', 'down']) await expect(on(active, MEMBER.command, command)).rejects.toThrow('On a member');
  await on(active, 'cp', MEMBER.certificate, MEMBER.apiCertificate);
  await expect(member(active, 'install').finally(() => on(active, 'rm', MEMBER.apiCertificate))).rejects.toThrow('api.pem cannot be used');
});

step('a member that was never active verifies the audit, and says that it has no checkpoints', async () => {
  const found = JSON.parse(await on(standbys[0], 'sh', '-c', `${MEMBER.command} audit verify --json || :`));
  expect(found).toMatchObject({ verdict: 'incomplete', findingCount: 0, gaps: [expect.stringContaining('--against')] });
});

step("every member shows Temporal's UI to those who have its password", async () => {
  for (const address of scene.addresses) await soon(async () => expect((await ui(address, '/api/v1/namespaces/default/workflows')).status).toBe(200));
  expect(await (await ui(active, '/')).text()).toContain('<html');
  expect(await (await ui(active, '/api/v1/settings')).json()).toMatchObject({ DisableWriteActions: true });
  expect((await ui(active, '/', { headers: {} })).status).toBe(401);
});

step('another account can use neither Temporal, etcd, Patroni nor the store', async () => {
  const asOther = (program: string, ...argv: string[]) => on(active, 'runuser', '-u', 'nobody', '--', `${MEMBER_PROGRAMS}/bin/${program}`, ...argv);
  const { etcd, etcdPeer, patroni, relay } = MEMBER_PORTS;
  const listening = await on(active, 'ss', '-Hltn');
  const local = [...TEMPORAL_PORTS, UI_PORT, etcd].filter((port) => listening.includes(`127.0.0.1:${port} `));
  expect(local).toEqual(expect.arrayContaining([MEMBER_PORTS.temporal, UI_PORT, etcd]));
  for (const place of [...local.map((port) => `127.0.0.1 ${port}`), ...[etcd, etcdPeer, patroni, relay].map((port) => `${active} ${port}`)]) {
    expect(`${place} ${await asOther('python', '-c', CONNECT, ...place.split(' '))}`).toContain('CERTIFICATE_REQUIRED');
  }
  const withPassword = (await storeUrl()).replace(/\?.*/, '');
  for (const host of ['127.0.0.1', active]) await expect(asOther('psql', '-w', withPassword.replace('127.0.0.1', host))).rejects.toThrow('client certificate');
  expect(await sql('select count(*) from pg_stat_replication join pg_stat_ssl using (pid) where client_dn is not null')).toBe('2');
});

step('Temporal is restarted after a crash, without waiting for its former self', async () => {
  const [former, crashedAt] = [await pidOf('temporal'), await sql("select now() at time zone 'UTC'")];
  await on(active, 'kill', '-KILL', former);
  await soon(async () => expect(await pidOf('temporal')).not.toBe(former));
  await soon(async () => expect((await ui(active, '/api/v1/namespaces/default/workflows')).status).toBe(200));
  expect(await sql('\\connect temporal', `select min(session_start) > '${crashedAt}' from cluster_membership`)).toMatch(/\nt$/);
});

step('a leader that restarts alone acknowledges no commit until a standby has it', async () => {
  await Promise.all(standbys.map((address) => on(address, 'systemctl', 'stop', MEMBER_UNITS.store)));
  await soon(async () => expect(await sql('show synchronous_standby_names')).toContain('*'));
  await on(active, 'systemctl', 'restart', MEMBER_UNITS.store);
  await soon(async () => expect(await sql('select pg_is_in_recovery()')).toBe('f'));
  const commit = Promise.allSettled([sql('create table waits ()')]);
  await soon(async () => expect(await sql("select wait_event from pg_stat_activity where query like 'create table waits%'")).toBe('SyncRep'));
  await Promise.all(standbys.map((address) => on(address, 'systemctl', 'start', MEMBER_UNITS.store)));
  expect(await commit).toEqual([{ status: 'fulfilled', value: 'CREATE TABLE' }]);
});

step('a standby that was away until its log was gone is copied again', async () => {
  await on(standbys[0], 'systemctl', 'stop', MEMBER_UNITS.store);
  const advance = 'select pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) from pg_replication_slots where not active and restart_lsn is not null';
  // More segments than `wal_keep_size` retains.
  await sql(...Array.from({ length: 12 }, () => ['checkpoint', 'select pg_switch_wal()', advance]).flat());
  await on(standbys[0], 'systemctl', 'start', MEMBER_UNITS.store);
  await scene.whole();
  expect(await on(standbys[0], 'journalctl', '--unit', MEMBER_UNITS.services)).toContain('copied again');
});

step('a member whose worker hangs hands over', async () => {
  await soon(async () => expect(await on(active, MEMBER.command, 'status')).toMatch(/worker\s+running/));
  await on(active, 'kill', '-STOP', await pidOf('worker'));
  await soon(async () => expect(await on(active, 'journalctl', '--unit', MEMBER_UNITS.services)).toContain('worker has not worked'));
  await soon(async () => expect(standbys).toContain(await scene.active()));
});

step('a store that answers no new connection is replaced', async () => {
  const postmaster = () => on(active, 'head', '-n', '1', `${MEMBER.store}/postmaster.pid`);
  const frozen = await postmaster();
  await on(active, 'kill', '-STOP', frozen);
  await soon(async () => expect(await postmaster()).not.toBe(frozen));
  await scene.whole();
});

step('a leader that is cut off steps down before its watchdog expires', async () => {
  const since = await on(active, 'date', '+@%s');
  await on(
    active,
    'nft',
    `add table inet cut; add chain inet cut in { type filter hook input priority 0; }; add rule inet cut in ip saddr { ${standbys.join()} } drop`,
  );
  await soon(async () => expect(standbys).toContain(await scene.active()));
  expect(await on(active, 'journalctl', '--unit', MEMBER_UNITS.store, '--since', since)).toContain('demoting self');
  expect(scene.watchdogs.get(active)?.resets).toBe(0);
  await on(active, 'nft', 'delete table inet cut');
});

step('the active member hands over when it is removed, and leaves nothing', async () => {
  await member(active, 'remove');
  expect((await scene.containers.stateOf(active)).filter((line) => line.includes(MEMBER.account))).toEqual([]);
  expect(await on(active, 'ps', '-eo', 'args')).not.toMatch(/holdfastcp|postgres/);
  expect(standbys).toContain(await scene.active());
  expect([...scene.watchdogs.values()].map(({ resets }) => resets)).toEqual([0, 0, 0]);
});

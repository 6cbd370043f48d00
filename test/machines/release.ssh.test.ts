// A cluster is released, and then run by the commands of docs/how-to/release-a-cluster.md. HOLDFAST_TEST_ENGINES: postgresql (default), mariadb or valkey.
import { appendFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import {
  checkPasswordReference,
  holderOf,
  OWNER_FOLDER,
  poolPasswordReference,
  RELEASE_NOTE,
  replicasOf,
  servingPrimaryOf,
  type ExistingCluster,
} from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { findSoftware } from '@holdfast/engines/programs';
import { EventStoreHostRegistry } from '@holdfast/infra/hosts';
import { SshProvider } from '@holdfast/infra/providers/ssh';
import { connectToPostgresql, startWriter, type Writer } from '../../services/cli/src/demo/write-gap.js';
import { provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { releaseCommands } from '../support/release-page.js';
import { askerOf } from '../support/servers/index.js';
import { startSshCluster, type SshCluster } from '../support/ssh-cluster.js';
import { readCluster } from '../support/truth.js';

const PATIENCE_MS = 120_000;
jest.setTimeout(600_000);

/** `write` and `count` are for the page's `db`; `restored` counts the writer's rows in the restored server. */
const ENGINES = {
  postgresql: {
    write: "db 'create table if not exists marks (id int); insert into marks values (1)'",
    count: "db 'select count(*) from marks'",
    restored: "psql -h $PWD/restored -U holdfast app -Atc 'select count(*) from orders'",
    tls: '-starttls postgres',
  },
  mariadb: {
    write: "db 'create table if not exists app.marks (id serial); insert into app.marks values ()'",
    count: "db 'select count(*) from app.marks'",
    restored: "mariadb -S restored/server.sock -Ne 'select count(*) from app.orders'",
    tls: '-starttls mysql',
  },
  valkey: { write: 'db INCR marks', count: 'db GET marks', restored: 'valkey-cli -s restored/server.sock SCARD orders', tls: '' },
};
const engine = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql') as keyof typeof ENGINES;
const { write, count, restored, tls } = ENGINES[engine];
const isPostgresql = engine === 'postgresql';

let scene: SshCluster, cluster: ExistingCluster, url: string, writer: Writer;
let primary: string, replicas: string[], storage: string;
/** Rows that the backup, or for PostgreSQL the log after it, must have. */
let savedRows: number;
let objects: string, pooledUrl: string;
let former: { pool: string; check: string };

const page = (heading: string): string => releaseCommands(engine, heading);
const on = (address: string, script: string): Promise<string> => scene.containers.inside(address, 'bash', '-eo', 'pipefail', '-c', script);
const asOwner = (address: string, script: string): Promise<string> => on(address, `${page('Connect as the superuser')}\n${script}`);
const onAll = (script: string): Promise<string[]> => Promise.all(scene.addresses.map((address) => asOwner(address, script)));
const listObjects = (): Promise<string> => on(storage, "find /srv/backups -type f -printf '%p %s\\n' | sort");
const startWriting = (): Promise<Writer> => startWriter({ url, table: 'orders', intervalMs: 50, connect: askerOf(engine).connect });

const expectServing = async (): Promise<void> => {
  await writer.nextAcknowledged(PATIENCE_MS);
  if (isPostgresql) await holdsSoon(async () => (await connectToPostgresql(pooledUrl, 'orders')).close(), PATIENCE_MS);
  await asOwner(primary, write);
  const marks = await asOwner(primary, count);
  for (const replica of replicas) await holdsSoon(async () => expect(await asOwner(replica, count)).toBe(marks), PATIENCE_MS);
};

const expectNoFailedWrite = async (): Promise<void> => {
  const report = await writer.stop();
  writer = await startWriting();
  expect(report).toMatchObject({ brokenCount: 0, missingIds: [] });
};

beforeAll(async () => {
  scene = await startSshCluster({
    hosts: 3,
    engine,
    input: (containers) => ({ address: containers.spareAddress(), addressOn: 'primary', replication: 'sync', supportLevel: 2 }),
  });
  const { stack, containers, addresses } = scene;
  if (isPostgresql) await run(stack, 'clusters enable-pool shop --wait');
  const { body: credentials } = await stack.api.get('/clusters/shop/credentials');
  url = clientUrl(credentials);
  if (isPostgresql) pooledUrl = clientUrl(credentials, 'pooled');
  writer = await startWriting();
  await run(stack, `access allow shop ${containers.clientAddress.replace(/\d+$/, '0/24')} --wait`);
  savedRows = writer.acknowledgedCount();
  // Else they are installed within the request that configures the repository, which can outlast its time limit.
  for (const tool of ['age', 'ssh']) await findSoftware(tool, 'any', stack.configuration.tools);
  storage = String(addresses[2]);
  const place = { kind: 'local', url: `ssh://root@${storage}/srv/backups`, hostKey: await on(storage, 'cat /etc/ssh/ssh_host_ed25519_key.pub') };
  expect(await stack.api.request('PUT', '/clusters/shop/backup-repository', { ...place, login: { sshPrivateKey: containers.privateKey } })).toMatchObject({
    status: 200,
  });
  await provenBackups(stack, 'shop', 1);
  if (isPostgresql) savedRows = writer.acknowledgedCount();
  cluster = await readCluster(stack, 'shop');
  [primary, replicas] = [String(servingPrimaryOf(cluster).address), replicasOf(cluster).map(({ address }) => String(address))];
  if (isPostgresql)
    former = { pool: await stack.secrets.get(poolPasswordReference(cluster.id)), check: await stack.secrets.get(checkPasswordReference(cluster.id)) };
  expect(await on(primary, 'nft list tables')).toContain('holdfast_lease');
  await writer.stop();
  writer = await startWriting();
  expect(await run(stack, 'clusters release shop --confirm shop --wait')).toContain(OWNER_FOLDER);
  objects = await listObjects();
});
afterAll(async () => {
  await Promise.allSettled([writer?.stop()]);
  await scene?.stop();
});

it('fails no write', async () => {
  await expectServing();
  await expectNoFailedWrite();
});

it('leaves no lease, archiver, slot or login of Holdfast on the servers', async () => {
  const left = "nft list ruleset; cat ../access-of-holdfast.nft; ls . ..; find /etc/systemd/system -path '*holdfast*'; systemctl list-units 'holdfast-*'";
  for (const text of await onAll(left)) expect(text).not.toMatch(/\blease|_lease|grantor|archiv|repositories|add element/);
  for (const address of scene.addresses) {
    await expect(asOwner(address, `PASSWORD=$FORMER_PASSWORD; ${count}`)).rejects.toThrow(/authentication failed|Access denied|WRONGPASS/);
    await expect(on(address, `runuser -u holdfast ls ${OWNER_FOLDER}`)).rejects.toThrow('Permission denied');
  }
  if (isPostgresql) expect(await onAll("db 'select slot_name from pg_replication_slots where not active'")).toEqual(['', '', '']);
});

it('leaves Holdfast no secret, and no way to the servers or backups', async () => {
  const { stack, containers } = scene;
  const { rows } = await stack.store.pool.query("select reference from secrets.secrets where reference ~ '^(cluster|backup|host)/'");
  expect(rows).toEqual([]);
  expect((await stack.api.get('/hosts')).body['items']).toEqual([]);
  expect(await run(stack, 'clusters show shop')).toContain('released');
  for (const line of ['clusters undelete shop', 'clusters delete shop --no-backup --confirm shop', 'clusters release shop --confirm shop']) {
    await expect(run(stack, line)).rejects.toThrow('was released');
  }
  const compared = await stack.api.post('/comparisons', { clusters: [{ name: 'shop', engine }] });
  expect(compared.body).toMatchObject({ items: [{ result: 'refused', refusals: [{ code: 'cluster-released' }] }] });
  const { body: host } = await stack.api.post('/hosts', { address: primary, user: 'root', privateKey: containers.privateKey });
  const checked = await stack.api.post(`/hosts/${String(host['id'])}/check`);
  expect(checked.body).toMatchObject({ status: 'refused', problems: [{ detail: expect.stringContaining('released') }] });
  // What the reaper and a reset do, now that Holdfast can reach the host again.
  const registry = new EventStoreHostRegistry(stack.store, stack.secrets, { actor: 'system:cli', correlationId: 'reset' });
  const provider = new SshProvider({ recipes: PACKAGE_RECIPES, registry });
  try {
    expect(await provider.list()).toEqual([]);
    await provider.quarantine(servingPrimaryOf(cluster).id);
    await provider.destroy(servingPrimaryOf(cluster).id);
  } finally {
    await provider.close();
  }
  await expectServing();
});

it('takes renewed certificates', async () => {
  await onAll(`${page('Renew the certificates')}\n${page('Reload')}`);
  const shown = `openssl s_client ${tls} -connect $ADDRESS:$PORT -CAfile authority.pem -verify_ip $ADDRESS -verify_return_error < /dev/null`;
  await holdsSoon(() => onAll(`${shown} > /tmp/shown; openssl x509 -in /tmp/shown -checkend ${365 * 86_400}`).then(() => undefined));
  for (const text of await onAll('openssl x509 -in /tmp/shown -noout -ext basicConstraints')) expect(text).toContain('CA:FALSE');
});

it('takes a new CA', async () => {
  await asOwner(primary, page('Make a new CA'));
  const [key, certificate] = [await on(primary, `cat ${OWNER_FOLDER}/ca.key`), await on(primary, `cat ${OWNER_FOLDER}/ca.pem`)];
  await onAll(`echo '${key}' > ../owner/ca.key; echo '${certificate}' > ../owner/ca.pem`);
  const clientsFile = String([...new URL(url).searchParams.values()].find((value) => value.endsWith('.pem')));
  appendFileSync(clientsFile, certificate);
  for (const heading of ['Trust both CAs', 'Renew the certificates', 'Drop the former CA']) await onAll(`${page(heading)}\n${page('Reload')}`);
  writeFileSync(clientsFile, certificate);
  await expectNoFailedWrite();
  await expectServing();
});

if (isPostgresql) {
  const logIn = (user: string, password: string): Promise<string> =>
    asOwner(primary, `PGPASSWORD=${password} psql -h $ADDRESS -p $PORT postgres ${user} -c ''`);

  it('refuses the former passwords of the pool and, once the owner has changed it, of the health check', async () => {
    await expect(logIn('holdfast_pool', former.pool)).rejects.toThrow('authentication failed');
    await asOwner(primary, `PRIMARY=${primary}\n${page("Change the health check's password")}`);
    await logIn('holdfast_check', '$(cat check-password)');
    await expect(logIn('holdfast_check', former.check)).rejects.toThrow('authentication failed');
    await expectServing();
  });

  it('leaves the pool’s password to the owner, who can set it if that step was skipped', async () => {
    await logIn('holdfast_pool', '$POOL_PASSWORD');
    const users = await asOwner(primary, 'own cat pool-users.txt');
    await asOwner(primary, `db "alter role holdfast_pool password '${former.pool}'"; put pool-users.txt <<< '"holdfast_pool" "${former.pool}"'`);
    await asOwner(primary, `${page('If a server is lost during the release')}\n${page('Reload')}`);
    expect(await asOwner(primary, 'own cat pool-users.txt')).toBe(users);
    await expect(logIn('holdfast_pool', former.pool)).rejects.toThrow('authentication failed');
    await expectServing();
  });
}

it('serves and replicates after all servers have lost power', async () => {
  await Promise.all(scene.addresses.map((address) => scene.containers.kill(address)));
  await Promise.all(scene.addresses.map((address) => scene.containers.boot(address)));
  await expectServing();
  for (const tables of await onAll('nft list tables')) expect([tables.includes('holdfast_access'), tables.includes('holdfast_lease')]).toEqual([true, false]);
});

it('is failed over by hand', async () => {
  await asOwner(primary, page('Stop the old primary'));
  for (const replica of replicas) expect(await asOwner(replica, page('Find the most advanced replica'))).toMatch(/\d/);
  [primary = '', ...replicas] = replicas;
  await asOwner(primary, page('Promote it'));
  for (const replica of replicas) await asOwner(replica, `NEW=${primary}\n${page('Repoint the other replicas')}`);
  await asOwner(String(holderOf(cluster)?.address), `NEW=${primary}\n${page('Route the clients')}`);
  await expectServing();
  expect(await writer.stop()).toMatchObject({ missingIds: [] });
});

it('keeps its backups, which standard tools restore', async () => {
  expect(await listObjects()).toBe(objects);
  expect(objects).toContain(RELEASE_NOTE.name);
  const [folder = '', object, log] = (await on(storage, `tail -n 1 ${OWNER_FOLDER}/backups.tsv`)).split('\t').slice(-3);
  await on(storage, `mkdir /srv/work; cd /srv/work; cp -r ${new URL(folder).pathname} repository; cp ${OWNER_FOLDER}/backup.key .; chown -R nobody .`);
  await on(storage, 'command -v age || apt-get -qy install age zstd');
  const asUser = (script: string): Promise<string> => {
    const start = `cd /srv/work; PATH=$PATH:/usr/sbin:/usr/lib/postgresql/15/bin; OBJECT=${object} LOG=${log}; trap 'cat server.log >&2' ERR`;
    return scene.containers.inside(storage, 'runuser', '-u', 'nobody', '--', 'bash', '-eo', 'pipefail', '-c', `${start}\n${script}`);
  };
  await asUser(page('Restore a backup with standard tools'));
  expect(savedRows).toBeGreaterThan(0);
  await holdsSoon(async () => expect(Number(await asUser(restored))).toBeGreaterThanOrEqual(savedRows));
});

// Last, since it replaces a node's configuration files.
it('gives commands that follow no link from the data folder to a file of root', async () => {
  const files = 'server.pem pool.pem authority.pem pool-authority.pem pool-users.txt haproxy.cfg upstream.conf server.cnf role.conf';
  await asOwner(primary, `umask 077; own cat server.pem > /srv/canary; for file in ${files}; do own ln -sf /srv/canary $file; done`);
  // A `sed -i` by root would replace a link with a copy of the canary.
  const state = (): Promise<string> => asOwner(primary, 'sha256sum /srv/canary; own find . -maxdepth 1 -lname /srv/canary | sort');
  const before = await state();
  const headings = ['Renew the certificates', 'Trust both CAs', 'Drop the former CA', 'Promote it', 'Repoint the other replicas', 'Route the clients'];
  if (isPostgresql) headings.push("Change the health check's password", 'If a server is lost during the release');
  const commands = headings.map((heading) => `(\n${page(heading)}\n) 2>&1 || true`).join('\n');
  const said = await asOwner(primary, `db() { :; }; systemctl() { :; }; NEW=${primary} PRIMARY=${primary}\n${commands}`);
  expect(await state()).toBe(before);
  expect(said).toContain('server.pem: Permission denied');
});

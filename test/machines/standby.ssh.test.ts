// The commands of docs/how-to/run-a-standby.md at two sites 50 ms apart, with a real DNS server. The tests build on each other.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { holderOf, primaryOf } from '@holdfast/domain';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { Client } from 'pg';
import { connectToPostgresql } from '../../services/cli/src/demo/write-gap.js';
import { PART_NAMES } from '../../services/cli/src/stack/part.js';
import { startDnsServer, ZONE, type DnsServer } from '../support/dns-server.js';
import { holdsSoon } from '../support/holds-soon.js';
import { prepareRecovery, type RecoveredPlane } from '../support/recovered-plane.js';
import type { SiteName } from '../support/site-link.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, stepStarted } from '../support/truth.js';
import { clientOn, idsAt, lostSinceIn, SETTLE_MS, settled, startTwoSites, urlAt, whenFree, writeToEither, type TwoSites } from '../support/two-sites.js';

const NAME = `shop.${ZONE}`;
const CLUSTERS = { east: 'shop', west: 'shop-west' } as const;
const BOTH = Object.values(CLUSTERS);
const PARTS = PART_NAMES.filter((name) => !/store|temporal/.test(name));
jest.setTimeout(600_000);

let folder: string;
let dns: DnsServer;
let sites: TwoSites;
let recovery: RecoveredPlane | undefined;
/** The Holdfast that is in charge. */
let stack: TestStack;

const holdfast = (line: string) => whenFree(stack, line);
/** As a client at that site, past the endpoint, on every server that Holdfast has there. Returns the hosts that took the write. */
const writeAt = async (site: SiteName, id: number): Promise<string[]> => {
  const url = Object.assign(new URL(await urlAt(stack, CLUSTERS[site])), { port: '5432' });
  const script = `psql -qc 'insert into orders values (${id})' && echo written || echo refused`;
  const said = await Promise.all(sites.hosts[site].map((hostname) => clientOn(sites, hostname, Object.assign(url, { hostname }).href, script)));
  return sites.hosts[site].filter((_, at) => said[at] === 'written');
};
const expectShutOut = async (site: SiteName, name: string): Promise<void> => {
  const url = Object.assign(new URL(await urlAt(stack, name)), { port: '5432' });
  // A standby admits the primary of its source.
  const admitted = primaryOf(await readCluster(stack, 'shop'))?.address;
  const host = sites.hosts[site].find((each) => each !== admitted)!;
  await expect(clientOn(sites, host, url.href, `psql -c ''`)).rejects.toThrow(/Connection refused/);
};
const ordersAt = async (site: SiteName) => idsAt(await urlAt(stack, CLUSTERS[site]), 'orders');

/** Every node of the other site streams from this site's primary with TLS, and checks its certificate. */
const expectEncryptedFrom = async (site: SiteName): Promise<void> => {
  const [source, standby] = [await readCluster(stack, CLUSTERS[site]), await readCluster(stack, CLUSTERS[site === 'east' ? 'west' : 'east'])];
  const senders = await onNode(stack, source, primaryOf(source)!, (client) =>
    client.query('select host(client_addr) as address, ssl from pg_stat_replication join pg_stat_ssl using (pid)'),
  );
  for (const node of standby.nodes) {
    expect(senders.rows).toContainEqual({ address: node.address, ssl: true });
    const { rows } = await onNode(stack, standby, node, (client) => client.query('select conninfo from pg_stat_wal_receiver'));
    expect(rows).toEqual([{ conninfo: expect.stringContaining('sslmode=verify-full') }]);
  }
};

/** The name leads to that site, whose certificate bears it, and a write there succeeds. */
const writesByName = (site: SiteName, id: number) =>
  holdsSoon(async () => {
    const { readWrite, user, password, database, authority } = (await stack.api.get(`/clusters/${CLUSTERS[site]}/credentials`)).body;
    const [host] = await dns.addressesOf(NAME);
    expect([readWrite.host, host]).toEqual([NAME, holderOf(await readCluster(stack, CLUSTERS[site]))?.address]);
    const client = new Client({ host, port: readWrite.port, user, password, database, ssl: { ca: authority, servername: NAME }, query_timeout: 5_000 });
    await client.connect();
    await client.query('insert into orders values ($1) on conflict do nothing', [id]).finally(() => client.end());
  }, SETTLE_MS);

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'dns-'));
  dns = await startDnsServer(folder);
  sites = await startTwoSites(dns.holdfastEnv);
  ({ stack } = sites);
}, 900_000);

afterAll(async () => {
  if (stack !== sites?.stack) await stack.store.close();
  await recovery?.stop();
  await Promise.all([sites?.stop(), dns?.stop()]);
  await rm(folder, { recursive: true });
});

it('creates a standby at the other site, which has and passes the allowlist of its source, and serves only reads', async () => {
  const shape = '--engine postgresql --version 15 --nodes 2 --provider ssh --no-backups';
  await holdfast(`clusters deploy shop ${shape} --label site=east --dns-name ${NAME} --wait`);
  await holdfast(`access allow shop ${sites.link.ownAddresses.east} --allow-lockout --wait`);
  await expectShutOut('west', 'shop');
  const rows = await connectToPostgresql(await urlAt(stack, 'shop'), 'orders');
  await rows.prepare().finally(() => rows.close());

  await holdfast('standbys create shop --name shop-west --label site=west --wait');
  expect((await readCluster(stack, 'shop-west')).nodes.map(({ address }) => address).sort()).toEqual(sites.hosts.west);
  await writesByName('east', 1);
  await holdsSoon(async () => expect(await ordersAt('west')).toEqual([1]));
  expect(await writeAt('west', 99)).toEqual([]);
  await settled(stack, ...BOTH);
  await expectEncryptedFrom('east');
  await expectShutOut('east', 'shop-west');
});

it('a planned switch loses nothing, moves the name and reverses the direction', async () => {
  const writer = await writeToEither(stack, BOTH, 'planned');
  await holdfast('standbys switch shop-west --confirm shop-west --wait');
  await writer.nextAcknowledged(SETTLE_MS);
  expect((await writer.stop()).missingIds).toEqual([]);
  await writesByName('west', 2);
  await settled(stack, ...BOTH);
  await holdsSoon(async () => expect(await ordersAt('east')).toContain(2));
  await expectEncryptedFrom('west');
  expect(await writeAt('east', 99)).toEqual([]);
});

it('leaves the writes to exactly one site when the link is cut during a switch', async () => {
  const writer = await writeToEither(stack, BOTH, 'cut');
  const operationId = await stack.api.accepted('POST', '/clusters/shop/standby/switch', { confirm: 'shop' });
  await stepStarted(stack, operationId, 'fence-source', SETTLE_MS);
  await sites.link.cut();
  // The cut may come before or after the source is fenced, or after the switch is decided.
  await holdsSoon(async () => {
    const { steps } = (await stack.api.get(`/operations/${operationId}`)).body;
    expect(steps).not.toContainEqual(expect.objectContaining({ name: 'fence-source', status: 'running' }));
  }, SETTLE_MS);
  expect([...(await writeAt('east', 3)), ...(await writeAt('west', 4))].length).toBeLessThanOrEqual(1);
  await sites.link.mend();
  await settled(stack, ...BOTH);
  const source = (await readCluster(stack, 'shop')).standby === undefined ? 'east' : 'west';
  expect([...(await writeAt('east', 5)), ...(await writeAt('west', 5))]).toEqual([primaryOf(await readCluster(stack, CLUSTERS[source]))?.address]);
  await writesByName(source, 6);
  await writer.nextAcknowledged(SETTLE_MS);
  expect((await writer.stop()).missingIds).toEqual([]);
  if (source === 'west') await holdfast('standbys switch shop --confirm shop --wait');
  await settled(stack, ...BOTH);
});

it('recovers Holdfast at the other site when it is lost with the source, and a forced switch states its loss', async () => {
  await holdfast(`access add shop-west ${sites.link.ownAddresses.west} --allow-lockout --wait`);
  recovery = await prepareRecovery(stack);
  const backup = await recovery.backUp();
  await writesByName('east', 7);
  await holdsSoon(async () => expect(await ordersAt('west')).toContain(7));
  await sites.link.cut();
  const cutAt = Date.now();
  expect(await writeAt('east', 8)).toHaveLength(1);
  for (const part of PARTS) await stack.kill(part);
  await sites.link.moveTo('west');

  const { differences } = await recovery.takeOver(backup, '--signed-by', join(stack.configuration.home, 'keys', 'answer-signing.pub'));
  stack = TestStack.attach(recovery.stack);
  expect(differences.filter(({ kind }) => kind === 'machine-unreachable').map(({ cluster }) => cluster)).toEqual(['shop', 'shop']);
  expect(differences.map(({ kind }) => kind)).not.toContain('wrong-role');
  await holdsSoon(async () => expect(lostSinceIn(await holdfast('standbys switch shop-west --force --plan-only'))).toBeLessThan(cutAt), SETTLE_MS);
  await holdfast('standbys switch shop-west --force --confirm shop-west --wait');
  await holdfast('clusters maintenance shop-west off');
  await writesByName('west', 9);
  expect((await ordersAt('west')).filter((id) => id >= 7).sort()).toEqual([7, 9]);
});

it('fences the old site when it returns, rewinds it, and shows the writes that only it had', async () => {
  const [former, mendedAt] = [primaryOf(await readCluster(stack, 'shop'))!, new Date()];
  await sites.link.mend();
  await settled(stack, ...BOTH);
  expect(await writeAt('east', 99)).toEqual([]);
  await writesByName('west', 10);
  await holdfast(`access add shop ${sites.link.ownAddresses.west} --allow-lockout --wait`);
  await holdsSoon(async () => expect((await ordersAt('east')).filter((id) => id >= 7).sort((one, other) => one - other)).toEqual([7, 9, 10]));
  const rejoins = await stack.store.pool.query(`select data->>'way' as way from event_store.events where type = 'NodeRejoined' and at > $1`, [mendedAt]);
  expect(rejoins.rows).toEqual([{ way: 'rewind' }, { way: 'rewind' }]);

  await holdfast(`nodes inspect ${former.name} --wait`);
  const read = await stack.cli('psql', 'shop', '--inspection', former.name, '--', '-Atc', 'select id from orders where id >= 7 order by id');
  expect(read).toMatchObject({ exitCode: 0, stdout: '7\n8\n' });
  await holdfast(`nodes end-inspection ${former.name} --wait`);
});

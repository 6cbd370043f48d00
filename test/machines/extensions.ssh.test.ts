// Extensions from Debian's own packages, on servers over SSH. The tests build on each other.
import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { EngineNode, Precheck, UpgradeJob } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { SshHosts, SshProvider } from '@holdfast/infra/providers/ssh';
import { POSTGRESQL_CREDENTIALS as credentials } from '../contracts/engines/postgresql/engine-postgresql.harness.js';
import { request } from '../contracts/machines/machine.harness.js';
import { installWithCertificate } from '../contracts/engines/node-identity.js';
import { never } from '../contracts/engines/engine.harness.js';
import { createThree, expectThreeToWork, THREE } from '../contracts/engines/postgresql/postgresql-extensions.uses.js';
import { admin, app, run } from '../contracts/engines/postgresql/postgresql-ordinary.scene.js';
import { startRegistry, type TestRegistry } from '../support/host-registry.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';
import { systemImage } from '../support/system-images.js';

const ADDED = ['auto_explain', 'pg_cron', 'pgaudit', 'postgis'];
const PATIENCE_MS = 600_000;
jest.setTimeout(PATIENCE_MS);

const engine = new PostgresqlEngine();
let registry: TestRegistry;
let containers: SshContainers;
let provider: SshProvider;
let address: string;
let node: EngineNode;

const addHost = async (image?: string): Promise<string> => {
  const started = await containers.start({ sudo: 'without-password', ...(image !== undefined && { image }) });
  await registry.add(started.address, 22, 'admin', containers.privateKey);
  const hosts = new SshHosts(registry.registry);
  for (const host of await registry.registry.list()) if (host.address === started.address) await hosts.check(host);
  await hosts.close();
  return started.address;
};

beforeAll(async () => {
  [registry, containers] = await Promise.all([startRegistry(), startSshContainers()]);
  address = await addHost();
  // Without makers' sources, so that pgvector cannot be had.
  provider = new SshProvider({ registry: registry.registry, recipes: PACKAGE_RECIPES });
}, PATIENCE_MS);

afterAll(async () => {
  await provider?.close();
  await Promise.all([containers?.stop(), registry?.stop()]);
}, 120_000);

const packages = (): Promise<string> => containers.inside(address, 'dpkg-query', '--show', '--showformat=${Package} ${db:Status-Status}\\n');

const serverOn = async (host: string, name: string, engineVersion: string, extensions: readonly string[] = []): Promise<EngineNode> => {
  const machine = await provider.create(request([5432], name));
  expect(machine.address).toBe(host);
  const node = { machine, name, port: 5432, engineVersion, memoryBytes: 256 * 1024 ** 2, extensions };
  await installWithCertificate(engine, node);
  await engine.startAsPrimary(node, credentials);
  return node;
};

const add = async (names: readonly string[]): Promise<void> => {
  await engine.extensions.install(node, names, credentials);
  node = { ...node, extensions: [...(node.extensions ?? []), ...names] };
  expect(await engine.extensions.apply(node, credentials)).toBeUndefined();
};

it('downloads without installing', async () => {
  node = await serverOn(address, 'extended', '15');
  const before = await packages();
  await expect(engine.extensions.download(node, ['vector'])).rejects.toThrow('cannot install the extension vector');
  await engine.extensions.download(node, [...ADDED, ...THREE, 'pg_dirtyread']);
  expect(await packages()).toBe(before);
  expect(await engine.extensions.packagesOn(node.machine, '15')).toContainEqual(expect.objectContaining({ name: 'dirtyread' }));
});

it('installs any extension, also one that Holdfast does not know', async () => {
  await add([...THREE, 'pg_dirtyread', 'mimeo']);
  await createThree(node);
  await expectThreeToWork(node);
  await run(node, admin, 'create database other');
  await run(node, admin, 'create extension pg_dirtyread; create schema mimeo; create extension dblink; create extension mimeo schema mimeo', 'other');
  await run(node, admin, 'drop database other');
});

/** A source in the host with a newer server, and with packages that need it, another major version, or no server at all. */
const ODD_SOURCE = `
mkdir /srv/odd && cd /srv/odd
package() {
  mkdir -p "$1/DEBIAN"
  printf 'Package: %s\\nVersion: 99\\nArchitecture: all\\nMaintainer: Test\\nDescription: odd\\n%s\\n' "$1" "$2" > "$1/DEBIAN/control"
  dpkg-deb --build "$1" "$1.deb"
  printf '%s\\nFilename: ./%s.deb\\nSize: %s\\nSHA256: %s\\n\\n' "$(cat "$1/DEBIAN/control")" "$1" "$(stat -c %s "$1.deb")" "$(sha256sum < "$1.deb" | cut -c -64)" >> Packages
}
package postgresql-15 'Provides: postgresql-15-jit-llvm (= 14), postgresql-contrib-15'
package postgresql-16 'Section: database'
package postgresql-15-newer 'Depends: postgresql-15 (>= 99)'
package postgresql-15-foreign 'Depends: postgresql-16'
package postgresql-15-rival 'Conflicts: postgresql-15'
mkdir -p postgresql-15-fragile/usr/lib/postgresql/15/lib
echo "$1" | base64 -d > postgresql-15-fragile/usr/lib/postgresql/15/lib/fragile.so
package postgresql-15-fragile 'Section: database'
echo 'deb [trusted=yes] file:/srv/odd ./' > /etc/apt/sources.list.d/odd.list`;

/** A library for PostgreSQL 15 that a session can load, and with which no server starts. */
const FRAGILE = `
  extern char process_shared_preload_libraries_in_progress;
  static const struct { int numbers[6]; char abi[32]; } magic = { { sizeof magic, 1500, 100, 32, 64, 1 }, "PostgreSQL" };
  const void *Pg_magic_func(void) { return &magic; }
  void _PG_init(void) { if (process_shared_preload_libraries_in_progress) __builtin_trap(); }`;
const COMPILE = 'file=$(mktemp) && cc -shared -fPIC -nostdlib -s -x c -o "$file" - && base64 "$file" && rm "$file"';

it('refuses a package that would upgrade or remove the server, bring another version, or keep the server from starting', async () => {
  await containers.inside(address, 'sh', '-ec', ODD_SOURCE, 'sh', execFileSync('sh', ['-c', COMPILE], { input: FRAGILE, encoding: 'utf8' }));
  const before = await packages();
  await expect(engine.extensions.download(node, ['newer'])).rejects.toThrow('would upgrade the running server, postgresql-15');
  await expect(engine.extensions.install(node, ['foreign'], credentials)).rejects.toThrow('would install postgresql-16');
  await expect(engine.extensions.install(node, ['rival'], credentials)).rejects.toThrow(/Installing postgresql-15-rival would remove postgresql-15/);
  expect(await packages()).toBe(before);
  await expect(engine.extensions.install(node, ['fragile', 'fragile:preload'], credentials)).rejects.toThrow('did not start with fragile preloaded');
  await containers.inside(address, 'rm', '/etc/apt/sources.list.d/odd.list');
});

it('checks an upgrade to the packages of Debian 13', async () => {
  const fresh = await serverOn(await addHost(await systemImage('debian-13', containers.socketPath)), 'upgraded', '17', THREE);
  const sides = { old: { primary: node, replicas: [] }, new: { primary: fresh, replicas: [] } };
  const job: UpgradeJob = { id: '0123456789ab', credentials, signal: never(), log: () => undefined, ...sides };
  const failed = async (): Promise<Precheck[]> => (await engine.upgrader.checkNewNodes(job)).filter(({ level }) => level !== 'green');
  expect(await failed()).toMatchObject([{ id: 'extension-data', objects: [expect.stringMatching(/^app: pg_partman 4\..* \(5\./)] }]);
  await run(node, app, 'delete from partman.part_config');
  expect(await failed()).toEqual([]);
  await createThree(fresh);
  await expectThreeToWork(fresh);
});

it('preloads, changes no file of a package, and removes the packages with the node', async () => {
  await add([...ADDED, 'pgrouting']);
  expect(await run(node, app, 'create extension postgis; select round(st_x(st_transform(st_point(1, 2, 4326), 3857)))::int')).toEqual([111_319]);
  await engine.stop(node, credentials, 60_000);
  await engine.start(node, credentials);
  await run(node, app, `create extension pgaudit; create extension pg_cron; select cron.schedule('0 0 1 1 *', 'select')`);
  expect(
    await run(node, app, `create extension pgrouting; select count(*)::int from pgr_dijkstra('select 1 id, 1 source, 2 target, 1 as cost', 1, 2)`),
  ).toEqual([2]);
  await expect(run(node, app, 'create extension postgis_topology')).rejects.toThrow('permission denied');
  expect(await containers.inside(address, 'sh', '-c', 'dpkg --verify postgresql-15-postgis-3-scripts postgresql-15-cron | grep -v /doc/ || :')).toBe('');

  await provider.destroy(node.machine.id);
  expect(await packages()).not.toMatch(/postgis.* installed|postgresql-15-.* installed/);
});

// Extensions from Debian 12's own packages, on a server over SSH.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { SshHosts, SshProvider } from '@holdfast/infra/providers/ssh';
import { POSTGRESQL_CREDENTIALS as credentials } from '../contracts/engines/postgresql/engine-postgresql.harness.js';
import { request } from '../contracts/machines/machine.harness.js';
import { installWithCertificate } from '../contracts/engines/node-identity.js';
import { app, run } from '../contracts/engines/postgresql/postgresql-ordinary.scene.js';
import { startRegistry, type TestRegistry } from '../support/host-registry.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';

const ADDED = ['auto_explain', 'pg_cron', 'pgaudit', 'postgis'];
const PATIENCE_MS = 600_000;
const engine = new PostgresqlEngine();
let registry: TestRegistry;
let containers: SshContainers;
let provider: SshProvider;
let address: string;

beforeAll(async () => {
  [registry, containers] = await Promise.all([startRegistry(), startSshContainers()]);
  ({ address } = await containers.start({ sudo: 'without-password' }));
  await registry.add(address, 22, 'admin', containers.privateKey);
  const hosts = new SshHosts(registry.registry);
  for (const host of await registry.registry.list()) await hosts.check(host);
  await hosts.close();
  // Without makers' sources, so that pgvector cannot be had.
  provider = new SshProvider({ registry: registry.registry, recipes: PACKAGE_RECIPES });
}, PATIENCE_MS);

afterAll(async () => {
  await provider?.close();
  await Promise.all([containers?.stop(), registry?.stop()]);
}, 120_000);

const packages = (): Promise<string> => containers.inside(address, 'dpkg-query', '--show', '--showformat=${Package} ${db:Status-Status}\\n');

it(
  'downloads without installing, lets the owner create them, changes no file of a package, and removes them with the node',
  async () => {
    const machine = await provider.create(request([5432]));
    const plain: EngineNode = { machine, name: 'extended', port: 5432, engineVersion: '15', memoryBytes: 256 * 1024 ** 2 };
    await installWithCertificate(engine, plain);
    await engine.startAsPrimary(plain, credentials);
    const before = await packages();
    await expect(engine.extensions.download(plain, ['vector'])).rejects.toThrow('cannot install the extension vector');
    await engine.extensions.download(plain, ADDED);
    expect(await packages()).toBe(before);

    await engine.extensions.install(plain, ADDED, credentials);
    const node = { ...plain, extensions: ADDED };
    expect(await engine.extensions.apply(node, credentials)).toBeUndefined();
    expect(await run(node, app, 'create extension postgis; select round(st_x(st_transform(st_point(1, 2, 4326), 3857)))::int')).toEqual([111_319]);
    await engine.stop(node, credentials, 60_000);
    await engine.start(node, credentials);
    await run(node, app, `create extension pgaudit; create extension pg_cron; select cron.schedule('0 0 1 1 *', 'select')`);
    await expect(run(node, app, 'create extension postgis_topology')).rejects.toThrow('permission denied');
    expect(await containers.inside(address, 'sh', '-c', 'dpkg --verify postgresql-15-postgis-3-scripts postgresql-15-cron | grep -v /doc/ || :')).toBe('');

    await provider.destroy(machine.id);
    expect(await packages()).not.toMatch(/postgis.* installed|-cron installed|pgaudit installed/);
  },
  PATIENCE_MS,
);

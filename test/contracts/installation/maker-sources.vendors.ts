// The real recipes, against empty packages that are named, versioned and published as the vendors' are.
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from '@jest/globals';
import type { PackageRecipe } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { DebianSoftware } from '../../../infra/src/providers/debian/debian-software.js';
import { offeredVersions } from '../../../infra/src/providers/ssh/offered-versions.js';
import { AptHost, REMOVE_SOURCES } from '../../support/apt-host.js';
import { writeWithFolder, type AptPublisher, type NamedPackage } from '../../support/apt-repository.js';

/** Without what would reach outside the host: units, profiles, links, and the settings for packages that are named postgresql. */
const recipes = (JSON.parse(JSON.stringify(PACKAGE_RECIPES).replaceAll('postgresql-#', 'pg-#')) as PackageRecipe[]).map(({ profile: _, ...recipe }) => ({
  ...recipe,
  units: [],
  programs: { in: '/usr/bin' },
}));

/** The others need exactly the same version of the first. */
const built = (source: string, version: string, first: string, ...others: string[]): NamedPackage[] => [
  { source, version, name: first, fill: (root) => writeWithFolder(join(root, 'var/lib', first), version) },
  ...others.map((name) => ({ source, version, name, depends: `${first} (= ${version})` })),
];
const redis = (version: string) => built('redis', version, 'redis-tools', 'redis-server', 'redis-sentinel');
const mariadb = (version: string, ...more: string[]) => built('mariadb', version, 'mariadb-server', 'mariadb-backup', ...more);
const mysql = (version: string) =>
  built('mysql-community', version, 'mysql-community-client-plugins', 'mysql-community-client-core', 'mysql-community-server-core').map((one) => ({
    ...one,
    conflicts: 'mariadb-server',
  }));
const timescale = (version: string) => built('timescaledb', version, 'pg-17-timescaledb');
const UPGRADE = 'apt-get update && apt-get -y dist-upgrade';

const versionOn = (host: AptHost, name: string) => host.shell(`dpkg-query --show --showformat='\${Version}' ${name}`);

export const describeVendors = (scene: () => { publisher: AptPublisher; folder: string; served: string; mirror: string; key: string }): void =>
  describe("the vendors' repositories", () => {
    const publish = (path: string, suite: string, components: Record<string, NamedPackage[]>) =>
      scene().publisher.publishComponents(join(scene().served, path), suite, scene().key, components);
    const settings = () => ({ recipes, makerSources: { isAllowed: true, mirror: scene().mirror, mirrorKey: scene().key } });
    const on = (host: AptHost) => new DebianSoftware(host.runner, settings());
    const freshHost = (release = 'bookworm'): AptHost => {
      const { folder, mirror, publisher, key } = scene();
      return new AptHost(mkdtempSync(join(folder, 'host-')), { source: `deb ${mirror}/debian bookworm main`, key: publisher.publicKeys(key), release });
    };
    const hostWithOwn = async (name: string): Promise<AptHost> => {
      const host = freshHost();
      await host.shell(`apt-get update && apt-get -y install ${name}`);
      host.write('var/lib/holdfast/before/packages', `${name}\n`);
      return host;
    };

    beforeAll(() => {
      const tools = ['galera-4', 'rsync', 'bubblewrap', 'gawk'].map((name) => ({ name, version: '1' }));
      publish('debian', 'bookworm', {
        main: [...tools, ...mariadb('1:10.11.6-0+deb12u1'), { name: 'pg-17', version: '17.1' }, ...timescale('2.19.3+dfsg-1')],
        later: [{ name: 'pg-17', version: '17.2' }, ...['2.19.3+dfsg-2', '2.19.30-1', '2.20.0-1'].flatMap(timescale)],
      });
      publish('repo.mysql.com/apt/debian', 'bookworm', {
        'mysql-8.0': mysql('8.0.46-1'),
        'mysql-8.4-lts': mysql('8.4.9-1'),
        'mysql-9.7-lts': mysql('9.7.1-1'),
      });
      publish('packages.redis.io/deb', 'bookworm', { main: ['6:8.4.1-1', '6:8.4.2-1', '6:8.10.0-1', '6:9.0.0-1'].flatMap(redis) });
      publish('deb.mariadb.org/10.11/debian', 'bookworm', { main: mariadb('1:10.11.19+maria~deb12', 'mariadb-plugin-columnstore') });
      publish('deb.mariadb.org/11.8/debian', 'bookworm', { main: mariadb('1:11.8.9+maria~deb12') });
      publish('apt.postgresql.org/pub/repos/apt', 'bookworm-pgdg', { main: ['17', '18'].map((major) => ({ name: `pg-${major}`, version: `${major}.9` })) });
      publish('packages.clickhouse.com/deb', 'lts', { main: built('clickhouse', '26.8.1', 'clickhouse-common-static') });
    }, 120_000);

    it('take MySQL from one series to the next, and leave nothing at the release', async () => {
      const host = freshHost();
      for (const series of ['8.0', '8.4', '9.7']) {
        await on(host).ensure('mysql', series);
        expect(await versionOn(host, 'mysql-community-client-plugins')).toContain(series);
      }
      await host.shell('apt-get -o APT::Update::Error-Mode=any update');
      await host.shell(REMOVE_SOURCES);
      expect(host.aptFiles(/holdfast|mysql/)).toEqual([]);
    });

    it.each([
      ['8', '6:8.10.0-1'],
      ['8.4', '6:8.4.2-1'],
    ])('give Redis %s although they have a newer one', async (wanted, version) => {
      const host = freshHost();
      for (const one of ['8', wanted, '8']) await on(host).ensure('redis', one);
      expect(await versionOn(host, 'redis-sentinel')).toBe(version);
    });

    it("do not let the owner's apt finish an upgrade that was only checked", async () => {
      const host = freshHost();
      await on(host).ensure('mariadb', '10.11');
      await on(host).download('mariadb', '11.8', '/var/lib/next');
      expect(await host.shell('cat /var/lib/next/var/lib/mariadb-server')).toContain('11.8');
      await host.shell(UPGRADE);
      expect(await versionOn(host, 'mariadb-server')).toContain('10.11');
      await on(host).ensure('mariadb', '11.8');
      expect(await versionOn(host, 'mariadb-backup')).toContain('11.8');
    });

    it("let the owner's apt bring fixes for TimescaleDB, but another version only by name, also where it was installed before", async () => {
      const host = await hostWithOwn('pg-17 pg-17-timescaledb');
      await on(host).ensure('timescaledb', '17');
      await host.shell(`sed -i 's/main$/main later/' /etc/apt/sources.list && ${UPGRADE}`);
      expect([await versionOn(host, 'pg-17'), await versionOn(host, 'pg-17-timescaledb')]).toEqual(['17.2', '2.19.3+dfsg-2']);
      await host.shell(`apt-get -y install pg-17-timescaledb=2.19.30-1 && ${UPGRADE}`);
      expect(await versionOn(host, 'pg-17-timescaledb')).toBe('2.19.30-1');
    });

    it.each([
      ['columnstore', '10.11'],
      ['mysql', '8.4'],
    ])("do not replace the owner's MariaDB for %s", async (software, version) => {
      const host = await hostWithOwn('mariadb-server');
      await expect(on(host).ensure(software, version)).rejects.toMatchObject({
        name: 'SoftwareNotAvailable',
        message: expect.stringContaining('had mariadb-server'),
      });
      await host.shell(UPGRADE);
      expect(await versionOn(host, 'mariadb-server')).toBe('1:10.11.6-0+deb12u1');
    });

    it("do not upgrade the owner's PostgreSQL beside ours", async () => {
      const host = await hostWithOwn('pg-17');
      await on(host).ensure('postgresql', '18');
      await host.shell(UPGRADE);
      expect(await versionOn(host, 'pg-17')).toBe('17.1');
      await host.shell(REMOVE_SOURCES);
      expect(host.aptFiles(/holdfast/)).toEqual([]);
    });

    it('serve Ubuntu 26.04', async () => {
      const { transport } = freshHost('resolute');
      const wanted = { postgresql: '16', 'timescaledb-tsl': '18', clickhouse: '26', influxdb: '2', redis: '8', mysql: '8.4' };
      for (const [software, version] of Object.entries(wanted)) expect(await offeredVersions([transport], software, settings())).toContain(version);
    });

    it('give ClickHouse only to a processor that can run it', async () => {
      await on(freshHost()).ensure('clickhouse', '26');
      const host = freshHost();
      host.write('proc/cpuinfo', 'flags\t\t: sse4_2 avx\n');
      await expect(on(host).ensure('clickhouse', '26')).rejects.toMatchObject({ name: 'SoftwareNotAvailable', message: expect.stringContaining('avx2') });
    });
  });

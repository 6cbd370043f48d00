// Makers' package sources, with real apt and gpg against signed repositories on a loopback mirror. No maker is contacted.
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import type { PackageRecipe } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import type { PackageSettings } from '@holdfast/infra/providers/debian';
import { DebianSoftware } from '../../../infra/src/providers/debian/debian-software.js';
import { withOrWithoutBackports } from '../../../infra/src/providers/docker/backports.js';
import { offeredVersions } from '../../../infra/src/providers/ssh/offered-versions.js';
import { AptHost, REMOVE_SOURCES } from '../../support/apt-host.js';
import { AptPublisher, ARCHITECTURE, writeWithFolder } from '../../support/apt-repository.js';
import { installMissing } from '../../support/debian-packages.js';
import { describeVendors } from './maker-sources.vendors.js';

const folder = mkdtempSync(join(tmpdir(), 'holdfast-apt-'));
const served = join(folder, 'served');
const publisher = new AptPublisher();
const keys = { own: '', maker: '', other: '', expired: '' };
const MAKERS_FILES = /maker/;
let mirror = '';
let asked: string[] = [];
let faultOf: (path: string) => 'down' | 'silent' | undefined;

const server = createServer(({ url = '' }, response) => {
  asked.push(url);
  const fault = faultOf(url);
  if (fault === 'silent') return;
  if (fault === 'down') response.destroy();
  else if (existsSync(join(served, url))) response.end(readFileSync(join(served, url)));
  else response.writeHead(404).end();
});

beforeAll(async () => {
  await installMissing({ gpg: 'gpg', 'gpg-agent': 'gpg-agent' });
  for (const name of ['own', 'maker', 'other', 'expired'] as const) keys[name] = publisher.newKey(name, name === 'expired' ? '1d' : 'never');
  publisher.publish(join(served, 'own'), 'bookworm', keys.own, { 'toydb-15': '15.1', toypool: '1.18.0-1' });
  for (const name of ['maker', 'other', 'expired'] as const) {
    publisher.publish(join(served, `maker.test/by-${name}/debian`), 'bookworm-toy', keys[name], {
      'toydb-15': '15.9',
      'toydb-18': '18.1',
      toypool: '1.27.0-1',
    });
    writeWithFolder(join(served, `maker.test/${name}.asc`), publisher.publicKeys(keys[name]));
  }
  writeWithFolder(join(served, 'maker.test/both.asc'), publisher.publicKeys(keys.maker, keys.other));
  writeWithFolder(join(served, 'key.asc'), publisher.publicKeys(keys.other));
  writeWithFolder(join(served, 'maker.test/page.asc'), '<html>Please come back later.</html>');
  await once(server.listen(0, '127.0.0.1'), 'listening');
  mirror = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}, 300_000);

beforeEach(() => {
  asked = [];
  faultOf = () => undefined;
});

afterAll(() => {
  server.closeAllConnections();
  server.close();
  publisher.close();
  rmSync(folder, { recursive: true, force: true });
});

const freshHost = (release = 'bookworm'): AptHost =>
  new AptHost(mkdtempSync(join(folder, 'host-')), { source: `deb ${mirror}/own bookworm main`, key: publisher.publicKeys(keys.own), release });

interface Maker {
  readonly keyFile?: string;
  readonly signer?: keyof typeof keys;
  readonly pinned?: keyof typeof keys;
  readonly isAllowed?: boolean;
  readonly mirrorKey?: string;
}

const settingsOf = ({ keyFile = 'maker', signer = 'maker', pinned = 'maker', isAllowed = true, mirrorKey }: Maker = {}): PackageSettings => {
  const source = { id: 'toydb', url: `https://maker.test/by-${signer}/{system}`, suite: '{release}-toy', component: 'main' };
  const sources = [{ ...source, keyUrl: `https://maker.test/${keyFile}.asc`, fingerprint: keys[pinned] }];
  const recipe: PackageRecipe = {
    software: 'toydb',
    packagings: [{ leading: 'toydb-#', companions: [] }],
    versionParts: 1,
    programs: { in: '/usr/lib/toydb/#' },
    units: [],
    versions: ['18', '16', '15'],
    fromMaker: [{ versions: ['18', '15'], releases: ['bookworm'], architectures: ['amd64', 'arm64'], sources }],
  };
  const pool: PackageRecipe = {
    ...recipe,
    software: 'toypool',
    packagings: [{ leading: 'toypool', companions: [] }],
    versionParts: 2,
    fromMaker: [{ versions: ['1.26', '1.27'], releases: ['bookworm'], architectures: ['amd64', 'arm64'], sources }],
  };
  return { recipes: [recipe, pool], makerSources: { isAllowed, mirror, ...(mirrorKey !== undefined && { mirrorKey }) } };
};

const install = (host: AptHost, version: string, maker?: Maker): Promise<string> => new DebianSoftware(host.runner, settingsOf(maker)).ensure('toydb', version);
const installedOn = async (host: AptHost): Promise<string[]> =>
  (await host.shell("dpkg-query --show --showformat='${Package}=${Version} '")).match(/toy\S+/g) ?? [];
const askedOfMaker = (): string[] => asked.filter((path) => path.startsWith('/maker.test'));

describe('the plan for a host without package lists', () => {
  it("offers the makers' versions on Debian 12 and contacts none of them", async () => {
    const { transport } = freshHost();
    const settings = { recipes: PACKAGE_RECIPES, makerSources: { isAllowed: true, mirror } };
    const offered = (software: string): Promise<string[]> => offeredVersions([transport], software, settings);
    expect(await offered('postgresql')).toEqual(['18', '17', '16', '15', '14']);
    expect(await offered('mysql')).toEqual(ARCHITECTURE === 'amd64' ? ['9.7', '8.4', '8.0'] : []);
    expect(await offered('mariadb')).toEqual(['11.8', '10.11']);
    expect(asked.filter((path) => !path.startsWith('/own/'))).toEqual([]);
  });

  it("offers only the host's own where makers are forbidden or have nothing for its release", async () => {
    expect(await offeredVersions([freshHost().transport], 'toydb', settingsOf({ isAllowed: false }))).toEqual(['15']);
    expect(await offeredVersions([freshHost().transport, freshHost('buster').transport], 'toydb', settingsOf())).toEqual(['15']);
  });

  it("refuses no supported version while the host's own source is down", async () => {
    const { transport } = freshHost();
    faultOf = () => 'down';
    expect(await offeredVersions([transport], 'toydb', settingsOf())).toEqual(['18', '16', '15']);
    faultOf = () => undefined;
    expect(await offeredVersions([transport], 'toydb', settingsOf())).toEqual(['18', '15']);
  });
});

describe('an installation', () => {
  it("adds the maker's source, needs no source once it is done, and leaves nothing of it at the release", async () => {
    const host = freshHost();
    expect(await install(host, '18')).toBe('/usr/lib/toydb/18');
    expect(await installedOn(host)).toEqual(['toydb-18=18.1']);
    expect(host.aptFiles(/holdfast/)).toEqual(['keyrings/holdfast-maker-toydb.gpg', 'sources.list.d/holdfast-maker-toydb.sources']);
    await host.shell('apt-get -o APT::Update::Error-Mode=any update');
    asked = [];
    await install(host, '18', { isAllowed: false });
    expect(asked).toEqual([]);
    await host.shell(REMOVE_SOURCES);
    expect(host.aptFiles(MAKERS_FILES)).toEqual([]);
    expect(host.aptFiles(/_own_.*InRelease/)).toHaveLength(1);
  });

  it("takes the host's own package although the maker has a newer one", async () => {
    const host = freshHost();
    await install(host, '15');
    expect([await installedOn(host), askedOfMaker()]).toEqual([['toydb-15=15.1'], []]);
  });

  it('names the versions that exist if no source has the wanted one', async () => {
    const host = freshHost();
    await expect(install(host, '9')).rejects.toMatchObject({ name: 'SoftwareNotAvailable', available: ['18', '15'] });
    await expect(install(host, '18', { isAllowed: false })).rejects.toMatchObject({ name: 'SoftwareNotAvailable', available: ['15'] });
    expect(askedOfMaker()).toEqual([]);
  });

  it('does not list a repository again that the host has with another keyring', async () => {
    const host = freshHost();
    host.write('etc/apt/keyrings/theirs.asc', publisher.publicKeys(keys.maker));
    host.write('etc/apt/sources.list.d/theirs.list', `deb [signed-by=/etc/apt/keyrings/theirs.asc] ${mirror}/maker.test/by-maker/debian/ bookworm-toy tools\n`);
    await expect(install(host, '18')).rejects.toMatchObject({ name: 'SoftwareNotAvailable' });
    expect(host.aptFiles(/holdfast/)).toEqual([]);
    await host.shell('apt-get update');
  });
});

describe('a package whose name has no version', () => {
  const ensure = (host: AptHost, version: string, maker?: Maker): Promise<string> =>
    new DebianSoftware(host.runner, settingsOf(maker)).ensure('toypool', version);

  it("comes from its maker if the newest is wanted and the host's own is outdated, unless makers are forbidden", async () => {
    const host = freshHost();
    await ensure(host, 'newest', { isAllowed: false });
    expect([await installedOn(host), askedOfMaker()]).toEqual([['toypool=1.18.0-1'], []]);
    await ensure(host, 'newest');
    expect(await installedOn(host)).toEqual(['toypool=1.27.0-1']);
    asked = [];
    await ensure(host, 'newest');
    expect(asked).toEqual([]);
  });

  it("is never replaced by another version if the host's owner installed it", async () => {
    const host = freshHost();
    await host.shell('apt-get update && apt-get -y install toypool');
    expect(await offeredVersions([host.transport], 'toypool', settingsOf())).toEqual(['1.18']);
    host.write('var/lib/holdfast/before/packages', 'toypool\n');
    await expect(ensure(host, '1.27')).rejects.toThrow('The host had toypool 1.18 before Holdfast used it');
    await ensure(host, 'newest');
    expect([await installedOn(host), askedOfMaker()]).toEqual([['toypool=1.18.0-1'], []]);
  });
});

describe('the editions of TimescaleDB', () => {
  const [APACHE, MAKERS] = ['pg-17-timescaledb', 'timescaledb-2-pg-17'];
  beforeAll(() => {
    publisher.publish(join(served, 'apt.postgresql.org/pub/repos/apt'), 'bookworm-pgdg', keys.other, { 'pg-17': '17.1', [APACHE]: '2.20.0' });
    publisher.publish(join(served, 'packagecloud.io/timescale/timescaledb/debian'), 'bookworm', keys.other, { [MAKERS]: '2.20.0' });
  });
  /** The real recipes, without what would reach outside this host: units, and the settings for packages that are named postgresql. */
  const renamed = JSON.parse(JSON.stringify(PACKAGE_RECIPES).replaceAll('postgresql-#', 'pg-#')) as PackageRecipe[];
  const recipes = renamed.map((recipe) => ({ ...recipe, units: [] }));
  const ensure = (host: AptHost, software: string): Promise<string> =>
    new DebianSoftware(host.runner, { recipes, makerSources: { isAllowed: true, mirror, mirrorKey: keys.other } }).ensure(software, '17');
  const editionsOn = async (host: AptHost): Promise<string[]> =>
    (await host.shell("dpkg-query --show --showformat='${db:Status-Status} ${Package}\\n'")).match(/(?<=^installed ).*timescaledb.*/gm) ?? [];

  it("replace Apache's by the maker's on request, and never the other way", async () => {
    const host = freshHost();
    await ensure(host, 'timescaledb');
    expect(await editionsOn(host)).toEqual([APACHE]);
    await ensure(host, 'timescaledb-tsl');
    expect(await editionsOn(host)).toEqual([MAKERS]);
    await ensure(host, 'timescaledb');
    expect(await editionsOn(host)).toEqual([MAKERS]);
  });

  it("leave the package of the host's owner", async () => {
    const host = freshHost();
    await ensure(host, 'timescaledb');
    host.write('var/lib/holdfast/before/packages', `${APACHE}\n`);
    await expect(ensure(host, 'timescaledb-tsl')).rejects.toMatchObject({ name: 'SoftwareNotAvailable' });
    expect(await editionsOn(host)).toEqual([APACHE]);
  });
});

it('offers software that needs a file only on a host that has it', async () => {
  const host = freshHost();
  const settings = { recipes: settingsOf().recipes.map((recipe) => ({ ...recipe, needsFile: '/var/lib/toydb/#/columnar.so', fromMaker: [] })) };
  expect(await offeredVersions([host.transport], 'toydb', settings)).toEqual([]);
  await expect(new DebianSoftware(host.runner, settings).ensure('toydb', '15')).rejects.toMatchObject({ name: 'SoftwareNotAvailable' });
  host.write('var/lib/toydb/15/columnar.so', '');
  expect(await offeredVersions([host.transport], 'toydb', settings)).toEqual(['15']);
  expect(await new DebianSoftware(host.runner, settings).ensure('toydb', '15')).toBe('/usr/lib/toydb/15');
});

it("builds Docker's image without backports once the mirror has dropped them", async () => {
  const [host, told] = [freshHost(), [] as string[]];
  const sources = `deb ${mirror}/own bookworm main\ndeb ${mirror}/own bookworm-backports main\n`;
  await withOrWithoutBackports({ base: 'base', recipes: PACKAGE_RECIPES, sources, report: (line) => void told.push(line) }, (dockerfile, list) => {
    host.write('etc/apt/sources.list', list);
    return host.shell(`apt-get update && ${dockerfile.match(/apt-get .*--download-only.*/g)!.at(-1)}`);
  });
  expect(told).toEqual([expect.stringContaining('lacks valkey')]);
});

describe('a key', () => {
  it("of a mirror that signs again replaces the maker's, and is pinned too", async () => {
    const host = freshHost();
    await expect(install(host, '18', { signer: 'other', mirrorKey: keys.own })).rejects.toMatchObject({ name: 'PackageKeyRefused' });
    await install(host, '18', { signer: 'other', mirrorKey: keys.other });
    expect(await installedOn(host)).toEqual(['toydb-18=18.1']);
  });

  it.each<[string, Maker, () => string]>([
    ['that is not the pinned one', { keyFile: 'other', signer: 'other' }, () => `must be the valid key ${keys.maker}. Its fingerprint is ${keys.other}.`],
    ['that has expired', { keyFile: 'expired', signer: 'expired', pinned: 'expired' }, () => 'It expired on 2024-01-02.'],
    ['that only lies in the same file as the pinned one', { keyFile: 'both', signer: 'other' }, () => 'not validly signed'],
  ])('%s is refused and leaves nothing behind', async (_, maker, reason) => {
    const host = freshHost();
    await expect(install(host, '18', maker)).rejects.toMatchObject({ name: 'PackageKeyRefused', message: expect.stringContaining(reason()) });
    expect([host.aptFiles(MAKERS_FILES), await installedOn(host)]).toEqual([[], []]);
  });
});

describe('a source that does not answer', () => {
  it('is an error to retry, at every stage, until it is back', async () => {
    const host = freshHost();
    for (const stage of [/^\/own/, /\.asc$/, /maker.*dists/]) {
      faultOf = (path) => (stage.test(path) ? 'down' : undefined);
      await expect(install(host, '18')).rejects.toMatchObject({ name: 'CommandFailed', outputTail: expect.stringContaining('Failed to fetch') });
      expect(host.aptFiles(MAKERS_FILES)).toEqual([]);
    }
    faultOf = () => undefined;
    await expect(install(host, '18', { keyFile: 'page' })).rejects.toMatchObject({ name: 'CommandFailed' });
    await install(host, '18');
    expect(await installedOn(host)).toEqual(['toydb-18=18.1']);
  }, 180_000);

  it('is asked again when it is slow', async () => {
    const host = freshHost();
    faultOf = (path) => (/maker.*InRelease/.test(path) && asked.filter((one) => one === path).length === 1 ? 'silent' : undefined);
    await install(host, '18');
    expect(await installedOn(host)).toEqual(['toydb-18=18.1']);
  });
});

describeVendors(() => ({ publisher, folder, served, mirror, key: keys.other }));

// Java and pinned builds on a server over SSH. HOLDFAST_TEST_SYSTEM may be debian-12 or debian-13.
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { Machine, PackageUpdate, PinnedBuild } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { SshHosts, SshProvider } from '@holdfast/infra/providers/ssh';
import { buildName, coordinatesIn, repositoryPath } from '@holdfast/infra/toolchain';
import { request } from '../contracts/machines/machine.harness.js';
import { startArtifactMirror, type ArtifactMirror } from '../support/artifact-mirror.js';
import { startRegistry, type TestRegistry } from '../support/host-registry.js';
import { reportMapCount, type Inside } from '../support/reported-limits.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';
import { chosenSystem, systemImage } from '../support/system-images.js';

jest.setTimeout(900_000);

const RECIPE = PACKAGE_RECIPES.find(({ software }) => software === 'opensearch')!;
const BUILD: PinnedBuild = { ...RECIPE.pinned![0]!, limits: { mapCount: 262_144, openFiles: 1_024, areRequired: true } };
const FOLDER = '/var/lib/holdfast/software/opensearch-2';
const { signal } = new AbortController();
const providers: SshProvider[] = [];
let registry: TestRegistry;
let containers: SshContainers;
let mirror: ArtifactMirror;
let address: string;
let machine: Machine;
let before: readonly string[];

const inside: Inside = (...argv) => containers.inside(address, ...argv);
const later = (by: number): PinnedBuild => ({ ...BUILD, pins: { ...BUILD.pins, revision: BUILD.pins.revision + by } });
const nameOf = (by: number): string => buildName(later(by).pins);
/** Stands for a Holdfast that pins this build. */
const providerOf = (build: PinnedBuild, isAllowed = true): SshProvider => {
  providers.push(new SshProvider({ registry: registry.registry, recipes: [{ ...RECIPE, pinned: [build] }], makerSources: { isAllowed, mirror: mirror.url } }));
  return providers.at(-1)!;
};
const homeOn = async (on: Machine): Promise<string> => (await on.ensureSoftware('opensearch', '2')).binDirectory;
const start = async (on: Machine): Promise<void> =>
  on.ensureService({ name: 'server', argv: ['/usr/bin/tail', '-f', `${await homeOn(on)}/NOTICE.txt`], stopSignal: 'SIGTERM' });
const pendingOn = async (on: Machine): Promise<PackageUpdate[]> => (await on.updates!.pending()).packages.filter(({ name }) => name === 'opensearch');

beforeAll(async () => {
  [registry, containers] = await Promise.all([startRegistry(), startSshContainers()]);
  mirror = await startArtifactMirror(containers.clientAddress, [BUILD]);
  ({ address } = await containers.start({ sudo: 'without-password', image: await systemImage(chosenSystem(), containers.socketPath) }));
  await reportMapCount(inside, 65_530);
  before = await containers.stateOf(address);
  await registry.add(address, 22, 'admin', containers.privateKey);
  const hosts = new SshHosts(registry.registry);
  for (const host of await registry.registry.list()) await hosts.check(host);
  await hosts.close();
});

afterAll(async () => {
  for (const provider of providers) await provider.close();
  mirror?.stop();
  await Promise.all([containers?.stop(), registry?.stop()]);
});

it('offers a build only if the host can get its Java and may download it', async () => {
  const offers = [providerOf(BUILD), providerOf({ ...BUILD, java: ['9'] }), providerOf(BUILD, false)].map((one) => one.softwareVersions('opensearch'));
  expect(await Promise.all(offers)).toEqual([['2'], [], []]);
});

it('refuses before any download where a kernel limit is too low and cannot be raised', async () => {
  machine = await providerOf(BUILD).create(request([9200]));
  await expect(homeOn(machine)).rejects.toThrow(/that is 65530.*sysctl -w vm.max_map_count=262144/);
  const greedy = await providerOf({ ...BUILD, limits: { ...BUILD.limits, openFiles: 2 ** 32 } }).get(machine.id);
  await expect(homeOn(greedy)).rejects.toThrow(/4294967296 open files\D+\d+/);
  expect(mirror.requests).toEqual([]);
});

it('raises the limit on a server that is no container, and downloads nothing if makers’ sources are forbidden', async () => {
  await inside('mount', '--bind', '/usr/bin/false', '/usr/bin/systemd-detect-virt');
  const forbidden = homeOn(await providerOf(BUILD, false).get(machine.id)).finally(() => inside('umount', '/usr/bin/systemd-detect-virt'));
  await expect(forbidden).rejects.toThrow('HOLDFAST_MAKER_SOURCES=yes');
  expect(await inside('cat', '/run/max_map_count', '/etc/sysctl.d/60-holdfast.conf')).toMatch(/^262144\n.*\nvm.max_map_count = 262144$/);
  expect(mirror.requests).toEqual([]);
});

it('installs nothing if a file has another hash, and later downloads only that file, once for concurrent callers', async () => {
  const path = repositoryPath(coordinatesIn(BUILD.pins).at(-1)!);
  const original = readFileSync(join(mirror.repository, path));
  writeFileSync(join(mirror.repository, path), original.subarray(1));
  await expect(homeOn(machine)).rejects.toThrow(`${path} does not have the SHA-256`);
  expect(await inside('ls', FOLDER)).toBe('');
  writeFileSync(join(mirror.repository, path), original);
  mirror.requests.length = 0;
  expect(await Promise.all([homeOn(machine), homeOn(machine)])).toEqual([`${FOLDER}/${nameOf(0)}`, `${FOLDER}/${nameOf(0)}`]);
  expect(mirror.requests).toEqual([expect.stringContaining(path)]);
});

it('runs it on the system’s Java, for an account that cannot change it', async () => {
  const [home, { binDirectory }] = [await homeOn(machine), await machine.ensureSoftware('java', 'any')];
  const paths = [`-Dopensearch.path.home=${home}`, `-Dopensearch.path.conf=${home}/config`, '-cp', `${home}/lib/*`];
  const { stdout } = await machine.run({ argv: [`${binDirectory}/java`, ...paths, 'org.opensearch.bootstrap.OpenSearch', '--version'], timeoutMs: 120_000 });
  expect(stdout).toMatch(new RegExp(`Version: ${BUILD.pins.release},.* JVM: ${chosenSystem() === 'debian-12' ? 17 : 21}`));
  expect((await machine.run({ argv: ['find', FOLDER, '-writable', '-o', '!', '-readable'], timeoutMs: 60_000 })).stdout).toBe('');
});

it('keeps its build under a later Holdfast until an update, which is pending until the server has started again', async () => {
  await start(machine);
  const next = await providerOf(later(1)).get(machine.id);
  await next.updates!.download(signal);
  expect(await homeOn(next)).toBe(`${FOLDER}/${nameOf(0)}`);
  await next.updates!.install(signal);
  expect(await pendingOn(next)).toMatchObject([{ from: nameOf(0), to: nameOf(1) }]);
  await start(next);
  expect([await pendingOn(next), await pendingOn(machine), await homeOn(machine)]).toEqual([[], [], `${FOLDER}/${nameOf(1)}`]);
});

it('keeps only the last two builds, and does not replace a lost one by another', async () => {
  await (await providerOf(later(2)).get(machine.id)).updates!.install(signal);
  expect((await inside('ls', '-A', FOLDER)).split('\n')).toEqual([nameOf(1), nameOf(2), 'chosen']);
  await inside('rm', '-r', `${FOLDER}/${nameOf(2)}`);
  await expect(homeOn(machine)).rejects.toThrow(`delete ${FOLDER}/chosen to accept`);
});

it('lets the host’s Maven download without a mirror, by its own settings', async () => {
  // This computer's cache has the plugins too.
  symlinkSync(join(homedir(), '.m2/repository'), join(mirror.folder, 'cache'));
  const settings = `<settings><mirrors><mirror><id>test</id><mirrorOf>*</mirrorOf><url>${mirror.url}/cache</url></mirror></mirrors></settings>`;
  await inside('sh', '-ec', `rm ${FOLDER}/chosen; mkdir /etc/maven; echo "$0" > /etc/maven/settings.xml`, settings);
  providers.push(new SshProvider({ registry: registry.registry, recipes: [{ ...RECIPE, pinned: [BUILD] }], makerSources: { isAllowed: true } }));
  expect(await homeOn(await providers.at(-1)!.get(machine.id))).toBe(`${FOLDER}/${nameOf(0)}`);
  expect(mirror.requests).toContain(`/cache/${repositoryPath(coordinatesIn(BUILD.pins)[0]!)}`);
  expect(await inside('ls', '-A', `${FOLDER}/..`)).toBe('brought\nopensearch-2');
});

it('gives the host back as it was', async () => {
  await providerOf(BUILD).destroy(machine.id);
  expect(await containers.stateOf(address)).toEqual(before);
  expect(await inside('ls', '/etc/sysctl.d')).not.toContain('holdfast');
});

it('leaves a general package that the owner installed meanwhile', async () => {
  const provider = providerOf(BUILD);
  machine = await provider.create(request([9200]));
  await inside('apt-get', 'install', '-qy', 'unzip');
  await machine.ensureSoftware('unzip', 'any');
  await provider.destroy(machine.id);
  expect(await containers.stateOf(address)).toContain('unzip installed');
});

// Java and pinned builds on this computer, in a tools folder of their own. Needs Maven.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { NOTHING_PENDING, type Machine, type PinnedBuild } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { findSoftware } from '@holdfast/engines/programs';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { LocalSoftware, MAVEN_ARGUMENTS, mavenProject, pinnedPrograms, repositoryPath, unpackMaven } from '@holdfast/infra/toolchain';
import { cloudSoftwareVersions } from '../../../infra/src/providers/cloud/software-versions.js';
import { unpackJava } from '../../../infra/src/toolchain/java.js';
import { toolsDirectory as sharedTools } from '../../support/event-store-server.js';
import { request } from '../machines/machine.harness.js';

jest.setTimeout(400_000);

const folder = mkdtempSync(join(tmpdir(), 'holdfast-pinned-'));
const toolsDirectory = join(folder, 'tools');
const KAFKA = PACKAGE_RECIPES.find(({ software }) => software === 'kafka')!.pinned![0]!;
const [JAR, SUM] = Object.entries(KAFKA.pins.folders['lib']!)[0]!;
const { signal } = new AbortController();
let machine: Machine;

/** Stands for a Holdfast that pins this release. */
const providerOf = (release: string, sum = SUM, java = KAFKA.java): LocalProvider => {
  const build: PinnedBuild = { ...KAFKA, version: '1', java, pins: { release, revision: 1, folders: { lib: { [JAR]: sum } } }, files: { NOTE: release } };
  return new LocalProvider({ rootDirectory: join(folder, 'local'), toolsDirectory, software: new LocalSoftware([pinnedPrograms('toy', [build])]) });
};
const homeOn = async (on: Machine): Promise<string> => (await on.ensureSoftware('toy', '1')).binDirectory;
const start = async (on: Machine): Promise<void> =>
  on.ensureService({ name: 'toy', argv: ['/usr/bin/tail', '-f', `${await homeOn(on)}/NOTE`], stopSignal: 'SIGTERM' });

beforeAll(async () => {
  machine = await providerOf('1.9').create(request([9092]));
});
afterAll(async () => {
  await providerOf('1.9').destroy(machine.id);
  rmSync(folder, { recursive: true, force: true });
});

it('offers a build only where its Java can be had', async () => {
  expect([await providerOf('1.9').softwareVersions('toy'), await providerOf('1.9', SUM, ['9']).softwareVersions('toy')]).toEqual([['1'], []]);
  const onCloud = (release: number, isAllowed: boolean): string[] =>
    ['cassandra', 'kafka', 'opensearch'].flatMap((engine) => cloudSoftwareVersions(engine, { recipes: PACKAGE_RECIPES, makerSources: { isAllowed } }, release));
  expect([onCloud(12, true), onCloud(13, true), onCloud(13, false)]).toEqual([['5', '4', '2'], ['5', '4', '2'], []]);
});

it('stays on its build if a file of the update has another hash', async () => {
  await start(machine);
  const next = await providerOf('1.10', '0'.repeat(64)).get(machine.id);
  await expect(next.updates!.install(signal)).rejects.toMatchObject({ name: 'UpdateFailed', message: expect.stringContaining('does not have the SHA-256') });
  expect([basename(await homeOn(next)), existsSync(join(toolsDirectory, 'pinned/toy-1/1.10-1'))]).toEqual(['1.9-1', false]);
});

it('moves to a later build only by an update, and never back', async () => {
  const next = await providerOf('1.10').get(machine.id);
  await next.updates!.download(signal);
  expect(basename(await homeOn(next))).toBe('1.9-1');
  for (let repeat = 0; repeat < 2; repeat += 1) await next.updates!.install(signal);
  expect((await next.updates!.pending()).packages).toMatchObject([{ name: 'toy', from: '1.9-1', to: '1.10-1' }]);
  await start(next);
  for (const one of [next, machine]) expect([await one.updates!.pending(), basename(await homeOn(one))]).toEqual([NOTHING_PENDING, '1.10-1']);
});

it('fetches a lost build again, but no other in its place', async () => {
  rmSync(join(toolsDirectory, 'pinned'), { recursive: true });
  await expect(homeOn(await providerOf('1.11').get(machine.id))).rejects.toThrow('this Holdfast installs only 1.11-1');
  expect(readdirSync(await homeOn(await providerOf('1.10').get(machine.id)))).toEqual(['NOTE', 'lib']);
});

it('unpacks a Java that runs an engine’s tool, for a computer that has none', async () => {
  const home = join(toolsDirectory, 'java-17');
  await unpackJava('17', home, () => undefined);
  expect(execFileSync('find', [join(home, 'usr/lib/jvm'), '-lname', '/etc/*'], { encoding: 'utf8' })).toBe('');
  const { binDirectory } = await findSoftware('kafka', '4', sharedTools());
  const said = execFileSync(join(home, 'bin/java'), ['-cp', `${binDirectory}/lib/*`, 'kafka.tools.StorageTool', 'random-uuid'], { encoding: 'utf8' });
  expect(said).toMatch(/^[\w-]{22}$/m);
});

it('unpacks a Maven that downloads with that Java, for a computer that has neither', async () => {
  const [home, cwd] = [join(toolsDirectory, 'maven-3'), mkdtempSync(join(folder, 'project-'))];
  await unpackMaven(home, () => undefined);
  writeFileSync(join(cwd, 'pom.xml'), mavenProject({ ...KAFKA.pins, folders: { lib: { [JAR]: SUM } } }));
  const env = { ...process.env, JAVA_HOME: join(toolsDirectory, 'java-17') };
  execFileSync(join(home, 'bin/mvn'), [`-Dmaven.repo.local=${cwd}/cache`, ...MAVEN_ARGUMENTS], { cwd, env, stdio: 'inherit' });
  expect(existsSync(join(cwd, repositoryPath(JAR)))).toBe(true);
});

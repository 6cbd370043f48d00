// The package, installed outside the checkout from an archive and from a git URL. The tests build on each other. Needs the npm registry.
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { publishSources } from '../machines/production-page.js';
import {
  compileIn,
  installInProject,
  installPackage,
  makeTrialFolder,
  megabytesOf,
  nodeIn,
  outputOf,
  packArchive,
  PackageUser,
} from '../support/installed-package.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';

const TEST_MS = 1_200_000;

const folder = makeTrialFolder();
const [fromArchive, fromGit, moved] = [join(folder, 'archive'), join(folder, 'git'), join(folder, 'moved')];
const project = join(folder, 'project');
const { version } = JSON.parse(readFileSync(join(REPOSITORY_ROOT, 'package.json'), 'utf8')) as { version: string };
/** Root, if the tests run as root. */
let current: PackageUser;
let unprivileged: PackageUser;

const filesOf = (prefix: string): string => execFileSync('find', [prefix, '-printf', '%P %T@\n'], { encoding: 'utf8', maxBuffer: 64 * 1024 ** 2 });

const INSTALLED = 'lib/node_modules/holdfast';

interface BillOfMaterials {
  readonly components: readonly { readonly name: string; readonly version: string }[];
  readonly dependencies: readonly { readonly ref: string; readonly dependsOn: readonly string[] }[];
}

/** The name and version of each package below a folder. */
const packagesIn = (parent: string): string[] =>
  readdirSync(parent, { recursive: true, encoding: 'utf8' })
    .filter((file) => /node_modules\/(?:@[^/]+\/)?[^/]+\/package\.json$/.test(file))
    .map((file) => JSON.parse(readFileSync(join(parent, file), 'utf8')) as BillOfMaterials['components'][number])
    .map(({ name, version }) => `${name}@${version}`);

const MISTAKES = `import { HoldfastClient } from 'holdfast/client';
const holdfast = new HoldfastClient({ url: '' });
await holdfast.GET('/v1/clustres');
await holdfast.GET('/v1/clusters/{cluster}');
await holdfast.POST('/v1/clusters', { body: { name: 'shop', engine: 'postgresql', nodes: 1, regoin: 'fsn1' } });
for await (const cluster of holdfast.list('/v1/clusters')) console.log(cluster.nmae);
for await (const cluster of holdfast.list('/v1/clusters')) console.log(cluster.name);
`;

beforeAll(async () => {
  current = await PackageUser.create(join(folder, 'current'), 'current');
  unprivileged = await PackageUser.create(join(folder, 'other'), 'unprivileged');
  const archive = await packArchive(REPOSITORY_ROOT, folder);
  await Promise.all([installPackage(archive, fromArchive), installInProject(archive, project)]);
}, TEST_MS);

afterAll(async () => {
  const prefix = existsSync(moved) ? moved : fromArchive;
  for (const user of [current, unprivileged]) outputOf(await user.holdfast(prefix, ['reset', '--yes']));
  rmSync(folder, { recursive: true, force: true });
}, TEST_MS);

describe('the package from an archive', () => {
  it('is small, and has no development dependencies', async () => {
    expect(await megabytesOf(fromArchive)).toBeLessThan(400);
    expect(filesOf(fromArchive)).not.toMatch(/node_modules\/(?:typescript|jest|eslint|vite|react|nx)\//);
  });

  it('has a security policy, whose links lead to its own files', () => {
    const links = [...readFileSync(join(fromArchive, INSTALLED, 'SECURITY.md'), 'utf8').matchAll(/\]\(([^)#]+)/g)].map(([, link = '']) => link);
    expect(links).toContain('docs/explanation/security.md');
    expect(links.filter((link) => !existsSync(join(fromArchive, INSTALLED, link)))).toEqual([]);
  });

  it('has a bill of materials that lists what is installed and what the dashboard bundles, and names no host or folder', () => {
    const text = readFileSync(join(fromArchive, INSTALLED, 'dist/sbom.cdx.json'), 'utf8');
    const { components, dependencies, ...header } = JSON.parse(text) as BillOfMaterials;
    expect(header).toMatchObject({ bomFormat: 'CycloneDX', metadata: { component: { name: 'holdfast', version } } });
    const [listed, installed] = [components.map(({ name, version }) => `${name}@${version}`), packagesIn(join(fromArchive, INSTALLED))];
    expect(installed.length).toBeGreaterThan(100);
    expect(installed.filter((one) => !listed.includes(one))).toEqual([]);
    const bundled = components.filter((_, at) => !installed.includes(listed[at]!)).map(({ name }) => name);
    expect(bundled).toEqual(expect.arrayContaining(['@holdfast/dashboard', 'react', 'scheduler', '@mantine/core', '@xterm/xterm', 'uplot']));
    expect(bundled.filter((name) => /^(?:@types\/|@holdfast\/test$|@swc\/|vite$|rolldown$|jest$|typescript$)/.test(name))).toEqual([]);
    expect(new Set(dependencies.flatMap(({ ref, dependsOn }) => [ref, ...dependsOn]))).toEqual(new Set([`holdfast@${version}`, ...listed]));
    expect(text.match(/\w+:\/\/[^/]*|node_modules|"\/\w+\/[^=]*"/g)).toEqual(['http://cyclonedx.org']);
  });

  it(
    'runs the demo, names itself as it was called, and writes nothing into itself',
    async () => {
      const before = filesOf(fromArchive);
      const demo = outputOf(await current.holdfast(fromArchive, ['demo', '--yes']));
      expect(demo).toMatch(/^ +holdfast clusters show demo$/m);
      for (const words of [['help'], ['help', 'environment'], ['up', '--help']])
        expect(outputOf(await current.holdfast(fromArchive, words))).not.toContain('./holdfast');
      expect(outputOf(await current.holdfast(fromArchive, ['--version']))).toBe(version);
      const page = await (await fetch(`http://127.0.0.1:${current.apiPort}/`)).text();
      const script = await fetch(`http://127.0.0.1:${current.apiPort}${/\/assets\/[^"]+\.js/.exec(page)?.[0]}`);
      expect([script.status, (await script.text()).includes('./holdfast ')]).toEqual([200, false]);
      expect(filesOf(fromArchive)).toBe(before);
    },
    TEST_MS,
  );

  it(
    "has a client library, whose example compiles and runs in a user's project",
    async () => {
      const example = readFileSync(join(REPOSITORY_ROOT, 'client/examples/cluster-life.ts'), 'utf8');
      writeFileSync(join(project, 'cluster-life.ts'), example.replace('@holdfast/client', 'holdfast/client'));
      outputOf(await compileIn(project, 'cluster-life.ts', '--module', 'nodenext'));
      const env = { HOLDFAST_API_URL: `http://127.0.0.1:${current.apiPort}`, HOLDFAST_TOKEN_FILE: current.tokenFile };
      expect(outputOf(await nodeIn(project, ['cluster-life.js'], env))).toMatch(
        /^example is running with 1 node.\nHistory: ClusterRequested\n.*History: ClusterDeployed\n.*Event: ClusterDeleted\nRefused: cluster-deleted$/s,
      );
    },
    TEST_MS,
  );

  it(
    "has types that find a user's mistakes, and files that can be required",
    async () => {
      writeFileSync(join(project, 'mistakes.ts'), MISTAKES);
      const { out } = await compileIn(project, 'mistakes.ts', '--noEmit', '--pretty', 'false', '--module', 'preserve', '--moduleResolution', 'bundler');
      expect(out.match(/^\S+\(\d+/gm)).toEqual([3, 4, 5, 6].map((line) => `mistakes.ts(${line}`));
      const script = `require.resolve('holdfast/bin/holdfast.cjs'); [require('holdfast/package.json').version, require('holdfast/client').HoldfastClient.name].join()`;
      expect(outputOf(await nodeIn(project, ['--input-type=commonjs', '--print', script]))).toBe(`${version},HoldfastClient`);
    },
    TEST_MS,
  );

  it.each([
    ['a port in use', ['up', '--yes'], () => ({ HOLDFAST_API_PORT: current.apiPort }), /is in use .* HOLDFAST_API_PORT=\d+ holdfast up/],
    ['a folder that cannot be written', ['up', '--yes'], () => ({ XDG_DATA_HOME: '/proc' }), /\/proc cannot be written: set HOLDFAST_HOME/],
    ['a command of the checkout', ['bench'], () => ({}), /needs a checkout/],
  ])(
    'says what to do about %s',
    async (_, argv, env, sentence) => {
      const { exitCode, err } = await unprivileged.holdfast(fromArchive, argv, env());
      expect(err).toMatch(sentence);
      expect(exitCode).not.toBe(0);
    },
    TEST_MS,
  );

  it(
    'keeps its cluster when it moves, and restarts its services from the new place',
    async () => {
      renameSync(fromArchive, moved);
      outputOf(await current.holdfast(moved, ['up']));
      const { parts } = JSON.parse(outputOf(await current.holdfast(moved, ['status', '--json']))) as { parts: { name: string; pid: number }[] };
      expect(readFileSync(`/proc/${parts.find(({ name }) => name === 'worker')?.pid}/cmdline`, 'utf8')).toContain(moved);
      expect(outputOf(await current.holdfast(moved, ['clusters', 'list']))).toContain('demo');
      outputOf(await current.holdfast(moved, ['reset', '--yes']));
    },
    TEST_MS,
  );
});

describe('the package from a git URL', () => {
  it(
    "runs the demo without root, with the state in the user's folder",
    async () => {
      publishSources(join(folder, 'origin'));
      await installPackage(`git+file://${join(folder, 'origin')}`, fromGit);
      expect(await megabytesOf(fromGit)).toBeLessThan(400);
      const demo = JSON.parse(outputOf(await unprivileged.holdfast(fromGit, ['demo', '--yes', '--json']))) as object;
      expect(demo).toMatchObject({ cluster: { name: 'demo' }, writes: { missingCount: 0 } });
      expect(existsSync(join(unprivileged.folder, '.local/share/holdfast/admin-token'))).toBe(true);
    },
    TEST_MS,
  );
});

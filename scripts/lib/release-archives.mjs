// The archives of a release. Each function writes its own into `out`, and returns their names.
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** @typedef {{ root: string, version: string, scratch: string, out: string, platforms: string[] }} Release */

export const PLATFORMS = ['linux_amd64', 'linux_arm64', 'darwin_amd64', 'darwin_arm64', 'windows_amd64'];
const PROVIDER = 'terraform-provider-holdfast';
/** The time of every file in a provider's archive. Lock files hold its checksum, so the same sources must give the same bytes. */
const ZIP_TIME = new Date('2000-01-01T00:00Z');

/** Returns the standard output. */
const run = (cwd, [program, ...args], env = {}) => {
  const { status, error, stdout } = spawnSync(program, args, { cwd, env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 2], encoding: 'utf8' });
  if (error?.code === 'ENOENT') throw new Error(`It needs ${program} on the PATH.`);
  if (status !== 0) throw new Error(`${program} ${args.join(' ')} failed: ${error?.message ?? (stdout.trim() || 'the reason is above.')}`);
  return stdout.trim();
};

/** npm prints the scripts that it runs, and then the archive's name. */
const npmPack = (folder, out) => run(folder, ['npm', 'pack', '--loglevel=error', '--pack-destination', out]).split('\n').slice(-1);

/** @param {Release} release */
export const packProduct = ({ root, out }) => npmPack(root, out);

/**
 * The library with its dependency inside, so that installing it asks no registry.
 * @param {Release} release
 */
export const packClient = ({ root, version, scratch, out }) => {
  run(root, [process.execPath, 'scripts/build.mjs', 'client']);
  const folder = join(scratch, 'client');
  const { name, license, type, dependencies } = JSON.parse(readFileSync(join(root, 'client/package.json'), 'utf8'));
  cpSync(join(root, 'client/dist'), join(folder, 'dist'), { recursive: true, filter: (file) => !/\.(?:map|tsbuildinfo)$/.test(file) });
  cpSync(join(root, 'client/examples'), join(folder, 'examples'), { recursive: true });
  cpSync(join(root, 'docs/how-to/use-the-client-library.md'), join(folder, 'README.md'));
  cpSync(join(root, 'LICENSE'), join(folder, 'LICENSE'));
  for (const each of Object.keys(dependencies)) cpSync(join(root, 'node_modules', each), join(folder, 'node_modules', each), { recursive: true });
  const entry = { types: './dist/index.d.ts', default: './dist/index.js' };
  const manifest = {
    ...{ name, version, description: "The TypeScript client of Holdfast's HTTP API.", license, type, sideEffects: false },
    ...{ types: entry.types, exports: { '.': entry, './package.json': './package.json' }, dependencies, bundleDependencies: Object.keys(dependencies) },
  };
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`);
  return npmPack(folder, out);
};

/**
 * One archive for each platform, named as the packed layout of a file-system mirror needs it.
 * @param {Release} release
 */
export const packProvider = ({ root, version, scratch, out, platforms }) =>
  platforms.map((platform) => {
    const [GOOS, GOARCH] = platform.split('_');
    const [source, folder] = [join(root, PROVIDER), join(scratch, platform)];
    const go = (...args) => run(source, ['go', ...args], { GOOS, GOARCH, CGO_ENABLED: '0' });
    const program = `${PROVIDER}_v${version}${GOOS === 'windows' ? '.exe' : ''}`;
    mkdirSync(folder, { recursive: true });
    go('build', '-trimpath', '-buildvcs=false', '-ldflags=-s -w', '-o', join(folder, program), '.');
    const copies = { 'main.tf': join(source, 'example/main.tf'), LICENSE: join(root, 'LICENSE') };
    for (const [name, from] of Object.entries(copies)) cpSync(from, join(folder, name));
    writeFileSync(join(folder, 'THIRD-PARTY-LICENSES'), licensesOf(go));
    const [files, archive] = [readdirSync(folder).sort(), `${PROVIDER}_${version}_${platform}.zip`];
    for (const file of files) utimesSync(join(folder, file), ZIP_TIME, ZIP_TIME);
    // zip would add to an archive that exists.
    rmSync(join(out, archive), { force: true });
    run(folder, ['zip', '-q', '-X', join(out, archive), ...files], { TZ: 'UTC' });
    return archive;
  });

/** Of Go's library, and of the modules that are linked into the program. */
const licensesOf = (go) => {
  const modules = go('list', '-deps', '-f', '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}{{end}}', '.').split('\n');
  const parts = [`${go('env', 'GOVERSION')}\t${go('env', 'GOROOT')}`, ...new Set(modules.filter(Boolean).sort())].map((line) => line.split('\t'));
  const textsIn = (folder) => readdirSync(folder).flatMap((name) => (/^(?:LICEN[CS]E|NOTICE)/.test(name) ? readFileSync(join(folder, name), 'utf8') : []));
  return parts.map(([name, folder]) => [`==== ${name}`, ...textsIn(folder)].join('\n\n')).join('\n\n');
};

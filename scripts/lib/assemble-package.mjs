// Copies what Holdfast needs at run time out of a built checkout, in the checkout's layout. The dependencies are copied too, so users get
// the versions of package-lock.json, and installing runs no script and asks no registry.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { gzipSync } from 'node:zlib';

export const WORKSPACES = [
  'domain',
  'workflows',
  'activities',
  'infra',
  'engines',
  'client',
  'services/api',
  'services/worker',
  'services/projector',
  'services/cli',
];

const DASHBOARD = 'services/dashboard/dist';

/** Files that commands read. */
const DATA = ['docs/reference/configuration.md'];

const OWN_UNUSED = /\.(?:d\.ts|map|tsbuildinfo|part)$|\.test(?:-support)?\.js$/;
/** Users import the client library, so it keeps its types. */
const isShipped = (workspace, file) => !OWN_UNUSED.test(file) || (workspace === 'client' && file.endsWith('.d.ts'));
/** Types, source maps, ignore files that npm would obey, and add-ons compiled for the Node.js that packs: each has a fallback in JavaScript. */
const FOREIGN_UNUSED = /\.(?:[cm]?ts|map|node)$|(?:^|\/)\.(?:npm|git)ignore$|^lib\/protocol\/crypto\/build\//;
/** Temporal's library runs only in the services, and so only on Linux. It is built against Node-API, which all versions of Node.js share. */
const BRIDGE = 'node_modules/@temporalio/core-bridge';
const BRIDGE_USED = /^(?:[^/]+|lib\/.*\.js|releases\/[^/]+-linux-gnu\/.*|sdk-core\/LICENSE.*)$/;

const readJson = (file) => JSON.parse(readFileSync(file, 'utf8'));

/** Relative paths with forward slashes, without nested packages. */
const filesIn = (folder, prefix = '') =>
  readdirSync(join(folder, prefix), { withFileTypes: true })
    .flatMap((entry) => {
      if (entry.isDirectory()) return prefix === '' && entry.name === 'node_modules' ? [] : filesIn(folder, `${prefix}${entry.name}/`);
      return entry.isFile() ? [`${prefix}${entry.name}`] : [];
    })
    .sort();

/** Finds a dependency as Node.js does. */
const locate = (root, from, name) => {
  for (let folder = from; ; folder = posix.dirname(folder)) {
    const candidate = posix.join(folder, 'node_modules', name);
    if (existsSync(join(root, candidate, 'package.json'))) return candidate;
    if (folder === '.') throw new Error(`${from} needs ${name}, which is not installed. Run: npm install --no-save`);
  }
};

/** The folders of all packages that the workspaces need. Optional ones are left out: they are specific to a platform. */
export const runtimeDependencies = (root) => {
  const folders = new Set(WORKSPACES);
  for (const folder of folders) {
    const { dependencies, peerDependencies = {}, peerDependenciesMeta = {}, optionalDependencies = {} } = readJson(join(root, folder, 'package.json'));
    const peers = Object.keys(peerDependencies).filter((name) => peerDependenciesMeta[name]?.optional !== true);
    for (const name of [...Object.keys(dependencies ?? {}), ...peers]) {
      if (!/^@(?:holdfast|types)\//.test(name) && !(name in optionalDependencies)) folders.add(locate(root, folder, name));
    }
  }
  return [...folders].slice(WORKSPACES.length);
};

/** The folders of all packages whose code is in the package: copied, or bundled into the built dashboard. */
export const packedFolders = (root) => [...WORKSPACES, posix.dirname(DASHBOARD), ...runtimeDependencies(root), ...readJson(join(root, DASHBOARD, '.packages'))];

/** An archive cannot hold the links by which workspaces find each other. Each gets a package whose modules re-export its own. */
const forwardersOf = (root, workspace) => {
  const { name, version, exports } = readJson(join(root, workspace, 'package.json'));
  const targets = Object.entries(exports).map(([subpath, conditions]) => [subpath, conditions.default]);
  const built = filesIn(join(root, workspace, 'dist')).map((file) => `./dist/${file}`);
  const isExported = (file) => targets.some(([, target]) => new RegExp(`^${target.replaceAll('.', '\\.').replace('*', '.+')}$`).test(file));
  const folder = `node_modules/${name}`;
  return [
    [`${folder}/package.json`, JSON.stringify({ name, version, type: 'module', exports: Object.fromEntries(targets) })],
    ...built.filter(isExported).map((file) => {
      const forwarder = posix.join(folder, file);
      return [forwarder, `export * from '${posix.relative(posix.dirname(forwarder), posix.join(workspace, file))}';\n`];
    }),
  ];
};

/** The built dashboard, whose own texts name the command as the package's users type it. Its scripts hold no users' data. */
const dashboardOf = (root) =>
  filesIn(join(root, DASHBOARD))
    .filter((file) => file !== '.sources' && file !== '.packages' && !file.endsWith('.js.gz'))
    .flatMap((name) => {
      const file = `${DASHBOARD}/${name}`;
      if (!name.endsWith('.js')) return [[file, readFileSync(join(root, file))]];
      const script = readFileSync(join(root, file), 'utf8').replace(/(?<![\w./\\-])\.\/holdfast(?![\w/-]|\.\w)/g, 'holdfast');
      return [
        [file, script],
        [`${file}.gz`, gzipSync(script, { level: 9 })],
      ];
    });

const commitTimeOf = (root) =>
  existsSync(join(root, '.git')) ? execFileSync('git', ['log', '-1', '--format=%cI'], { cwd: root, encoding: 'utf8' }).trim() : undefined;

/** Replaces `target`. Its package.json has the field `build`, which marks an installed package and changes with any file of it. */
export const assemblePackage = (root, target) => {
  rmSync(target, { recursive: true, force: true });
  const digest = createHash('sha256');
  const write = (file, content) => {
    mkdirSync(dirname(join(target, file)), { recursive: true });
    writeFileSync(join(target, file), content);
    digest.update(file).update(content);
  };
  const copy = (file) => write(file, readFileSync(join(root, file)));
  const copyFolder = (folder, isUsed) =>
    filesIn(join(root, folder))
      .filter(isUsed)
      .forEach((file) => copy(`${folder}/${file}`));

  for (const workspace of WORKSPACES) {
    copy(`${workspace}/package.json`);
    copyFolder(`${workspace}/dist`, (file) => isShipped(workspace, file));
    for (const [file, content] of forwardersOf(root, workspace)) write(file, content);
  }
  for (const [file, content] of dashboardOf(root)) write(file, content);
  DATA.forEach(copy);
  for (const folder of runtimeDependencies(root)) copyFolder(folder, (file) => (folder === BRIDGE ? BRIDGE_USED.test(file) : !FOREIGN_UNUSED.test(file)));

  const { name, version } = readJson(join(root, 'package.json'));
  const build = digest.copy().digest('hex').slice(0, 12);
  write('package.json', `${JSON.stringify({ name, version, type: 'module', build, committedAt: commitTimeOf(root) }, undefined, 2)}\n`);
};

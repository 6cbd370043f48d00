import type { EngineCredentials, EngineExtensions, EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { LAYOUT, pathOn } from '../layout.js';
import { isInRecovery, type Server, STARTER_SCRIPT } from '../server.js';
import { reloadAndWait } from '../settings.js';
import { extensionsNamed } from '../spec/extensions.js';
import { withSession } from '../sql.js';
import { OVERLAY, type Located } from './overlay-script.js';
import { creatableOn, refreshOverlay, versionsOn, withExtensions } from './overlay.js';
import { preloadedFor, protectSuperuser, settingsFor } from './settings.js';
import { ExtensionRefused, findBeside, obtain, packagesOn, SCRIPT_TIMEOUT_MS } from './sources.js';

const TRY_PRELOADING = readScript(import.meta.url, 'try-preloading.sh');

export const postgresqlExtensions = (server: Server): EngineExtensions => ({
  download: async (node, names) => {
    const build = await server.install(node);
    for (const extension of extensionsNamed(names)) await obtain(node, build, extension, { onlyDownload: true, isBesideRunning: true });
  },
  install: async (node, names, credentials) => {
    const [build, added] = [await server.install(node), [] as Located[]];
    for (const extension of extensionsNamed(names)) added.push(await obtain(node, build, extension, { isBesideRunning: true }));
    const creatable = [...Object.keys(await creatableOn(node.machine)), ...added.flatMap(({ extension }) => extension.creatable)];
    for (const { extension, missing = [] } of added) {
      const lacking = missing.filter((name) => !creatable.includes(name)).join(', ');
      if (lacking !== '') throw new ExtensionRefused(node.name, `${extension.name} requires ${lacking}, which its package does not bring. Add that with it.`);
    }
    await requirePreloadable(server, node, added, credentials);
    const contents = added.flatMap(({ extension: { name, isUnlisted, creatable: names } }) =>
      isUnlisted && names.join() !== name ? `${name} brings ${names.length === 0 ? 'only a library' : `the extensions ${names.join(', ')}`}.` : [],
    );
    return contents.join(' ') || undefined;
  },
  apply: (node, credentials) => apply(server, node, credentials),
  versionsOn,
  packagesOn,
});

/**
 * A server that cannot start with a library could not be told to drop it. The trial is not made in the running server, which a library can crash.
 * @param added their libraries are not yet where the node's servers look
 */
const requirePreloadable = async (server: Server, node: EngineNode, added: readonly Located[], credentials: EngineCredentials): Promise<void> => {
  const paths = new Map<string, string>();
  for (const { extension, binDirectory } of added.filter((each) => each.extension.isPreloaded)) {
    const path = await findBeside(node, binDirectory, `${extension.library}.so`);
    const advice = 'Name the extension as its library is named.';
    if (path === undefined) throw new ExtensionRefused(node.name, `the library ${extension.library}.so is missing near ${binDirectory}. ${advice}`);
    paths.set(String(extension.library), path);
  }
  if (paths.size === 0) return;
  const extended = { ...node, extensions: [...new Set([...(node.extensions ?? []), ...added.map(({ extension }) => extension.name)])].sort() };
  const libraries = [...server.flavour.preloaded, ...preloadedFor(extended)].map((library) => `"${paths.get(library) ?? library}"`).join();
  const settings = { ...server.flavour.settings, ...settingsFor(extended, credentials), shared_preload_libraries: libraries };
  const { exitCode, stderr } = await node.machine.exec({
    argv: [
      ...(['bash', '-c', TRY_PRELOADING, 'bash', await server.program(node, 'initdb'), pathOn(node, OVERLAY.config)] as const),
      ...(await withExtensions(node, await server.program(node, 'postgres'))),
      ...Object.entries(settings).flatMap(([name, value]) => ['-c', `${name}=${value}`]),
    ],
    timeoutMs: SCRIPT_TIMEOUT_MS,
  });
  if (exitCode === 0) return;
  const advice = `Check the extension's manual, or update PostgreSQL's packages on the node.`;
  throw new ExtensionRefused(node.name, `a trial server did not start with ${[...paths.keys()].join(', ')} preloaded: ${stderr.trim()} ${advice}`);
};

const apply = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<string | undefined> => {
  const { machine } = node;
  await server.writeConfiguration(node, credentials);
  await refreshOverlay(node, await server.program(node, 'postgres'));
  // The machine may restart a server of an earlier release by itself.
  await machine.writeFile(LAYOUT.starter, STARTER_SCRIPT, { mode: 0o600 });
  if (!(await server.isRunning(node))) return undefined;
  await withSession(node, credentials.superuser, async (session) => {
    if (!(await isInRecovery(session))) await protectSuperuser(session, node, credentials);
    await reloadAndWait(node, session);
  });
  if (!(await machine.fileExists(OVERLAY.needsScript)) || (await machine.fileExists(OVERLAY.started))) return undefined;
  return `${node.name} was started by an earlier release of Holdfast and needs a reboot to find extensions: ./holdfast nodes reboot ${node.name}`;
};

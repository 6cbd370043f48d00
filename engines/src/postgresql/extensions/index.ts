import type { EngineCredentials, EngineExtensions, EngineNode } from '@holdfast/domain';
import { LAYOUT } from '../layout.js';
import { isInRecovery, type Server, STARTER_SCRIPT } from '../server.js';
import { reloadAndWait } from '../settings.js';
import { extensionsNamed } from '../spec/extensions.js';
import { isConnectionProblem, quoteLiteral, withSession } from '../sql.js';
import { OVERLAY, type Located } from './overlay-script.js';
import { creatableOn, refreshOverlay, versionsOn } from './overlay.js';
import { protectSuperuser } from './settings.js';
import { ExtensionRefused, findBeside, obtain, packagesOn } from './sources.js';

/** How a library objects to being loaded late. It has been linked and has run by then. */
const WANTS_PRELOADING = /shared_preload_libraries|after startup|outside shmem_request_hook/;

export const postgresqlExtensions = (server: Server): EngineExtensions => ({
  download: async (node, names) => {
    const build = await server.install(node);
    for (const extension of extensionsNamed(names)) await obtain(node, build, extension, { onlyDownload: true, isBesideRunning: true });
  },
  install: async (node, names, credentials) => {
    const [build, added] = [await server.install(node), [] as Located[]];
    for (const extension of extensionsNamed(names)) added.push(await obtain(node, build, extension, { isBesideRunning: true }));
    const creatable = [...Object.keys(await creatableOn(node.machine)), ...added.flatMap(({ extension }) => extension.creatable)];
    for (const { extension, binDirectory, missing = [] } of added) {
      const lacking = missing.filter((name) => !creatable.includes(name)).join(', ');
      if (lacking !== '') throw new ExtensionRefused(node.name, `${extension.name} requires ${lacking}, which its package does not bring. Add that with it.`);
      if (extension.isPreloaded) await requireLoadable(node, binDirectory, `${extension.library}.so`, credentials);
    }
    const contents = added.flatMap(({ extension: { name, isUnlisted, creatable: names } }) =>
      isUnlisted && names.join() !== name ? `${name} brings ${names.length === 0 ? 'only a library' : `the extensions ${names.join(', ')}`}.` : [],
    );
    return contents.join(' ') || undefined;
  },
  apply: (node, credentials) => apply(server, node, credentials),
  versionsOn,
  packagesOn,
});

/** A server does not start if it cannot load a preloaded library. */
const requireLoadable = async (node: EngineNode, binDirectory: string, file: string, { superuser }: EngineCredentials): Promise<void> => {
  const path = await findBeside(node, binDirectory, file);
  if (path === undefined)
    throw new ExtensionRefused(node.name, `the library ${file} is missing near ${binDirectory}. Name the extension as its library is named.`);
  await withSession(node, superuser, async (session) => {
    try {
      await session.query(`load ${quoteLiteral(path)}`);
    } catch (error) {
      if (error instanceof Error && WANTS_PRELOADING.test(error.message)) return;
      if (isConnectionProblem(error) || !(error instanceof Error)) throw error;
      throw new ExtensionRefused(node.name, `its server cannot load ${file}: ${error.message}. Update PostgreSQL's packages on the node, and restart it.`);
    }
  });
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

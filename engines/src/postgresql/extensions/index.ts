import type { EngineCredentials, EngineExtensions, EngineNode } from '@holdfast/domain';
import { EngineNodeError } from '../../kit/node-errors.js';
import { LAYOUT } from '../layout.js';
import { isInRecovery, type Server, STARTER_SCRIPT } from '../server.js';
import { reloadAndWait } from '../settings.js';
import { extensionsNamed } from '../spec/extensions.js';
import { isConnectionProblem, quoteLiteral, withSession } from '../sql.js';
import { OVERLAY } from './overlay-script.js';
import { findBeside, obtain, refreshOverlay, versionsOn } from './overlay.js';
import { protectSuperuser } from './settings.js';

class ExtensionRefused extends EngineNodeError {
  override readonly name = 'ExtensionRefused';
}

export const postgresqlExtensions = (server: Server): EngineExtensions => ({
  download: async (node, names) => {
    const build = await server.install(node);
    for (const extension of extensionsNamed(names)) await obtain(node, build, extension, { onlyDownload: true });
  },
  install: async (node, names, credentials) => {
    const build = await server.install(node);
    for (const extension of extensionsNamed(names)) {
      const { binDirectory } = await obtain(node, build, extension);
      if (extension.isPreloaded) await requireLoadable(node, binDirectory, `${extension.library}.so`, credentials);
    }
  },
  apply: (node, credentials) => apply(server, node, credentials),
  versionsOn,
});

/** A server does not start if it cannot load a preloaded library. One that objects to being loaded late has been linked and has run. */
const requireLoadable = async (node: EngineNode, binDirectory: string, file: string, { superuser }: EngineCredentials): Promise<void> => {
  const path = await findBeside(node, binDirectory, file);
  if (path === undefined) throw new ExtensionRefused(node.name, `the library ${file} is missing near ${binDirectory}. Reinstall its package.`);
  await withSession(node, superuser, async (session) => {
    try {
      await session.query(`load ${quoteLiteral(path)}`);
    } catch (error) {
      if (isConnectionProblem(error) || !(error instanceof Error)) throw error;
      if (error.message.includes('shared_preload_libraries')) return;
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

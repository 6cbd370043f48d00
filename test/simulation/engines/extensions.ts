import { findExtension, type EngineExtensions } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { World } from '../world/world.js';

/** The file that lists the extensions for which a server is configured. */
export const EXTENSIONS_FILE = 'extensions.conf';

export const engineExtensions = (world: World, engine: string): EngineExtensions => {
  const preloaded = (names: readonly string[]): string => names.filter((name) => findExtension(specOf(engine), name)?.isPreloaded).join();
  return {
    async download({ machine }) {
      await world.spend(500);
      world.command(machine);
    },

    async install({ machine }, names) {
      await world.spend(500);
      for (const name of names) world.command(machine).files.set(`extension/${name}`, '1.0');
      return undefined;
    },

    async apply(node) {
      const [{ host, pendingRestart }, names] = [world.manage(node), node.extensions ?? []];
      if (preloaded(host.files.get(EXTENSIONS_FILE)?.split(',') ?? []) !== preloaded(names)) pendingRestart.add('shared_preload_libraries');
      host.files.set(EXTENSIONS_FILE, names.join());
      return undefined;
    },

    async versionsOn(machine) {
      const installed = [...world.command(machine).files].filter(([path]) => path.startsWith('extension/'));
      return Object.fromEntries(installed.map(([path, version]) => [path.slice('extension/'.length), version]));
    },

    packagesOn: async () => [],
  };
};

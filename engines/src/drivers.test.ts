import { topologyOf, type ClusterMode } from '@holdfast/domain';
import { ENGINE_DRIVERS } from './drivers.js';
import { deployableEngines } from './specs.js';

describe.each(deployableEngines().map((engine) => [engine.id, engine] as const))('the drivers of %s', (id, { capabilities, traits }) => {
  const drivers = ENGINE_DRIVERS[id] ?? [];

  it('are one for each topology that the catalogue offers', () => {
    const modes = (Object.keys(capabilities.modes) as ClusterMode[]).filter((mode) => capabilities.modes[mode] === 'works');
    const offered = new Set(modes.map((mode) => topologyOf({ engine: id, mode }).name));
    expect(drivers.map(({ topology }) => topology).sort()).toEqual([...offered].sort());
  });

  it('have the parts that operations and the watcher use', () => {
    for (const driver of drivers) {
      const parts = [
        'passwords',
        'monitor',
        ...(driver.topology === 'peers' ? [] : ['lag' as const]),
        'backups',
        ...(driver.topology === 'primary-replica' && traits?.migration.refusal === undefined ? ['migrator' as const] : []),
      ] as const;
      expect(parts.filter((part) => driver[part] === undefined)).toEqual([]);
    }
  });
});

// Scenes in which a driver reports success without doing anything, to show that the models let an invariant notice.
import { playCase, type Played } from '../case.js';
import { requireNoLostWrite } from '../checks/at-rest.js';
import { Faults } from '../faults.js';
import { Operator } from '../operator.js';
import { ENGINE_SCENES } from './scenes/index.js';

const PLANTS: Readonly<Record<string, readonly [scene: string, ...skipped: string[]]>> = {
  'group-not-restored': ['restore-in-place/group', 'backups.restore'],
  'shards-not-restored': ['clone-cluster/shards', 'backups.restore'],
  'peers-not-restored': ['undelete-cluster/peers', 'backups.restore'],
  'backup-not-purged': ['delete-backup/replicas', 'repository.purge'],
  'replica-not-forgotten': ['remove-node/shards', 'server.forgetNode'],
  'peer-not-decommissioned': ['remove-node/peers', 'server.decommission'],
  'source-not-fenced': ['cut-over-migration/replicas-offline', 'migrator.fence', 'migrator.compare'],
  'slot-not-dropped': ['finish-migration/replicas', 'migrator.cleanUp'],
  'old-version-not-fenced': ['upgrade-cluster/replicas', 'upgrader.handOver'],
};

const ANSWERS: Readonly<Record<string, unknown>> = { 'migrator.compare': { tables: 0, rows: 0, differences: [], skipped: [] } };

export async function* plantedInEngines(): AsyncGenerator<Played> {
  for (const [name, [scene, ...skipped]] of Object.entries(PLANTS)) {
    const { operation, cluster = {}, prepare } = ENGINE_SCENES.find((each) => `${each.operation}/${each.variant}` === scene)!;
    yield await playCase(name, name, async (simulation) => {
      await simulation.deploy(cluster);
      await simulation.pass(3_000);
      const fields = await prepare?.(simulation);
      simulation.ports.interceptors.add((call, proceed) => (skipped.includes(call.name) ? Promise.resolve(ANSWERS[call.name]) : proceed()));
      await simulation.run(operation, fields);
      const ending = await new Operator(simulation, new Faults(simulation, simulation.random)).settle();
      requireNoLostWrite(simulation);
      return ending;
    });
  }
}

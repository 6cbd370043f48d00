import { writerOf } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { Fields, Move } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { backupsOf } from '../backups/state.js';
import { SOURCE_LOGIN } from '../transfer/source.js';
import { afterBackup } from './backups.js';
import { addRepository, nextVersion } from './building.js';
import { CAPTURE, CRON, READER, REPORTS } from './catalogue.js';
import { lostRows } from './rows.js';
import { PARAMETERS } from './topologies.js';

type Choose = NonNullable<Move['fields']>;

/** Each is refused unless an earlier one has prepared it, so they are drawn more often. */
const SEQUELS = [
  ...['start-migration', 'compare-migration', 'cut-over-migration', 'roll-back-migration', 'roll-back-upgrade', 'revert-restore'],
  ...['end-backup-inspection', 'undelete-cluster', 'validate-migration'],
];
const ENDINGS = ['finish-migration', 'cancel-migration', 'finish-upgrade', 'accept-restore', 'disable-cdc'];
/** Copies keep running, and cost time. */
const CLUSTERS_MAX = 3;

const anyBackup = (simulation: Simulation): Fields | undefined => {
  const { backups } = backupsOf(simulation);
  return backups.length === 0 ? undefined : { backup: simulation.random.pick(backups).id };
};
const anyPoint = (simulation: Simulation): Fields | undefined => simulation.random.pick([anyBackup, afterBackup])(simulation);
const asCopy = ({ clusters }: Simulation, fields: Fields = {}): Fields | undefined =>
  clusters.size < CLUSTERS_MAX ? { name: `copy-${clusters.size}`, ...fields } : undefined;

const withRepository =
  (choose: Choose): Choose =>
  async (simulation) => {
    if (simulation.cluster().status !== 'running') return undefined;
    if (backupsOf(simulation).repositories.length === 0) await addRepository(simulation, simulation.random.chance(0.5));
    return choose(simulation);
  };

const upgrade: Choose = (simulation) => ({ ...nextVersion(simulation), ...simulation.random.pick([{}, {}, { offline: true }]) });

/** Only for engines whose fence is replicated, as the model's is. */
const newMigration: Choose = async (simulation) => {
  const cluster = simulation.cluster();
  const isFree = cluster.status === 'running' && writerOf(cluster) === undefined && cluster.aside === undefined && simulation.open.size === 0;
  if (!isFree || !traitsOf(cluster.engine).migration.isFenceReplicated) return undefined;
  await simulation.engineChecks.application.moveToSource(cluster);
  return { ...SOURCE_LOGIN, method: simulation.random.pick(['live', 'live', 'offline']) };
};

export const ENGINE_MOVES: readonly Move[] = [
  ...[...SEQUELS, ...SEQUELS, ...SEQUELS, ...ENDINGS].map((operation) => ({ operation })),
  ...['create-database', 'drop-database'].map((operation) => ({ operation, fields: () => REPORTS })),
  ...['create-user', 'drop-user', 'reset-user-password'].map((operation) => ({ operation, fields: () => READER })),
  { operation: 'enable-cdc', fields: ({ random }) => random.pick([{}, CAPTURE]) },
  { operation: 'drop-cdc-slot', fields: () => ({ slot: 'feed' }) },
  { operation: 'add-extensions', fields: () => CRON },
  { operation: 'back-up-cluster', fields: withRepository(({ random }) => random.pick([{}, { incremental: true }])) },
  { operation: 'verify-backup', fields: anyBackup },
  { operation: 'drill-restore', fields: anyBackup },
  { operation: 'delete-backup', fields: anyBackup },
  { operation: 'rotate-backup-key' },
  { operation: 'inspect-backup', fields: afterBackup },
  { operation: 'compare-rows', fields: lostRows },
  ...['restore-rows', 'undo-row-restore', 'discard-rows'].map((operation) => ({ operation })),
  { operation: 'restore-in-place', fields: anyPoint },
  { operation: 'restore-backup', fields: (simulation) => asCopy(simulation, anyPoint(simulation)) },
  { operation: 'clone-cluster', fields: withRepository(asCopy) },
  { operation: 'delete-cluster', fields: withRepository(({ random }) => (random.chance(0.3) ? {} : undefined)) },
  { operation: 'upgrade-cluster', fields: upgrade },
  { operation: 'rehearse-upgrade', fields: upgrade },
  { operation: 'configure-migration', fields: newMigration },
  { operation: 'configure-cluster', fields: (simulation) => ({ set: PARAMETERS[simulation.cluster().engine] }) },
  { operation: 'retune-cluster', fields: () => ({ restart: true }) },
  { operation: 'add-node', fields: ({ random }) => random.pick([{ newShard: true }, { shard: 1 }]) },
  { operation: 'remove-node', fields: (simulation) => ({ node: simulation.cluster().nodes[0]?.name ?? '', wholeShard: true }) },
];

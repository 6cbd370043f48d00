import { BACKUPS_FOLD, backupsStream, NO_BACKUPS, type ClusterBackups } from '@holdfast/domain';
import type { Simulation } from '../../simulation.js';

/** The backups of a cluster as its events have them now. */
export const backupsOf = (simulation: Simulation, clusterId = simulation.cluster().id): ClusterBackups =>
  simulation.store.stateOf(backupsStream(clusterId), BACKUPS_FOLD)?.state ?? NO_BACKUPS;

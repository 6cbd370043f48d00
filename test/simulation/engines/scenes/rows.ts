import { primaryOf, type ExistingCluster } from '@holdfast/domain';
import type { Fields, Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { backupsOf } from '../backups/state.js';
import { RESTORED, STAGED } from '../rows.js';
import { afterBackup, ARCHIVED } from './backups.js';
import { run, scenes } from './building.js';

export const lostRows = (simulation: Simulation): Fields => ({ tables: ['orders'], ...afterBackup(simulation) });

export const inPeriod = (simulation: Simulation): Fields => {
  const fields = lostRows(simulation);
  return { ...fields, until: new Date(Date.parse(String(fields['at'])) + 1_000).toISOString() };
};

const COMPARED = [...ARCHIVED, run('compare-rows', lostRows)];

/** The events and the primary's data agree. */
const is =
  (state: string | undefined, staged: number, restored: number) =>
  (cluster: ExistingCluster, simulation: Simulation): boolean => {
    const data = simulation.world.hosts.get(primaryOf(cluster)?.id ?? '')?.server?.data;
    return (
      backupsOf(simulation).rows?.state === state && (data === undefined || (data.keys(STAGED).length === staged && data.keys(RESTORED).length === restored))
    );
  };

export const ROW_SCENES: readonly Scene[] = [
  ...scenes('compare-rows', ['replicas'], { after: ARCHIVED, fields: lostRows, isDone: is('compared', 1, 0) }),
  ...scenes('compare-rows', ['replicas'], { suffix: 'again', after: COMPARED, fields: inPeriod, isDone: is('compared', 1, 0) }),
  ...scenes('restore-rows', ['replicas'], { after: COMPARED, isDone: is('restored', 1, 1) }),
  ...scenes('undo-row-restore', ['replicas'], { after: [...COMPARED, run('restore-rows')], isDone: is('undone', 1, 0) }),
  ...scenes('discard-rows', ['replicas'], { after: [...COMPARED, run('restore-rows')], isDone: is(undefined, 0, 1) }),
];

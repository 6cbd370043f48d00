// Migrations and major upgrades.
import type { ExistingCluster } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { Fields, Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { SOURCE_LOGIN } from '../transfer/source.js';
import { BACKED_UP, FLOATING, nextVersion, run, scenes, type Preparation } from './building.js';

const onSource: Preparation = (simulation) => simulation.engineChecks.application.moveToSource(simulation.cluster());
const validated = (method: string): Preparation[] => [onSource, run('configure-migration', { ...SOURCE_LOGIN, method }), run('validate-migration')];
const STARTED = [...validated('live'), run('start-migration')];
const COMPARED = [...STARTED, run('compare-migration')];
const CUT_OVER = [...COMPARED, run('cut-over-migration')];
/** Not the final phase: the operator ends a migration in order to replace a node. */
const hasRecorded = (event: string) => (_: unknown, simulation: Simulation) => simulation.store.all.some(({ type }) => type === event);
const isIn = (phase: string) => (cluster: ExistingCluster) => cluster.migration?.phase === phase;

const UPGRADED = [run('upgrade-cluster', nextVersion)];
const toNext = (fields: Fields) => (simulation: Simulation) => ({ ...nextVersion(simulation), ...fields });
const isNewest = ({ engine, version }: ExistingCluster): boolean => version === specOf(engine).versions[0];

export const TRANSFER_SCENES: readonly Scene[] = [
  ...scenes('configure-migration', ['replicas'], { after: [onSource], fields: SOURCE_LOGIN, isDone: isIn('configured') }),
  ...scenes('validate-migration', ['replicas'], { after: [onSource, run('configure-migration', SOURCE_LOGIN)] }),
  ...scenes('start-migration', ['replicas'], { after: validated('live'), fields: { forward: true }, isDone: hasRecorded('MigrationReady') }),
  ...scenes('start-migration', ['replicas'], { suffix: 'fast', after: validated('fast'), isDone: hasRecorded('MigrationReady') }),
  ...scenes('compare-migration', ['replicas'], { after: STARTED }),
  ...scenes('cut-over-migration', ['replicas'], { after: COMPARED, isDone: hasRecorded('MigrationCutOver') }),
  ...scenes('cut-over-migration', ['replicas'], {
    suffix: 'offline',
    after: [...validated('offline'), run('start-migration')],
    isDone: hasRecorded('MigrationCutOver'),
  }),
  ...scenes('roll-back-migration', ['replicas'], { after: CUT_OVER, isDone: hasRecorded('MigrationRolledBack') }),
  ...scenes('finish-migration', ['replicas'], { after: CUT_OVER, isDone: isIn('finished') }),
  ...scenes('cancel-migration', ['replicas'], { after: STARTED, isDone: isIn('cancelled') }),

  ...scenes('upgrade-cluster', ['replicas'], { fields: nextVersion, isDone: isNewest }),
  ...scenes('upgrade-cluster', ['replicas'], { suffix: 'floating', cluster: FLOATING, fields: toNext({ oneWay: true }), isDone: isNewest }),
  ...scenes('upgrade-cluster', ['replicas', 'group'], { suffix: 'offline', after: BACKED_UP, fields: toNext({ offline: true }), isDone: isNewest }),
  ...scenes('upgrade-cluster', ['group', 'shards'], { after: BACKED_UP, fields: toNext({ allowDowntime: true }), isDone: isNewest }),
  ...scenes('roll-back-upgrade', ['replicas'], { after: UPGRADED, isDone: (cluster) => !isNewest(cluster) }),
  ...scenes('finish-upgrade', ['replicas'], { after: UPGRADED, isDone: ({ aside }) => aside === undefined }),
  ...scenes('rehearse-upgrade', ['replicas', 'group', 'shards'], { after: BACKED_UP, fields: nextVersion }),
  ...scenes('rehearse-upgrade', ['replicas'], { suffix: 'offline', after: BACKED_UP, fields: toNext({ offline: true }) }),
];

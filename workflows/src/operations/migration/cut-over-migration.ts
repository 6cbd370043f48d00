import { servingPrimaryOf, type ClusterShape, type Refusal, type Warning } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { operation, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { ALLOW_DIFFERENCES, eraseCopy, HOLD_WRITES, migrationOf, SOURCE_IS_GONE, sourceOf, switchLive, switchWrites, unlessEqual, unlessIn } from '../shared/copies/migration-steps.js';

/**
 * Moves the writes from the source to the cluster. Whatever fails before `switch` lets the source take writes again, and nothing is lost. The source replicates from
 * the cluster before the cluster takes its first write, so roll-back-migration loses nothing either. If Holdfast cannot undo the fence, see docs/how-to/migrate-a-database.md.
 */
export const cutOverMigration = operation({
  name: 'cut-over-migration',
  summary: 'Switches writes from the source to the cluster, and starts reverse replication to the source.',
  route: 'POST /v1/clusters/{cluster}/migrations/current/cut-over',
  permission: 'migration.cut-over',
  command: 'migrations cut-over <cluster>',
  examples: ['shop --plan-only', 'shop --confirm shop --wait', 'shop --one-way --confirm shop'],
  confirm: true,
  duringMigration: 'always',
  input: {
    oneWay: { type: 'flag', description: 'Skip reverse replication. You cannot roll back afterwards.' },
    allowDifferences: ALLOW_DIFFERENCES,
    accept: { type: 'texts', option: '--accept <check>', description: 'The name of a check to accept although it has become worse since the start, or `old-comparison`.' },
    sourceIsGone: SOURCE_IS_GONE,
  },
  refuse: ({ cluster, input }) => {
    if (cluster.migration?.isLeftClosed === true) return undefined;
    const refusal = unlessIn(cluster, 'replicating', 'waiting');
    if (refusal !== undefined) return refusal;
    if (isOffline(cluster)) return input.sourceIsGone && conflict('nothing-copied', `${cluster.name} has no copy of the source: an offline migration copies during its cut-over.`);
    if (input.sourceIsGone) return undefined;
    return (input.oneWay ? undefined : whyNoWayBack(cluster)) ?? unlessEqual(cluster, input);
  },
  runbook: (given) => {
    const { cluster, input } = given;
    if (migrationOf(cluster).isLeftClosed === true) {
      switchWrites(given, 'target');
      const dataAtRisk = 'Nothing: the cut-over is already recorded, and the cluster is only opened.';
      return { nodesTouched: [servingPrimaryOf(cluster)], dataAtRisk, undo: 'As for the first cut-over.' };
    }
    const summary = isOffline(cluster) ? offline(given, input.accept ?? []) : input.sourceIsGone ? withoutSource(given) : live(given, input.oneWay !== true, input.accept ?? []);
    const reconnect = migrationOf(cluster).forwardsTo === undefined ? `The source refuses writes afterwards: its clients get errors until you point them to ${cluster.name}.` : 'Open connections are closed, and clients reconnect to the same address.';
    return { nodesTouched: [servingPrimaryOf(cluster)], whenLate: 'undo', ...summary, warnings: [...summary.warnings, ...(input.sourceIsGone ? [] : [reconnect])] };
  },
});

/** With either trait the source connects to the primary's public address. */
const whyNoWayBack = (cluster: ClusterShape): Refusal | undefined => {
  const { wayBackTrustsSource, hasRelay } = traitsOf(cluster.engine).migration;
  if (cluster.private !== true || !(wayBackTrustsSource || hasRelay === true)) return undefined;
  return conflict('cluster-is-private', `${cluster.name} is private, so the source cannot replicate from it. Add --one-way, after which you cannot roll back.`);
};

const isOffline = (cluster: ClusterShape): boolean => migrationOf(cluster).phase === 'waiting';

type Summary = Pick<RunbookSummary, 'dataAtRisk' | 'undo' | 'writePauseMs'> & { readonly warnings: readonly Warning[] };
const NO_WAY_BACK = 'None: writes to the cluster are not replicated to the source.';

const live = (given: RunbookGiven, hasWayBack: boolean, accept: readonly string[]): Summary => {
  const { name, engine } = given.cluster;
  const { comparison } = migrationOf(given.cluster);
  switchLive(given, 'source', { reverse: hasWayBack, accept }, (position) => ({ type: 'MigrationCutOver', position, hasWayBack }));
  return {
    writePauseMs: 1_000,
    dataAtRisk: comparison?.differingTables === 0 ? `Nothing that is migrated: the rows were equal at ${comparison.at}.` : 'Whatever differs between the source and the cluster.',
    warnings: [
      ...(comparison?.skipped ?? []).map((skipped) => ({ danger: `Not compared: ${skipped}` })),
      ...(hasWayBack && traitsOf(engine).migration.wayBackTrustsSource
        ? [{ danger: `Until the migration ends, the source's administrators can copy all of ${name} and pose as its replica. If you do not trust them, use --one-way.` }]
        : []),
    ],
    undo: hasWayBack ? `./holdfast migrations roll-back ${name}, until the migration is finished or ${name} fails over.` : NO_WAY_BACK,
  };
};

const withoutSource = (given: RunbookGiven): Summary => {
  switchWrites(given, 'target', () => ({ type: 'MigrationCutOver', hasWayBack: false }));
  return { dataAtRisk: 'All changes that the cluster has not applied yet. If replication had stopped, that is every write since then.', warnings: [{ danger: 'The source is not fenced. If it is alive or comes back, both sides accept writes.' }], undo: NO_WAY_BACK };
};

const offline = (given: RunbookGiven, accept: readonly string[]): Summary => {
  const { cluster, step } = given;
  const { accepted = [], validation } = migrationOf(cluster);
  const [source, nodes] = [sourceOf(cluster), [servingPrimaryOf(cluster)]];
  step('check', { title: `Check ${source} again, and that ${cluster.name} is still empty.`, nodes, deadline: '5m', do: ({ migration }) => migration.validateMigration([...accepted, ...accept]), noUndo: ONLY_READS });
  // Listed before the fence, so that an undo lets clients write again before it removes the copy, which takes time.
  step('clear-target', { title: `Clean up any earlier attempt on ${cluster.name}.`, nodes, deadline: '5m', do: ({ migration }) => migration.cleanUpSide('target'), undo: eraseCopy(cluster) });
  step('hold-writes', HOLD_WRITES);
  step('fence-source', {
    title: `Block writes on ${source}.`,
    nodes,
    deadline: '2m',
    writes: 'none',
    do: ({ migration }) => migration.fenceSource(),
    undo: { title: `Allow writes on ${source} again.`, do: ({ migration }) => migration.openSide('source') },
  });
  step('copy', { title: `Copy ${source}.`, nodes, deadline: '168h', writes: 'none', do: ({ migration }) => migration.copyFromSource(), noUndo: 'The undo of clear-target removes the copy.' });
  step('compare', { title: 'Compare all rows.', nodes, deadline: '168h', writes: 'none', do: ({ migration }) => migration.compareWithSource(), noUndo: ONLY_READS });
  switchWrites(given, 'target', () => ({ type: 'MigrationCutOver', hasWayBack: false }));
  return {
    writePauseMs: validation?.copyMs ?? 0,
    dataAtRisk: 'Nothing that is migrated: the rows are compared before the switch.',
    warnings: ['Writes are blocked until everything is copied and compared. The pause is an estimate; cancelling ends it.'],
    undo: NO_WAY_BACK,
  };
};

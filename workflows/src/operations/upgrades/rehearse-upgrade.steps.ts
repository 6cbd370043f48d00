// The steps of a rehearsal. It runs those of the upgrade, without what they do for clients and backups. All can be cancelled.
import { exchangeNodes, type ClusterNode, type ClusterShape, type DeployClusterInput, type Rehearsal, type RestoreSource } from '@holdfast/domain';
import type { ForwardStep, RunbookGiven, StepResult } from '../../lib/operation.js';
import { GOES_WITH_THE_MACHINE, newNodes } from '../shared/common-steps.js';
import { BRIEF, LONG } from '../shared/copies/rehearsal-copy.js';
import type { NamedSteps } from '../shared/copies/switch-to-copy.js';
import { swapNodes, type SwapStep } from '../shared/copies/upgrade-switch.js';
import { checkData, type CheckStep } from './upgrade-cluster.in-place.js';
import { buildCopy, type CopyStep } from './upgrade-cluster.live.js';
import { upgradeTogether, type ConversionStep } from './upgrade-cluster.offline.js';

export type RehearsalInput = DeployClusterInput & { readonly source: RestoreSource & { readonly rehearsal: Rehearsal } };
type Given = RunbookGiven<RehearsalInput>;

type Difference = 'omitted' | ({ readonly name?: string } & Partial<Pick<ForwardStep<unknown>, 'title' | 'deadline' | 'do'>>);

/** Lists steps of the upgrade for the copy, where nothing needs an undo. A step that the upgrade gains does not compile until it has a row. */
const rehearsing = <Name extends string>(given: Given, differences: Record<Name, Difference>): NamedSteps<Name> => {
  const step = <R>(name: Name, { title, deadline, do: work }: ForwardStep<R>): StepResult<R> => {
    const difference: Difference = differences[name];
    if (difference === 'omitted') return { result: undefined as R, hasEnded: true };
    return given.step(difference.name ?? name, { title, deadline, do: work, ...difference, noUndo: GOES_WITH_THE_MACHINE }) as StepResult<R>;
  };
  return { step, forwardStep: step };
};

/** Before the machines are made, so that the report also shows a failure to make them. */
export const beginReport = ({ input: { source }, step }: Given): void => {
  step('read-statements', {
    title: `Begin the report, and read the most expensive statements of ${source.rehearsal.name}.`,
    deadline: '5m',
    do: ({ rehearsal }) => rehearsal.beginRehearsal(source.clusterId),
    noUndo: 'The report says how the rehearsal ended.',
  });
};

const compareStatements = ({ input: { source }, step }: Given): void => {
  const title = `Plan the statements in version ${source.rehearsal.version}, and compare.`;
  step('compare-statements', { ...BRIEF, title, do: ({ rehearsal }) => rehearsal.compareStatements(source.clusterId) });
};

/** Returns the nodes that it adds. */
export const rehearseLive = (given: Given, old: readonly ClusterNode[]): ClusterNode[] => {
  const { input, step, forwardStep } = given;
  const { version, hasWayBack } = input.source.rehearsal;
  // As `running`, so that the undo of the new nodes does not discard the copy before its other machines are destroyed.
  const cluster = { ...given.cluster, status: 'running', nodes: old, nodesEverReserved: given.cluster.nodesEverReserved + old.length } as const;
  const fresh = newNodes({ ...cluster, version }, [{ role: 'primary' }], cluster.plan);
  const both = { ...cluster, aside: { nodes: fresh, mode: cluster.mode, version } };
  // The same checks, but their findings go into the report.
  const copying = rehearsing<CopyStep>(given, {
    check: { ...BRIEF, do: ({ rehearsal }) => rehearsal.checkRehearsal(version) },
    begin: {
      ...BRIEF,
      title: 'Record the upgrade of the copy.',
      do: ({ record }) => record({ type: 'UpgradeStarted', id: cluster.id.slice(-12), from: cluster.version, to: version }),
    },
    'check-new-nodes': { ...BRIEF, title: 'Check that the new node has all that the data needs.', do: ({ rehearsal }) => rehearsal.checkRehearsal() },
    copy: { title: 'Copy all data and users, and gather statistics.' },
    compare: {},
  });
  buildCopy(copying, { cluster: both, input: { version }, step: (name, listed) => step(`new-${name}`, listed), forwardStep }, fresh);
  const swap = (name: string, serving: ClusterShape, era: number): void => {
    const to = exchangeNodes(serving).version;
    const swapping = rehearsing<SwapStep>(given, {
      'prepare-switch': { name: `prepare-${name}`, title: `Prepare the ${name}.` },
      'hold-writes': 'omitted',
      'hand-over': { ...BRIEF, name, title: `Hand the writes over to version ${to}.` },
      switch: { name: `open-after-${name}`, title: `Open version ${to} for writes.`, deadline: '5m' },
    });
    swapNodes(swapping, serving, hasWayBack, era, true);
  };
  swap('switch', both, 1);
  compareStatements(given);
  if (hasWayBack) swap('roll-back', exchangeNodes(both), 2);
  return fresh;
};

/** All nodes change at once, also where the real upgrade is rolling. It adds no nodes. */
export const rehearseInPlace = (given: Given, nodes: readonly ClusterNode[]): ClusterNode[] => {
  const { cluster, input, step } = given;
  const { version, method } = input.source.rehearsal;
  const versions = { from: cluster.version, to: version };
  const steps = rehearsing<CheckStep | ConversionStep>(given, {
    'fetch-version': { title: `Fetch ${cluster.engine} ${version}.` },
    'check-data': LONG,
    'clean-up': 'omitted',
    'convert-data': { title: 'Convert the data.' },
    'start-new-version': { title: `Start version ${version}, and update its system tables and statistics.` },
  });
  const copy = { ...steps, cluster: { ...cluster, nodes }, input: { version, checkOnly: true } } as const;
  checkData(copy, versions);
  step('stop-nodes', {
    ...LONG,
    title: 'Stop the copy.',
    do: async ({ engine }) => {
      for (const { id } of nodes) await engine.stopNode(id);
    },
  });
  upgradeTogether(copy, versions);
  compareStatements(given);
  if (method === 'offline') {
    step('publish-pause', {
      title: 'Keep the time from the stop to the start as the estimate for the offline upgrade.',
      deadline: '5m',
      do: ({ rehearsal }) => rehearsal.publishRehearsedPause(input.source.clusterId, version, ['stop-nodes', 'convert-data', 'start-new-version']),
      noUndo: 'The measurement stays true.',
    });
  }
  return [];
};

// What peers do between the making of new passwords and the refusal of the former ones. See `PeerPasswords`.
import type { ClusterShape, Refusal } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookGiven, RunbookSummary } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { rulesOf } from '../shared/peers-rules.js';
import { checkNodes, refuseRolling, rollNodes, type Rolled } from '../shared/rolling/rolling-change.js';

type Given = RunbookGiven<{ readonly finish?: true; readonly allowDowntime?: true }>;

const roundsOf = ({ engine, nodes }: ClusterShape): number[] => {
  const rounds = Array.from({ length: traitsOf(engine).peers?.passwordRestarts ?? 0 }, (_, at) => at + 1);
  return nodes.length === 1 ? rounds.slice(-1) : rounds;
};

/** Undefined for other topologies. */
export const whyPasswordsStay = (cluster: ClusterShape): Refusal | undefined => {
  const why = rulesOf(cluster)?.whyPasswordsStay;
  if (why === undefined) return undefined;
  const way = `A copy has its own: ./holdfast clusters clone ${cluster.name} --name NEW`;
  return conflict('passwords-not-replaceable', `Holdfast cannot replace its own passwords in ${cluster.name}. ${why} ${way}`);
};

/** The watcher leaves such a rotation for a person to finish. */
export const restartsForPasswords = (cluster: ClusterShape): boolean => roundsOf(cluster).length > 0;

export const whyNoRestarts = ({ cluster, input }: Pick<Given, 'cluster' | 'input'>): Refusal | undefined =>
  restartsForPasswords(cluster) ? refuseRolling({ cluster, input }, { stops: 'server' }) : undefined;

/** @param noUndo why the passwords stay when the operation fails */
export const switchPeers = (given: Given, noUndo: string): Pick<RunbookSummary, 'warnings' | 'writePauseMs'> & { readonly dataAtRisk?: string } => {
  const { cluster, step } = given;
  step('use-passwords', {
    title: 'Switch to the new passwords, where running servers can.',
    nodes: cluster.nodes,
    deadline: '15m',
    do: ({ peers }) => peers.usePeerPasswords(),
    noUndo,
  });
  const rounds = roundsOf(cluster).map((round, at, { length }) => restartAll(given, round, length === 1 ? undefined : at + 1));
  const [[first], own] = [rounds, [rulesOf(cluster)?.warnings?.passwords ?? []].flat()];
  if (first === undefined) {
    checkNodes(given);
    return { warnings: own };
  }
  const times = rounds.length === 1 ? 'once' : `${rounds.length} times`;
  return {
    dataAtRisk: first.dataAtRisk,
    writePauseMs: rounds.length * first.writePauseMs,
    warnings: [`Some of these secrets change only when a server starts. Servers are restarted ${times}, never two at a time.`, ...own, ...first.warnings],
  };
};

/** A round is no point of no return, since a failure in the next one must still start its node again. */
const restartAll = ({ cluster, input, step }: Given, round: number, shown: number | undefined): Rolled => {
  const inRound: Given['step'] = (name, listed) =>
    shown === undefined ? step(name, listed) : step(`round-${shown}-${name}`, { ...listed, title: `Round ${shown}: ${listed.title}` });
  const forwardStep: Given['forwardStep'] = (name, { skippable: _, givesUp: __, ...listed }) => inRound(name, { ...listed, noUndo: ONLY_READS });
  return rollNodes(
    { cluster, input, step: inRound, forwardStep },
    {
      verb: 'configure',
      stops: 'server',
      isNeeded: ({ peers }, { id }) => peers.needsPasswordRound(id, round),
      whileStopped: ({ peers }, { id }) => peers.enterPasswordRound(id, round),
    },
  );
};

import type { AuthorityStage, ClusterShape, NodeReading, Refusal } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookSummary } from '../../lib/operation.js';
import { refuseRolling, type RollingChange } from '../shared/rolling/rolling-change.js';
import { turnsOf } from '../shared/rolling/rolling-order.js';
import { summaryOf } from '../shared/rolling/rolling-summary.js';
import type { Given, Roll } from '../shared/rolling/rolling-work.js';
import { turnSteps } from '../shared/rolling/turn-steps.js';

const STAGES: readonly AuthorityStage[] = ['trusted', 'signing', 'sole'];
const RESTART = { verb: 'certify', stops: 'server' } as const;

export const restartsForAuthority = ({ engine }: ClusterShape): boolean => traitsOf(engine).peers?.authorityRestarts === true;

export const refuseRestarts = (given: Pick<Given, 'cluster' | 'input'>): Refusal | undefined =>
  restartsForAuthority(given.cluster) ? refuseRolling(given, RESTART) : undefined;

export const whyRestarts = (cluster: ClusterShape): string =>
  cluster.nodes.length === 1
    ? 'The server reads its CAs only when it starts, so retiring the former CA restarts it once.'
    : 'Servers read their CAs only when they start, so retiring the former CA restarts them one at a time, in three rounds: ' +
      'to trust both CAs, to show certificates of the next one, and to refuse the former one.';

export const whoIsDown = ({ nodes }: ClusterShape, seen: readonly NodeReading[]): string | undefined => {
  const down = nodes.find(({ id }) => seen.some(({ nodeId, condition }) => nodeId === id && (condition === 'unreachable' || condition === 'not-serving')));
  return down && `${down.name} is down, and would keep the former CA. Repair or replace it first.`;
};

/** Lists a round of restarts for each stage. A single server has no other to agree with, so it passes all stages in one stop. */
export const restartInRounds = (given: Given, reference: string): Pick<RunbookSummary, 'writePauseMs' | 'dataAtRisk' | 'warnings'> => {
  const { cluster, input, step, forwardStep } = given;
  const rounds = cluster.nodes.length === 1 ? [STAGES] : STAGES.map((stage) => [stage]);
  const rolls = rounds.map((stages, at): Roll => {
    const whileStopped: RollingChange['whileStopped'] = async ({ engine }, { id }) => {
      for (const stage of stages) {
        await engine.stageAuthority(reference, stage);
        await engine.certifyAll([id]);
      }
    };
    const inRound: Given['step'] = (name, listed) => step(`round-${at + 1}-${name}`, { ...listed, title: `Round ${at + 1}: ${listed.title}` });
    return { cluster, input, forwardStep, step: rounds.length === 1 ? step : inRound, change: { ...RESTART, whileStopped }, turns: turnsOf(given, RESTART) };
  });
  for (const roll of rolls) turnSteps(roll);
  const { writePauseMs, dataAtRisk, warnings } = summaryOf(rolls[0] as Roll, undefined);
  return { writePauseMs: writePauseMs * rolls.length, dataAtRisk, warnings: [whyRestarts(cluster), ...warnings] };
};

import { drillBasis, DRILL_OPERATIONS, mayBePromoted, replicasOf, servingPrimaryOf, type ClusterNode, type ClusterShape, type Refusal } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { operation, type ForwardStep, type RunbookGiven, type StepResult } from '../../lib/operation.js';
import { conflict, namesOf } from '../../lib/plan-operation.js';
import { slotWarnings, whySlotsForbid } from '../../lib/slot-warnings.js';
import { listFailover } from '../failover/fail-over-cluster.js';
import { fencePrimary, refuseInspected } from '../nodes/promote-node.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { beginDrill, candidateOf, endDrill, onlyIfHealthy, refuseProbed } from '../shared/drill-steps.js';
import { isHolder, MOVE_PAUSE_MS } from '../shared/endpoint-steps.js';

/** The estimate before the first drill: what stopping the server and choosing a successor add to a switchover. */
const BEYOND_SWITCHOVER_MS = 4_000;

/**
 * Runs the steps of a real failover. A crash could lose writes, so the primary is first fenced as in a switchover, and no replica is promoted unless it
 * has reached the primary's last position. Until the promotion, a failure or timeout undoes everything, and the old primary serves again.
 */
export const drillFailover = operation({
  name: DRILL_OPERATIONS.failover,
  summary: 'Stops the primary and fails over while a probe writes, and records for how long writes were unavailable. No acknowledged write is lost.',
  route: 'POST /v1/clusters/{cluster}/drills/failover',
  permission: 'drill.failover',
  command: 'drills failover <cluster>',
  examples: ['shop --plan-only', 'shop --wait', 'shop --in-window'],
  confirm: false,
  duringMigration: 'never',
  input: {},
  withReadings: onlyIfHealthy,
  refuse: ({ cluster }) =>
    refuseProbed(cluster, 'failover') ?? refuseSoleCopy(cluster) ?? refuseDrained(cluster) ?? eligibleOf(cluster).map(refuseInspected).find(Boolean),
  whyNotNow: ({ cluster }, seen) =>
    eligibleOf(cluster)
      .map(({ id }) => whySlotsForbid({ cluster, input: { nodeId: id } }, seen))
      .find(Boolean),
  runbook: (given) => {
    const { cluster } = given;
    const old = servingPrimaryOf(cluster);
    const probe = beginDrill(given);
    const fenced = stopWrites(given, old);
    const promoted = listFailover({ cluster, input: {}, ...asPause(given) }, (found) =>
      given.step('confirm-successor', {
        title: `Check that it has everything that ${old.name} wrote.`,
        nodes: eligibleOf(cluster),
        deadline: '30s',
        writes: 'paused',
        isChained: true,
        do: ({ engine }) => engine.waitForLogPosition(found.result.successorId, fenced.result.logPosition),
        noUndo: ONLY_READS,
      }),
    );
    rejoin(given, old, promoted);
    endDrill(given, 'failover', probe);
    return {
      nodesTouched: cluster.nodes,
      whenLate: 'undo',
      writePauseMs: pauseOf(cluster, old),
      dataAtRisk: `No acknowledged write: a replica takes over only once it has everything that ${old.name} wrote.`,
      warnings: [
        `The server of ${old.name} is stopped. Its connections are closed; clients reconnect through the read-write address.`,
        ...slotWarnings(cluster, true),
        ...drillBasis(cluster, 'failover'),
      ],
      undo: `Promote ${old.name} again.`,
    };
  },
});

/** A probe that bypassed the endpoint has not seen the address move. */
const pauseOf = (cluster: ClusterShape, old: ClusterNode): number => {
  const measured = cluster.drills?.failover;
  if (measured === undefined) return traitsOf(cluster.engine).switchoverPauseMs + BEYOND_SWITCHOVER_MS;
  return measured.durationMs + (measured.isDirect && isHolder(cluster, old) ? MOVE_PAUSE_MS : 0);
};

/** The failover chooses among these. */
const eligibleOf = (cluster: ClusterShape): ClusterNode[] => replicasOf(cluster).filter(mayBePromoted);

/** A failover may promote a drained node, whose machine may be about to go down. */
const refuseDrained = (cluster: ClusterShape): Refusal | undefined => {
  const node = eligibleOf(cluster).find(({ drained }) => drained === true);
  return node && conflict('node-drained', `${node.name} is drained, and a failover could promote it. First run ./holdfast nodes undrain ${node.name}`);
};

/** After a failover, a successor without a replica commits alone, which a synchronous cluster has promised not to do. */
const refuseSoleCopy = (cluster: ClusterShape): Refusal | undefined => {
  if (cluster.replication !== 'sync' || replicasOf(cluster).length > 1) return undefined;
  const why = `After a failover of ${cluster.name}, commits would be on one server only until the former primary is back.`;
  return conflict('data-at-risk', `${why} Add a third node, or run ./holdfast drills switchover ${cluster.name}`);
};

const stopWrites = (given: RunbookGiven, old: ClusterNode): StepResult<{ readonly logPosition: string }> => {
  const { cluster, step } = given;
  const [candidate, eligible] = [candidateOf(cluster), eligibleOf(cluster)];
  step('check-replicas', {
    title: `Check that a promotion of ${namesOf(eligible).join(' or ')} would lose neither rows nor replication slots.`,
    nodes: [old, ...eligible],
    deadline: '30s',
    do: ({ engine, each }) => each(eligible, ({ id }) => engine.preflightPromotion(id, old.id, { dataLoss: false })).then(() => undefined),
    noUndo: ONLY_READS,
  });
  step('prepare-stop', {
    title: `Prepare ${old.name}, so that it stops quickly.`,
    nodes: [old, candidate],
    deadline: '5m',
    do: ({ engine }) => engine.prepareSwitchover(candidate.id, old.id),
    noUndo: 'Clients are not affected.',
  });
  return fencePrimary(given, old, candidate);
};

/** A failover finds writes unavailable. Here the operation has paused them, so it must end the pause even without Temporal. */
const asPause = ({ step, forwardStep }: RunbookGiven): Pick<RunbookGiven, 'step' | 'forwardStep'> => {
  const paused = <S extends Pick<ForwardStep<unknown>, 'writes'>>(listed: S): S => (listed.writes === 'none' ? { ...listed, writes: 'paused' } : listed);
  return { step: (name, listed) => step(name, paused(listed)), forwardStep: (name, listed) => forwardStep(name, paused(listed)) };
};

/** After a real failover, a repair does this. It also does if these steps are skipped. */
const rejoin = ({ cluster, forwardStep }: RunbookGiven, old: ClusterNode, promoted: StepResult<{ readonly nodeId: string }>): void => {
  forwardStep('rejoin-old-primary', {
    title: `Make ${old.name} a replica of the new primary.`,
    nodes: cluster.nodes,
    deadline: '30m',
    do: ({ engine }) => engine.rejoinAsReplica(old.id, promoted.result.nodeId),
    skippable: true,
  });
  forwardStep('verify', {
    title: 'Check every server’s role and replication state.',
    nodes: cluster.nodes,
    deadline: '5m',
    do: async ({ engine }) => {
      const { nodeId } = promoted.result;
      if (cluster.replication === 'sync') await engine.confirmByFollowers(nodeId);
      await engine.verifyReplication(
        nodeId,
        cluster.nodes.flatMap(({ id }) => (id === nodeId ? [] : id)),
      );
    },
    skippable: 'by-watcher',
  });
  forwardStep('route-reads', { title: `Route reads to ${old.name}.`, nodes: [old], deadline: '30s', do: ({ endpoint }) => endpoint.routeEndpoint() });
};

import { setTimeout as delay } from 'node:timers/promises';
import { statusWord, type Cluster, type OperatorVerb } from '@holdfast/domain';
import { operationNamed } from '@holdfast/workflows/operations';
import { Inject, Injectable } from '@nestjs/common';
import { v4 } from 'uuid';
import { READ_MODELS, TEMPORAL_GATEWAY, type ReadModels } from '../api-dependencies.js';
import { Problem, unavailable } from '../problems/problem.js';
import { AnswerRefused, TemporalUnavailable, type TemporalGateway } from '../temporal/temporal-gateway.js';
import { OperationReader, stateOf, type OperationHistory } from './view-operation.js';

/** A delayed answer expires, because it may no longer reflect the operator's intent. */
const ANSWER_VALID_MS = 15_000;
/** How long a request waits for a cancelled operation to finish its undo. */
const END_WAIT_MS = 20_000;
const END_INTERVAL_MS = 200;

/** An operator's answer. `step` defaults to the current step for `cancel`, and is required otherwise. */
export interface GivenAnswer {
  readonly verb: OperatorVerb;
  readonly actor: string;
  readonly step?: string | undefined;
  readonly reason?: string | undefined;
}

/** Sends operators' answers to running operations. */
@Injectable()
export class OperationAnswers {
  constructor(
    @Inject(OperationReader) private readonly reader: OperationReader,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
    @Inject(TEMPORAL_GATEWAY) private readonly temporal: TemporalGateway,
  ) {}

  /** Returns the step that the answer applied to. Throws a Problem if the answer is refused. */
  async give(operationId: string, { verb, actor, step: meant, reason }: GivenAnswer): Promise<string> {
    const operation = await this.reader.read(operationId);
    if (operation.end !== undefined) throw new Problem(409, 'operation-ended', `Operation ${operationId} has ended: ${stateOf(operation)}.`);
    if (meant === undefined && verb !== 'cancel') {
      const at = currentStep(operation);
      throw new Problem(422, 'step-required', `Say which step is meant: the operation is at ${at}.`, { errors: [{ field: 'step', code: 'step-required', detail: `It is at ${at}.` }] });
    }
    const step = meant ?? currentStep(operation);
    const expiresAt = new Date(Date.now() + ANSWER_VALID_MS).toISOString();
    try {
      await this.temporal.answer({ operationId, step, verb, actor, ...(reason === undefined ? {} : { reason }), expiresAt, nonce: v4() });
    } catch (error) {
      if (error instanceof AnswerRefused) throw new Problem(409, error.code, error.message, { operationId });
      if (error instanceof TemporalUnavailable) throw unavailable('temporal-unavailable', error.message);
      throw error;
    }
    return step;
  }

  /**
   * Cancels the operation that blocks a failover, and waits until it ends. Returns false if the primary is healthy or already being replaced, or the cluster
   * is being deleted. Throws a Problem if the operation is past its point of no return or does not end within END_WAIT_MS.
   */
  async makeWay(clusterId: string, cluster: Cluster, by: Pick<GivenAnswer, 'actor' | 'reason'>): Promise<boolean> {
    if (cluster.status === 'absent' || cluster.busyWith === undefined) return false;
    const { operationId, kind } = cluster.busyWith;
    const primary = cluster.nodes.find(({ role }) => role === 'primary');
    const { nodes, lostAt } = await this.readModels.readingsOf(clusterId);
    const serves = lostAt === undefined && nodes.some(({ nodeId, condition }) => nodeId === primary?.id && condition === 'healthy');
    if (primary === undefined || serves || operationNamed(kind).takesOver === true || statusWord(cluster) === 'deleting') return false;
    const { journal } = await this.reader.read(operationId);
    if (journal.pointOfNoReturnPassed) throw new Problem(409, 'cluster-busy', `${kind} has passed its point of no return, and has to end before a replica can take over.`, { operationId });
    if (!journal.undoing && !journal.answers.some(({ verb }) => verb === 'cancel')) await this.give(operationId, { ...by, verb: 'cancel' });
    for (const deadline = performance.now() + END_WAIT_MS; performance.now() < deadline; await delay(END_INTERVAL_MS)) {
      if ((await this.reader.read(operationId)).end !== undefined) return true;
    }
    throw new Problem(409, 'cluster-busy', `${kind} is being undone, so that a replica can take over. Run this again when it has ended.`, { operationId });
  }
}

/** Returns the stuck step, otherwise the last step started, otherwise the first step of the plan. */
const currentStep = ({ journal, accepted }: OperationHistory): string => journal.stuck?.step ?? journal.steps.at(-1)?.name ?? accepted.data.plan.steps[0]?.name ?? '';

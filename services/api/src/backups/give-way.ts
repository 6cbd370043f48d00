import { setTimeout as delay } from 'node:timers/promises';
import { BACKUP, isBackupWork, KEEPER, mustGiveWay, REPAIR, type Cluster, type OperationJournal, type OperationRequest } from '@holdfast/domain';
import { operationNamed } from '@holdfast/workflows/operations';
import { allows } from '../access/permissions.js';
import type { RequestContext } from '../http/requests.js';
import type { OperationReader } from '../operations/view-operation.js';
import { Problem } from '../problems/problem.js';

/** Below the minute after which many proxies end a request; and for a request that is accepted anyway, below the ten seconds of a common client. */
const WAIT_MS = { required: 45_000, preferred: 7_000 } as const;
const INTERVAL_MS = 100;
/** Answers that nobody has taken, after which Temporal or the workers count as down. */
const UNANSWERED_MAX = 2;

interface Answer {
  readonly verb: 'cancel' | 'skip';
  readonly step?: string;
}

interface Preemption {
  readonly actor: string;
  readonly kind: string;
  readonly need: keyof typeof WAIT_MS;
}

/** Throws a Problem if the answer is not taken. */
type Give = (context: RequestContext, operationId: string, answer: Answer & { readonly actor: string; readonly reason: string }) => Promise<unknown>;

/** Cancels a scheduled backup or proof, or a standby's repair, that stands in the way of a request. It is begun again afterwards. */
export class ScheduledWork {
  constructor(
    private readonly reader: OperationReader,
    private readonly answers: { readonly give: Give },
  ) {}

  /** Returns true if such work has ended, so that the request must be decided again. */
  async giveWay(context: RequestContext, { cluster, request }: { readonly cluster: Cluster; readonly request: OperationRequest }): Promise<boolean> {
    if (cluster.status === 'absent') return false;
    if (cluster.busyWith?.kind === REPAIR && operationNamed(request.kind).endsRepair?.(request.input) === true) {
      const { operationId } = cluster.busyWith;
      const { actor } = (await this.reader.read(context, operationId)).accepted.meta;
      return actor.startsWith('system:') && this.end(context, operationId, { actor: context.actor, kind: request.kind, need: 'required' });
    }
    if (cluster.backupWork === undefined) return false;
    const { operationId } = cluster.backupWork;
    const { meta, data } = (await this.reader.read(context, operationId)).accepted;
    const need = mustGiveWay(cluster, { actor: meta.actor, isFirst: 'isFirst' in data.input }, request.kind);
    if (need === undefined) return false;
    // Otherwise a token that may only verify or inspect backups could keep every scheduled backup from finishing.
    const mayEndBackup = ['backup.create', 'operation.answer'].some((permission) => allows(context.token, permission));
    if (data.kind === BACKUP && isBackupWork(request.kind) && !mayEndBackup) return false;
    return this.end(context, operationId, { actor: KEEPER, kind: request.kind, need });
  }

  private async end(context: RequestContext, operationId: string, { actor, kind, need }: Preemption): Promise<boolean> {
    const reason = `Preempted by ${kind}, requested by ${context.actor}.`;
    const deadline = performance.now() + WAIT_MS[need];
    for (let unanswered = 0; unanswered < UNANSWERED_MAX && performance.now() < deadline; await delay(INTERVAL_MS)) {
      const { end, journal } = await this.reader.read(context, operationId);
      if (end !== undefined) return true;
      const answer = answerThatEnds(journal);
      if (answer === undefined) continue;
      if (!(await this.send(context, operationId, { ...answer, actor, reason }))) unanswered += need === 'required' ? 1 : UNANSWERED_MAX;
    }
    return false;
  }

  /** Returns false if nobody has taken the answer. A refusal is expected: the operation has not started yet, or is about to end by itself. */
  private async send(context: RequestContext, operationId: string, answer: Parameters<Give>[2]): Promise<boolean> {
    try {
      await this.answers.give(context, operationId, answer);
      return true;
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      return error.status === 409;
    }
  }
}

/** A clean-up that is stuck, for example since its computer is gone, is skipped: the next backup or the deletion removes what it leaves. */
const answerThatEnds = ({ pointOfNoReturnPassed, undoing, stuck, answers }: OperationJournal): Answer | undefined => {
  if (undoing) return stuck?.answers.includes('skip') === true ? { verb: 'skip', step: stuck.step } : undefined;
  return pointOfNoReturnPassed || answers.some(({ verb }) => verb === 'cancel') ? undefined : { verb: 'cancel' };
};

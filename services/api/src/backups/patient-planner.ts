import { setTimeout as delay } from 'node:timers/promises';
import { OperationPlanner, type PlannedOperation } from '../operations/accept-operation.js';
import { Problem } from '../problems/problem.js';

/** The keeper lists the archived log at its next tick after a change, within three seconds. */
const WAIT_MS = 7_000;
const INTERVAL_MS = 250;

/** With backups by default, a restore that follows a deployment or a deletion at once finds a log that is not listed yet. This planner waits for that. */
export class PatientPlanner extends OperationPlanner {
  override async plan(...order: Parameters<OperationPlanner['plan']>): Promise<PlannedOperation> {
    for (const deadline = performance.now() + WAIT_MS; ; await delay(INTERVAL_MS)) {
      try {
        return await super.plan(...order);
      } catch (error) {
        if (!(error instanceof Problem) || error.code !== 'log-not-listed' || performance.now() > deadline) throw error;
      }
    }
  }
}

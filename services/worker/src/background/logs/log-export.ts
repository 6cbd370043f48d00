import { messageOf } from '@holdfast/domain';
import type { OtlpTarget } from '@holdfast/infra/configuration';
import { ExportOutages, otlpLogs, postOtlp, type OutageParts } from '@holdfast/infra/monitoring';
import type { NodeLogOutbox } from '@holdfast/infra/read-models';
import { pause } from '../../shared/repeat.js';

const IDLE_MS = 2_000;
/** Between the batches of a backlog. */
const BUSY_MS = 200;
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 30_000;
/** A reservation outlasts the request by this much. */
const CLAIM_MARGIN_MS = 30_000;

/**
 * Sends the stored lines to an OpenTelemetry collector, each at least once, until the signal is aborted. While the collector is away they wait in
 * their table: this holds one batch, and no connection to the database.
 */
export const exportLogs = async (target: OtlpTarget | undefined, outbox: NodeLogOutbox, parts: OutageParts, signal: AbortSignal): Promise<void> => {
  const outages = new ExportOutages('Logs', parts);
  if (target === undefined) return outages.note(undefined);
  /** Returns false if there was nothing to send. */
  const sendBatch = async (): Promise<boolean> => {
    const unsent = await outbox.claim(target.timeoutMs + CLAIM_MARGIN_MS);
    if (unsent.length === 0) return false;
    const rejection = await postOtlp(target, otlpLogs(target, unsent, new Date()), signal).catch(async (error: unknown) => {
      await outbox.release(unsent);
      throw error;
    });
    await outbox.confirm(unsent);
    const lost = unsent.reduce((sum, { removed }) => sum + removed, 0);
    if (lost > 0) parts.logger.warn(`${lost} lines of logs reached the limit of size or age before they could be sent by OTLP.`);
    await outages.note(rejection);
    return true;
  };
  // It begins as after a failure, since an earlier process may have left an alert.
  for (let retryMs = RETRY_MS_MIN / 2; !signal.aborted;) {
    try {
      const hasSent = await sendBatch();
      // Another worker may have sent what this one could not. A request without records shows whether the collector is back.
      if (!hasSent && retryMs > 0) await outages.note(await postOtlp(target, otlpLogs(target, [], new Date()), signal));
      retryMs = 0;
      await pause(hasSent ? BUSY_MS : IDLE_MS, signal);
    } catch (error) {
      if (signal.aborted) return;
      await outages.note(messageOf(error));
      retryMs = Math.min(RETRY_MS_MAX, 2 * retryMs || RETRY_MS_MIN);
      await pause(retryMs, signal);
    }
  }
};

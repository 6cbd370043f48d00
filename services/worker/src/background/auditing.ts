import { existsSync } from 'node:fs';
import { factId } from '@holdfast/activities';
import { auditStream, DEFAULT_PROJECT, messageOf, PositionLost, type AuditEvent } from '@holdfast/domain';
import { Sealer, Verifier, type AuditStorage, type Verification, type Verified } from '@holdfast/infra/audit';
import type { Logger } from 'pino';
import { pause, repeat } from '../shared/repeat.js';

const SEAL_INTERVAL_MS = 1_000;
/** Between the pages of a backlog, so that sealing leaves most of the time to other work. */
const SEAL_PAUSE_MS = 100;
const VERIFY_INTERVAL_MS = 60_000;
/** Only a verification of everything finds a change of an old fact. */
const WHOLE_INTERVAL_MS = 86_400_000;
/** A page blocks the process for some tens of milliseconds, during which terminals and live samples wait. */
const VERIFY_PAGE = 200;
const VERIFY_PAUSE_MS = 50;

/**
 * Seals the facts, and verifies them: new ones each minute, and all at the start and each day. Every worker does both. How far it has come is kept
 * only in memory, since somebody who can change the facts could also change a table.
 */
export class Auditing {
  private madeSealer: Sealer | undefined;
  private verified: Verified | undefined;
  private wholeAtMs = -Infinity;
  /** What the last verification of everything has found. */
  private tampering: string | undefined;
  /** Why the last verification was incomplete. */
  private gap: string | undefined;

  constructor(
    private readonly storage: AuditStorage,
    private readonly configuration: ConstructorParameters<typeof Sealer>[1],
    private readonly logger: Pick<Logger, 'warn' | 'error'>,
    private readonly masterKeys?: ConstructorParameters<typeof Sealer>[2],
  ) {}

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { logger } = this;
    const sealing = repeat({ name: 'Sealing the events', intervalMs: SEAL_INTERVAL_MS, signal, logger }, async () => {
      while (!signal.aborted && (await this.sealer.seal())) await pause(SEAL_PAUSE_MS, signal);
    });
    // A worker that has just started takes over clusters first.
    await pause(VERIFY_INTERVAL_MS, signal);
    await repeat({ name: 'Verifying the audit', intervalMs: VERIFY_INTERVAL_MS, signal, logger }, () => this.verify(signal));
    await sealing;
  }

  /** Throws if tampering was found, or the last verification was incomplete. */
  check(): string {
    const problem = this.tampering ?? this.gap;
    if (problem !== undefined) throw new Error(`${problem} Run: ./holdfast audit verify`);
    return this.verified === undefined ? 'It is not verified yet.' : `It is verified up to checkpoint ${this.verified.checkpoint.number}.`;
  }

  /** Verifies the new facts, and then everything if that is due or they give a reason. */
  async verify(signal: AbortSignal, nowMs = performance.now()): Promise<void> {
    try {
      if (nowMs - this.wholeAtMs < WHOLE_INTERVAL_MS && (await this.areNewFactsIntact(signal))) return;
      // If this fails on the way, the next call must begin it again.
      this.wholeAtMs = -Infinity;
      const files = [this.sealer.file].filter((file) => existsSync(file));
      const found = await this.verifySince(undefined, files, signal);
      this.tampering = found.findingCount === 0 ? undefined : 'The audit log does not match its seals.';
      if (this.tampering !== undefined) await this.record(found);
      this.wholeAtMs = nowMs;
      if (found.verdict === 'intact') await this.sealer.thin().catch((error: unknown) => this.logger.warn({ err: error }, 'The audit checkpoint file cannot be pruned; retrying in a day.'));
    } catch (error) {
      this.gap = `The audit log cannot be verified (${messageOf(error)}).`;
      throw error;
    }
  }

  /** Made at its first use: a key file that cannot be read must not stop the worker. */
  private get sealer(): Sealer {
    return (this.madeSealer ??= new Sealer(this.storage, this.configuration, this.masterKeys));
  }

  private async areNewFactsIntact(signal: AbortSignal): Promise<boolean> {
    try {
      return (await this.verifySince(this.verified, [], signal)).findingCount === 0;
    } catch (error) {
      if (error instanceof PositionLost) return false;
      throw error;
    }
  }

  private async verifySince(since: Verified | undefined, files: readonly string[], signal: AbortSignal): Promise<Verification> {
    const pace = (): Promise<void> => pause(VERIFY_PAUSE_MS, signal).then(() => signal.throwIfAborted());
    const verifier = new Verifier(this.storage, this.sealer.publicKeys, { page: VERIFY_PAGE, pace, ...(since && { since }) });
    const found = await verifier.run(files);
    [this.verified, this.gap] = [verifier.verified, found.gaps[0]];
    return found;
  }

  /** The same findings give the same id, so they are announced once, however many workers find them on however many days. */
  private async record({ findings, findingCount }: Verification): Promise<void> {
    this.logger.error({ findings, findingCount }, 'The audit log does not match its seals. See docs/explanation/audit.md.');
    const stream = auditStream(DEFAULT_PROJECT);
    const failed: AuditEvent = { type: 'AuditVerificationFailed', data: { findingCount, kinds: [...new Set(findings.map(({ kind }) => kind))] } };
    const id = factId(failed.type, findingCount, ...findings.map(({ kind, where }) => `${kind} ${where}`));
    await this.storage.store.append(stream, 'any', [{ id, ...failed, schemaVersion: 1, meta: { actor: 'system:audit', correlationId: stream } }]);
  }
}

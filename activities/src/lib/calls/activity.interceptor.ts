import { setTimeout as delay } from 'node:timers/promises';
import type { AnswerInRun, StepContext } from '@holdfast/workflows/contracts';
import { asyncLocalStorage, type Context } from '@temporalio/activity';
import { ApplicationFailure, CancelledFailure } from '@temporalio/common';
import { presentableNotice, toApplicationFailure } from './failures.js';

/** The workflow's heartbeat timeout is five times this. */
const HEARTBEAT_INTERVAL_MS = 2_000;

interface Execute {
  readonly args: unknown[];
}

/** Matches the SDK's inbound interceptor type, which is in the worker package that activities may not import. */
export interface ActivityInterceptors {
  readonly inbound: { execute<I extends Execute>(input: I, next: (input: I) => Promise<unknown>): Promise<unknown> };
}

/**
 * Wraps every activity: sends heartbeats, adds the operation and step to log entries, sanitizes the result's notice, and converts errors to failures for the journal.
 */
export const activityInterceptors = (context: Context): ActivityInterceptors => ({
  inbound: {
    execute: async (input, next) => {
      const heart = context.info.isLocal ? undefined : setInterval(() => context.heartbeat(), HEARTBEAT_INTERVAL_MS);
      const began = performance.now();
      const about = { ...subjectOf(input.args), attempt: context.info.attempt };
      try {
        return withPresentableNotice(await next(input));
      } catch (error) {
        if (context.cancellationSignal.aborted) throw cancelled(context.cancellationSignal, error);
        const failure = toApplicationFailure(error, about.nodeId);
        context.log.warn(failure.message, { ...about, code: failure.type, final: failure.nonRetryable, durationMs: elapsed(began), err: failure });
        throw failure;
      } finally {
        clearInterval(heart);
        context.log.debug('Activity over', { ...about, durationMs: elapsed(began) });
      }
    },
  },
});

/** Calls an activity without Temporal, with those parts of its context that activities use. Throws the failures that it would throw in Temporal. */
export const outsideTemporal = (activity: (...args: unknown[]) => Promise<unknown>, args: unknown[], signal: AbortSignal, log: Pick<Context['log'], 'debug' | 'info' | 'warn'>): Promise<unknown> => {
  const parts = { info: { isLocal: true, attempt: 1 }, cancellationSignal: signal, heartbeat: () => undefined, sleep: (ms: number) => delay(ms, undefined, { signal }), log };
  const cancellation = async (): Promise<never> => {
    if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
    throw signal.reason;
  };
  // A getter, since a rejection that no activity awaits would end the process.
  const context = Object.defineProperty(parts, 'cancelled', { get: cancellation }) as unknown as Context;
  return asyncLocalStorage.run(context, () => activityInterceptors(context).inbound.execute({ args }, () => activity(...args)));
};

/** A notice may quote a node's output, or names that database users chose. */
const withPresentableNotice = (result: unknown): unknown => {
  if (typeof result !== 'object' || result === null || !('notice' in result) || typeof result.notice !== 'string') return result;
  return { ...result, notice: presentableNotice(result.notice) };
};

/** Any error after a cancellation is reported as that cancellation. */
const cancelled = (signal: AbortSignal, error: unknown): unknown => (signal.reason instanceof CancelledFailure ? signal.reason : error);

interface Subject {
  readonly operationId?: string;
  readonly clusterId?: string;
  readonly step?: string;
  readonly nodeId?: string;
}

/** Every activity's first argument is its StepContext; a text after it is the id of the node it is about. */
const subjectOf = ([context, nodeId]: readonly unknown[]): Subject => {
  const { operationId, clusterId, step } = typeof context === 'object' && context !== null ? (context as Subject) : {};
  return {
    ...(operationId === undefined ? {} : { operationId }),
    ...(clusterId === undefined ? {} : { clusterId }),
    ...(step === undefined ? {} : { step }),
    ...(typeof nodeId === 'string' ? { nodeId } : {}),
  };
};

const elapsed = (began: number): number => Math.round(performance.now() - began);

/**
 * Runs an activity only if a Holdfast workflow called this activity in this run. Only payloads are signed, so this refuses calls without a payload
 * and calls that replay the arguments of another activity or run. The result names the run, so that no other payload can pass as a result.
 */
export const ownCallsOnly = ({ info }: Context): ActivityInterceptors => ({
  inbound: {
    execute: async (input, next) => {
      const [context] = input.args as readonly (Partial<StepContext> | null | undefined)[];
      const run = context?.run;
      if (context?.activity !== info.activityType || (run !== undefined && run !== info.workflowExecution?.runId)) {
        throw ApplicationFailure.nonRetryable(`${info.activityType} was not called by a Holdfast operation. Check who can reach Temporal's port.`, 'foreign-call');
      }
      const result = (await next(input)) ?? null;
      return run === undefined ? result : ({ answeredIn: run, result } satisfies AnswerInRun);
    },
  },
});

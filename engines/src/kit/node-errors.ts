import { GIB, type SyncPolicy } from '@holdfast/domain';

/** Number of server log lines to include in an error. */
export const LOG_TAIL_LINES = 12;

/** What is wrong with a node, with the last lines its server printed. Carries no secrets: passwords never reach a server's log. */
export abstract class EngineNodeError extends Error {
  constructor(
    readonly nodeName: string,
    detail: string,
    readonly logTail: readonly string[] = [],
  ) {
    super([`${nodeName}: ${detail}`, ...logTail].join('\n'));
  }
}

/** Thrown when the server is not listening, does not accept connections yet, or the connection broke. May be transient. */
export class NodeNotAnswering extends EngineNodeError {
  override readonly name = 'NodeNotAnswering';
  constructor(
    nodeName: string,
    /** `host:port`. */
    address: string,
    why: string,
    /** The server's own code of its refusal (SQLSTATE, an error number), else the system's (ECONNREFUSED), else empty. */
    readonly code: string,
  ) {
    // The system's messages repeat the address.
    super(nodeName, `it does not answer on ${address}: ${why.replace(` ${address}`, '').replace(/\.$/, '')}.`);
  }
}

/** Thrown when the server does not come up. */
export class ServerDidNotStart extends EngineNodeError {
  override readonly name = 'ServerDidNotStart';
}

/** Thrown when a clean stop or a fencing took too long. The server serves again. */
export class StopTimedOut extends EngineNodeError {
  override readonly name = 'StopTimedOut';
}

/** Thrown when a node is not in the state that the call needs, such as a copy that is not complete. */
export class WrongNodeState extends EngineNodeError {
  override readonly name = 'WrongNodeState';
}

/** Thrown when a replica is not streaming or makes no progress. */
export class ReplicaNotReady extends EngineNodeError {
  override readonly name = 'ReplicaNotReady';
}

/** Thrown when a replica was not promoted within the limit. */
export class PromotionTimedOut extends EngineNodeError {
  override readonly name = 'PromotionTimedOut';
}

/** Thrown when the server did not apply a setting in time. */
export class SettingNotInForce extends EngineNodeError {
  override readonly name = 'SettingNotInForce';
}

const gib = (bytes: number): string => `${(bytes / GIB).toFixed(1)} GiB`;

/** Thrown before a copy is begun that does not fit on the node's disk. Waiting does not help, hence the system's code for a full disk. */
export class NotEnoughDisk extends EngineNodeError {
  override readonly name = 'NotEnoughDisk';
  readonly code = 'ENOSPC';
  constructor(
    nodeName: string,
    upstreamName: string,
    readonly neededBytes: number,
    readonly freeBytes: number,
  ) {
    super(nodeName, `a copy of ${upstreamName} needs ${gib(neededBytes)}, and ${gib(freeBytes)} are free. Free disk space on ${nodeName}, or use a larger machine.`);
  }
}

/** Thrown, before anything is removed, if a new copy would replace rows that may exist nowhere else. */
export class NoRoomForFormerData extends EngineNodeError {
  override readonly name = 'NoRoomForFormerData';
  readonly code = 'ENOSPC';
  constructor(nodeName: string, upstreamName: string, neededBytes: number, freeBytes: number) {
    super(
      nodeName,
      `it may have rows that ${upstreamName} lacks. To keep them beside a copy of ${upstreamName}, ${gib(neededBytes)} must be free, and ${gib(freeBytes)} are. ` +
        `Free disk space on ${nodeName}, or remove ${nodeName} from the cluster if these rows may be lost.`,
    );
  }
}

/** Thrown for a parameter that may not be changed, or a value that the server does not take. */
export class ParameterRefused extends EngineNodeError {
  override readonly name = 'ParameterRefused';
}

/** Thrown for a policy no cluster can meet. */
export class NotASyncPolicy extends Error {
  override readonly name = 'NotASyncPolicy';
  constructor(readonly policy: SyncPolicy) {
    super(`${policy.required} of ${policy.among.length} replicas cannot be required.`);
  }
}

/** Reads a field of an error. Not by `instanceof`: in tests, system errors are of another realm. */
export const fieldOf = (error: unknown, field: 'message' | 'code'): string => {
  const value: unknown = typeof error === 'object' && error !== null ? (error as Record<string, unknown>)[field] : undefined;
  return typeof value === 'string' ? value : '';
};

/** For `catch`: a server that does not answer gives undefined. */
export const unlessSilent = (error: unknown): undefined => {
  if (error instanceof NodeNotAnswering) return undefined;
  throw error;
};

/** For `catch`: the health of a server that does not answer. */
export const asUnreachable = (error: unknown): { readonly reachable: false; readonly problem: string } => {
  if (!(error instanceof NodeNotAnswering)) throw error;
  return { reachable: false, problem: error.message };
};

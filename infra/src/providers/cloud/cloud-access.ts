import { setTimeout as delay } from 'node:timers/promises';
import type { CloudCredentials } from '@holdfast/domain';

/** The clock of all waits for a cloud. Tests use a faster one. */
export interface CloudTime {
  /** Milliseconds since 1970. */
  now(): number;
  sleep(ms: number): Promise<void>;
}

export const REAL_TIME: CloudTime = { now: () => Date.now(), sleep: (ms) => delay(ms) };

/** What a driver is made with. */
export interface CloudAccess {
  /** Called for each request, so that a rotation applies at once. */
  readonly credentials: () => Promise<CloudCredentials>;
  /** Replaces the scheme, host and port of all the vendor's APIs. */
  readonly endpoint?: string | undefined;
  readonly time: CloudTime;
}

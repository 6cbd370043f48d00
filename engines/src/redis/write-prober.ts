import { randomUUID } from 'node:crypto';
import { PROBE_TIMEOUT_MS, type WriteProber } from '@holdfast/domain';
import { PROBE_CONNECT_MS } from '../kit/kept-probe.js';
import { withSession } from './session.js';

/** Deletes a key that does not exist. The server pauses or refuses that like any write, and neither stores nor replicates it. */
export const REDIS_WRITE_PROBER: WriteProber = {
  connect: (endpoint, superuser, work) =>
    withSession(endpoint, superuser, (session) => work(async () => void (await session.ask('DEL', `holdfast-drill:${randomUUID()}`))), {
      connectTimeoutMs: PROBE_CONNECT_MS,
      commandTimeoutMs: PROBE_TIMEOUT_MS,
    }),
};

import type { PeersDriver } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { onlyOnePeer } from '../kit/one-peer.js';
import { changedPasswords } from './accounts.js';
import { changeConfiguration, writeConfiguration } from './configuration.js';
import { editionOf } from './editions.js';
import { probeHealth } from './health.js';
import { LAYOUT } from './layout.js';
import { awaitServing, ensureRunning, isRunning, programsOf, refusesConnections, stopServer } from './server.js';
import { REFUSALS } from './spec.js';

/** Exists while the server is stopped for a new certificate, so that the next attempt starts it again. */
const RENEWING = 'renewing-certificate';
const RESTART_MS = 60 * 60_000;

/** A cluster of exactly one peer. */
export const INFLUXDB_SERVER: PeersDriver = {
  ...onlyOnePeer(REFUSALS),

  async install(node) {
    await programsOf(node);
  },

  /** Restarts a running server, which has no other way to load a certificate. */
  async certify(node, { key, certificate, authority }, credentials) {
    const { machine } = node;
    await Promise.all([
      machine.writeFile(CERTIFICATE_FILES.authority, authority),
      machine.writeFile(CERTIFICATE_FILES.identity, `${key}\n${certificate}`, { mode: 0o600 }),
    ]);
    if (credentials === undefined || !((await isRunning(node)) || (await machine.fileExists(RENEWING)))) return true;
    // A server that is still opening its shards has yet to read the certificate.
    if ((await machine.fileExists(RENEWING)) || !(await refusesConnections(node))) {
      await machine.writeFile(RENEWING, '');
      await stopServer(node);
      await ensureRunning(node);
      await machine.removePath(RENEWING);
    }
    await awaitServing({ ...node, authority }, { signal: AbortSignal.timeout(RESTART_MS), onProgress: () => undefined });
    return true;
  },

  async start(node, { credentials, parameters }, why) {
    const { machine } = node;
    if (why === 'bootstrap' && !(await machine.fileExists(LAYOUT.runningConfig))) await editionOf(node).initialize(node, credentials);
    await writeConfiguration(node, parameters);
    await ensureRunning(node);
  },

  async createAccounts({ members, credentials }, wait) {
    for (const node of members) {
      await awaitServing(node, wait);
      await editionOf(node).ensureAccounts(node, credentials);
    }
  },

  async awaitSettled({ members }, wait) {
    for (const node of members) await awaitServing(node, wait);
  },

  async configure(node, { parameters, resetPasswords }, credentials) {
    const restartNeeded = await changeConfiguration(node, parameters);
    await editionOf(node).ensureAccounts(node, credentials, resetPasswords);
    return { restartNeeded, changedPasswords: await changedPasswords(node, credentials) };
  },

  stop: (node, _credentials, timeoutMs) => stopServer(node, timeoutMs),
  probe: probeHealth,
};

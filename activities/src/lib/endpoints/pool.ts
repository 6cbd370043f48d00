import { setTimeout as delay } from 'node:timers/promises';
import {
  allNodesOf,
  holderOf,
  POOL_DRAIN_SECONDS,
  POOL_PORT,
  poolPasswordReference,
  type ClusterPool,
  type Machine,
  type PoolPause,
  type PoolSettings,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { Certifier } from '../security/certifier.js';
import { publicIdentityOf } from '../security/public-certificates.js';
import { endpointIdOf, endpointMachine, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { problemOf } from '../calls/failures.js';
import { unlessHung } from '../failover/hung-calls.js';
import { unlessSilent } from '../failover/silence.js';

/** Half of what an attempt to open the endpoint may take. */
const INSTALL_MS = 60_000;

interface PoolChanges extends Pick<PoolSettings, 'update' | 'mode'> {
  /** Whether clients are shown the public certificate. */
  readonly isPublic?: boolean;
}

/** Starts the pool with a new certificate, or gives the running one a new certificate. What `PoolChanges` leaves out stays as it is recorded. */
export const startPool = async (
  certifier: Certifier,
  open: OpenCluster,
  { update = false, mode = open.cluster.pool?.mode ?? 'transaction', isPublic = open.cluster.pool?.publicCertificate !== undefined }: PoolChanges = {},
): Promise<{ readonly pool: ClusterPool; readonly notice: string | undefined }> => {
  const { drivers, secrets } = certifier.clusters;
  const { cluster } = open;
  const { allowlist: clients = [] } = cluster;
  const machine = await endpointMachine(open);
  if (clients.length > 0) await drivers.endpoint.admit(machine, withPool(machine, clients));
  const issued = await certifier.issueForPool(cluster);
  const shown = issued && isPublic ? await publicIdentityOf(secrets, cluster) : undefined;
  const password = await secrets.ensure(poolPasswordReference(cluster.id));
  const notice = await drivers.pool.open(machine, {
    port: POOL_PORT,
    readWritePort: cluster.endpoint?.readWritePort ?? traitsOf(cluster.engine).endpointPorts.readWrite,
    password,
    clients,
    mode,
    update,
    // The pool verifies the servers with the cluster's CA in either case.
    ...(issued && { identity: { ...issued.identity, ...(shown && { key: shown.key, certificate: shown.certificate }) } }),
  });
  const publicCertificate = shown && { name: shown.name, issuedAt: shown.issuedAt, expiresAt: shown.expiresAt };
  const certificates = { ...(issued && { certificate: issued.certificate }), ...(publicCertificate && { publicCertificate }) };
  return { pool: { port: POOL_PORT, ...(mode === 'session' && { mode }), ...certificates }, notice };
};

/** Installs and starts the pool on an endpoint that serves. Returns a notice if it is old, or if that fails: the cluster must not stay locked for the pool. */
export const restorePool = async (certifier: Certifier, open: OpenCluster): Promise<string | undefined> => {
  const install = async (): Promise<void> => certifier.clusters.drivers.pool.install(await endpointMachine(open), INSTALL_MS / 2);
  const late = delay(INSTALL_MS, `PgBouncer was not installed within ${INSTALL_MS / 1000} s.`, { ref: false });
  let notice: string | undefined;
  const start = async (): Promise<void> => void ({ notice } = await startPool(certifier, open));
  // Nodes have the program beforehand, and clients that wait for a move must not wait for a package source too.
  const notInstalled = holderOf(open.cluster) === undefined ? await unlessHung(open, () => Promise.race([problemOf(install), late])) : undefined;
  const problem = notInstalled ?? (await unlessHung(open, () => problemOf(start)));
  return problem === undefined
    ? notice
    : `The pooled address is not open; the other addresses are. To open it, run ./holdfast clusters enable-pool ${open.cluster.name}. ${problem}`;
};

/**
 * Starts the pool on a new holder while the former one still serves, so that pooled clients find it when the address moves.
 * Returns undefined if that is not needed or has failed: `restorePool` then tries after the move, and reports the problem.
 */
export const startPoolAhead = async (certifier: Certifier, open: OpenCluster): Promise<{ readonly notice: string | undefined } | undefined> => {
  const { pool, endpoint } = open.cluster;
  if (pool === undefined || endpoint?.isPending !== true) return undefined;
  const silentIds = await open.silentIds();
  const isServed = (endpoint.formerHolderIds ?? []).some((id) => !silentIds.includes(id));
  if (!isServed || (await certifier.clusters.isPrimaryUnreachable(open.cluster))) return undefined;
  return unlessSilent(open, endpointIdOf(open.cluster), () => unlessHung(open, () => startPool(certifier, open))).catch(() => undefined);
};

/**
 * Calls `takeOver` when the transactions in the former holder's pool have ended, and then stops that pool, so that its clients lose their connections
 * between transactions. A former holder that fails does not prevent the move. Returns a notice if transactions may have been cut off.
 */
export const drainFormerPool = async ({ drivers }: ClusterAccess, open: OpenCluster, takeOver: () => Promise<void>): Promise<string | undefined> => {
  const { cluster, provider, fencing } = open;
  const silentIds = await open.silentIds();
  const formers = allNodesOf(cluster).filter(({ id }) => cluster.endpoint?.formerHolderIds?.includes(id) === true && !silentIds.includes(id));
  let [taken, notice]: [Promise<void>?, string?] = [];
  for (const { id, name } of formers) {
    const drain = async (): Promise<void> => {
      const machine = await provider.get(id, fencing);
      // Where writes are held, the pool was drained before, and a pause would only wait.
      if ((await drivers.endpoint.inspect(machine)).routing.readWrite === undefined) return;
      const pause = await drivers.pool.whilePaused(machine, () => (taken ??= takeOver()).then(() => drivers.pool.stop(machine)));
      if (pause === 'timed-out') notice = `Pooled transactions on ${name} were still running after ${POOL_DRAIN_SECONDS} s, and were cut off.`;
    };
    const problem = await problemOf(() => unlessSilent(open, id, drain));
    if (problem !== undefined) notice = `Pooled transactions on ${name} may have been cut off. ${problem}`;
  }
  await (taken ??= takeOver());
  return notice;
};

/** Makes all pooled clients log in again. Returns what went wrong. */
export const disconnectPool = async ({ drivers }: ClusterAccess, open: OpenCluster): Promise<string[]> => {
  if (open.cluster.pool === undefined) return [];
  const problem = await problemOf(() => unlessHung(open, async () => drivers.pool.disconnect(await endpointMachine(open))));
  return problem === undefined ? [] : [`Pooled clients may still be logged in; disable and enable the pool. ${problem}`];
};

/** Adds the address from which the pool connects to the read-write address. Linux connects to every loopback address from 127.0.0.1. */
export const withPool = ({ addresses: { bind } }: Machine, clients: readonly string[]): readonly string[] =>
  clients.length === 0 ? clients : [...new Set([...clients, bind.startsWith('127.') ? '127.0.0.1' : bind])];

/** Notices for the result of a switchover. */
export const PAUSE_NOTICES: Readonly<Record<PoolPause, { readonly notice: string } | undefined>> = {
  idle: undefined,
  'timed-out': {
    notice: `Pooled transactions were still running after ${POOL_DRAIN_SECONDS} s. Those that were still open when the primary stopped were rolled back.`,
  },
  'not-running': { notice: 'The pool did not respond, so its transactions were not drained. Start it again: ./holdfast clusters enable-pool.' },
};

// Whether clients would still reach a cluster whose servers go on.
import { traitsOfProvider } from '../catalogue/providers.js';
import { holderOf } from '../cluster/endpoint-roles.js';
import { maintenanceOf } from '../cluster/settings.decide.js';
import { lostEndpoint } from '../health/endpoint-health.js';
import { byHoldfast, CONTINUES, isLost, stops, USE_SERVERS, withoutHoldfast, type Aftermath, type WritesForecast } from './aftermath.js';

/** See docs/reference/benchmarks.md. */
const MOVE_MS = 4_500;
/** The wait for the machine, and the creation of another. */
const REPLACEMENT_MS = 60_000;
const ADVICE = 'See: ./holdfast clusters move-endpoint --help';

export const writesThroughEndpoint = (aftermath: Aftermath): WritesForecast => {
  const { cluster, readings } = aftermath;
  const holder = holderOf(cluster);
  const isNeededLost = lostEndpoint(cluster, readings) !== undefined;
  if (holder === undefined) return isNeededLost ? withoutOwnMachine(aftermath) : CONTINUES;
  if (!isLost(aftermath, holder)) {
    const cause = 'The primary stops, since no node is left that grants its leases.';
    return isNeededLost ? byHoldfast(aftermath, { writes: 'pause', pauseMs: MOVE_MS, detail: `${cause} Holdfast changes that.` }, cause) : CONTINUES;
  }
  const cause = `${holder.name} holds the cluster’s address.`;
  // A failover moves the address meanwhile.
  const pauseMs = holder.role === 'primary' && cluster.nodes.includes(holder) ? 0 : MOVE_MS;
  const { address, dnsName, isFromCloud } = { ...cluster.endpointOnNodes };
  if (address !== undefined || isFromCloud === true)
    return byHoldfast(aftermath, { writes: 'pause', pauseMs, detail: `${cause} It moves to another node.` }, cause);
  if (dnsName !== undefined) {
    return byHoldfast(aftermath, { writes: 'pause', pauseMs, detail: `${cause} Clients find another node once their DNS caches expire.` }, cause);
  }
  const detail = `${cause} Its address changes, so only clients that try all nodes go on.`;
  return byHoldfast(aftermath, { writes: 'depends', pauseMs, changesAddress: true, detail, advice: ADVICE }, cause);
};

const withoutOwnMachine = (aftermath: Aftermath): WritesForecast => {
  const { cluster, now, holdfast } = aftermath;
  const { isOnLoopback, isOnWorkerHost } = traitsOfProvider(cluster.provider);
  const cause = 'The endpoint has one machine.';
  if (holdfast === 'stops') return withoutHoldfast(cause);
  if (isOnLoopback || maintenanceOf(cluster, cluster.id, now) !== undefined) {
    const when = isOnLoopback ? 'On this provider' : 'During maintenance';
    return stops(`${cause} ${when}, only this replaces it: ./holdfast clusters replace-endpoint ${cluster.name}`, isOnLoopback ? USE_SERVERS : ADVICE);
  }
  if (isOnWorkerHost) {
    return byHoldfast(aftermath, { writes: 'pause', pauseMs: REPLACEMENT_MS, detail: `${cause} Holdfast replaces it.` }, cause);
  }
  return { ...stops(`${cause} Its replacement takes over five minutes, and clients must be given its new address.`, ADVICE), changesAddress: true };
};

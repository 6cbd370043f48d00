import { connect } from 'node:net';
import { presentable } from '@holdfast/activities';
import {
  CLUSTER_FOLD,
  clusterStream,
  holderOf,
  MachineUnreachable,
  messageOf,
  RECOVERIES,
  statusWord,
  type EventStore,
  type ExistingCluster,
  type NodeReading,
  type Provider,
} from '@holdfast/domain';
import { presentEpoch } from '@holdfast/infra/providers';
import type { Logger } from 'pino';

const CONNECT_MS = 1_000;
/** A server may log each connection that the proxy passes on. */
const IDLE_MS = 15_000;
const RETRY_MS = { min: 2_000, max: 60_000 } as const;
/** After so many calls that succeeded in vain, the cause is probably not at the cloud. */
const FUTILE = { calls: 10, retryMs: 600_000 } as const;
const NOT_HELD = 'None of its interfaces has the address. Check whether another machine uses it.';
const NOT_CHECKED = 'Cannot check whether the holder has the floating address. Holdfast will retry.';
const NO_EFFECT = 'The cloud has not moved it yet, or the proxy is down or blocked.';

export interface AddressWatchParts {
  readonly store: Pick<EventStore, 'readState'>;
  readonly providers: Readonly<Partial<Record<string, Pick<Provider, 'get' | 'reserveAddress'>>>>;
  readonly logger: Pick<Logger, 'warn'>;
}

/**
 * Points a cloud's floating address to its holder whenever it does not answer: after a failover while the cloud's API was down, or after a late move.
 * It takes no lock, so no failover waits for the cloud. A call of its own that comes late is corrected in the same way.
 * Elsewhere Holdfast may have no route to the address, so the holder is asked, and replace-endpoint mends what is found.
 */
export class AddressWatch {
  private state: Attempts = { place: undefined, dueAtMs: -Infinity, failures: 0, problem: undefined, isBusy: false };

  constructor(
    private readonly parts: AddressWatchParts,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  /** Returns why the address does not lead to this node although it should. */
  problemOf(cluster: ExistingCluster, nodeId: string): string | undefined {
    return nodeId === cluster.endpoint?.machineId && this.state.place === placeOf(cluster) ? this.state.problem : undefined;
  }

  /** Call after every check, without waiting. Never rejects. */
  async update(cluster: ExistingCluster, readings: readonly NodeReading[]): Promise<void> {
    const [provider, place] = [this.parts.providers[cluster.provider], placeOf(cluster)];
    if (place !== this.state.place) this.state = { place, dueAtMs: -Infinity, failures: 0, problem: undefined, isBusy: false };
    const [{ state }, { endpoint }] = [this, cluster];
    if (provider === undefined || endpoint === undefined || place === undefined || state.isBusy || this.nowMs() < state.dueAtMs) return;
    if (readings.some(({ nodeId, isSilent }) => nodeId === endpoint.machineId && isSilent === true)) return;
    state.isBusy = true;
    const answers = (): Promise<boolean> => accepts(endpoint.address, endpoint.readWritePort);
    const mend = async (): Promise<string | undefined> => {
      if ((await answers()) || (await answers())) return undefined;
      if (this.nowMs() < (state.restsUntilMs ?? -Infinity)) return NO_EFFECT;
      const refusal = await presentEpoch(provider, endpoint.machineId);
      if (refusal !== undefined) throw refusal;
      // The subscription may lag.
      const latest = (await this.parts.store.readState(clusterStream(cluster.id), CLUSTER_FOLD))?.state;
      if (latest?.status !== 'running' || placeOf(latest) !== place) return undefined;
      await (await provider.get(endpoint.machineId)).movingAddress?.hold(endpoint.address);
      state.calls = (state.calls ?? 0) + 1;
      if (state.calls >= FUTILE.calls) state.restsUntilMs = this.nowMs() + FUTILE.retryMs;
      return (await answers()) ? undefined : NO_EFFECT;
    };
    const ask = async (): Promise<string | undefined> => {
      if (endpoint.isPending === true) return undefined;
      const isMissing = async (): Promise<boolean> => (await (await provider.get(endpoint.machineId)).movingAddress?.isHeld?.(endpoint.address)) === false;
      const missing = await isMissing().catch((error: unknown) => {
        if (!(error instanceof MachineUnreachable)) this.parts.logger.warn({ clusterId: cluster.id, err: error }, NOT_CHECKED);
        return false;
      });
      return missing ? NOT_HELD : undefined;
    };
    const why = await (provider.reserveAddress === undefined ? ask() : mend()).catch((error: unknown) => presentable(messageOf(error)));
    state.problem = why && `${holderOf(cluster)?.name} holds the endpoint, but ${endpoint.address} does not answer. ${why}`;
    if (state.problem !== undefined && state.failures === 0) this.parts.logger.warn({ clusterId: cluster.id }, `${state.problem} Holdfast will retry.`);
    state.dueAtMs = this.nowMs() + (why === undefined ? IDLE_MS : Math.min(RETRY_MS.min * 2 ** state.failures, RETRY_MS.max));
    state.failures = why === undefined ? 0 : state.failures + 1;
    if (why === undefined) Object.assign(state, { calls: 0, restsUntilMs: -Infinity });
    state.isBusy = false;
  }
}

interface Attempts {
  readonly place: string | undefined;
  dueAtMs: number;
  failures: number;
  /** Successful calls since the address last answered. */
  calls?: number;
  restsUntilMs?: number;
  problem: string | undefined;
  isBusy: boolean;
}

/** Identifies where the address must answer. Undefined while the endpoint is closed, or a planned move has it. */
const placeOf = (cluster: ExistingCluster): string | undefined => {
  const { status, endpoint, busyWith } = cluster;
  if (status !== 'running' || endpoint?.isMoving !== true || ['stopping', 'deleting'].includes(statusWord(cluster))) return undefined;
  const isPlanned = endpoint.isPending === true && busyWith !== undefined && !RECOVERIES.includes(busyWith.kind);
  // A former holder may have answered until it was closed.
  return isPlanned ? undefined : [endpoint.machineId, ...(endpoint.formerHolderIds ?? [])].join();
};

const accepts = (host: string, port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_MS });
    const end = (isAccepted: boolean): void => {
      socket.destroy();
      resolve(isAccepted);
    };
    socket.once('connect', () => end(true));
    socket.once('timeout', () => end(false));
    // The proxy resets a connection that its allowlist refuses.
    socket.on('error', ({ code }: NodeJS.ErrnoException) => end(code === 'ECONNRESET'));
  });

import type { ProviderRegistry } from '@holdfast/activities';
import { MachineUnreachable, watchedNodes, type ExistingCluster } from '@holdfast/domain';
import type { Logger } from 'pino';
import { repeat } from '../shared/repeat.js';

/** Idle SSH connections are closed after twice this time. */
const USE_INTERVAL_MS = 60_000;
const TICK_MS = 250;
/** So that the handshakes with thousands of machines do not come at once. */
const MACHINES_PER_TICK = 16;

export interface OpenConnectionsParts {
  /** The clusters that this worker watches. */
  readonly clusters: () => readonly ExistingCluster[];
  readonly providers: ProviderRegistry;
  readonly logger: Pick<Logger, 'warn'>;
}

/** Runs an empty command on each watched remote machine now and then, so that a failover finds its SSH connections open. */
export const keepConnectionsOpen = async ({ clusters, providers, logger }: OpenConnectionsParts, signal: AbortSignal): Promise<void> => {
  let usedAtMs = new Map<string, number>();
  const use = async (provider: string, nodeId: string): Promise<void> => {
    try {
      await (await providers[provider]?.get(nodeId))?.exec({ argv: ['true'], timeoutMs: USE_INTERVAL_MS, signal });
    } catch (error) {
      // The watcher reports a lost machine.
      if (!signal.aborted && !(error instanceof MachineUnreachable)) logger.warn({ err: error, nodeId }, 'A node cannot run commands; retrying in a minute.');
    }
  };
  await repeat({ name: 'Keeping connections open', intervalMs: TICK_MS, signal, logger }, async () => {
    const remote = clusters().filter(({ workerHost }) => workerHost === undefined);
    const nodes = remote.flatMap((cluster) => watchedNodes(cluster).map(({ id }) => ({ id, provider: cluster.provider, atMs: usedAtMs.get(id) ?? -Infinity })));
    usedAtMs = new Map(nodes.map(({ id, atMs }) => [id, atMs]));
    for (const { id, provider } of nodes.filter(({ atMs }) => performance.now() - atMs >= USE_INTERVAL_MS).slice(0, MACHINES_PER_TICK)) {
      usedAtMs.set(id, performance.now());
      // Not awaited: a silent machine must not delay the others.
      void use(provider, id);
    }
  });
};

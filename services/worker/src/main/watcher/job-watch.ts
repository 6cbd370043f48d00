import type { ProviderRegistry } from '@holdfast/activities';
import type { ExistingCluster, JobKeeper, Secrets } from '@holdfast/domain';
import type { Logger } from 'pino';
import { serverAndLogin } from '../../shared/node-probe.js';

const INTERVAL_MS = 5_000;

interface JobParts {
  readonly secrets: Pick<Secrets, 'get'>;
  readonly providers: ProviderRegistry;
  readonly logger: Pick<Logger, 'warn'>;
}

/** Keeps the scheduled jobs of one cluster ready for the loss of a node. */
export class JobWatch {
  private dueAtMs = 0;
  private failure = '';

  /** Call after every check, and do not wait: a slow server must not delay a failover. Never rejects. */
  async update(parts: JobParts, cluster: ExistingCluster, keeper: JobKeeper | undefined): Promise<void> {
    if (keeper === undefined || cluster.status !== 'running' || performance.now() < this.dueAtMs) return;
    this.dueAtMs = Infinity;
    const failure = await tend(parts, cluster, keeper).then((refusals) => refusals.join(' '), String);
    if (failure !== '' && failure !== this.failure)
      parts.logger.warn({ failure, clusterId: cluster.id }, 'The scheduled jobs of a cluster cannot be maintained; retrying.');
    [this.failure, this.dueAtMs] = [failure, performance.now() + INTERVAL_MS];
  }
}

const tend = async ({ secrets, providers }: JobParts, cluster: ExistingCluster, keeper: JobKeeper): Promise<readonly string[]> => {
  const provider = providers[cluster.provider];
  const nodes = cluster.nodes.filter(({ address }) => address !== undefined);
  const reached = await Promise.all(nodes.map(async (node) => [node.id, ...(await serverAndLogin(secrets, cluster, node))] as const));
  const superuser = reached[0]?.[2];
  if (provider === undefined || superuser === undefined) return [];
  const servers = reached.map(([id, server]) => ({ ...server, id, openMachine: () => provider.get(id) }));
  return keeper.tend(servers, superuser);
};

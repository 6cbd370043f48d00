import {
  certificateLacksAddress,
  changeableAddresses,
  changesAddresses,
  CloudRefused,
  type ExistingCluster,
  type NodeReading,
  type Provider,
} from '@holdfast/domain';
import type { Logger } from 'pino';

const INTERVAL_MS = 5_000;

interface Look {
  dueAtMs: number;
  /** The recorded address, if the machine was found at another. */
  formerAddress?: string | undefined;
  problem?: unknown;
}

/** A text that changes when a node can be used at a new address. Empty where addresses never change. */
export const usableAddresses = (cluster: ExistingCluster): string =>
  [...changeableAddresses({ ...cluster, nodes: cluster.nodes.filter((node) => !certificateLacksAddress(node)) }).values()].join();

/** Finds machines of one cluster that have come back with another public address. */
export class AddressChanges {
  private readonly looks = new Map<string, Look>();

  constructor(private readonly logger: Pick<Logger, 'warn'>) {}

  /** Asks about unhealthy machines, in the background. */
  update(provider: Pick<Provider, 'locate'> | undefined, cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): void {
    for (const [id, recorded] of changeableAddresses(cluster)) {
      const look = this.looks.get(id) ?? { dueAtMs: -Infinity };
      const isUnhealthy = readings.some(({ nodeId, condition }) => nodeId === id && condition !== 'healthy');
      if (!isUnhealthy) look.problem = undefined;
      if (!isUnhealthy || now.getTime() < look.dueAtMs) continue;
      this.looks.set(id, Object.assign(look, { dueAtMs: now.getTime() + INTERVAL_MS }));
      void provider?.locate?.(id).then(
        (address) => Object.assign(look, { formerAddress: address === recorded ? undefined : recorded, problem: undefined }),
        (error: unknown) => {
          if (String(look.problem) !== String(error))
            this.logger.warn({ err: error, clusterId: cluster.id }, 'A machine’s address could not be checked; retrying.');
          look.problem = error;
        },
      );
    }
  }

  /** Adds what a person has to do before the node can be found. */
  explain(nodeId: string, evidence: string): string {
    const problem = this.looks.get(nodeId)?.problem;
    return `${evidence} ${problem instanceof CloudRefused ? problem.message : ''}`.trim();
  }

  /** Returns the input of the repair that is due, if any. */
  neededRepair(cluster: ExistingCluster): { addressesOnly: true } | undefined {
    const hasChanged = [...changeableAddresses(cluster)].some(([id, recorded]) => this.looks.get(id)?.formerAddress === recorded);
    return hasChanged ? { addressesOnly: true } : undefined;
  }

  /** The same, for a recorded address that its node's certificate still lacks. */
  neededRetry(cluster: ExistingCluster): { addressesOnly: true } | undefined {
    return changesAddresses(cluster) && cluster.nodes.some(certificateLacksAddress) ? { addressesOnly: true } : undefined;
  }
}

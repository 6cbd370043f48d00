import { setTimeout as delay } from 'node:timers/promises';
import type { ClusterNode, ExistingCluster, Provider } from '@holdfast/domain';
import { restrictAccess } from '@holdfast/workflows/operations';

const AGAIN_MS = 60_000;
/** After a failure. Until it is admitted, this computer takes the node for lost. */
const RETRY_MS = 2_000;
/** Short, so that an unreachable machine does not delay a failover. */
const WAIT_MS_MAX = 1_000;

/**
 * Adds this computer to the firewalls of nodes with an allowlist. A machine admits the computers that have managed it, which may
 * not include a worker that has only taken over watching it.
 */
export class Admission {
  private readonly askedAt = new Map<string, number>();

  constructor(private readonly providers: Readonly<Record<string, Pick<Provider, 'get' | 'admitHoldfast'>>>) {}

  /** Call for an unreachable node. Returns within WAIT_MS_MAX and never throws; the caller then checks the node again. */
  async ask({ provider, allowlist, busyWith }: Pick<ExistingCluster, 'provider' | 'allowlist' | 'busyWith'>, { id }: Pick<ClusterNode, 'id'>): Promise<void> {
    const isRestricted = allowlist !== undefined || busyWith?.kind === restrictAccess.name;
    const machines = this.providers[provider];
    if (!isRestricted || machines === undefined || performance.now() - (this.askedAt.get(id) ?? -Infinity) < AGAIN_MS) return;
    this.askedAt.set(id, performance.now());
    const admitted = machines
      .get(id)
      .then(({ firewall }) => firewall?.admitHoldfast())
      .then(() => machines.admitHoldfast?.(id));
    const retrySoon = (): unknown => this.askedAt.set(id, performance.now() - AGAIN_MS + RETRY_MS);
    await Promise.race([admitted.catch(retrySoon), delay(WAIT_MS_MAX)]);
  }
}

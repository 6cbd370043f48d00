import { replicasOf } from '@holdfast/domain';
import type { SharedSite } from './shared-site.js';
import { nodeIn, type Subject } from './subject.js';

/** Addresses of servers. */
export interface Placement {
  readonly primary: string;
  readonly active: string;
  /** A replica's server on which Holdfast is not active. */
  readonly other: string;
}

/** Waits until all is healed, with Holdfast active beside a node of this role. It leaves the primary's server by itself a minute later. */
export const placeBeside = async (role: 'primary' | 'replica', site: SharedSite, subject: Subject): Promise<Placement> => {
  for (;;) {
    const cluster = await subject.healed();
    const [active, primary] = [site.leader, nodeIn(cluster, 'primary').address ?? ''];
    const other = replicasOf(cluster).find(({ address }) => address !== active)?.address ?? '';
    if ((active === primary) === (role === 'primary')) return { primary, active, other };
    await site.scene.move(role === 'primary' ? primary : other);
  }
};

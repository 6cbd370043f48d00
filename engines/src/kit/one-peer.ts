import type { PeerAddress, PeerChange, PeersDriver } from '@holdfast/domain';
import { WrongNodeState } from './node-errors.js';

type Membership = Pick<PeersDriver, 'whyUnsafeToStop' | 'whyUnsafeToAdd' | 'whyUnsafeToRemove' | 'admit' | 'decommission' | 'forget'>;

const refused =
  (why: string) =>
  ({ name }: PeerAddress): Promise<never> =>
    Promise.reject(new WrongNodeState(name, why));

/** The methods that change members, for an engine that runs on exactly one node. */
export const onlyOnePeer = (refusals: Readonly<Record<PeerChange, string>>): Membership => ({
  whyUnsafeToStop: () => Promise.resolve(undefined),
  whyUnsafeToAdd: () => Promise.resolve(refusals.add),
  whyUnsafeToRemove: () => Promise.resolve(refusals.remove),
  admit: refused(refusals.add),
  decommission: refused(refusals.remove),
  forget: refused(refusals.replace),
});

import type { MachineSize } from '../catalogue/tuning-spec.js';
import type { Price } from './offer.js';

export const CHARGE_KINDS = ['machine', 'disk', 'public-address', 'floating-address'] as const;

/** One thing that a cloud bills, at its price when it was ordered. */
export interface Charge {
  readonly kind: (typeof CHARGE_KINDS)[number];
  readonly title: string;
  /** Absent if unknown. */
  readonly price?: Price;
  readonly currency: string;
  readonly pricedAt: string;
}

/** A machine as it is ordered from a cloud. */
export interface CloudMachine extends MachineSize {
  readonly region: string;
  readonly size: string;
  /** The first is for the machine itself. */
  readonly charges: readonly [Charge, ...Charge[]];
}

/** What a cluster was deployed with. */
export interface ClusterCloud {
  readonly machine: CloudMachine;
  readonly endpointMachine?: CloudMachine;
  readonly floatingAddress?: Charge;
}

/** What an operation orders. The API adds it to the input, so that neither plans nor workflows need the catalogue. */
export interface CloudOrder extends ClusterCloud {
  readonly accountId: string;
  /** For a restore in place or a resize: each node's next machine, by the node's id. */
  readonly successors?: Readonly<Record<string, CloudMachine>>;
  /** It replaces a lost machine of the same size, so no limit refuses it, whatever its price is now. */
  readonly isLikeForLike?: boolean;
  readonly warnings: readonly string[];
}

/** The fields of an operation's input that only a cloud knows. */
export interface CloudChoice {
  readonly account?: string;
  readonly private?: true;
  readonly size?: string;
  /** As it was typed, such as `1TB`. */
  readonly disk?: string;
  readonly cloudOrder?: CloudOrder;
}

/** What a new cluster's first fact keeps of its order. */
export const cloudOfOrder = ({ accountId, warnings: _, ...cloud }: CloudOrder): { cloudAccountId: string; cloud: ClusterCloud } => ({
  cloudAccountId: accountId,
  cloud,
});

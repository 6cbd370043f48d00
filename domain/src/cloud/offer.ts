/** In millionths of a currency's unit, without tax. A month may cost less than its 730 hours, where the cloud caps it. */
export interface Price {
  readonly perHourMicros: number;
  readonly perMonthMicros: number;
}

export interface CloudRegion {
  readonly id: string;
  readonly title: string;
  /** Regions with the same value share a private network and floating addresses, so one cluster can span them. */
  readonly network: string;
}

/** An x86-64 machine type. */
export interface CloudSize {
  readonly id: string;
  readonly cpuCount: number;
  readonly memoryBytes: number;
  /** Absent where the disk is ordered and billed separately. */
  readonly diskBytes?: number;
  readonly price?: Price;
  /** The cloud says that it can be ordered now. An order may still find no capacity. */
  readonly isAvailable: boolean;
}

/** What a region sells. An absent price is unknown; what is included in the machine's price is zero. */
export interface RegionOffer {
  readonly region: string;
  /** ISO 4217. */
  readonly currency: string;
  readonly sizes: readonly CloudSize[];
  readonly publicAddressPrice?: Price;
  readonly floatingAddressPrice?: Price;
  readonly diskPricePerGib?: Price;
}

/** A cloud's answer, and when it was given. */
export type Dated<T> = T & { readonly fetchedAt: string };

/** Regions and offers by account, cached for all processes. Returns an outdated answer while the cloud gives none, and throws only if it never gave one. */
export interface CloudCatalogue {
  regions(accountId: string): Promise<Dated<{ readonly regions: readonly CloudRegion[] }>>;
  offer(accountId: string, region: string): Promise<Dated<RegionOffer>>;
}

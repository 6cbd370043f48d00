import { DEFAULT_PLAN, findPlan, type CataloguePlan } from '../catalogue/providers.js';
import { GIB, readSize } from '../grammar/quantities.js';
import type { Fault } from '../kernel/decision.js';
import type { Charge, CloudChoice, CloudMachine } from './cloud-machine.js';
import { priceTimes, showMoney } from './money.js';
import type { CloudSize, Dated, Price, RegionOffer } from './offer.js';

const SMALLEST = findPlan(DEFAULT_PLAN) as CataloguePlan;
const DISK_GIB_MAX = 16_384;
const SUGGESTIONS_MAX = 5;

export interface SizeWish extends Pick<CloudChoice, 'size' | 'disk'> {
  /** The least that the machine must have. */
  readonly plan?: string;
  /** The machine whose size and disk are the defaults. */
  readonly model?: CloudMachine;
  /** What the data needs. It can refuse a machine, but never chooses a dearer one. */
  readonly needs?: { readonly diskBytes: number; readonly memoryBytes: number };
}

export type SizeChoice = { readonly machine: CloudMachine; readonly warnings: readonly string[] } | { readonly fault: Fault };

const refused = (field: string, code: string, detail: string): SizeChoice => ({ fault: { field, code, detail } });
const inGib = (bytes: number): string => `${Number((bytes / GIB).toFixed(1))} GiB`;

/** Returns the size that is named, or else the cheapest available one that is large enough. */
export const chooseMachine = (offer: Dated<RegionOffer>, wish: SizeWish): SizeChoice => {
  const disk = wish.disk === undefined ? undefined : (readSize(wish.disk, GIB).value ?? 0);
  if (disk !== undefined && (disk < SMALLEST.diskBytes || disk > DISK_GIB_MAX * GIB)) {
    return refused(
      'disk',
      'invalid-disk',
      `A disk has ${inGib(SMALLEST.diskBytes)} to ${DISK_GIB_MAX} GiB, written like 200GB or 1TB, not ${JSON.stringify(wish.disk)}.`,
    );
  }
  const plan = findPlan(wish.plan ?? '');
  const { cpuCount, memoryBytes, diskBytes } = { ...(plan ?? SMALLEST), ...(disk !== undefined && { diskBytes: disk }) };
  const least = `${cpuCount} vCPU, ${inGib(memoryBytes)} of memory and ${inGib(diskBytes)} of disk`;
  // A disk that is sold as 40 GB will do for a plan's 40 GiB.
  const wanted = { memoryBytes, diskBytes: disk ?? (diskBytes / GIB) * 1e9 };
  const fitting = offer.sizes.filter((size) => size.cpuCount >= cpuCount && holds(size, wanted)).sort(cheapestFirst);
  const { needs = { diskBytes: 0, memoryBytes: 0 } } = wish;
  const others = suggestions(
    offer,
    fitting.filter((size) => holds(size, needs)),
  );
  const named = wish.size?.toLowerCase() ?? (plan === undefined ? wish.model?.size : undefined);
  const size = named === undefined ? fitting.find(({ isAvailable }) => isAvailable) : offer.sizes.find(({ id }) => id === named);
  if (size === undefined) {
    return named === undefined
      ? refused('plan', 'no-size-fits', `No size with ${least} can be ordered in ${offer.region}. Ask for less, or choose another region.`)
      : refused('size', 'unknown-size', `Region ${offer.region} has no size ${named}. ${others}`);
  }
  if (!fitting.includes(size)) return refused('size', 'size-too-small', `Size ${size.id} does not have the required ${least}. ${others}`);
  const machine = machineOf(offer, size, Math.ceil((disk ?? Math.max(diskBytes, wish.model?.diskBytes ?? 0)) / GIB));
  if (machine.diskBytes < needs.diskBytes) {
    const [field, remedy] = size.diskBytes === undefined ? ['disk', 'Order a larger one with --disk.'] : ['size', others];
    return refused(
      field,
      'disk-too-small',
      `The data needs a disk of ${inGib(needs.diskBytes)}, and ${size.id} would have ${inGib(machine.diskBytes)}. ${remedy}`,
    );
  }
  if (size.memoryBytes < needs.memoryBytes) {
    return refused('size', 'size-too-small', `The data needs ${inGib(needs.memoryBytes)} of memory, and ${size.id} has ${inGib(size.memoryBytes)}. ${others}`);
  }
  // The list can be wrong, and an order that fails is undone.
  if (!size.isAvailable) return { machine, warnings: [`Size ${size.id} is listed as unavailable in ${offer.region}, so the order may fail. ${others}`] };
  const [cheapest] = fitting as [CloudSize];
  const passedOver = `The cheaper size ${withPrice(offer, cheapest)} is listed as unavailable in ${offer.region}, so the plan uses ${withPrice(offer, size)}.`;
  return { machine, warnings: named === undefined && monthly(cheapest) < monthly(size) ? [`${passedOver} To try it anyway, use --size ${cheapest.id}.`] : [] };
};

const holds = (size: CloudSize, { memoryBytes, diskBytes }: NonNullable<SizeWish['needs']>): boolean =>
  size.memoryBytes >= memoryBytes && (size.diskBytes ?? Infinity) >= diskBytes;

const monthly = ({ price }: CloudSize): number => price?.perMonthMicros ?? Number.MAX_SAFE_INTEGER;

/** Sizes without a price come last, the smallest first. */
const cheapestFirst = (a: CloudSize, b: CloudSize): number =>
  monthly(a) - monthly(b) || a.memoryBytes - b.memoryBytes || a.cpuCount - b.cpuCount || a.id.localeCompare(b.id, 'en');

const withPrice = ({ currency }: RegionOffer, { id, price }: CloudSize): string =>
  `${id} (${price === undefined ? 'price unknown' : `${showMoney(price.perMonthMicros, currency)} per month`})`;

const suggestions = (offer: RegionOffer, sizes: readonly CloudSize[]): string => {
  const named = sizes
    .filter(({ isAvailable }) => isAvailable)
    .slice(0, SUGGESTIONS_MAX)
    .map((size) => withPrice(offer, size));
  return named.length === 0 ? 'No size that can be ordered there is large enough.' : `Choose another with --size, such as ${named.join(', ')}.`;
};

const chargeIn = ({ currency, fetchedAt }: Dated<RegionOffer>, kind: Charge['kind'], title: string, price: Price | undefined): Charge => ({
  kind,
  title,
  ...(price && { price: priceTimes(price, 1) }),
  currency,
  pricedAt: fetchedAt,
});

export const floatingAddressIn = (offer: Dated<RegionOffer>): Charge => chargeIn(offer, 'floating-address', 'floating address', offer.floatingAddressPrice);

/** @param diskGib counts only if the size has no disk of its own */
const machineOf = (offer: Dated<RegionOffer>, { id, cpuCount, memoryBytes, diskBytes, price }: CloudSize, diskGib: number): CloudMachine => {
  const { region, diskPricePerGib, publicAddressPrice } = offer;
  const disks = diskBytes === undefined ? [chargeIn(offer, 'disk', `disk of ${diskGib} GiB`, diskPricePerGib && priceTimes(diskPricePerGib, diskGib))] : [];
  return {
    ...{ region, size: id, cpuCount, memoryBytes, diskBytes: diskBytes ?? diskGib * GIB },
    charges: [
      chargeIn(offer, 'machine', `machine ${id} in ${region}`, price),
      ...disks,
      chargeIn(offer, 'public-address', 'public address', publicAddressPrice),
    ],
  };
};

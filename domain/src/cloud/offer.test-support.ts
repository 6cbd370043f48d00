import type { CloudMachine } from './cloud-machine.js';
import type { CloudSize, Dated, Price, RegionOffer } from './offer.js';
import { chooseMachine, type SizeWish } from './size-choice.js';

export const GIB = 1024 ** 3;

export const perMonth = (units: number): Price => ({ perHourMicros: units * 2_000, perMonthMicros: units * 1e6 });

const size = (id: string, cpuCount: number, price: number): CloudSize => ({
  id,
  cpuCount,
  memoryBytes: 2 * cpuCount * GIB,
  diskBytes: 20 * cpuCount * GIB,
  price: perMonth(price),
  isAvailable: true,
});

/** Three nodes of the smallest size cost 18 a month with their addresses. */
export const offerWith = (changes: Partial<Dated<RegionOffer>> = {}, ofSizes: (size: CloudSize) => Partial<CloudSize> = () => ({})): Dated<RegionOffer> => ({
  ...{ region: 'fsn1', currency: 'EUR', fetchedAt: '2027-01-02T00:00:00.000Z', publicAddressPrice: perMonth(1), floatingAddressPrice: perMonth(3) },
  sizes: [size('large', 4, 19), size('small', 1, 4), size('medium', 2, 9)].map((each) => ({ ...each, ...ofSizes(each) })),
  ...changes,
});

export const machineFor = (wish: SizeWish = {}, offer = offerWith()): CloudMachine => {
  const choice = chooseMachine(offer, wish);
  if ('fault' in choice) throw new Error(choice.fault.detail);
  return choice.machine;
};

// Which machine a node on a cloud gets in a resize.
import type { CloudMachine } from '../cloud/cloud-machine.js';
import type { Dated, RegionOffer } from '../cloud/offer.js';
import { chooseMachine, type SizeChoice, type SizeWish } from '../cloud/size-choice.js';
import { GIB } from '../grammar/quantities.js';
import { hasSeparateDisk } from './resize.rules.js';

/** Large steps, since a cloud may allow only a few a day. */
const GROWTH_RATIO = 1.5;

/** Where the disk comes with the size, `disk` alone chooses the cheapest size that has it, and no fewer cores or less memory. */
export const chooseResized = (offer: Dated<RegionOffer>, model: CloudMachine, wish: Pick<SizeWish, 'plan' | 'size' | 'disk'>): SizeChoice => {
  // A size that is sold out can still be kept.
  const sizes = offer.sizes.map((size) => ({ ...size, isAvailable: size.isAvailable || size.id === model.size }));
  const choice = chooseMachine({ ...offer, sizes }, { ...wish, model });
  if ('machine' in choice || (wish.plan ?? wish.size) !== undefined || hasSeparateDisk(model)) return choice;
  return chooseMachine({ ...offer, sizes: sizes.filter((size) => size.cpuCount >= model.cpuCount && size.memoryBytes >= model.memoryBytes) }, wish);
};

/** The next step of automatic growth. Undefined if there is none within the limit. */
export const chooseGrown = (offer: Dated<RegionOffer>, model: CloudMachine, limitBytes: number): CloudMachine | undefined => {
  const gib = Math.floor(hasSeparateDisk(model) ? Math.min(model.diskBytes * GROWTH_RATIO, limitBytes) / GIB : model.diskBytes / GIB + 1);
  const choice = chooseResized({ ...offer, sizes: offer.sizes.filter(({ diskBytes = 0 }) => diskBytes <= limitBytes) }, model, { disk: String(gib) });
  return 'machine' in choice && choice.machine.diskBytes > model.diskBytes ? choice.machine : undefined;
};

import { expect, it } from '@jest/globals';
import { costOf } from './cost.js';
import { commitmentOf, COSTS_FOLD, costsStream, limitRefusal, type Commitment } from './monthly-limit.js';
import { machineFor } from './offer.test-support.js';

const of = (name: string, perMonthMicros?: number, currency = 'EUR'): Commitment => ({ clusterId: name, name, currency, perMonthMicros });

it.each<[Commitment[], Commitment, string | undefined]>([
  [[of('a', 6), of('a', 2), of('new', 3), of('b', undefined, 'USD')], of('new', 4), undefined],
  [[of('a', 6), of('a', 2)], of('new', 5), 'monthly-limit-exceeded'],
  [[], of('new'), 'cost-unknown'],
  [[of('a')], of('new', 1), 'cost-unknown'],
  [[], of('new', 1, 'USD'), 'no-limit-in-currency'],
])('with a limit of 10 and %j, answers %j with %s', (existing, wanted, code) => {
  expect(limitRefusal('p', { limits: { EUR: 10 }, reservations: [] }, existing, wanted)?.code).toBe(code);
});

it('counts what an operation adds at once, and what it saves only later', () => {
  const [priced] = machineFor().charges;
  const unpriced = { ...priced, price: undefined };
  const one = costOf(priced, [priced]);
  const changes = [undefined, one, costOf(priced, [], [priced]), costOf(priced, [unpriced]), costOf(priced, [], [unpriced])];
  expect(changes.map((change) => commitmentOf({ id: 'c', name: 'c' }, one, change).perMonthMicros)).toEqual([4e6, 8e6, 4e6, undefined, 4e6]);
});

it('keeps limits by currency, and forgets old reservations', () => {
  const facts = [
    ...['EUR', 'USD'].map((currency) => ({ type: 'MonthlyLimitSet', data: { currency, perMonthMicros: 5 } })),
    { type: 'MonthlyLimitRemoved', data: { currency: 'EUR' } },
    { type: 'OfNewerVersion', data: {} },
    ...['00:00', '00:30', '01:00'].map((time) => ({ type: 'CostReserved', data: of(time, 1), at: `2027-01-01T00:${time}Z` })),
  ];
  const { limits, reservations } = facts.reduce((state, fact) => COSTS_FOLD.evolve(state, { ...fact, stream: costsStream('p') } as never), COSTS_FOLD.initial);
  expect([limits, reservations.map(({ name }) => name)]).toEqual([{ USD: 5 }, ['00:30', '01:00']]);
});

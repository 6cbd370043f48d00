import type { Price } from './offer.js';

export { showMoney, showPrice } from '../grammar/money.js';

export const sumOfPrices = (prices: readonly Price[]): Price => ({
  perHourMicros: prices.reduce((sum, { perHourMicros }) => sum + perHourMicros, 0),
  perMonthMicros: prices.reduce((sum, { perMonthMicros }) => sum + perMonthMicros, 0),
});

export const priceTimes = ({ perHourMicros, perMonthMicros }: Price, count: number): Price => ({
  perHourMicros: Math.round(perHourMicros * count),
  perMonthMicros: Math.round(perMonthMicros * count),
});

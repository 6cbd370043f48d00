import type { Price } from './offer.js';

/** Formats millionths of a currency's unit, as in `4.35 EUR`. */
export const showMoney = (micros: number, currency: string, digits = 2): string => `${(micros / 1e6).toFixed(digits)} ${currency}`;

/** As in `0.0070 EUR per hour, 4.35 EUR per month`. */
export const showPrice = (price: Price | undefined, currency: string): string =>
  price === undefined ? 'unknown' : `${showMoney(price.perHourMicros, currency, 4)} per hour, ${showMoney(price.perMonthMicros, currency)} per month`;

export const sumOfPrices = (prices: readonly Price[]): Price => ({
  perHourMicros: prices.reduce((sum, { perHourMicros }) => sum + perHourMicros, 0),
  perMonthMicros: prices.reduce((sum, { perMonthMicros }) => sum + perMonthMicros, 0),
});

export const priceTimes = ({ perHourMicros, perMonthMicros }: Price, count: number): Price => ({
  perHourMicros: Math.round(perHourMicros * count),
  perMonthMicros: Math.round(perMonthMicros * count),
});

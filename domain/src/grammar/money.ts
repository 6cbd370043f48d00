interface Price {
  readonly perHourMicros: number;
  readonly perMonthMicros: number;
}

/** Formats millionths of a currency's unit, as in `4.35 EUR`. */
export const showMoney = (micros: number, currency: string, digits = 2): string => `${(micros / 1e6).toFixed(digits)} ${currency}`;

/** As in `0.0070 EUR per hour, 4.35 EUR per month`. */
export const showPrice = (price: Price | undefined, currency: string): string =>
  price === undefined ? 'unknown' : `${showMoney(price.perHourMicros, currency, 4)} per hour, ${showMoney(price.perMonthMicros, currency)} per month`;

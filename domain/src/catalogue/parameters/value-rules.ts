/** A value in a form that the server accepts, or what was expected instead: `a number from 1 to 500`. */
export type Reading = { readonly value: string } | { readonly expected: string };

/** Checks a parameter's value. A value that the server accepts as it is stays unchanged. */
export type ValueRule = (text: string) => Reading;

/** Only the server can tell whether the value is right. */
export const anyText: ValueRule = (value) => ({ value });

export const matching =
  (pattern: RegExp, expected: string): ValueRule =>
  (value) =>
    pattern.test(value) ? { value } : { expected };

/** @param words separated by commas; servers ignore their case */
export const choice =
  (words: string): ValueRule =>
  (value) =>
    words.toLowerCase().split(', ').includes(value.toLowerCase()) ? { value } : { expected: `one of ${words}` };

/** @param accepted the spellings that the server knows; other ordinary ones become `on` or `off` */
export const switchOf =
  (accepted: RegExp, on: string, off: string): ValueRule =>
  (value) => {
    if (accepted.test(value)) return { value };
    if (/^(?:on|true|yes|1)$/i.test(value)) return { value: on };
    return /^(?:off|false|no|0)$/i.test(value) ? { value: off } : { expected: `${on} or ${off}` };
  };

/** Takes what either rule takes. */
export const either =
  (first: ValueRule, second: ValueRule): ValueRule =>
  (text) => {
    const [one, other] = [first(text), second(text)];
    if ('value' in one) return one;
    return 'value' in other ? other : { expected: `${one.expected}, or ${other.expected}` };
  };

/** Without a maximum where only the machine's word size limits it. */
export const rangeOf = (least: number, most: number): string => (most === Infinity ? `of at least ${least}` : `from ${least} to ${most}`);

export const wholeNumber =
  (least: number, most = Infinity): ValueRule =>
  (value) =>
    /^-?\d+$/.test(value) && Number(value) >= least && Number(value) <= most ? { value } : { expected: `a whole number ${rangeOf(least, most)}` };

/** The power of 1024 that a unit such as `M`, `mb` or `MiB` stands for. */
export const powerOf = (unit: string): number | undefined =>
  /^(?:b?|[kmgt](?:i?b)?)$/i.test(unit) ? 'kmgt'.indexOf(`${unit}b`.charAt(0).toLowerCase()) + 1 : undefined;

/** Splits `1.5 GB`. The number is NaN if the text is no number with an optional unit. */
export const quantityOf = (text: string): { readonly digits: string; readonly amount: number; readonly unit: string } => {
  const [, digits = '', unit = ''] = /^([+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?)\s*([a-z]*)$/i.exec(text) ?? [];
  return { digits, amount: Number.parseFloat(digits), unit };
};

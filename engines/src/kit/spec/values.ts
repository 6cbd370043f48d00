import { switchOf, type ValueRule } from '@holdfast/domain/value-rules';

/** A parameter that the server spells `true` or `false`. */
export const flag: ValueRule = switchOf(/^(?:true|false)$/, 'true', 'false');

/** Puts an IPv6 address in brackets. */
export const hostAndPort = (host: string, port: number): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** The value within the bounds, rounded down. */
export const clamp = (value: number, least: number, most = Infinity): number => Math.floor(Math.min(Math.max(value, least), most));

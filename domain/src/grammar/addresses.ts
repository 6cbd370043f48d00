import { URL_LENGTH_MAX, type Reading } from './reading.js';

/** The entries of a list that is separated by commas, semicolons, spaces or line ends. */
export const splitList = (text: string): string[] => text.split(/[\s,;]+/).filter((entry) => entry !== '');

/**
 * Splits each text into its entries. A text without any is kept for its rule to refuse: an unset shell variable must not turn into the empty list,
 * which lets everybody connect.
 */
export const splitLists = (texts: readonly string[]): string[] => texts.flatMap((text) => (/[^\s,;]/.test(text) ? splitList(text) : [text]));

export interface HostAndPort {
  /** An IPv6 address has no brackets. */
  readonly host: string;
  readonly port?: number;
}

/** Reads `host`, `host:port`, `2001:db8::1` or `[2001:db8::1]:port`. The problem does not repeat the text, which may hold a password. */
export const readHostAndPort = (text: string): Reading<HostAndPort> => {
  const given = text.length > URL_LENGTH_MAX ? '' : text.trim();
  if (given.includes(',')) return { problem: 'Several hosts are named. Give one.' };
  const [, host, port] =
    /^(\w[\w.-]*)(?::(\d+))?$/.exec(given) ?? /^\[([\da-f:.]+)\](?::(\d+))?$/i.exec(given) ?? /^((?:[\da-f]{0,4}:){2,7}[\da-f.]*)$/i.exec(given) ?? [];
  if (host === undefined) return { problem: 'Expected a DNS name or an IP address, with or without a port, such as db.example.org:5432.' };
  if (port === undefined) return { value: { host } };
  return Number(port) >= 1 && Number(port) <= 65_535 ? { value: { host, port: Number(port) } } : { problem: 'Expected a port from 1 to 65535.' };
};

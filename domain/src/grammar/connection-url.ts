import { readHostAndPort, type HostAndPort } from './addresses.js';
import { unquoted, URL_LENGTH_MAX, type Reading } from './reading.js';

/** The parts of a URL, decoded. Parts that are absent are empty. */
export interface UrlParts extends HostAndPort {
  /** In lower case. */
  readonly scheme: string;
  readonly user: string;
  readonly password: string;
  /** Without the first slash. */
  readonly path: string;
  /** By their names in lower case. */
  readonly parameters: ReadonlyMap<string, string>;
}

export const isUrl = (text: string): boolean => text.includes('://');

/** Splits a URL, which may be a whole line of an `.env` file. No problem repeats any part of it, since it may hold a password. */
export const readUrl = (text: string): Reading<UrlParts> => {
  if (text.length > URL_LENGTH_MAX) return { problem: `A URL has at most ${URL_LENGTH_MAX} characters.` };
  const url = unquoted(text.replace(/^\s*(?:export )?\w+=/, ''));
  const [, scheme, authority = '', rest = ''] = /^(?:jdbc:)?([a-z][a-z\d+]*):\/\/([^/?#\n]*)(.*)$/i.exec(url) ?? [];
  if (scheme === undefined) return { problem: 'Expected one URL of the form scheme://user:password@host:port/path.' };
  // Otherwise the beginning of such a password would be taken for the port, and its end for the path.
  if (/[@#]/.test(rest)) return { problem: 'The URL is ambiguous. In a user name or password, write / as %2F, ? as %3F, # as %23 and @ as %40.' };
  const at = authority.lastIndexOf('@');
  const place = readHostAndPort(authority.slice(at + 1));
  if (place.problem !== undefined) return place;
  const [user, password] = cut(authority.slice(0, Math.max(0, at)), ':');
  const [path, query] = cut(rest, '?');
  try {
    const pairs = query.split('&').map((pair) => cut(pair, '='));
    const parameters = new Map(pairs.filter(([name]) => name !== '').map(([name, value]) => [name.toLowerCase(), decodeURIComponent(value)]));
    const decoded = { user: decodeURIComponent(user), password: decodeURIComponent(password), path: decodeURIComponent(path.slice(1)) };
    return { value: { ...place.value, ...decoded, scheme: scheme.toLowerCase(), parameters } };
  } catch {
    return { problem: 'The URL has a % that encodes no character. Write % itself as %25.' };
  }
};

const cut = (text: string, separator: string): readonly [before: string, after: string] => {
  const [before = '', ...after] = text.split(separator);
  return [before, after.join(separator)];
};

export const PROTOCOLS = ['postgresql', 'mysql', 'redis'] as const;

/** What the URL of a database says. */
export interface Connection extends HostAndPort {
  readonly protocol: (typeof PROTOCOLS)[number];
  readonly user?: string;
  readonly password?: string;
  readonly database?: string;
  /** `unclear`: a mode that Holdfast does not have, such as `prefer`. */
  readonly tls?: 'verify-full' | 'require' | 'disable' | 'unclear';
  /** Whether it names a file of CA certificates, which is on the user's computer. */
  readonly namesAuthority: boolean;
}

const SCHEMES: readonly (readonly [RegExp, Connection['protocol']])[] = [
  [/^(?:postgres|postgresql|postgis|pgsql)(?:\+|$)/, 'postgresql'],
  [/^(?:mysql2?|mariadb)(?:\+|$)/, 'mysql'],
  [/^(?:redis|valkey)s?$/, 'redis'],
];

const TLS_MODES: readonly (readonly [RegExp, Connection['tls']])[] = [
  [/^(?:verify[-_](?:full|identity)|true)$/i, 'verify-full'],
  [/^(?:required?|no-verify|skip-verify)$/i, 'require'],
  [/^(?:disabled?|false)$/i, 'disable'],
];

/** Reads `postgres://user:password@host:5432/db?sslmode=require`, `mysql://…` or `redis://…`. Parameters that only tune a client are ignored. */
export const readConnectionUrl = (text: string): Reading<Connection> => {
  const url = readUrl(text);
  if (url.problem !== undefined) return url;
  const { scheme, host, port, parameters } = url.value;
  const protocol = SCHEMES.find(([pattern]) => pattern.test(scheme))?.[1];
  if (protocol === undefined) return { problem: 'Expected a URL that begins with postgres://, mysql://, mariadb://, redis://, rediss:// or valkey://.' };
  const parameter = (...names: string[]): string => names.map((name) => parameters.get(name)).find((value) => value !== undefined) ?? '';
  if (parameter('host', 'hostaddr', 'port', 'socket') !== '')
    return { problem: 'The URL names a host, port or socket in its query. Write it as scheme://host:port.' };
  if (parameter('sslcert', 'ssl-cert') !== '') return { problem: 'Holdfast cannot log in with a client certificate. Use an account with a password.' };
  const path = url.value.path.replace(/\/$/, '');
  // Otherwise the password would be recorded and shown as a part of the database's name.
  if (/[;&\s](?:password|pwd)=/i.test(path)) return { problem: 'The URL has a password in its path. Write it as scheme://user:password@host/database.' };
  const named = {
    user: parameter('user') || url.value.user,
    password: parameter('password') || url.value.password,
    // Every Redis URL selects a database, and 0 is the default.
    database: protocol === 'redis' && path === '0' ? '' : parameter('dbname') || path,
  };
  const mode = parameter('sslmode', 'ssl-mode', 'ssl_mode', 'ssl', 'tls', 'usessl');
  const implied = protocol === 'redis' ? (/^(?:redis|valkey)s$/.test(scheme) ? 'verify-full' : 'disable') : undefined;
  const tls = mode === '' ? implied : (TLS_MODES.find(([pattern]) => pattern.test(mode))?.[1] ?? 'unclear');
  const namesAuthority = !['', 'system'].includes(parameter('sslrootcert', 'ssl-ca', 'ssl_ca'));
  return { value: { protocol, host, port, tls, namesAuthority, ...Object.fromEntries(Object.entries(named).filter(([, value]) => value !== '')) } };
};

/** Whether a text is a URL that may hold a password, and so must not be shown. */
export const mayHoldPassword = (text: string): boolean =>
  isUrl(text) && (/password=|(?:redis|valkey)s?:\/\/[^/]*@/i.test(text) || text.slice(text.indexOf('://') + 3, text.lastIndexOf('@') + 1).includes(':'));

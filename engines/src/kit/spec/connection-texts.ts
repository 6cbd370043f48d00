// How to connect, in the syntax of each client: URLs, command lines and settings.
import type { ClientSpec, ClientTarget } from '@holdfast/domain';

export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

export interface UrlLogin {
  readonly user: string;
  /** Absent or empty if it is not known. */
  readonly password?: string | undefined;
  /** Absent where the engine has no named databases. */
  readonly database?: string | undefined;
}

export interface TextTarget extends HostAndPort, UrlLogin {
  /** `host:port` of all nodes, if `host` is lost with its node. */
  readonly hosts?: readonly string[] | undefined;
  /** The file of the CA certificate, or SYSTEM_AUTHORITIES. Absent if connections are not encrypted. */
  readonly authorityFile?: string | undefined;
  readonly isSeed?: boolean;
}

export interface ConnectionText {
  /** One word, by which users choose it. */
  readonly driver: string;
  readonly title: string;
  readonly text: string;
  /** What the client needs besides the text. */
  readonly note?: string | undefined;
  /** It names every address of `hosts`. */
  readonly hasAllHosts?: true;
}

/** In place of a file, for libpq 16 and later. */
export const SYSTEM_AUTHORITIES = 'system';

/** The most useful first. */
export const connectionTexts = (client: ClientSpec, target: TextTarget): ConnectionText[] => {
  const { authorityFile, password = '', database = '', isSeed = false } = target;
  const ofOne: ClientTarget = { ...target, password, database, authorityFile, isSeed };
  const url = withAuthority(client, connectionUrl({ client }, [target], target, authorityFile !== undefined), authorityFile);
  const ofOneHost = [
    { driver: 'url', title: 'URL', text: url },
    ...commandLineOf(client, ofOne),
    ...(client.formats ?? []).map((format) => ({ driver: format.driver, title: format.title, text: format.text(ofOne) })),
  ];
  return target.hosts === undefined ? [...ofOneHost, ...ofLibraries(client, target)] : [...ofLibraries(client, target), ...ofOneHost];
};

const commandLineOf = ({ session }: ClientSpec, target: ClientTarget): ConnectionText[] => {
  if (session === undefined) return [];
  const { programs, argv, env } = session.command(target);
  const [program = ''] = programs;
  const note = target.password === '' ? undefined : 'A shell may keep the password in its history.';
  return [{ driver: 'shell', title: program, text: [...assignments(env), program, ...argv.map(shellWord)].join(' '), note }];
};

const ofLibraries = ({ severalHosts = [] }: ClientSpec, target: TextTarget): ConnectionText[] => {
  const { user, password = '', database = '', hosts = [hostAndPort(target)], authorityFile } = target;
  const encoded = { user: percentEncoded(user), password: percentEncoded(password), database: percentEncoded(database) };
  return severalHosts.map((library) => {
    const { driver, title, note, authorityParameter, systemAuthorities } = library;
    // MariaDB Connector/J does not decode parameters, so slashes stay.
    const ofFile = authorityParameter && authorityFile && `${authorityParameter}=${encodeURIComponent(authorityFile).replaceAll('%2F', '/')}`;
    const trust = authorityFile === SYSTEM_AUTHORITIES ? (systemAuthorities ?? ofFile) : ofFile;
    const text = library.text({ hosts: hosts.join(), ...encoded, isEncrypted: authorityFile !== undefined });
    return { driver, title, text: trust === undefined ? text : `${text}&${trust}`, note, ...(target.hosts && { hasAllHosts: true as const }) };
  });
};

/** The URL that the engine's client programs and libraries read, user and password percent-encoded. */
export const connectionUrl = ({ client }: { client: ClientSpec }, places: readonly HostAndPort[], login: UrlLogin, isEncrypted = false): string => {
  const { scheme, query } = isEncrypted ? client.encrypted : { scheme: client.scheme, query: '' };
  const { user, password, database } = login;
  const who = `${percentEncoded(user)}${password ? `:${percentEncoded(password)}` : ''}`;
  return `${scheme}://${who}@${places.map(hostAndPort).join()}${database === undefined ? '' : `/${percentEncoded(database)}`}${query}`;
};

/** Adds the file of the CA certificate to the URL of an encrypted connection, if the engine's URLs can name one. */
export const withAuthority = ({ encrypted: { authorityParameter } }: ClientSpec, url: string, file: string | undefined): string =>
  file === undefined || authorityParameter === undefined ? url : `${url}&${authorityParameter}=${encodeURIComponent(file)}`;

/** IPv6 addresses are enclosed in brackets (RFC 3986, section 3.2.2). */
export const hostAndPort = ({ host, port }: HostAndPort): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

/** `encodeURIComponent` does not encode these, and shells and mail programs interpret them. */
export const percentEncoded = (text: string): string =>
  encodeURIComponent(text).replaceAll(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`);

/** `NAME=value` as a shell reads it, for each variable that has a value. */
export const assignments = (variables: Readonly<Record<string, string | number | undefined>>): string[] =>
  Object.entries(variables).flatMap(([name, value = '']) => (value === '' ? [] : `${name}=${shellWord(String(value))}`));

const shellWord = (word: string): string => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`);

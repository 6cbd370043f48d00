/** Where a client program connects to, and as whom. */
export interface ClientTarget {
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly password: string;
  readonly database: string;
  /** The file of the cluster's CA certificate. Absent if connections are not encrypted. */
  readonly authorityFile: string | undefined;
  /** The address is one of several nodes, and the client follows a key to its node. */
  readonly isSeed: boolean;
}

/** A client program for one cluster. The password is in its environment, which only the same user can read, and never among its arguments. */
export interface ClientCommand {
  /** The first that is found is used. */
  readonly programs: readonly string[];
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/** One use of an engine's client programs. `version` is the cluster's. */
export interface ClientUse {
  command(target: ClientTarget): ClientCommand;
  /** Whether an installed program suits the server, by what its `--version` prints. Absent if every version does. */
  fits?(printed: string, version: string): boolean;
  /** The software that has the programs, best first. */
  sources(version: string): readonly (readonly [software: string, version: string])[];
}

/** Several addresses, of which one listens. The user, the password and the database are percent-encoded. */
export interface SeveralHosts {
  /** `host:port`, separated by commas. */
  readonly hosts: string;
  readonly user: string;
  readonly password: string;
  readonly database: string;
  readonly isEncrypted: boolean;
}

/** A client library that tries several addresses in turn. */
export interface SeveralHostsDriver {
  /** One word, by which users choose it. */
  readonly driver: string;
  readonly title: string;
  /** The URL parameter that takes the file of the CA certificate, if there is one. */
  readonly authorityParameter?: string;
  /** The parameter and value with which it trusts the CAs of the system, if `authorityParameter` cannot say so. */
  readonly systemAuthorities?: string;
  /** What the library needs besides the text. */
  readonly note?: string;
  text(target: SeveralHosts): string;
}

/** The settings of a client that takes one address. The target's password is empty if it is not known. */
export interface ClientFormat {
  readonly driver: string;
  readonly title: string;
  text(target: ClientTarget): string;
}

/** What is needed to tell an engine's literals and comments from the rest of a statement. */
export interface SqlSyntax {
  /** Encloses names. Other quotes enclose strings. */
  readonly nameQuote: '"' | '`';
  /** A regular expression for a comment to the end of its line. */
  readonly lineComment: string;
  /** The words after DROP that stand for a database. */
  readonly databaseWords: readonly string[];
}

/** What a snippet connects to. It reads the CA certificate from the file `ca.pem`. */
export interface SnippetTarget {
  readonly seeds: readonly { readonly host: string; readonly port: number }[];
  readonly user: string;
  readonly password: string;
  readonly database: string;
  readonly isEncrypted: boolean;
}

/** How clients connect to an engine. */
export interface ClientSpec {
  /** Scheme of connection URLs, as the engine's client programs and libraries read them. */
  readonly scheme: string;
  /** The scheme and query of a URL with which clients verify the server's certificate. */
  readonly encrypted: { readonly scheme: string; readonly query: string; readonly authorityParameter?: string };
  /** The parameters with which clients try each host of a URL until one takes writes. Absent if they cannot. */
  readonly findsPrimary?: string;
  /** Absent if the usual clients take only one address. */
  readonly severalHosts?: readonly SeveralHostsDriver[];
  /** Besides the URL and the command line of `session`. */
  readonly formats?: readonly ClientFormat[];
  /** Absent if the SQL console does not serve the engine. */
  readonly syntax?: SqlSyntax;
  /** Code or settings for the usual client, where a URL is not enough. */
  readonly snippet?: { readonly title: string; text(target: SnippetTarget): string };
  /** Absent if the engine has no interactive client. */
  readonly session?: ClientUse;
  /** Absent if no client dumps data. */
  readonly dump?: ClientUse;
}

/** Returns the number in `psql (PostgreSQL) 18.1` or `mysql  Ver 9.7.4 for Linux`, with at most two parts. */
export const versionPrintedIn = (printed: string): string => /(?:\) |Ver |from )(\d+(?:\.\d+)?)/.exec(printed)?.[1] ?? '';

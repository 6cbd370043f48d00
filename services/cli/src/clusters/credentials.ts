import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { cleanName } from '@holdfast/domain/grammar';
import { asOwnerOfHome } from '@holdfast/infra/configuration';
import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine, escapeLines } from '../output/format.js';

/** Whose credentials a command uses, and for which address. */
export interface Whose {
  readonly user?: string;
  readonly database?: string;
  readonly address?: string;
  /** False for `--no-password`. */
  readonly password?: boolean;
  readonly administrator?: boolean;
  readonly cdc?: boolean;
  readonly readOnly?: boolean;
  readonly direct?: boolean;
  readonly allSites?: boolean;
  readonly pooled?: boolean;
  readonly driver?: string;
  readonly snippet?: boolean;
}

const directOption = (): Option => new Option('--direct', 'list all nodes instead of the endpoint, so that the client finds the primary (PostgreSQL)').conflicts('readOnly');
const SINGLE_SITE = ['readOnly', 'direct', 'pooled', 'cdc', 'driver', 'snippet'];
const sitesOption = (): Option =>
  new Option('--all-sites', 'list the source and its standbys, so that the client finds the one that takes writes (PostgreSQL)').conflicts(SINGLE_SITE);
const pooledOption = (): Option =>
  new Option('--pooled', 'the pooled read-write address, which enable-pool opens (PostgreSQL)').conflicts(['readOnly', 'direct']);
const driverOption = (): Option =>
  new Option('--driver <name>', 'print the details for one client: url, shell, env, jdbc, django, libpq, connector-j, mariadb-j or mariadb-c').conflicts('direct');
const addressOption = (): Option =>
  new Option('--address <name>', "read-write, read-only, pooled, one of these after dns-, or a node's name").conflicts(['readOnly', 'direct', 'pooled', 'allSites']);
const passwordOption = (): Option => new Option('--no-password', 'leave the password out, which needs no permission and is not audited');
const snippetOption = (): Option =>
  new Option('--snippet', "print code or settings for the engine's usual client, where a URL is not enough").conflicts(['driver', 'direct', 'pooled']);
const cdcOption = (): Option => new Option('--cdc', 'as the change data capture user').conflicts(['administrator', 'pooled', 'user']);
export const whoseOptions = (): Option[] => [
  new Option('--user <user>', 'as this database user (default: app)').conflicts('administrator'),
  new Option('--database <database>', 'to this database (default: app)'),
  new Option('--read-only', 'use the read-only address, which balances across replicas'),
  addressOption(),
  new Option('--administrator', 'as the administrator, who manages databases and users'),
];

type Connection = components['schemas']['Connection'];
type Shown = Omit<Connection, 'addresses' | 'authorityFileName'>;
/** Credentials with the requested address and the path of the CA certificate, if connections are encrypted. An unknown password is empty. */
export type Credentials = Shown & Shown['readWrite'] & { readonly password: string; readonly authorityFile?: string };

/** The API records each password that it shows. */
export const readCredentials = async (context: CliContext, cluster: string, whose: Whose): Promise<Credentials> => {
  const { readOnly, direct, pooled, allSites } = whose;
  const { addresses = [], authorityFileName: _, ...shown } = await askApi(context, cluster, whose);
  const credentials = { ...shown, password: shown.password ?? '' };
  if (shown.whyNoPassword !== undefined) context.say(`Warning: ${escapeLine(shown.whyNoPassword)}`);
  if (direct === true && credentials.direct === undefined) {
    const detail = `Clients of ${credentials.engine} cannot find the primary of ${cluster} on their own. Omit --direct.`;
    throw new CliFailure(EXIT.refused, { title: 'No direct address', code: 'no-direct-address', detail });
  }
  const ofEndpoint = credentials[pooled === true ? 'pooled' : readOnly === true ? 'readOnly' : 'readWrite'];
  const address = whose.address === undefined ? (allSites === true ? ofAllSites(cluster, credentials) : ofEndpoint) : addressNamed(cluster, addresses, whose.address);
  if (address === undefined) {
    throw new CliFailure(EXIT.refused, { title: 'No pooled address', code: 'no-pool', detail: `Cluster ${cluster} has no pooled address. Open one: ./holdfast clusters enable-pool ${cluster}` });
  }
  const url = direct === true && credentials.direct !== undefined ? credentials.direct : address.url;
  if (address.hasPublicCertificate === true) return { ...credentials, ...address, url: urlWithAuthority(url, SYSTEM_AUTHORITIES) };
  const authorityFile = saveAuthority(context, credentials);
  return { ...credentials, ...address, url: urlWithAuthority(url, authorityFile), ...(authorityFile === undefined ? {} : { authorityFile }) };
};

/** The usual logins come from the route that older servers have too. */
const askApi = (context: CliContext, cluster: string, whose: Whose): Promise<Shown & Partial<Connection>> => {
  const { administrator, cdc, database, address, password = true } = whose;
  const [api, path] = [new HoldfastApi(context), { cluster }];
  if (password && (whose.user ?? database ?? address) === undefined) {
    const query = administrator === true ? { login: 'administrator' as const } : cdc === true ? { login: 'cdc' as const } : {};
    return api.GET('/v1/clusters/{cluster}/credentials', { params: { path, query } });
  }
  const user = administrator === true ? 'admin' : cdc === true ? 'holdfast_cdc' : whose.user;
  return api.GET('/v1/clusters/{cluster}/connection', { params: { path, query: { user, database, password: password ? 'true' : 'false' } } });
};

/** The lists of hosts have options of their own, which rule out what needs a single host. */
const addressNamed = (cluster: string, all: Connection['addresses'], wanted: string): Shown['readWrite'] => {
  const addresses = all.filter(({ name }) => name !== 'direct' && name !== 'all-sites');
  const found = addresses.find(({ name }) => name === cleanName(wanted));
  if (found === undefined) {
    const detail = `Cluster ${cluster} has no address ${JSON.stringify(wanted)}. Choose one of ${addresses.map(({ name }) => name).join(', ')}.`;
    throw new CliFailure(EXIT.refused, { title: 'No such address', code: 'unknown-address', detail });
  }
  const { name: _name, title: _title, formats: _formats, ...address } = found;
  return address;
};

/** The warnings about one site's address do not apply. */
const ofAllSites = (cluster: string, { engine, sites, readWrite: { host, port } }: Shown): Shown['readWrite'] => {
  if (sites?.url !== undefined) return { host, port, url: sites.url };
  const detail = sites
    ? `Clients of ${engine} cannot find the site that takes writes. Use a DNS name, or let yours try each of ${sites.hosts.join(', ')}.`
    : `Cluster ${cluster} has no other site, except standbys that are delayed or stopped. Omit --all-sites.`;
  throw new CliFailure(EXIT.refused, { title: 'No URL of all sites', code: 'no-sites-url', detail });
};

/** Writes the cluster's CA certificate to a file for client programs and returns the path. Returns undefined if the cluster has no CA. */
const saveAuthority = (context: CliContext, { authority }: Shown): string | undefined => {
  if (authority === undefined) return undefined;
  const { home } = context.configuration();
  const folder = join(home, 'authorities');
  // The certificate is public. The file is named by its content, so repeated calls reuse it.
  const file = join(folder, `${createHash('sha256').update(authority).digest('hex').slice(0, 16)}.pem`);
  asOwnerOfHome(home, file, () => {
    mkdirSync(folder, { recursive: true });
    if (!existsSync(file) || readFileSync(file, 'utf8') !== authority) writeFileSync(file, authority);
  });
  return file;
};

/** In place of a file, for libpq 16 and later. */
const SYSTEM_AUTHORITIES = 'system';

/** The URL parameter for the CA file, by scheme. Valkey and Redis URLs have none. */
const AUTHORITY_PARAMETERS: Readonly<Record<string, string>> = { 'postgresql:': 'sslrootcert', 'mysql:': 'ssl-ca' };

const urlWithAuthority = (url: string, file: string | undefined): string => {
  const parameter = AUTHORITY_PARAMETERS[url.slice(0, url.indexOf('/'))];
  return file === undefined || parameter === undefined ? url : `${url}&${parameter}=${encodeURIComponent(file)}`;
};

/** Returns all nodes in the syntax of each client library, by the library's name. */
const driverTextsOf = ({ drivers = [], authorityFile }: Credentials): Record<string, string> => {
  const authority = (parameter?: string): string => (parameter === undefined || authorityFile === undefined ? '' : `&${parameter}=${inQuery(authorityFile)}`);
  return Object.fromEntries(drivers.map(({ driver, text, authorityParameter }) => [driver, `${text}${authority(authorityParameter)}`]));
};

/** MariaDB Connector/J does not decode parameters, so slashes stay. */
const inQuery = (path: string): string => encodeURIComponent(path).replaceAll('%2F', '/');

/** Loads the engines' descriptions, which takes time that other uses of the command need not spend. */
const textForDriver = async (credentials: Credentials, driver: string): Promise<{ text: string; note?: string | undefined; hasAllHosts?: true }> => {
  const { connectionTexts, traitsOf } = await import('@holdfast/engines/specs');
  const { engine, hasPublicCertificate, seeds } = credentials;
  const authorityFile = hasPublicCertificate === true ? SYSTEM_AUTHORITIES : credentials.authorityFile;
  const texts = connectionTexts(traitsOf(engine).client, { ...credentials, authorityFile, isSeed: seeds !== undefined });
  const isJdbc = ({ text }: { text: string }): boolean => text.startsWith('jdbc:');
  // Of several JDBC drivers, that of the engine's maker.
  const ofJdbc = driver === 'jdbc' ? (texts.filter(isJdbc).find(({ text }) => text.startsWith(`jdbc:${engine}:`)) ?? texts.find(isJdbc)) : undefined;
  const found = ofJdbc ?? texts.find((each) => each.driver === driver);
  if (found !== undefined) return found;
  const detail = `Choose one of ${texts.map((each) => each.driver).join(', ')}, not ${JSON.stringify(driver)}.`;
  throw new CliFailure(EXIT.refused, { title: 'No such driver', code: 'unknown-driver', detail });
};

const warnOfOneNode = (context: CliContext, cluster: string, credentials: Credentials): void => {
  const drivers = Object.keys(driverTextsOf(credentials));
  const remedy =
    drivers.length === 0
      ? `Most clients of ${credentials.engine} take only one address: ./holdfast clusters move-endpoint ${cluster} --address IP, or --dns-name NAME`
      : `For all nodes, add --driver ${drivers.join('|')}`;
  context.say(escapeLine(`This URL names one node, and stops working when the endpoint moves. ${remedy}`));
};

/** Only the snippet goes to standard output, so that it can be saved as a file. */
const printSnippet = (context: CliContext, { snippet, authorityFile }: Credentials): void => {
  if (snippet === undefined) return;
  context.say(escapeLine(`${snippet.title}${authorityFile === undefined ? '' : ` (copy ${authorityFile} to ca.pem)`}:`));
  context.print(`${snippet.text.trimEnd().split('\n').map(escapeLine).join('\n')}\n`);
};

/** Implements both `clusters connect` and `credentials show`. */
export const showCredentials = (usage: string, name: string): Leaf<Whose> => ({
  usage,
  summary: 'Show connection details (only the URL if piped); each use is audited',
  examples: [
    `DATABASE_URL="$(./holdfast ${name} shop)" npm start`,
    ...['--user reports --database statistics', '--driver jdbc', '--read-only', '--address shop-2', '--direct', '--pooled', '--administrator', '--json'].map(
      (options) => `./holdfast ${name} shop ${options}`,
    ),
  ],
  options: [...whoseOptions(), directOption(), sitesOption(), pooledOption(), cdcOption(), driverOption(), snippetOption(), passwordOption()],
  run: async (context, [cluster = ''], whose) => {
    const credentials = await readCredentials(context, cluster, whose);
    const forDriver = whose.driver === undefined ? undefined : await textForDriver(credentials, whose.driver);
    if (whose.snippet === true && credentials.snippet === undefined) {
      throw new CliFailure(EXIT.refused, { title: 'No snippet', code: 'no-snippet', detail: `Clients of ${credentials.engine} take the URL. Omit --snippet, or choose a client with --driver.` });
    }
    context.document(credentials);
    for (const warning of credentials.warnings ?? []) context.say(`Warning: ${escapeLine(warning)}`);
    if (whose.snippet === true) return printSnippet(context, credentials);
    if (credentials.hosts !== undefined && whose.direct !== true && forDriver?.hasAllHosts !== true) warnOfOneNode(context, cluster, credentials);
    if (forDriver?.note !== undefined && context.atTerminal) context.say(forDriver.note);
    if (forDriver !== undefined) return context.printData(`${escapeLines(forDriver.text)}\n`);
    if (!context.atTerminal) return context.print(`${escapeLine(credentials.url)}\n`);
    const { url, user, password, database, readWrite, readOnly, pooled, seeds, authorityFile } = credentials;
    const addresses = seeds === undefined ? { 'read-write': `${readWrite.host}:${readWrite.port}`, 'read-only': `${readOnly.host}:${readOnly.port}` } : { seeds: seeds.join(', ') };
    const more = { ...(pooled && { pooled: `${pooled.host}:${pooled.port}` }), ...(credentials.hosts && { 'all nodes': credentials.hosts.join(', ') }) };
    const sites = credentials.sites && { 'all sites': credentials.sites.hosts.join(', ') };
    const last = { ...sites, ...driverTextsOf(credentials), authority: authorityFile, 'old password until': credentials.formerValidUntil };
    const rows = Object.entries({ url, user, password, database, ...addresses, ...more, ...last });
    context.rows(rows, [{ header: 'what', cell: ([what]) => what }, { header: 'value', cell: ([, value]) => value }]);
    if (whose.cdc === true) return;
    if (credentials.snippet !== undefined) return printSnippet(context, credentials);
    // A URL among the arguments of a program would show the password to every user of this computer.
    const isOwnChoice = (whose.user ?? whose.database ?? whose.address) !== undefined;
    const options = `${whose.administrator === true ? ' --administrator' : ''}${isOwnChoice ? ', with the same --user, --database and --address' : ''}`;
    context.say(`To open a session: ./holdfast psql ${escapeLine(cluster)}${options}`);
  },
});

export const addCredentialCommands = (program: Command, running: Running, verb: string | undefined): Promise<void> => {
  const noun = program.command('credentials').summary("A cluster's credentials").description("A cluster's credentials.");
  return addWithOperations(noun, running, verb, [showCredentials('show <cluster>', 'credentials show')]);
};

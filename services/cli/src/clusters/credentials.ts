import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { asOwnerOfHome } from '@holdfast/infra/configuration';
import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine } from '../output/format.js';

/** Whose credentials a command uses, and for which address. */
export interface Whose {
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
  new Option('--driver <name>', 'print the node list in the format of libpq, jdbc, connector-j, mariadb-j or mariadb-c').conflicts('direct');
const snippetOption = (): Option =>
  new Option('--snippet', "print code or settings for the engine's usual client, where a URL is not enough").conflicts(['driver', 'direct', 'pooled']);
const cdcOption = (): Option => new Option('--cdc', 'as the change data capture user').conflicts(['administrator', 'pooled']);
export const whoseOptions = (): Option[] => [new Option('--read-only', 'use the read-only address, which balances across replicas'), new Option('--administrator', 'as the administrator, who manages databases and users')];

type Shown = components['schemas']['Credentials'];
/** Credentials with the requested address and the path of the CA certificate, which is absent if connections are not encrypted. */
export type Credentials = Shown & Shown['readWrite'] & { readonly authorityFile?: string };

/** The API records each call as a fact. */
export const readCredentials = async (context: CliContext, cluster: string, whose: Whose): Promise<Credentials> => {
  const { administrator, cdc, readOnly, direct, pooled, allSites } = whose;
  const api = new HoldfastApi(context);
  const query = administrator === true ? { login: 'administrator' as const } : cdc === true ? { login: 'cdc' as const } : {};
  const credentials = await api.GET('/v1/clusters/{cluster}/credentials', { params: { path: { cluster }, query } });
  if (direct === true && credentials.direct === undefined) {
    const detail = `Clients of ${credentials.engine} cannot find the primary of ${cluster} on their own. Omit --direct.`;
    throw new CliFailure(EXIT.refused, { title: 'No direct address', code: 'no-direct-address', detail });
  }
  const address = allSites === true ? ofAllSites(cluster, credentials) : credentials[pooled === true ? 'pooled' : readOnly === true ? 'readOnly' : 'readWrite'];
  if (address === undefined) {
    throw new CliFailure(EXIT.refused, { title: 'No pooled address', code: 'no-pool', detail: `Cluster ${cluster} has no pooled address. Open one: ./holdfast clusters enable-pool ${cluster}` });
  }
  const url = direct === true && credentials.direct !== undefined ? credentials.direct : address.url;
  if (address.hasPublicCertificate === true) return { ...credentials, ...address, url: urlWithAuthority(url, SYSTEM_AUTHORITIES) };
  const authorityFile = saveAuthority(context, credentials);
  return { ...credentials, ...address, url: urlWithAuthority(url, authorityFile), ...(authorityFile === undefined ? {} : { authorityFile }) };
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

const textForDriver = (cluster: string, credentials: Credentials, driver: string): string => {
  const texts = driverTextsOf(credentials);
  if (Object.hasOwn(texts, driver)) return String(texts[driver]);
  const known = Object.keys(texts).join(', ');
  const choice = known === '' ? `Most clients of ${credentials.engine} take only one address.` : `Choose one of ${known}, not ${JSON.stringify(driver)}.`;
  const detail = credentials.hosts === undefined ? `Clients of ${cluster} need no node list. Omit --driver.` : choice;
  throw new CliFailure(EXIT.refused, { title: 'No such list of nodes', code: 'unknown-driver', detail });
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
  examples: [`DATABASE_URL="$(./holdfast ${name} shop)" npm start`, `./holdfast ${name} shop --read-only`, `./holdfast ${name} shop --direct`, `./holdfast ${name} shop --pooled`, `./holdfast ${name} shop --administrator`, `./holdfast ${name} shop --json`],
  options: [...whoseOptions(), directOption(), sitesOption(), pooledOption(), cdcOption(), driverOption(), snippetOption()],
  run: async (context, [cluster = ''], whose) => {
    const credentials = await readCredentials(context, cluster, whose);
    const forDriver = whose.driver === undefined ? undefined : textForDriver(cluster, credentials, whose.driver);
    if (whose.snippet === true && credentials.snippet === undefined) {
      throw new CliFailure(EXIT.refused, { title: 'No snippet', code: 'no-snippet', detail: `Clients of ${credentials.engine} take the URL. Omit --snippet.` });
    }
    context.document(credentials);
    for (const warning of credentials.warnings ?? []) context.say(`Warning: ${escapeLine(warning)}`);
    if (whose.snippet === true) return printSnippet(context, credentials);
    if (forDriver !== undefined) return context.print(`${escapeLine(forDriver)}\n`);
    if (credentials.hosts !== undefined && whose.direct !== true) warnOfOneNode(context, cluster, credentials);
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
    context.say(`To open a session: ./holdfast psql ${escapeLine(cluster)}${whose.administrator === true ? ' --administrator' : ''}`);
  },
});

export const addCredentialCommands = (program: Command, running: Running, verb: string | undefined): Promise<void> => {
  const noun = program.command('credentials').summary("A cluster's credentials").description("A cluster's credentials.");
  return addWithOperations(noun, running, verb, [showCredentials('show <cluster>', 'credentials show')]);
};

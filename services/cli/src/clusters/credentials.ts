import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { asOwnerOfHome } from '@holdfast/infra/configuration';
import { Option, type Command } from 'commander';
import type { components } from '../api/schema.generated.js';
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
  readonly pooled?: boolean;
}

const directOption = (): Option => new Option('--direct', 'the addresses of all nodes instead of the endpoint’s; the client finds the primary (PostgreSQL)').conflicts('readOnly');
const pooledOption = (): Option =>
  new Option('--pooled', 'the pooled read-write address, which enable-pool opens (PostgreSQL)').conflicts(['readOnly', 'direct']);
const cdcOption = (): Option => new Option('--cdc', 'as the login for change data capture').conflicts(['administrator', 'pooled']);
export const whoseOptions = (): Option[] => [new Option('--read-only', 'the address that spreads over replicas'), new Option('--administrator', 'as the administrator, who manages databases and users')];

type Shown = components['schemas']['Credentials'];
/** Credentials with the requested address and the path of the CA certificate, which is absent if connections are not encrypted. */
export type Credentials = Shown & Shown['readWrite'] & { readonly authorityFile?: string };

/** The API records each call as a fact. */
export const readCredentials = async (context: CliContext, cluster: string, { administrator, cdc, readOnly, direct, pooled }: Whose): Promise<Credentials> => {
  const api = new HoldfastApi(context);
  const query = administrator === true ? { login: 'administrator' as const } : cdc === true ? { login: 'cdc' as const } : {};
  const credentials = await api.answer(api.http.GET('/v1/clusters/{cluster}/credentials', { params: { path: { cluster }, query } }));
  if (direct === true && credentials.direct === undefined) {
    const detail = `Clients of ${credentials.engine} cannot find the primary of ${cluster} by themselves. Leave --direct out.`;
    throw new CliFailure(EXIT.refused, { title: 'No direct address', code: 'no-direct-address', detail });
  }
  const address = credentials[pooled === true ? 'pooled' : readOnly === true ? 'readOnly' : 'readWrite'];
  if (address === undefined) {
    throw new CliFailure(EXIT.refused, { title: 'No pooled address', code: 'no-pool', detail: `Cluster ${cluster} has no pooled address. Open one: ./holdfast clusters enable-pool ${cluster}` });
  }
  const url = direct === true && credentials.direct !== undefined ? credentials.direct : address.url;
  const authorityFile = saveAuthority(context, credentials);
  return { ...credentials, ...address, url: urlWithAuthority(url, authorityFile), ...(authorityFile === undefined ? {} : { authorityFile }) };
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

/** The URL parameter for the CA file, by scheme. Valkey and Redis URLs have none. */
const AUTHORITY_PARAMETERS: Readonly<Record<string, string>> = { 'postgresql:': 'sslrootcert', 'mysql:': 'ssl-ca' };

const urlWithAuthority = (url: string, file: string | undefined): string => {
  const parameter = AUTHORITY_PARAMETERS[url.slice(0, url.indexOf('/'))];
  return file === undefined || parameter === undefined ? url : `${url}&${parameter}=${encodeURIComponent(file)}`;
};

/** Implements both `clusters connect` and `credentials show`. */
export const showCredentials = (usage: string, name: string): Leaf<Whose> => ({
  usage,
  summary: 'Show how clients connect: in a terminal user, password and addresses, otherwise only the URL; each use is audited',
  examples: [`DATABASE_URL="$(./holdfast ${name} shop)" npm start`, `./holdfast ${name} shop --read-only`, `./holdfast ${name} shop --direct`, `./holdfast ${name} shop --pooled`, `./holdfast ${name} shop --administrator`, `./holdfast ${name} shop --json`],
  options: [...whoseOptions(), directOption(), pooledOption(), cdcOption()],
  run: async (context, [cluster = ''], whose) => {
    const credentials = await readCredentials(context, cluster, whose);
    context.document(credentials);
    if (!context.atTerminal) return context.print(`${escapeLine(credentials.url)}\n`);
    const { url, user, password, database, readWrite, readOnly, pooled, seeds, authorityFile } = credentials;
    const addresses = seeds === undefined ? { 'read-write': `${readWrite.host}:${readWrite.port}`, 'read-only': `${readOnly.host}:${readOnly.port}` } : { seeds: seeds.join(', ') };
    context.rows(Object.entries({ url, user, password, database, ...addresses, ...(pooled && { pooled: `${pooled.host}:${pooled.port}` }), authority: authorityFile, 'old password until': credentials.formerValidUntil }), [{ header: 'what', cell: ([what]) => what }, { header: 'value', cell: ([, value]) => value }]);
    if (whose.cdc === true) return;
    // A URL among the arguments of a program would show the password to every user of this computer.
    context.say(`To open a session: ./holdfast psql ${escapeLine(cluster)}${whose.administrator === true ? ' --administrator' : ''}`);
  },
});

export const addCredentialCommands = (program: Command, running: Running, verb: string | undefined): Promise<void> => {
  const noun = program.command('credentials').summary("A cluster's credentials").description("A cluster's credentials.");
  return addWithOperations(noun, running, verb, [showCredentials('show <cluster>', 'credentials show')]);
};

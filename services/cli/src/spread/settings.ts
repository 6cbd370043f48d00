// The user's choices for all members, from the options of `spread` and `configure`.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { createSecureContext } from 'node:tls';
import { parseEnv } from 'node:util';
import { HOST_ADDRESS, HOUR_MS, messageOf } from '@holdfast/domain';
import { externalDatabaseUrl, isOtlpVariable, readConfiguration } from '@holdfast/infra/configuration';
import { textIn } from '../client/arguments.js';
import { REPOSITORY } from '../context.js';
import { isDocumentedVariable } from '../help-topics.js';
import { barredProvidersIn } from '../member/providers.js';
import { malformed } from '../problem.js';
import { refused, requireRecipient, type Schedule } from '../system/own-backup.js';

export const DEFAULT_BACKUP_FOLDER = '/var/backups/holdfastcp';

export interface Settings {
  /** A DNS name for all three members. */
  readonly name?: string | undefined;
  /** The user's own certificate, chain and key for the API. */
  readonly apiCertificate?: string | undefined;
  readonly watchdog: string;
  readonly backups: Schedule;
  readonly environment: Readonly<Record<string, string>>;
}

export interface SettingOptions {
  readonly name?: string;
  readonly certificate?: string;
  readonly watchdog?: string;
  readonly recipient?: string;
  readonly backupFolder?: string;
  readonly every?: number;
  readonly keep?: number;
  readonly settings?: string;
}

/** They describe one computer or its command line, or a member sets them itself. */
const NOT_FOR_MEMBERS = [
  /^HOLDFAST_(HOME|TOOLS|CONDA|MACHINES|BACKUPS|SERVICE|MEMBER|PARTS|TOKEN_FILE|PROJECT|CONTEXT|CONFIG_DIR)$/,
  /^HOLDFAST_(API_\w+|TEST_\w+|\w+_PORT)$/,
];

const isForMembers = (name: string): boolean => /^(HOLDFAST|TEMPORAL|OTEL)_\w+$/.test(name) && !NOT_FOR_MEMBERS.some((pattern) => pattern.test(name));

const forMembers = (env: NodeJS.ProcessEnv): Record<string, string> =>
  Object.fromEntries(Object.entries(env).flatMap(([name, value]) => (value && value !== 'embedded' && isForMembers(name) ? [[name, value]] : [])));

/** A converted installation keeps its schedule, except for the folder, which is its own computer's. */
export const initialSettings = (env: NodeJS.ProcessEnv, schedule?: Schedule): Settings => ({
  watchdog: '/dev/watchdog',
  backups: { recipient: '', everyMs: HOUR_MS, keep: 48, ...schedule, to: DEFAULT_BACKUP_FOLDER },
  environment: forMembers(env),
});

/** Throws CliFailure or ConfigurationError for what would keep a member from starting. */
export const changedSettings = (before: Settings, options: SettingOptions): Settings => {
  const { watchdog = before.watchdog, name = before.name } = options;
  if (watchdog !== 'none' && !/^\/[\w./-]+$/.test(watchdog)) throw malformed('--watchdog must be the path of a device, or none.');
  if (name !== undefined && !HOST_ADDRESS.test(name)) throw malformed('--name must be a DNS name, such as holdfast.example.org.');
  const apiCertificate = options.certificate === undefined ? before.apiCertificate : readCertificate(options.certificate);
  if (apiCertificate !== undefined && (options.certificate ?? options.name) !== undefined) checkCertificate(apiCertificate, name);
  const environment = forMembers({ ...before.environment, ...(options.settings !== undefined && readVariables(options.settings)) });
  checkEnvironment(environment);
  return { name, apiCertificate, watchdog, backups: changedSchedule(before.backups, options), environment };
};

/** The files and folders that every member must have. */
export const pathsOf = ({ backups, environment }: Settings): string[] => [
  ...(backups.to === DEFAULT_BACKUP_FOLDER ? [] : [backups.to]),
  ...Object.entries(environment).flatMap(([name, path]) => (PATH_VARIABLE.test(name) ? [path] : [])),
];

const PATH_VARIABLE = /^HOLDFAST_(DNS_HOOK|AUDIT_CHECKPOINTS|ACME_\w+_FILE)$|^TEMPORAL_\w+_PATH$|^OTEL_\w+_(CERTIFICATE|CLIENT_KEY)$/;

const changedSchedule = (before: Schedule, options: SettingOptions): Schedule => {
  const { recipient = before.recipient, backupFolder: to = before.to, every: everyMs = before.everyMs, keep = before.keep } = options;
  if (recipient === '') throw malformed("Holdfast's own backups need a key. Run age-keygen -o holdfast.key, and add the public key: --recipient age1…");
  requireRecipient(recipient);
  if (!to.startsWith('/')) throw malformed('--backup-folder must be an absolute path on the servers.');
  if (everyMs === 0) throw malformed('--every must be above 0.');
  return { to, recipient, everyMs, keep };
};

const readOption = (option: string, file: string): string => {
  try {
    return textIn(file);
  } catch (error) {
    throw malformed(`The file given with ${option} cannot be used. ${messageOf(error)}`);
  }
};

const readCertificate = (file: string): string | undefined => (file === 'none' ? undefined : readOption('--certificate', file));

const readVariables = (file: string): NodeJS.ProcessEnv => {
  const variables = parseEnv(readOption('--settings', file));
  const names = Object.keys(variables);
  if (names.length === 0 || names.some((name) => !/^[A-Z_\d]+$/.test(name))) throw malformed(`${file} must have lines of NAME=VALUE.`);
  const others = names.filter((name) => !isForMembers(name));
  if (others.length > 0) throw malformed(`${others.join(', ')} cannot be set on members. Remove that from ${file}.`);
  const unknown = names.filter((name) => variables[name] !== '' && !isDocumentedVariable(name) && !isOtlpVariable(name));
  if (unknown.length > 0) throw malformed(`${file} has unknown settings: ${unknown.join(', ')}. For their names, see: ./holdfast help environment`);
  const barred = barredProvidersIn(variables['HOLDFAST_PROVIDERS']).join(' and ');
  if (barred !== '') {
    throw malformed(`Members cannot offer ${barred}, whose machines only one server reaches. Remove ${barred} from HOLDFAST_PROVIDERS in ${file}.`);
  }
  return variables;
};

export const refuseOwnDatabase = (env: NodeJS.ProcessEnv): void => {
  if (externalDatabaseUrl(env) === undefined) return;
  throw refused(
    'own-database',
    'The environment names your own PostgreSQL, but members keep the store themselves. To keep yours, see docs/how-to/run-in-production.md. ' +
      'To leave it, recover a backup into an empty HOLDFAST_HOME without that variable, and spread from there.',
  );
};

const checkEnvironment = (environment: Settings['environment']): void => {
  refuseOwnDatabase(environment);
  readConfiguration({ ...environment, HOLDFAST_HOME: '/nonexistent' }, REPOSITORY);
  const local = ['TEMPORAL_ADDRESS', 'HOLDFAST_EVENT_STORE_URL'].find((name) => /(^|[/@,])(localhost\b|127\.\d|\[::1\])/.test(environment[name] ?? ''));
  if (local !== undefined) throw refused('bound-to-computer', `${local} is a loopback address. Give one that all three servers reach, with --settings.`);
};

const checkCertificate = (pem: string, name: string | undefined): void => {
  if (name === undefined) throw malformed('--certificate needs --name: the DNS name that it was issued for.');
  try {
    const certificate = new X509Certificate(pem);
    if (!certificate.checkPrivateKey(createPrivateKey(pem))) throw new Error('the key belongs to another certificate');
    if ((isIP(name) === 0 ? certificate.checkHost(name) : certificate.checkIP(name)) === undefined) throw new Error(`it was not issued for ${name}`);
    if (Date.parse(certificate.validTo) < Date.now()) throw new Error('it has expired');
    createSecureContext({ cert: pem, key: pem });
  } catch (error) {
    throw refused('invalid-certificate', `The API's certificate cannot be used: ${messageOf(error)}. Give one PEM file with certificate, chain and key.`);
  }
};

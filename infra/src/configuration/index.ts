import { existsSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import type { MakerSourcePolicy } from '@holdfast/domain';
import { readDuration, splitList, switchOf } from '@holdfast/domain/grammar';
import { ISOLATED_PROVIDERS, readCloudSettings, type CloudSettings } from './clouds.js';
import { digestOf, resolveHome } from './default-places.js';
import { readAcmeSettings, type AcmeSettings } from './acme.js';
import { readDnsSettings, type DnsSettings } from './dns.js';
import { asOwnerOfHome, readHomeFile } from './key-file.js';
import { readLogLimits, readOtlpSettings, type LogLimits, type OtlpSettings } from './telemetry.js';
import { readUnlinkedFile } from './unlinked-file.js';
import { readVaultSettings, type VaultSettings } from './vault.js';

export * from './default-places.js';
export * from './installed-package.js';
export * from './key-file.js';
export { isOtlpVariable, type LogLimits, type OtlpSettings, type OtlpTarget } from './telemetry.js';

/** The configuration of every Holdfast process, read from the environment; see docs/reference/configuration.md. */
export interface Configuration {
  /** State of this installation: machines, keys, logs. Absolute. */
  readonly home: string;
  /** Tells this installation's machines from those of another one on the same Docker or host; made from the home's path, and kept by a recovery. */
  readonly installation: string;
  /** Programs installed by `./holdfast up`. Absolute. */
  readonly tools: string;
  readonly keys: KeyFiles;
  readonly vault: VaultSettings | undefined;
  /** Where the facts are, with the password: never to be logged. */
  readonly eventStoreUrl: string;
  /** postgresql:// of Holdfast's database, which holds everything else, with the password: never to be logged. */
  readonly databaseUrl: string;
  readonly temporal: {
    readonly address: string;
    readonly namespace: string;
    /** Temporal's standard variables for TLS, the API key and gRPC headers: never to be logged. */
    readonly variables: Readonly<Record<string, string>>;
    readonly encrypt: boolean;
    /** Whether each operation stays with the build of the worker that began it. */
    readonly versioning: boolean;
    /** Address of its web UI, where it is known. */
    readonly ui?: string;
  };
  readonly api: { readonly host: string; readonly port: number; readonly url: string };
  /** The origin at which browsers reach the API, if it is known. */
  readonly publicUrl: string | undefined;
  readonly oidc: OidcSettings | undefined;
  /** File with the token that the command line uses. */
  readonly tokenFile: string;
  /** Root of the `local` provider's machines. */
  readonly machinesDirectory: string;
  /** The repository of clusters of provider `local` that have no other. */
  readonly backupsDirectory: string;
  /** Whether new clusters are backed up to the default repository, and one without backups raises an alert. */
  readonly backsUpByDefault: boolean;
  /** Where workers keep copies of the audit's checkpoints, outside the database. */
  readonly auditDirectory: string;
  readonly notifications: NotificationSettings;
  /** Where a worker or projector serves health and metrics. Port 0 is any free one; the process writes where it listens to `addressFile`. */
  readonly monitoring: { readonly host: string; readonly port: number; readonly addressFile: string | undefined } | undefined;
  readonly logLimits: LogLimits;
  readonly otlp: OtlpSettings;
  /** From SIGTERM to the exit of a service. */
  readonly shutdownGraceMs: number;
  /** The providers that new clusters may use. */
  readonly providers: readonly string[];
  /** The services that `up` and the supervisor run on this computer. */
  readonly parts: readonly string[];
  /** Addresses and networks whose X-Forwarded-For header the API believes. */
  readonly trustedProxies: readonly string[];
  /** The only networks in which the source of a migration may be. Empty: no such limit. */
  readonly migrationNetworks: readonly string[];
  /** The only networks from which a cluster may get an address that moves. Empty: no such limit. */
  readonly addressNetworks: readonly string[];
  readonly dns: DnsSettings | undefined;
  readonly acme: AcmeSettings | undefined;
  readonly clouds: CloudSettings;
  /** Whether, and from where, hosts get the package sources of engines' makers. */
  readonly makerSources: MakerSourcePolicy;
  /** The providers on whose nodes terminals may be opened, and whether by callers to whom a shell gives more than they have; see docs/explanation/security.md. */
  readonly terminals: { readonly providers: readonly string[]; readonly forOperators: boolean };
}

/** Where alerts and the end of operations are reported; see docs/how-to/monitor.md. The addresses may hold secrets: never to be logged. */
export interface NotificationSettings {
  /** What `webhook` and `mail` get. */
  readonly reports: readonly ('alerts' | 'operations')[];
  /** Networks that the channels of projects may reach, besides public addresses. */
  readonly channelNetworks: readonly string[];
  readonly webhook?: { readonly url: string; readonly key: Buffer };
  readonly mail?: { readonly url: string; readonly from: string; readonly to: string };
}

/** The OpenID provider through which people sign in; see docs/how-to/manage-users.md. */
export interface OidcSettings {
  readonly issuer: string;
  readonly clientId: string;
  /** Never to be logged. Absent for a public client. */
  readonly clientSecret?: string;
  /** Shown on the sign-in page. */
  readonly name: string;
}

export interface KeyFiles {
  /** The master key, which wraps the keys of secrets, and those that it has replaced. */
  readonly secrets: string;
  /** AES-256 key of Temporal payloads. */
  readonly codec: string;
  /** Ed25519 private key that signs answers to operations and Holdfast's own backups; workers do not have it. */
  readonly answerSigning: string;
  /** Its public half, for workers. */
  readonly answerVerifying: string;
  /** Ed25519 public keys of the audit's checkpoints, oldest first. The private keys are derived from `secrets`. */
  readonly auditVerifying: string;
}

/** Ports of the parts that `./holdfast up` starts, all on 127.0.0.1. */
export const DEFAULT_PORTS = { api: 7400, temporal: 7401, temporalUi: 7402, eventStore: 7403 } as const;

export class ConfigurationError extends Error {
  override readonly name = 'ConfigurationError';
}

/**
 * Throws ConfigurationError that names the variable, what was given and what is allowed.
 * @param repository folder of the checkout or of the installed program; see `resolveHome`
 */
export const readConfiguration = (given: NodeJS.ProcessEnv, repository: string): Configuration => {
  // A file of variables that was saved on Windows leaves a CR after each value.
  const env = Object.fromEntries(Object.entries(given).map(([name, value]) => [name, value?.trim()]));
  const places = resolveHome(repository, undefined, env);
  const home = path(env['HOLDFAST_HOME'] || places.home);
  const tools = path(env['HOLDFAST_TOOLS'] || places.tools);
  const keys = join(home, 'keys');
  const host = env['HOLDFAST_API_HOST'] ?? '127.0.0.1';
  const apiPort = port('HOLDFAST_API_PORT', env, DEFAULT_PORTS.api);
  const databaseUrl = externalDatabaseUrl(env) ?? embeddedStoreUrl(home, port('HOLDFAST_EVENT_STORE_PORT', env, DEFAULT_PORTS.eventStore));
  return {
    home,
    installation: readHomeFile(home, join(home, 'installation')) ?? digestOf(home),
    tools,
    keys: {
      secrets: join(keys, 'secrets.key'),
      codec: join(keys, 'codec.key'),
      answerSigning: join(keys, 'answer-signing.key'),
      answerVerifying: join(keys, 'answer-signing.pub'),
      auditVerifying: join(keys, 'audit-signing.pub'),
    },
    vault: readVaultSettings(env, ConfigurationError),
    eventStoreUrl: env['HOLDFAST_EVENT_STORE_URL'] || databaseUrl,
    databaseUrl,
    temporal: {
      address: env['TEMPORAL_ADDRESS'] ?? `127.0.0.1:${port('HOLDFAST_TEMPORAL_PORT', env, DEFAULT_PORTS.temporal)}`,
      namespace: env['TEMPORAL_NAMESPACE'] || 'default',
      variables: temporalVariables(env),
      versioning: yesOrNo('HOLDFAST_WORKER_VERSIONING', env, false),
      // The embedded Temporal is local, and its users can read the key anyway.
      encrypt: yesOrNo('HOLDFAST_ENCRYPT_PAYLOADS', env, env['TEMPORAL_ADDRESS'] !== undefined),
      ...temporalUi(env),
    },
    api: { host, port: apiPort, url: env['HOLDFAST_API_URL'] ?? `http://${host}:${apiPort}` },
    publicUrl: publicUrl(env),
    oidc: oidc(env),
    tokenFile: path(env['HOLDFAST_TOKEN_FILE'] ?? join(home, 'admin-token')),
    machinesDirectory: path(env['HOLDFAST_MACHINES'] ?? join(home, 'local')),
    backupsDirectory: path(env['HOLDFAST_BACKUPS'] || join(home, 'backups')),
    backsUpByDefault: yesOrNo('HOLDFAST_DEFAULT_BACKUPS', env, true),
    auditDirectory: path(env['HOLDFAST_AUDIT_CHECKPOINTS'] || join(home, 'audit')),
    notifications: { reports: env['HOLDFAST_NOTIFY'] ? someOf('HOLDFAST_NOTIFY', env, ['alerts', 'operations']) : ['operations'], channelNetworks: networks('HOLDFAST_CHANNEL_NETWORKS', env), ...webhook(env), ...mail(env) },
    monitoring: monitoring(env),
    logLimits: readLogLimits(env, ConfigurationError),
    otlp: readOtlpSettings(env, env['HOLDFAST_OTLP'] ? someOf('HOLDFAST_OTLP', env, ['logs', 'metrics']) : [], ConfigurationError),
    shutdownGraceMs: shutdownGraceSeconds(env) * 1000,
    providers: someOf('HOLDFAST_PROVIDERS', env, ['local', ...ISOLATED_PROVIDERS]),
    parts: someOf('HOLDFAST_PARTS', env, ['api', 'worker', 'projector']),
    trustedProxies: listOf(env['HOLDFAST_TRUSTED_PROXIES']),
    migrationNetworks: networks('HOLDFAST_MIGRATION_NETWORKS', env),
    addressNetworks: networks('HOLDFAST_ADDRESS_NETWORKS', env),
    dns: readDnsSettings(env, ConfigurationError),
    acme: readAcmeSettings(env, ConfigurationError),
    clouds: readCloudSettings(env, ConfigurationError),
    makerSources: { isAllowed: yesOrNo('HOLDFAST_MAKER_SOURCES', env, true), ...packageMirror(env), ...mirrorKey(env) },
    terminals: {
      providers: listOf(env['HOLDFAST_TERMINALS']).length > 0 ? someOf('HOLDFAST_TERMINALS', env, ['local', ...ISOLATED_PROVIDERS]) : ISOLATED_PROVIDERS,
      forOperators: yesOrNo('HOLDFAST_TERMINALS_FOR_OPERATORS', env, false),
    },
  };
};

/** Exists from the start of a restore until the takeover is confirmed. */
export const recoveryFolder = (home: string): string => join(home, '.unconfirmed-recovery');

export class RecoveryNotConfirmed extends Error {
  override readonly name = 'RecoveryNotConfirmed';
}

export class InstallationMoved extends Error {
  override readonly name = 'InstallationMoved';
}

/** Where `control-plane spread` keeps the stopped store until the members have it. */
export const movedStoreDirectory = (home: string): string => join(home, 'event-store.moved');

/** Reports whether `control-plane spread` has retired this home's installation. It leaves a file in place of the store's folder. */
export const hasMoved = (home: string): boolean =>
  existsSync(movedStoreDirectory(home)) || (existsSync(embeddedStoreDirectory(home)) && statSync(embeddedStoreDirectory(home)).isFile());

/** Called before anything that could act on restored or outdated facts. Throws RecoveryNotConfirmed or InstallationMoved. */
export const refuseWhileRecovering = (home: string): void => {
  if (existsSync(movedStoreDirectory(home))) {
    throw new InstallationMoved(`The installation in ${home} is moving to three servers. To finish that, repeat: ./holdfast control-plane spread …`);
  }
  if (hasMoved(home)) {
    const remedy = `See ./holdfast context list. To start an empty one here, remove the file ${embeddedStoreDirectory(home)}.`;
    throw new InstallationMoved(`The installation in ${home} has moved to three servers. ${remedy}`);
  }
  if (existsSync(recoveryFolder(home))) throw new RecoveryNotConfirmed(`${home} holds a restored control plane that has not taken over. Run: ./holdfast recover`);
};

/** Folder of the embedded event store; its generated password lies there once it was initialised. */
export const embeddedStoreDirectory = (home: string): string => join(home, 'event-store');

/** Reports whether a URL of an event store names KurrentDB. Any other names PostgreSQL. */
export const isKurrentDbUrl = (url: string): boolean => /^esdb(?:\+discover)?:\/\//.test(url);

/** Returns undefined if Holdfast's database is the embedded PostgreSQL. */
export const externalDatabaseUrl = ({ HOLDFAST_DATABASE_URL: database, HOLDFAST_EVENT_STORE_URL: eventStore }: NodeJS.ProcessEnv): string | undefined => {
  if (database && isKurrentDbUrl(database)) throw new ConfigurationError('HOLDFAST_DATABASE_URL must be PostgreSQL. For KurrentDB, set HOLDFAST_EVENT_STORE_URL.');
  if (database === 'embedded') return undefined;
  return database || (eventStore && !isKurrentDbUrl(eventStore) ? eventStore : undefined);
};

const embeddedStoreUrl = (home: string, storePort: number): string => {
  const file = join(embeddedStoreDirectory(home), 'password');
  const password = asOwnerOfHome(home, file, () => (existsSync(file) ? readUnlinkedFile(file) : undefined));
  const login = password === undefined ? '' : `holdfast:${password}@`;
  return `postgresql://${login}127.0.0.1:${storePort}/holdfast`;
};

/** The embedded Temporal needs none of them. An empty variable counts as unset, as a compose file passes it. */
const temporalVariables = (env: NodeJS.ProcessEnv): Record<string, string> =>
  Object.fromEntries(Object.entries(env['TEMPORAL_ADDRESS'] === undefined ? {} : env).flatMap(([name, value]) => (value && /^TEMPORAL_(TLS|API_KEY$|GRPC_META_)/.test(name) ? [[name, value]] : [])));

const temporalUi = (env: NodeJS.ProcessEnv): { ui?: string } => {
  const named = env['HOLDFAST_TEMPORAL_UI_URL'];
  if (named !== undefined && !URL.canParse(named)) throw new ConfigurationError(`HOLDFAST_TEMPORAL_UI_URL is ${JSON.stringify(named)}; use an address such as https://temporal.example.org.`);
  if (named !== undefined) return { ui: named.replace(/\/+$/, '') };
  return env['TEMPORAL_ADDRESS'] === undefined ? { ui: `http://127.0.0.1:${port('HOLDFAST_TEMPORAL_UI_PORT', env, DEFAULT_PORTS.temporalUi)}` } : {};
};

const publicUrl = ({ HOLDFAST_PUBLIC_URL: url }: NodeJS.ProcessEnv): string | undefined => {
  if (!url) return undefined;
  if (!/^https?:\/\/[^/@?#]+\/?$/.test(url) || !URL.canParse(url)) throw new ConfigurationError('HOLDFAST_PUBLIC_URL must be an address without a path, such as https://holdfast.example.org.');
  return new URL(url).origin;
};

/** A password in it would show in the hosts' process lists. */
const packageMirror = ({ HOLDFAST_PACKAGE_MIRROR: url }: NodeJS.ProcessEnv): { mirror?: string } => {
  if (!url) return {};
  if (/^https?:\/\/[^\s@?#/][^\s@?#]*$/.test(url) && URL.canParse(url)) return { mirror: url.replace(/\/+$/, '') };
  throw new ConfigurationError(
    "HOLDFAST_PACKAGE_MIRROR must be an address such as https://apt.example.org/makers. Put credentials in the hosts' apt_auth.conf.",
  );
};

const mirrorKey = ({ HOLDFAST_PACKAGE_MIRROR: url, HOLDFAST_PACKAGE_MIRROR_KEY: key }: NodeJS.ProcessEnv): { mirrorKey?: string } => {
  if (!key) return {};
  if (!url) throw new ConfigurationError('HOLDFAST_PACKAGE_MIRROR must be set when HOLDFAST_PACKAGE_MIRROR_KEY is.');
  const fingerprint = key.replaceAll(/\s/g, '').toUpperCase();
  if (/^[0-9A-F]{40}$/.test(fingerprint)) return { mirrorKey: fingerprint };
  throw new ConfigurationError('HOLDFAST_PACKAGE_MIRROR_KEY must be a fingerprint of 40 hexadecimal digits, as `gpg --show-keys key.asc` prints it.');
};

const oidc = ({ HOLDFAST_OIDC_ISSUER: issuer = '', HOLDFAST_OIDC_CLIENT_ID: clientId, HOLDFAST_OIDC_CLIENT_SECRET: clientSecret, HOLDFAST_OIDC_NAME: name, HOLDFAST_PUBLIC_URL: ownUrl }: NodeJS.ProcessEnv): OidcSettings | undefined => {
  if (!issuer && !clientId) return undefined;
  const url = URL.parse(issuer);
  if (url === null || (url.protocol !== 'https:' && !(url.protocol === 'http:' && ['127.0.0.1', 'localhost', '[::1]'].includes(url.hostname)))) {
    throw new ConfigurationError('HOLDFAST_OIDC_ISSUER must be an address such as https://accounts.example.org. Plain HTTP is allowed only on localhost.');
  }
  if (!clientId || !ownUrl) throw new ConfigurationError('HOLDFAST_OIDC_CLIENT_ID and HOLDFAST_PUBLIC_URL must be set when HOLDFAST_OIDC_ISSUER is.');
  return { issuer, clientId, ...(clientSecret ? { clientSecret } : {}), name: name || url.hostname };
};

const monitoring = ({ HOLDFAST_MONITORING_ADDRESS: address, HOLDFAST_MONITORING_FILE: addressFile }: NodeJS.ProcessEnv): Configuration['monitoring'] => {
  if (!address) return undefined;
  const [, host, number] = /^(\[[\da-f:.]+\]|[\w.-]+):(\d+)$/i.exec(address) ?? [];
  if (host === undefined || Number(number) > 65535) throw new ConfigurationError(`HOLDFAST_MONITORING_ADDRESS is ${JSON.stringify(address)}; use a host and a port, such as 0.0.0.0:9464.`);
  return { host: host.replace(/^\[|\]$/g, ''), port: Number(number), addressFile };
};

const shutdownGraceSeconds = ({ HOLDFAST_SHUTDOWN_GRACE_SECONDS: text }: NodeJS.ProcessEnv): number => {
  const seconds = (readDuration(text || '40', 1000).value ?? NaN) / 1000;
  if (Number.isInteger(seconds) && seconds >= 3 && seconds <= 3600) return seconds;
  throw new ConfigurationError(`HOLDFAST_SHUTDOWN_GRACE_SECONDS is ${JSON.stringify(text)}; use a whole number from 3 to 3600.`);
};

const networks = (name: string, { [name]: text }: NodeJS.ProcessEnv): readonly string[] => {
  const isNetwork = (network: string): boolean => {
    const [, address = '', bits = '0'] = /^([^/%]+)(?:\/(\d+))?$/.exec(network) ?? [];
    // Loaded only here: every command reads the configuration, and most need no network module.
    const { isIP } = process.getBuiltinModule('node:net');
    return isIP(address) !== 0 && Number(bits) <= (isIP(address) === 6 ? 128 : 32);
  };
  if (listOf(text).every(isNetwork)) return listOf(text);
  throw new ConfigurationError(`${name} is ${JSON.stringify(text)}; list addresses and ranges such as 10.0.5.0/24,127.0.0.1.`);
};

export const WEBHOOK_KEY_BYTES_MIN = 24;

/** Returns the key in a secret of the form `whsec_BASE64`; it is empty for any other text. */
export const webhookKeyOf = (secret: string): Buffer => Buffer.from(/^whsec_([A-Za-z0-9+/]+=*)$/.exec(secret)?.[1] ?? '', 'base64');

const webhook = ({ HOLDFAST_WEBHOOK_URL: url, HOLDFAST_WEBHOOK_SECRET: secret = '' }: NodeJS.ProcessEnv): Pick<NotificationSettings, 'webhook'> => {
  if (!url) return {};
  if (!/^https?:\/\/[^/@]+(?:\/|$)/.test(url) || !URL.canParse(url)) throw new ConfigurationError('HOLDFAST_WEBHOOK_URL must be an address such as https://example.org/hook, without a user name or password.');
  const key = webhookKeyOf(secret);
  if (key.length < WEBHOOK_KEY_BYTES_MIN) throw new ConfigurationError(`HOLDFAST_WEBHOOK_SECRET must be whsec_ and at least ${WEBHOOK_KEY_BYTES_MIN} bytes in base64. Create one: echo whsec_$(openssl rand -base64 32)`);
  return { webhook: { url, key } };
};

const mail = ({ HOLDFAST_SMTP_URL: url, HOLDFAST_MAIL_FROM: from = '', HOLDFAST_MAIL_TO: to = '' }: NodeJS.ProcessEnv): Pick<NotificationSettings, 'mail'> => {
  if (!url && !to) return {};
  if (url === undefined || !/^smtps?:\/\/./.test(url) || !URL.canParse(url)) throw new ConfigurationError('HOLDFAST_SMTP_URL must be an address such as smtps://user:password@mail.example.org.');
  if (!from.includes('@') || !to.includes('@')) throw new ConfigurationError('HOLDFAST_MAIL_FROM and HOLDFAST_MAIL_TO must be email addresses if HOLDFAST_SMTP_URL is set.');
  return { mail: { url, from, to } };
};

const path = (text: string): string => {
  const expanded = text.startsWith('~/') ? join(homedir(), text.slice(2)) : text;
  return isAbsolute(expanded) ? expanded : resolve(expanded);
};

const listOf = (text = ''): string[] => splitList(text);

/** Returns all known names if the variable is not set. */
const someOf = <Name extends string>(name: string, env: NodeJS.ProcessEnv, known: readonly Name[]): readonly Name[] => {
  if (env[name] === 'none') return [];
  const given = listOf(env[name]) as Name[];
  if (given.some((word) => !known.includes(word))) throw new ConfigurationError(`${name} is ${JSON.stringify(env[name])}; use any of ${known.join(',')}, or none.`);
  return given.length === 0 ? known : given;
};

const yesOrNo = (name: string, env: NodeJS.ProcessEnv, fallback: boolean): boolean => {
  const text = env[name] ?? '';
  const value = text === '' ? fallback : switchOf(text);
  if (value === undefined) throw new ConfigurationError(`${name} is ${JSON.stringify(text)}; use yes or no.`);
  return value;
};

export const port = (name: string, env: NodeJS.ProcessEnv, fallback: number): number => {
  const text = env[name];
  if (text === undefined || text === '') return fallback;
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1 || value > 65535) {
    throw new ConfigurationError(`${name} is ${JSON.stringify(text)}; a port is a whole number from 1 to 65535.`);
  }
  return value;
};

export { withCommandsIn } from './project-commands.js';

// Every secret of an installation: in files, in the environment and in the database.
import { lstatSync } from 'node:fs';
import { join } from 'node:path';
import type { EventStore } from '@holdfast/domain';
import { embeddedStoreDirectory, readHomeFile, type Configuration } from '@holdfast/infra/configuration';
import { IN_FILE, readKeeper, readSecretAges, type SecretAges } from '@holdfast/infra/secrets';
import type { Storage } from '@holdfast/infra/storage';
import { parseCodecKeys } from '@holdfast/infra/temporal';
import type { StackPlaces } from '../stack/stack-places.js';
import { INSTALLATION, ownerOf, type Owner } from './owners.js';
import { purposeOf } from './purposes.js';
import { FORMER_AUTHORITY, replacementOf } from './replacements.js';

export interface ListedSecret {
  readonly name: string;
  /** `installation`, `cluster NAME`, `host ADDRESS` or `cloud account NAME`. */
  readonly owner: string;
  /** A file, `environment` or `database`. */
  readonly keptIn: string;
  /** The key of the key service that has encrypted the file. */
  readonly wrappedBy?: string;
  /** Since when it has its value, RFC 3339 UTC. Null if that was not recorded. */
  readonly since: string | null;
  readonly opens: string;
  /** The command that replaces it. Absent if there is none. */
  readonly replaceWith?: string;
}

const VARIABLES = {
  HOLDFAST_DATABASE_URL: "Holdfast's database",
  HOLDFAST_EVENT_STORE_URL: 'The event store',
  HOLDFAST_SMTP_URL: 'The mail server',
  HOLDFAST_WEBHOOK_SECRET: "The installation's webhook: it signs the requests",
  HOLDFAST_OIDC_CLIENT_SECRET: "The OpenID provider, as Holdfast's client",
  OTEL_EXPORTER_OTLP_HEADERS: 'The OpenTelemetry collector',
  OTEL_EXPORTER_OTLP_LOGS_HEADERS: 'The OpenTelemetry collector',
  OTEL_EXPORTER_OTLP_METRICS_HEADERS: 'The OpenTelemetry collector',
  TEMPORAL_API_KEY: 'Temporal',
  TEMPORAL_TLS_CLIENT_KEY_PATH: 'Temporal',
  TEMPORAL_TLS_CLIENT_KEY_DATA: 'Temporal',
};

export const listSecrets = async ({ configuration, env }: StackPlaces, { pool, store }: Storage): Promise<ListedSecret[]> => {
  const ages = await readSecretAges(pool);
  return [...inFiles(configuration, ages), ...inEnvironment(env), ...(await inDatabase(store, ages))];
};

const ofInstallation = (name: string, keptIn: string, since: Date | undefined, opens: string): ListedSecret => ({
  name,
  owner: INSTALLATION,
  keptIn,
  since: since?.toISOString() ?? null,
  opens,
  ...replacementOf(name),
});

/** The time of a file is not used: copying the file changes it. */
const inFiles = (configuration: Configuration, ages: SecretAges): ListedSecret[] => {
  const { installedAt, rotatedAt, payloadKeys, retiredPayloadKeys, answerKeyRotatedAt, tokens } = ages;
  const { home, keys, tokenFile, vault } = configuration;
  const keeper = readKeeper(configuration);
  const wrapping = keeper === IN_FILE ? {} : { wrappedBy: keeper };
  const codecText = readHomeFile(home, keys.codec);
  const payloadIds = codecText === undefined ? [] : [...parseCodecKeys(codecText, keys.codec).byId.keys()].filter((id) => !retiredPayloadKeys.has(id));
  const tokenId = /^hf_[a-z]+_([0-9a-f]+)_/.exec(readHomeFile(home, tokenFile) ?? '')?.[1] ?? '';
  return [
    { ...ofInstallation('master-key', keys.secrets, rotatedAt ?? installedAt, 'Every secret in the database; calls from the API to workers'), ...wrapping },
    { ...ofInstallation('audit-key', keys.secrets, rotatedAt ?? installedAt, "The audit's checkpoints: it signs them"), ...wrapping },
    ...(vault === undefined ? [] : [ofInstallation('vault-token', vault.tokenFile, undefined, 'Vault, which can decrypt the master key')]),
    ...payloadIds.map((id) => ofInstallation(`payload-key/${id}`, keys.codec, payloadKeys.get(id), "Temporal's payloads: it signs and encrypts them")),
    ofInstallation('answer-key', keys.answerSigning, answerKeyRotatedAt, "Answers to stuck operations, and Holdfast's own backups: it signs them"),
    ofInstallation('admin-token', tokenFile, tokens.get(tokenId), 'The API'),
    ofInstallation('database-password', join(embeddedStoreDirectory(home), 'password'), undefined, "Holdfast's embedded database"),
  ].filter(({ keptIn }) => lstatSync(keptIn, { throwIfNoEntry: false }) !== undefined);
};

/** A URL is a secret only if it has a password. */
const inEnvironment = (env: NodeJS.ProcessEnv): ListedSecret[] =>
  Object.entries(VARIABLES)
    .filter(([name]) => (name.endsWith('_URL') ? /:\/\/[^/]*:[^/]*@|[?&]password=/.test(env[name] ?? '') : Boolean(env[name])))
    .map(([name, opens]) => ofInstallation(name, 'environment', undefined, opens));

const inDatabase = async (store: EventStore, { stored }: SecretAges): Promise<ListedSecret[]> => {
  const owners = new Map<string, Owner>();
  const listed: ListedSecret[] = [];
  for (const { reference, createdAt, since: storedAt } of stored) {
    const prefix = reference.split('/', 2).join('/');
    const owner = owners.get(prefix) ?? (await ownerOf(store, prefix));
    owners.set(prefix, owner);
    const role = owner.roles?.get(reference) ?? reference;
    const former = owner.formerAuthority?.reference === reference ? owner.formerAuthority : undefined;
    const since = former === undefined ? storedAt : (former.since ?? createdAt);
    const replacement = owner.isGone === true ? {} : replacementOf(former === undefined ? role : FORMER_AUTHORITY, owner);
    listed.push({ name: reference, owner: owner.label, keptIn: 'database', since: since?.toISOString() ?? null, opens: purposeOf(role), ...replacement });
  }
  return listed.sort((one, other) => Number(other.owner === INSTALLATION) - Number(one.owner === INSTALLATION) || one.owner.localeCompare(other.owner));
};

import { randomUUID } from 'node:crypto';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll } from '@jest/globals';
import { auditStream, DEFAULT_PROJECT, type RecordedFact } from '@holdfast/domain';
import { loadOrCreateKeyFile, readConfiguration, type Configuration } from '@holdfast/infra/configuration';
import { createPool } from '@holdfast/infra/event-store-postgres';
import { holdMasterKeys, MasterKeys, PostgresSecrets } from '@holdfast/infra/secrets';
import { openStorage, type Storage } from '@holdfast/infra/storage';
import { runCommandLine } from '../../support/command-line.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';

/** A home with a master key, and a database without tables. */
export interface Installation {
  readonly env: NodeJS.ProcessEnv;
  readonly configuration: Configuration;
  readonly storage: Storage;
  /** The master key with which it began. */
  readonly key: Buffer;
  /** Runs before the database is closed. */
  readonly atEnd: (work: () => unknown) => void;
  readonly holdfast: (...argv: string[]) => ReturnType<typeof runCommandLine>;
}

/** Registers the hooks of a test file. Returns the function that creates an installation, which ends with its test. */
export const useInstallations = (): ((variables?: NodeJS.ProcessEnv) => Promise<Installation>) => {
  let server: EventStoreServer;
  const endings: (() => unknown)[] = [];
  beforeAll(async () => void (server = await startEventStoreServer()), 60_000);
  afterEach(async () => {
    for (const end of endings.splice(0).reverse()) await end();
  }, 60_000);
  afterAll(() => server.stop());

  return async (variables) => {
    const name = `of_${randomUUID().replaceAll('-', '')}`;
    const admin = createPool(server.url);
    await admin.query(`create database ${name}`).finally(() => admin.end());
    const home = mkdtempSync(join(tmpdir(), 'holdfast-secrets-'));
    const env = { HOLDFAST_HOME: home, HOLDFAST_CONFIG_DIR: join(home, 'config'), HOLDFAST_DATABASE_URL: new URL(name, server.url).href, ...variables };
    const configuration = readConfiguration(env, REPOSITORY_ROOT);
    const storage = openStorage(configuration);
    endings.push(() => storage.close().then(() => rmSync(home, { recursive: true })));
    const key = loadOrCreateKeyFile(configuration.keys.secrets);
    return { env, configuration, storage, key, atEnd: (work) => void endings.push(work), holdfast: (...argv) => runCommandLine(env, ...argv) };
  };
};

export const ROTATE = ['secrets', 'rotate', 'master-key'];

/** A home with a copy of the keys as they are now. */
export const otherHost = ({ env, configuration: { home } }: Installation, name = 'other'): Configuration => {
  cpSync(join(home, 'keys'), join(home, name, 'keys'), { recursive: true });
  return readConfiguration({ ...env, HOLDFAST_HOME: join(home, name) }, REPOSITORY_ROOT);
};

export const keyEventsOf = ({ storage }: Installation): Promise<readonly RecordedFact[]> => storage.store.readStream(auditStream(DEFAULT_PROJECT));

/** Holds the keys of a home as a running API does. `missing` resolves when that API would exit. */
export const holdOn = async (
  { storage: { pool }, configuration, atEnd }: Installation,
  place = configuration,
): Promise<{ keys: MasterKeys; secrets: PostgresSecrets; missing: Promise<Error> }> => {
  const keys = await MasterKeys.load(place);
  const stopping = new AbortController();
  atEnd(() => stopping.abort());
  let onMissing: (error: Error) => void = () => undefined;
  const missing = new Promise<Error>((resolve) => (onMissing = resolve));
  await holdMasterKeys(pool, keys, { service: 'api', logger: { warn: () => undefined }, onMissing, signal: stopping.signal });
  return { keys, secrets: new PostgresSecrets(pool, keys), missing };
};

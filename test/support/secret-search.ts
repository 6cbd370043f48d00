import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { EngineCredentials } from '@holdfast/domain';
import { MasterKeys } from '@holdfast/infra/secrets';
import { connectTemporal, createDataConverter } from '@holdfast/infra/temporal';
import { toolPassword } from '../../engines/src/mysql/accounts.js';
import { open, type SealedSecret } from '../../infra/src/secrets/index.js';
import type { TestStack } from './test-stack.js';

/** Keeps a sealed copy of every secret that is stored, so that those that are destroyed later can be searched for. */
const KEEP_EVERY_SECRET = `
  create table secrets.ever (like secrets.secrets);
  create function secrets.keep() returns trigger language plpgsql as 'begin insert into secrets.ever select new.*; return new; end';
  create trigger keep after insert or update on secrets.secrets for each row execute function secrets.keep()`;
const SAMPLE_INTERVAL_MS = 100;
/** Shorter values match anywhere. They are empty ones, such as a local repository's login. */
const SEARCHABLE_LENGTH_MIN = 6;

export type Named = readonly [name: string, value: string];

/** Searches all that an installation writes or shows: tables (facts among them), workflow histories, arguments of processes, logs and other files. */
export class SecretSearch {
  readonly commandLines = new Set<string>();
  private readonly sampling: NodeJS.Timeout;
  private readonly sample = (): void => {
    for (const pid of readdirSync('/proc').filter((entry) => /^\d+$/.test(entry))) this.commandLines.add(unlessGone(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')) ?? '');
  };

  private constructor(
    private readonly stack: TestStack,
    sampleIntervalMs: number,
  ) {
    this.sampling = setInterval(this.sample, sampleIntervalMs);
  }

  /** Call it before the first cluster is deployed. */
  static async start(stack: TestStack, sampleIntervalMs = SAMPLE_INTERVAL_MS): Promise<SecretSearch> {
    await stack.store.pool.query(KEEP_EVERY_SECRET);
    return new SecretSearch(stack, sampleIntervalMs);
  }

  stop(): void {
    clearInterval(this.sampling);
  }

  /** Those of clusters are named by the last part of their reference. */
  async everySecret(): Promise<Named[]> {
    const { tokenFile, eventStoreUrl } = this.stack.configuration;
    const { ids, oldestFirst } = MasterKeys.loadPlain(this.stack.configuration);
    const { rows } = await this.stack.store.pool.query<SealedSecret & { reference: string }>('select distinct reference, key_id as "keyId", version, wrapped_key as "wrappedKey", ciphertext from secrets.ever');
    const ofClusters = rows.flatMap((row): Named[] => {
      const [name, value] = [row.reference.replace(/.*\//, ''), open(oldestFirst[ids.toReversed().indexOf(row.keyId)], row.reference, row)];
      if (value.length < SEARCHABLE_LENGTH_MIN) return [];
      // Characters 48 to 90 of a P-256 key in PEM are its private part, and a line has 64.
      if (name === 'authority') return [[name, value.split('\n')[2]?.slice(0, 26) ?? '']];
      return name === 'replication' ? [[name, value], [name, toolPassword({ replication: { password: value } } as EngineCredentials)]] : [[name, value]];
    });
    return [...ofClusters, ['token', readFileSync(tokenFile, 'utf8').trim()], ['event-store', new URL(eventStoreUrl).password]];
  }

  /** Returns `NAME in PLACE` for each find, as text, in hexadecimal or in base64. */
  async find(secrets: readonly Named[], folder = this.stack.configuration.home): Promise<string[]> {
    const wanted = secrets.map(([name, value]) => ({ name, forms: formsOf(value) }));
    const found = new Set<string>();
    for await (const [place, content] of this.places(folder)) {
      for (const { name, forms } of wanted) if (forms.some((form) => content.includes(form))) found.add(`${name} in ${place}`);
    }
    return [...found].sort();
  }

  private async *places(folder: string): AsyncGenerator<readonly [string, string | Buffer]> {
    const { store, configuration } = this.stack;
    yield ['processes', [...this.commandLines].join('\n')];
    const tables = await store.pool.query<{ name: string }>(`select format('%I.%I', schemaname, relname) as name from pg_stat_user_tables`);
    for (const { name } of tables.rows) yield [`table ${name}`, JSON.stringify((await store.pool.query(`select whole::text from ${name} whole`)).rows)];
    yield ['histories', await this.histories()];
    for (const path of filesIn(folder)) {
      const file = unlessGone(() => [`${isPrivate(path, configuration.home) ? 'private' : 'readable'} file ${relative(configuration.home, path)}`, readFileSync(path)] as const);
      if (file !== undefined) yield file;
    }
  }

  private async histories(): Promise<string> {
    const { temporal, keys } = this.stack.configuration;
    const client = connectTemporal({ ...temporal, dataConverter: createDataConverter(keys.codec) });
    try {
      const texts: string[] = [];
      for await (const { history } of client.workflow.list().intoHistories()) texts.push(textOf(history));
      return texts.join('\n');
    } finally {
      await client.connection.close();
    }
  }
}

/** Test installations do not encrypt payloads. */
const textOf = (value: unknown): string => {
  if (ArrayBuffer.isView(value)) return Buffer.from(value as Uint8Array).toString();
  return typeof value === 'object' && value !== null ? Object.values(value).map(textOf).join('\n') : String(value);
};

/** Base64 of a text depends on its offset in what was encoded, modulo three. */
const formsOf = (value: string): string[] => {
  const bytes = Buffer.from(value);
  return [value, bytes.toString('hex'), ...[0, 1, 2].map((offset) => bytes.subarray(offset).toString('base64').slice(0, -4))];
};

/** Whether the file, or a folder between it and `home`, is closed to all but its owner. */
const isPrivate = (path: string, home: string): boolean => path !== home && ((statSync(path).mode & 0o077) === 0 || isPrivate(dirname(path), home));

const filesIn = (folder: string): string[] =>
  (unlessGone(() => readdirSync(folder, { withFileTypes: true })) ?? []).flatMap((entry) => (entry.isDirectory() ? filesIn(join(folder, entry.name)) : entry.isFile() ? [join(folder, entry.name)] : []));

/** Processes end, and servers remove files, during the search. */
const unlessGone = <T>(read: () => T): T | undefined => {
  try {
    return read();
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
};

// Seals facts after they were appended: a hash chain for each stream, and signed checkpoints over all hashes. docs/explanation/audit.md has the format.
import { createHash, createPrivateKey, createPublicKey, hkdfSync, randomUUID, sign, verify, type KeyObject } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { appendFile, chmod, mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { POSITION_START, PositionLost, type EventStore, type Position, type RecordedFact } from '@holdfast/domain';
import type { Pool } from 'pg';
import { loadOrCreateFile, loadOrCreateKeyFile, pemBlocksIn, type Configuration } from '../configuration/index.js';
import { canonicalJson, digestOf } from '../digest/index.js';
import { linesIn } from './lines.js';

/** A signed statement of which facts there were, and in which order. */
export interface Checkpoint {
  /** Counts from 1. */
  readonly number: number;
  /** The number of facts that are sealed. */
  readonly size: number;
  /** The hashes of these facts, folded by `nextRoot`. */
  readonly root: string;
  /** The signature of the checkpoint before. */
  readonly previous: string;
  /** Where sealing goes on. */
  readonly position: Position;
  readonly at: string;
  /** Only of a checkpoint that a recovery made: when its backup was taken. */
  readonly recoveredFrom?: string;
  /** Only of a handover: the public key that signs all later checkpoints, as base64 of its SPKI. */
  readonly nextKey?: string;
  readonly signature: string;
}

/** What the first checkpoint follows. */
export const NO_CHECKPOINT: Checkpoint = { number: 0, size: 0, root: '', previous: '', position: POSITION_START, at: '', signature: '' };

/** The facts, and the database with their hashes and checkpoints. */
export interface AuditStorage {
  readonly store: EventStore;
  readonly pool: Pool;
}

/** The position is left out, since it changes when the facts move to another store. `previous` is the hash of the stream's fact before. */
export const hashOfFact = ({ id, stream, version, type, schemaVersion, at, data, meta }: RecordedFact, previous: string | null): string =>
  digestOf({ id, stream, version, type, schemaVersion, at, data, meta, previous });

export const nextRoot = (root: string, hash: string): string => createHash('sha256').update(root + hash).digest('hex');

const signedBytes = (checkpoint: Omit<Checkpoint, 'signature'>): Buffer => Buffer.from(`holdfast audit checkpoint 1\n${canonicalJson({ ...checkpoint, signature: undefined })}`);

/** Accepts any JSON object, since a checkpoint may have been edited. */
export const isSignedBy = (checkpoint: Checkpoint, key: KeyObject): boolean => verify(null, signedBytes(checkpoint), key, Buffer.from(String(checkpoint.signature), 'base64'));

/** A public key as `nextKey` has it. */
export const textOfKey = (publicKey: KeyObject): string => publicKey.export({ type: 'spki', format: 'der' }).toString('base64');

/** The file of the checkpoints that are kept outside the database. It is named after the first key, so that installations can share a folder. */
export const checkpointsFile = (folder: string, publicKey: KeyObject): string => join(folder, `checkpoints-${digestOf(publicKey.export({ format: 'jwk' })).slice(0, 16)}.jsonl`);

export const readLastCheckpoint = async (pool: Pool): Promise<Checkpoint> => {
  const { rows } = await pool.query<{ checkpoint: Checkpoint }>('select checkpoint from audit.checkpoints order by number desc limit 1');
  return rows[0]?.checkpoint ?? NO_CHECKPOINT;
};

/** Few enough that hashing them blocks the process, and storing them holds back readers, for milliseconds only. */
const FACTS_PER_CHECKPOINT = 500;
/** The file keeps every checkpoint for this long. */
const UNTHINNED_MS = 86_400_000;

export interface Link {
  readonly index: number;
  readonly event_id: string;
  readonly stream: string;
  readonly version: number;
  readonly previous: string | null;
  readonly hash: string;
}

/** One statement, so that a sealer that is paused leaves no transaction open. Of several sealers, the one whose checkpoint is stored first wins. */
const STORE = `
  with won as (insert into audit.checkpoints values ($1, $2) on conflict do nothing returning number)
  insert into audit.links
  select index, event_id, stream, version, decode(previous, 'hex'), decode(hash, 'hex')
  from won, json_to_recordset($3) as link (index bigint, event_id uuid, stream text, version bigint, previous text, hash text)`;

const KNOWN_LINKS = `
  select exists (select from audit.links where event_id = fact.id and index < $4) as sealed,
    (select encode(hash, 'hex') from audit.links where stream = fact.stream and version = fact.version - 1 order by index desc limit 1) as previous
  from unnest($1::uuid[], $2::text[], $3::bigint[]) with ordinality as fact (id, stream, version, ordinal) order by ordinal`;

/** What precedes the 32 bytes of an Ed25519 private key in PKCS #8 (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');

/** Derived from a key that all workers already share. With a new key file, each computer of an upgraded installation would make its own. */
const signingKeyFrom = (secretsKey: Buffer): KeyObject =>
  createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, Buffer.from(hkdfSync('sha256', secretsKey, '', 'holdfast audit checkpoints', 32))]), format: 'der', type: 'pkcs8' });

/**
 * Returns the first private key, and writes the public key's file if it is missing.
 * @param firstMasterKey must be given if the master key may have been rotated
 */
export const loadAuditKey = (keys: Pick<Configuration['keys'], 'secrets' | 'auditVerifying'>, firstMasterKey?: Buffer): KeyObject => {
  const privateKey = signingKeyFrom(firstMasterKey ?? loadOrCreateKeyFile(keys.secrets));
  loadOrCreateFile(keys.auditVerifying, 0o644, () => createPublicKey(privateKey).export({ type: 'spki', format: 'pem' }));
  return privateKey;
};

/** Each master key gives one key of the audit. */
export interface MasterKeyRing {
  readonly oldestFirst: readonly Buffer[];
  /** Throws if this process lacks the key that the database uses. */
  readInUse(pool: Pool): Promise<Buffer>;
}

const ringOf = (key: Buffer): MasterKeyRing => ({ oldestFirst: [key], readInUse: async () => key });

/** Follows the facts and seals them. Nothing waits for it, and any number may run at once. */
export class Sealer {
  /** The first one. */
  readonly publicKey: KeyObject;
  private readonly publicKeyFile: string;
  /** How many keys have had their turn. It does not fall when the database is rolled back. */
  private keyCount: number;
  readonly file: string;
  /** The signature of the checkpoint that this process has written to the file last. */
  private kept = NO_CHECKPOINT.signature;

  /** Writes the public key's file if it is missing. */
  constructor(
    private readonly storage: AuditStorage,
    { keys, auditDirectory }: { readonly keys: Pick<Configuration['keys'], 'secrets' | 'auditVerifying'>; readonly auditDirectory: string },
    private readonly masterKeys = ringOf(loadOrCreateKeyFile(keys.secrets)),
  ) {
    this.publicKey = createPublicKey(loadAuditKey(keys, masterKeys.oldestFirst[0]));
    this.publicKeyFile = keys.auditVerifying;
    this.keyCount = Math.max(1, pemBlocksIn(readFileSync(keys.auditVerifying, 'utf8')).length);
    this.file = checkpointsFile(auditDirectory, this.publicKey);
  }

  /** The keys that sign or have signed, oldest first. */
  get publicKeys(): KeyObject[] {
    return this.privateKeys.slice(0, this.keyCount).map((key) => createPublicKey(key));
  }

  /** Seals the next facts, and reports whether more may be waiting. The newest checkpoint is in the file afterwards, whoever made it. */
  async seal(): Promise<boolean> {
    const last = await this.handOver();
    const { facts, next } = await this.factsAfter(last.position);
    if (facts.length > 0) await this.store(last, await this.linksOf(facts, last.size), { position: next });
    await this.keep(facts.length > 0 ? await readLastCheckpoint(this.storage.pool) : last);
    return facts.length === FACTS_PER_CHECKPOINT;
  }

  /** If the master key was rotated, lets the former key name its successor, and adds that to the public key's file. Returns the newest checkpoint. */
  async handOver(): Promise<Checkpoint> {
    for (let before: Checkpoint | undefined; ; ) {
      const last = await readLastCheckpoint(this.storage.pool);
      if (isDeepStrictEqual(last, before)) throw new Error(`No audit checkpoint can follow number ${last.number}. Run: ./holdfast audit verify`);
      before = last;
      const turn = await this.turnAfter(last);
      const successor = this.privateKeys[turn + 1];
      if (successor === undefined || (await this.turnInUse()) <= turn) {
        if (turn >= this.keyCount) await this.publish(turn + 1);
        return last;
      }
      await this.store(last, [], { position: last.position, nextKey: textOfKey(createPublicKey(successor)) });
    }
  }

  /**
   * Shortens the file to the first checkpoint of each hour, except for the last day, the last line, and those that the database lacks. Call it only after
   * a verification without findings: each checkpoint then confirms all before it.
   */
  async thin(now = new Date()): Promise<void> {
    const recent = new Date(now.getTime() - UNTHINNED_MS).toISOString();
    const kept = new Map<string, Checkpoint>();
    let [last, isShorter] = [NO_CHECKPOINT, false];
    for await (const page of checkpointsIn(this.file, FACTS_PER_CHECKPOINT)) {
      const present = await signaturesOf(this.storage.pool, page);
      for (const checkpoint of page) {
        const key = checkpoint.at < recent && present.has(checkpoint.signature) ? checkpoint.at.slice(0, 'yyyy-mm-ddThh'.length) : checkpoint.signature;
        if (kept.has(key)) isShorter = true;
        else kept.set(key, checkpoint);
        last = checkpoint;
      }
    }
    if (!isShorter) return;
    const next = `${this.file}.${randomUUID()}`;
    try {
      await writeFile(next, [...new Set([...kept.values(), last])].map((checkpoint) => `\n${canonicalJson(checkpoint)}`).join(''), { flush: true });
      await rename(next, this.file);
    } finally {
      await rm(next, { force: true });
    }
    // Lines that were appended meanwhile are lost. The newest checkpoint confirms them, and is written again.
    this.kept = NO_CHECKPOINT.signature;
  }

  /** Signs that the database was restored from a backup, which tells the loss of later checkpoints from tampering. */
  async declareRecovery(backupAt: string): Promise<void> {
    let last = await readLastCheckpoint(this.storage.pool);
    // A backup exports the facts of a separate event store before it dumps the database, which may thus have sealed later facts.
    while (last.at >= backupAt && !(await this.hasNewestFactOf(last))) {
      await this.keep(last);
      await this.storage.pool.query('delete from audit.checkpoints where number >= $1', [last.number]);
      last = await readLastCheckpoint(this.storage.pool);
    }
    await this.storage.pool.query('delete from audit.links where index >= $1', [last.size]);
    await this.store(last, [], { position: last.position, recoveredFrom: backupAt });
    // A backup takes the key files after the database, so they may name a later key.
    const keyCount = (await this.turnAfter(last)) + 1;
    if (keyCount !== this.keyCount) await this.publish(keyCount);
    await this.keep(await readLastCheckpoint(this.storage.pool));
  }

  private get privateKeys(): KeyObject[] {
    return this.masterKeys.oldestFirst.map(signingKeyFrom);
  }

  /** Returns the index of the key that signs the next checkpoint. */
  private async turnAfter(last: Checkpoint): Promise<number> {
    if (last === NO_CHECKPOINT) return 0;
    const isNext = (key: KeyObject): boolean => (last.nextKey === undefined ? isSignedBy(last, key) : last.nextKey === textOfKey(createPublicKey(key)));
    const turn = this.privateKeys.findLastIndex(isNext);
    // Either the checkpoint was edited, or this process has not read the newest key yet and must not sign with an earlier one.
    return turn < 0 ? this.turnInUse() : turn;
  }

  private async turnInUse(): Promise<number> {
    const inUse = await this.masterKeys.readInUse(this.storage.pool);
    return this.masterKeys.oldestFirst.findIndex((key) => key.equals(inUse));
  }

  /** The count is noted first, so that a file that cannot be written is reported once and does not stop the sealing. */
  private async publish(keyCount: number): Promise<void> {
    this.keyCount = keyCount;
    const draft = `${this.publicKeyFile}.${randomUUID()}`;
    try {
      await writeFile(draft, this.publicKeys.map((key) => key.export({ type: 'spki', format: 'pem' }).toString()).join(''), { flush: true });
      await chmod(draft, 0o644);
      await rename(draft, this.publicKeyFile);
    } finally {
      await rm(draft, { force: true });
    }
  }

  /** Starts over if the event store has lost the position. The lost facts stay sealed, so a verification reports them. */
  private async factsAfter(after: Position): ReturnType<EventStore['readAll']> {
    try {
      return await this.storage.store.readAll({ after, limit: FACTS_PER_CHECKPOINT });
    } catch (error) {
      if (!(error instanceof PositionLost)) throw error;
      return this.storage.store.readAll({ after: POSITION_START, limit: FACTS_PER_CHECKPOINT });
    }
  }

  /** A fact is never sealed twice: the second hash could hide an edit. */
  private async linksOf(facts: readonly RecordedFact[], size: number): Promise<Link[]> {
    const columns = (['id', 'stream', 'version'] as const).map((name) => facts.map((fact) => fact[name]));
    const { rows } = await this.storage.pool.query<{ sealed: boolean; previous: string | null }>(KNOWN_LINKS, [...columns, size]);
    const hashes = new Map<string, string>();
    const links: Link[] = [];
    for (const [at, fact] of facts.entries()) {
      if (rows[at]?.sealed === true) continue;
      const { id, stream, version } = fact;
      const previous = hashes.get(`${version - 1} ${stream}`) ?? rows[at]?.previous ?? null;
      const hash = hashOfFact(fact, previous);
      hashes.set(`${version} ${stream}`, hash);
      links.push({ index: size + links.length, event_id: id, stream, version, previous, hash });
    }
    return links;
  }

  private async store(last: Checkpoint, links: readonly Link[], rest: Pick<Checkpoint, 'position' | 'recoveredFrom' | 'nextKey'>): Promise<void> {
    const turn = await this.turnAfter(last);
    const root = links.reduce((folded, { hash }) => nextRoot(folded, hash), last.root);
    const unsigned = { number: last.number + 1, size: last.size + links.length, root, previous: last.signature, at: new Date().toISOString(), ...rest };
    const checkpoint = { ...unsigned, signature: sign(null, signedBytes(unsigned), this.privateKeys[turn] as KeyObject).toString('base64') };
    await this.storage.pool.query(STORE, [checkpoint.number, checkpoint, JSON.stringify(links)]);
  }

  /** Only after the commit: the file must never have a checkpoint that the database did not have. */
  private async keep(checkpoint: Checkpoint): Promise<void> {
    if (checkpoint.signature === this.kept || checkpoint === NO_CHECKPOINT) return;
    const isOurs = this.privateKeys.some((key) => isSignedBy(checkpoint, key));
    if (!isOurs) throw new Error(`Audit checkpoint ${checkpoint.number} is not signed with this worker's key. Give all workers the same keys, and run: ./holdfast audit verify`);
    await mkdir(dirname(this.file), { recursive: true, mode: 0o700 });
    // The line break comes first, so that a line that a crash has cut short does not spoil the next one.
    await appendFile(this.file, `\n${canonicalJson(checkpoint)}`, { flush: true });
    this.kept = checkpoint.signature;
  }

  private async hasNewestFactOf({ size }: Checkpoint): Promise<boolean> {
    const [link] = (await this.storage.pool.query<Link>('select event_id, stream, version::float8 from audit.links where index = $1', [size - 1])).rows;
    return link === undefined || (await this.storage.store.readStream(link.stream, { fromVersion: link.version, limit: 1 }))[0]?.id === link.event_id;
  }
}

/** Returns the signatures that the database has under the numbers of these checkpoints. */
export const signaturesOf = async (pool: Pool, checkpoints: readonly Checkpoint[]): Promise<ReadonlySet<string>> => {
  const { rows } = await pool.query<{ signature: string }>("select checkpoint ->> 'signature' as signature from audit.checkpoints where number = any($1::bigint[])", [checkpoints.map(({ number }) => number)]);
  return new Set(rows.map(({ signature }) => signature));
};

/** Skips repeated lines, which several workers write, and lines that a crash has cut short. */
export async function* checkpointsIn(file: string, pageSize: number): AsyncIterable<Checkpoint[]> {
  const page = new Map<string, Checkpoint>();
  for await (const line of linesIn(file)) {
    if (!/^\{.*\}$/.test(line)) continue;
    page.set(line, parseLine(line, file));
    if (page.size < pageSize) continue;
    yield [...page.values()];
    page.clear();
  }
  yield [...page.values()];
}

const parseLine = (line: string, file: string): Checkpoint => {
  try {
    return JSON.parse(line) as Checkpoint;
  } catch (error) {
    throw new Error(`${file} has a line that is not a checkpoint. Use a file written by a worker or by ./holdfast audit checkpoint.`, { cause: error });
  }
};

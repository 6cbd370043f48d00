// Compares the facts with their hashes, the hashes with the signed checkpoints, and those with the copies outside the database.
import { createPublicKey, type KeyObject } from 'node:crypto';
import { POSITION_START, type Position, type RecordedFact } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { AuditTrail, type AuditNames } from '../read-models/index.js';
import { checkpointsIn, hashOfFact, isSignedBy, nextRoot, NO_CHECKPOINT, signaturesOf, type AuditStorage, type Checkpoint, type Link } from './seal.js';

/** A sign of tampering. docs/explanation/audit.md explains each kind. */
export interface Finding {
  readonly kind: 'fact-changed' | 'fact-missing' | 'fact-inserted' | 'fact-moved' | 'chain-broken' | 'hashes-changed' | 'checkpoint-forged' | 'checkpoint-missing' | 'rolled-back' | 'list-differs';
  /** `version 3 of stream cluster-…`, or `checkpoint 17`. */
  readonly where: string;
  readonly detail: string;
}

/** A recovery from a backup that was signed with the installation's key. */
export interface Recovery {
  readonly at: string;
  readonly backupAt: string;
  /** The first checkpoint after it. */
  readonly number: number;
  readonly size: number;
  /** From kept checkpoints: how many more facts than the backup the former database had sealed, and when it sealed last. Absent: unknown. */
  lost?: { readonly facts: number; readonly until: string };
}

export interface Verification {
  /** `incomplete`: nothing was found, but the `gaps` leave room for tampering. */
  readonly verdict: 'intact' | 'incomplete' | 'tampered';
  /** The first FINDINGS_MAX of `findingCount`. */
  readonly findings: readonly Finding[];
  readonly findingCount: number;
  /** What could not be checked, as sentences. */
  readonly gaps: readonly string[];
  readonly recoveries: readonly Recovery[];
  readonly sealedFacts: number;
  readonly unsealedFacts: number;
  readonly checkpoints: number;
  /** Those in the files that the database has too. */
  readonly keptCheckpoints: number;
  readonly sealedAt?: string;
}

const FINDINGS_MAX = 100;
const PAGE = 1_000;
/** Workers seal every second. */
const UNSEALED_MS_MAX = 60_000;

/**
 * Reads everything once, in pages, and changes nothing. Facts may be appended and sealed meanwhile.
 * @param publicKeys the first key, and those that are known to have replaced it
 * @param files of kept checkpoints
 */
export const verifyAudit = (storage: AuditStorage, publicKeys: KeyObject | readonly KeyObject[], files: readonly string[]): Promise<Verification> =>
  new Verifier(storage, [publicKeys].flat()).run(files);

/** How far a verification has come. */
export interface Verified {
  /** The newest checkpoint with a valid signature. */
  readonly checkpoint: Checkpoint;
  /** Of the last fact that it covers. */
  readonly position: Position;
  /** The keys up to the one that signs the next checkpoint. */
  readonly keys: readonly KeyObject[];
}

export interface VerifierOptions {
  /** Checks only that this checkpoint is still there, and the facts that were sealed after it; not the list. */
  readonly since?: Verified;
  /** How many rows are read and checked at a time. */
  readonly page?: number;
  /** Called before each page. It may wait, or throw to end the verification. */
  readonly pace?: () => Promise<void>;
}

interface FoundLink extends Link {
  /** The hash that the stream's fact before has now. */
  readonly before: string | null;
}

const LINKS_OF_FACTS = `
  select index::float8, event_id, stream, version::float8, encode(previous, 'hex') as previous, encode(hash, 'hex') as hash,
    (select encode(hash, 'hex') from audit.links where stream = link.stream and version = link.version - 1 and index < link.index order by links.index desc limit 1) as before
  from audit.links link where event_id = any($1::uuid[]) and index < $2`;

const NOT_SIGNED = "It is not signed with the installation's key.";

/** Empty unless the checkpoint names a key that can sign checkpoints. */
const nextKeysOf = ({ nextKey }: Checkpoint): KeyObject[] => {
  if (nextKey === undefined || !ED25519_SPKI.test(nextKey)) return [];
  return [createPublicKey({ key: Buffer.from(nextKey, 'base64'), format: 'der', type: 'spki' })];
};

const ED25519_SPKI = /^MCowBQYDK2VwAyEA[A-Za-z0-9+/]{43}=$/;

const placeOf = ({ stream, version }: Pick<RecordedFact, 'stream' | 'version'>): string => `version ${version} of stream ${stream}`;

/** One verification. */
export class Verifier {
  private readonly findings: Finding[] = [];
  private findingCount = 0;
  private readonly recoveries: Recovery[] = [];
  /** The newest checkpoint with a valid signature. */
  private last: Checkpoint;
  private position: Position;
  /** The first key, and those that valid checkpoints have handed over to. */
  private keys: readonly KeyObject[];
  /** The index of the key that signed each recovery. */
  private readonly recoveryTurns = new Map<Recovery, number>();
  private readonly start: Verified;
  private readonly page: number;
  /** The facts since the last sealed one. Only the first are held. */
  private unsealed: { count: number; first: RecordedFact[] } = { count: 0, first: [] };
  private previousLink: FoundLink | undefined;

  constructor(
    private readonly storage: AuditStorage,
    private readonly knownKeys: readonly KeyObject[],
    private readonly options: VerifierOptions = {},
  ) {
    this.start = options.since ?? { checkpoint: NO_CHECKPOINT, position: POSITION_START, keys: knownKeys.slice(0, 1) };
    this.keys = this.start.keys;
    [this.last, this.position, this.page] = [this.start.checkpoint, this.start.position, options.page ?? PAGE];
  }

  get verified(): Verified {
    return { checkpoint: this.last, position: this.position, keys: this.keys };
  }

  async run(files: readonly string[]): Promise<Verification> {
    await this.checkCheckpoints();
    let keptCheckpoints = 0;
    for (const file of files) keptCheckpoints += await this.checkKept(file);
    await this.checkFacts();
    const { findings, findingCount, recoveries, last, unsealed } = this;
    const [oldest] = unsealed.first;
    const isLate = oldest !== undefined && (await this.storage.store.now()).getTime() - Date.parse(oldest.at) > UNSEALED_MS_MAX;
    const gaps = [
      ...(isLate ? [`Since ${oldest.at}, ${counted(unsealed.count, 'event is', 'events are')} not sealed. Workers seal them; see ./holdfast logs worker.`] : []),
      ...(keptCheckpoints === 0 && this.options.since === undefined ? ['No checkpoint outside the database confirms it, so a rollback would not be noticed. Pass a checkpoint file with --against.'] : []),
    ];
    const verdict = findingCount > 0 ? 'tampered' : gaps.length > 0 ? 'incomplete' : 'intact';
    return { verdict, findings, findingCount, gaps, recoveries, sealedFacts: last.size, unsealedFacts: unsealed.count, checkpoints: last.number, keptCheckpoints, ...(last.number > 0 && { sealedAt: last.at }) };
  }

  /** Each checkpoint is compared with the valid one before it, so one edit is not reported again for all later ones. */
  private async checkCheckpoints(): Promise<void> {
    const { checkpoint: first } = this.start;
    if (first.number > 0 && !(await signaturesOf(this.storage.pool, [first])).has(first.signature)) this.report('rolled-back', `checkpoint ${first.number}`, 'It was verified but is now missing.');
    // The hashes are read after this, so they include those of every checkpoint up to it.
    const [{ newest = 0 } = {}] = await this.query<{ newest: number }>('select coalesce(max(number), 0)::float8 as newest from audit.checkpoints');
    const hashes = this.rowsOf<{ key: number; hash: string }>("select index::float8 as key, encode(hash, 'hex') as hash from audit.links where index > $1 order by index", first.size - 1);
    let link = await hashes.next();
    for await (const { key, checkpoint } of this.rowsOf<{ key: number; checkpoint: Checkpoint }>('select number::float8 as key, checkpoint from audit.checkpoints where number > $1 order by number', first.number || -1)) {
      if (key > newest) break;
      const where = `checkpoint ${key}`;
      const fault = checkpoint?.number === key ? this.faultOf(checkpoint) : NOT_SIGNED;
      if (fault !== undefined) {
        this.report('checkpoint-forged', where, fault);
        continue;
      }
      const { last } = this;
      if (checkpoint.previous !== last.signature) this.report('checkpoint-missing', where, `The previous checkpoint is missing. The last valid one is number ${last.number}.`);
      let { root } = last;
      for (; link.done !== true && link.value.key < checkpoint.size; link = await hashes.next()) root = nextRoot(root, link.value.hash);
      if (root !== checkpoint.root) this.report('hashes-changed', where, `The hashes of events ${last.size + 1} to ${checkpoint.size}, sealed at ${checkpoint.at}, do not match the signed ones.`);
      if (checkpoint.recoveredFrom !== undefined) {
        const recovery = { at: checkpoint.at, backupAt: checkpoint.recoveredFrom, number: key, size: checkpoint.size };
        this.recoveries.push(recovery);
        this.recoveryTurns.set(recovery, this.keys.length - 1);
      }
      this.keys = [...this.keys, ...nextKeysOf(checkpoint)];
      this.last = checkpoint;
    }
    if (this.keys.length < this.knownKeys.length) {
      const detail = 'The database lacks the checkpoint that hands over to it. Only after a recovery from an older backup, use the recovered public keys.';
      this.report('rolled-back', `key ${this.keys.length + 1}`, detail);
    }
  }

  private faultOf(checkpoint: Checkpoint): string | undefined {
    const turn = this.keys.findLastIndex((key) => isSignedBy(checkpoint, key));
    if (turn < 0) return NOT_SIGNED;
    if (turn < this.keys.length - 1) return 'It is signed with a key that had been replaced.';
    if (checkpoint.nextKey === undefined) return undefined;
    const [next] = nextKeysOf(checkpoint);
    return next?.equals(this.knownKeys[turn + 1] ?? next) === true ? undefined : "It hands over to a key that is not the installation's.";
  }

  /** Returns how many checkpoints of the file the database has too. */
  private async checkKept(file: string): Promise<number> {
    let confirmed = 0;
    let lost: { first: Checkpoint; last: Checkpoint } | undefined;
    for await (const page of checkpointsIn(file, this.page)) {
      await this.options.pace?.();
      const signatures = await signaturesOf(this.storage.pool, page);
      for (const kept of page) {
        if (signatures.has(kept.signature)) {
          confirmed += 1;
          continue;
        }
        // A recovery also loses the keys that were newer than its backup.
        const turn = [...this.keys, ...this.knownKeys.slice(this.keys.length)].findIndex((key) => isSignedBy(kept, key));
        if (this.isLostByRecovery(kept, turn)) continue;
        if (turn < 0) this.report('checkpoint-forged', `checkpoint ${kept.number} in ${file}`, NOT_SIGNED);
        else lost = { first: lost?.first ?? kept, last: kept };
      }
    }
    if (lost === undefined) return confirmed;
    const { first, last } = lost;
    this.report('rolled-back', `checkpoint ${first.number}`, `The database is missing checkpoints signed from ${first.at} to ${last.at}, when there were ${last.size} events, and no recovery explains it. They are in ${file}.`);
    return confirmed;
  }

  /** A recovery explains only checkpoints that were signed before it, and that are newer than its backup. A replaced key cannot explain its successor's. */
  private isLostByRecovery({ number, at, size }: Checkpoint, turn: number): boolean {
    const recovery = this.recoveries.find((each) => number >= each.number && at <= each.at && turn <= (this.recoveryTurns.get(each) ?? 0));
    if (recovery !== undefined && at >= (recovery.lost?.until ?? '')) recovery.lost = { facts: size - recovery.size, until: at };
    return recovery !== undefined;
  }

  private async checkFacts(): Promise<void> {
    const { store, pool } = this.storage;
    const firstIndex = this.start.checkpoint.size;
    const isSeen = new Uint8Array(this.last.size - firstIndex);
    const trail = new AuditTrail(pool);
    const names: AuditNames = new Map();
    // Read before the facts, so that the list has no row of a fact that is not read.
    const listed = this.options.since === undefined ? await trail.position() : undefined;
    const head = await store.head();
    let after = this.start.position;
    while (after < head) {
      await this.options.pace?.();
      const { facts, next } = await store.readAll({ after, limit: this.page });
      if (facts.length === 0) break;
      const links = new Map((await this.query<FoundLink>(LINKS_OF_FACTS, [facts.map(({ id }) => id), this.last.size])).map((link) => [link.event_id, link]));
      for (const fact of facts) {
        const link = links.get(fact.id);
        if (link === undefined) this.noteUnsealed(fact);
        else await this.checkFact(fact, link);
        if (link !== undefined) isSeen[link.index - firstIndex] = 1;
      }
      if (listed !== undefined) this.reportRows(await trail.differences(facts.filter(({ position }) => position <= listed), after, next < listed ? next : listed, names));
      after = next;
    }
    if (listed !== undefined) this.reportRows(await trail.differences([], after, listed, names));
    await this.reportMissing(isSeen);
  }

  private noteUnsealed(fact: RecordedFact): void {
    this.unsealed.count += 1;
    if (this.unsealed.first.length < FINDINGS_MAX) this.unsealed.first.push(fact);
  }

  private async checkFact(fact: RecordedFact, link: FoundLink): Promise<void> {
    const where = placeOf(link);
    const { previousLink, unsealed } = this;
    for (const inserted of unsealed.first) this.report('fact-inserted', placeOf(inserted), `This ${inserted.type} did not exist when later events were sealed.`);
    this.findingCount += unsealed.count - unsealed.first.length;
    if (unsealed.count > 0) this.unsealed = { count: 0, first: [] };
    if (hashOfFact(fact, link.previous) !== link.hash) this.report('fact-changed', where, `It changed after sealing. It is now ${fact.type} at ${fact.at}, ${placeOf(fact)}.`);
    if (previousLink !== undefined && link.index < previousLink.index) this.report('fact-moved', where, `It was sealed before ${placeOf(previousLink)}, but now comes after it.`);
    if (link.previous !== link.before) this.report('chain-broken', placeOf({ ...link, version: link.version - 1 }), 'Its hash does not match the one sealed with the stream\'s next event.');
    // Concurrent transactions can put a fact into the global order ahead of the one before it in its stream. Both are there then.
    if (link.previous === null && link.version > 0 && (await this.storage.store.readStream(link.stream, { fromVersion: link.version - 1, limit: 1 }))[0]?.version !== link.version - 1) {
      this.report('fact-missing', placeOf({ ...link, version: link.version - 1 }), 'It disappeared before it was sealed.');
    }
    [this.previousLink, this.position] = [link, fact.position];
  }

  private reportRows(differences: readonly { readonly position: Position; readonly fact?: RecordedFact }[]): void {
    for (const { position, fact } of differences) {
      this.report('list-differs', fact === undefined ? `position ${position}` : placeOf(fact), fact === undefined ? 'The audit log shows an event that is not in the event store.' : 'Its audit log entry does not match the event store.');
    }
  }

  private async reportMissing(isSeen: Uint8Array): Promise<void> {
    const indexes: number[] = [];
    for (let index = isSeen.indexOf(0); index >= 0; index = isSeen.indexOf(0, index + 1)) {
      if (indexes.length < FINDINGS_MAX) indexes.push(this.start.checkpoint.size + index);
      else this.findingCount += 1;
    }
    const links = await this.query<FoundLink>('select stream, version::float8, event_id from audit.links where index = any($1::bigint[]) order by links.index', [indexes]);
    for (const link of links) this.report('fact-missing', placeOf(link), `Event ${link.event_id} was sealed but is missing from the event store.`);
  }

  /** Differences of the list follow from those of the facts, and must not displace them. */
  private report(kind: Finding['kind'], where: string, detail: string): void {
    this.findingCount += 1;
    const lists = this.findings.findIndex((finding) => finding.kind === 'list-differs');
    this.findings.splice(kind === 'list-differs' || lists < 0 ? this.findings.length : lists, 0, { kind, where, detail });
    this.findings.splice(FINDINGS_MAX);
  }

  private async query<Row extends object>(text: string, values: unknown[] = []): Promise<Row[]> {
    return (await this.storage.pool.query<Row>(text, values)).rows;
  }

  /** Reads in pages. The statement selects the rows whose `key` is above $1, in that order. */
  private async *rowsOf<Row extends { key: number }>(text: string, above: number): AsyncGenerator<Row, undefined> {
    for (let after: number | undefined = above; after !== undefined; ) {
      await this.options.pace?.();
      const rows: Row[] = await this.query<Row>(`${text} limit ${this.page}`, [after]);
      yield* rows;
      after = rows[this.page - 1]?.key;
    }
  }
}

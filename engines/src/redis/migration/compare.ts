import { setTimeout as sleep } from 'node:timers/promises';
import { type MigrationComparison, type MigrationJob, MigrationRefused, type OnTables, type Side, type TableDifference, type TableProgress } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { progressOf, waitUntilLevel } from './copy.js';
import { grant } from './links.js';
import type { Setting, Word } from './node-program.js';
import { ask, askProgram, type Command, librariesOf, listIn, nodeServer, otherThan, type Reply, sourceServer, stateOf, textIn } from './sides.js';

const KEYS_PER_SCAN = 3_000;
/** A script blocks its server, so it gets few keys. */
const KEYS_PER_SCRIPT = 100;
/** A key that clients switch between two values looks unchanged by chance in one round of four. */
const ROUNDS = 6;
const CATCH_UP_MS = 60_000;
const SIFT_MS = 10 * 60_000;
const KEYS_NAMED = 10;
/** More differences than these in one database are not counted. */
const DIFFERENCES_MAX = 1_000;

const TYPES = `local types = {} for i, key in ipairs(KEYS) do types[i] = redis.call('TYPE', key).ok end return types`;
const DIGESTS = readScript(import.meta.url, 'scripts/digests.lua');
/** As in key-hash.lua. */
export const [FIELDS_EXPIRE, EXPIRES_SOON_MS] = ['expiring', 60_000];

/** One database on both sides. Keys are in hexadecimal. */
interface Database {
  readonly job: MigrationJob;
  readonly writer: Side;
  readonly number: number;
  /** Whether nobody writes, and both sides have the same number of keys. */
  readonly isEven: boolean;
}

interface Digest {
  /** Type, length and time of expiry; `none` for a key that does not exist. */
  readonly shape: string;
  readonly hash: string | undefined;
  readonly expiresSoon: boolean;
}

type Difference = TableDifference['keys'][number]['is'];
type Verdict = Difference | 'same' | 'unread' | 'changing';

/** Compares the functions, and the type, value and expiry of every key that either side has. */
export const compare = async (job: MigrationJob, writer: Side, onTables: OnTables): Promise<MigrationComparison> => {
  if (job.method === 'live') await waitUntilLevel(job, writer, CATCH_UP_MS);
  const [writing, reading] = await Promise.all([stateOf(job, writer), stateOf(job, otherThan(writer))]);
  await grant(job, job.target, ['~*', '+@read', '+select', '+eval_ro']);
  const numbers = [...new Set([...writing.keys.keys(), ...reading.keys.keys()])];
  const progress = new Map<number, Pick<TableProgress, 'state' | 'rows'>>();
  const [differences, skipped] = [await compareFunctions(job, writer), [] as string[]];
  for (const number of numbers) {
    const tell = (state: TableProgress['state'], rows: number): void => {
      progress.set(number, { state, rows });
      onTables(progressOf(writing, (database) => progress.get(database) ?? { state: 'waiting' }));
    };
    const isEven = job.method === 'offline' && writing.keys.get(number) === reading.keys.get(number);
    const { rows, unread, changing, different } = await compareDatabase({ job, writer, number, isEven }, (count) => tell('running', count));
    tell('done', rows);
    if (unread > 0) skipped.push(`db${number}: the values of ${unread} keys, which are larger than 4 MiB or belong to a module. Their types and lengths are equal.`);
    if (changing > 0) skipped.push(`db${number}: ${changing} keys, which clients changed while they were compared, or whose fields were expiring.`);
    if (different.size === 0) continue;
    const problem = `${different.size >= DIFFERENCES_MAX ? 'At least ' : ''}${different.size} ${different.size === 1 ? 'key differs' : 'keys differ'}.`;
    const extraFirst = [...different].sort(([, one], [, other]) => Number(other === 'extra') - Number(one === 'extra'));
    const keys = extraFirst.slice(0, KEYS_NAMED).map(([key, is]) => ({ key: shown(Buffer.from(key, 'hex').toString('latin1')), is }));
    differences.push({ table: `db${number}`, problem, keys });
  }
  return { tables: numbers.length, rows: [...progress.values()].reduce((sum, { rows }) => sum + rows, 0), differences, skipped };
};

/** A name from the source as short, printable text. */
export const shown = (name: string): string => name.slice(0, 200).replaceAll(/[^ -~]/g, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`);

const compareFunctions = async (job: MigrationJob, writer: Side): Promise<TableDifference[]> => {
  const [written, copied] = await Promise.all([librariesOf(job, writer), librariesOf(job, otherThan(writer))]);
  const names = [...new Set([...written.keys(), ...copied.keys()])].filter((name) => written.get(name) !== copied.get(name));
  const keys = names.slice(0, KEYS_NAMED).map((name) => ({ key: shown(name), is: !copied.has(name) ? 'missing' : written.has(name) ? 'different' : 'extra' }) as const);
  return names.length === 0 ? [] : [{ table: 'functions', problem: `${names.length} function libraries differ.`, keys }];
};

const compareDatabase = async (database: Database, onRows: (rows: number) => void): Promise<{ rows: number; unread: number; changing: number; different: Map<string, Difference> }> => {
  const { job, writer } = database;
  const found = { rows: 0, unread: 0, changing: 0, different: new Map<string, Difference>() };
  // However many keys differ, one that only the copy has must be found before that is erased.
  const hasExtra = (): boolean => [...found.different.values()].includes('extra');
  for (const side of [writer, otherThan(writer)]) {
    // The second pass finds extra keys. With even numbers, there can only be one if another is missing.
    if (side !== writer && database.isEven && found.different.size === 0) break;
    let cursor = '0';
    do {
      const began = performance.now();
      const sifted = await sift(database, side, cursor);
      cursor = sifted.cursor;
      for (const [key, verdict] of await judge(database, sifted.suspects)) {
        if (verdict === 'unread' || verdict === 'changing') found[verdict] += 1;
        else if (verdict !== 'same') found.different.set(key, verdict);
      }
      if (side === writer) found.rows += sifted.rows;
      onRows(found.rows);
      // While clients use the source, it rests for at least half of the time.
      if (job.method === 'live' && cursor !== '0') await sleep(performance.now() - began, undefined, { signal: job.signal });
    } while (cursor !== '0' && (found.different.size < DIFFERENCES_MAX || (side !== writer && !hasExtra())));
  }
  return found;
};

/** Some managed services have only database 0, and no SELECT. */
const askIn = async ({ job, number }: Database, side: Side, commands: readonly Command[]): Promise<Reply[]> =>
  number === 0 ? ask(job, side, commands) : (await ask(job, side, [['SELECT', number], ...commands])).slice(1);

/** Scans a side for about a second, on the node. Of the side that replicates, only the keys that the other lacks are suspects. */
const sift = async ({ job, writer, number }: Database, side: Side, from: string): Promise<{ cursor: string; rows: number; suspects: string[] }> => {
  const serverOf = (each: Side): Word[] => (each === 'source' ? sourceServer(job) : nodeServer(job, job.target));
  const settings: Setting[] = [
    ['mode', 'sift'],
    ['upstream', ...serverOf(side)],
    ['downstream', ...serverOf(otherThan(side))],
    ['database', number, from, KEYS_PER_SCAN],
    ['script', side === writer ? DIGESTS : TYPES, KEYS_PER_SCRIPT],
    side === writer ? ['unsure', `unread|${FIELDS_EXPIRE}`] : ['only-absent'],
  ];
  const [cursor, rows, suspects] = await askProgram(job, settings, SIFT_MS);
  return { cursor: textIn(cursor), rows: Number(rows), suspects: listIn(suspects).map(textIn) };
};

/** Runs a script that returns a line for each of its keys. */
const evaluate = async (database: Database, side: Side, script: string, keys: readonly string[]): Promise<string[]> => {
  if (keys.length === 0) return [];
  const chunks = Array.from({ length: Math.ceil(keys.length / KEYS_PER_SCRIPT) }, (_, at) => keys.slice(at * KEYS_PER_SCRIPT, (at + 1) * KEYS_PER_SCRIPT));
  const replies = await askIn(database, side, chunks.map((chunk) => ['EVAL_RO', script, chunk.length, ...chunk.map((key) => Buffer.from(key, 'hex'))]));
  const lines = replies.flatMap(listIn).map(textIn);
  if (lines.length !== keys.length || lines[0] === 'later') throw new MigrationRefused('The source does not run scripts like a Redis server.');
  return lines;
};

const digestsOf = async (database: Database, side: Side, keys: readonly string[]): Promise<ReadonlyMap<string, Digest>> => {
  const digests = new Map<string, Digest>();
  for (let left = keys; left.length > 0; left = left.filter((key) => !digests.has(key))) {
    const lines = await evaluate(database, side, DIGESTS, left);
    for (const [at, key] of left.entries()) {
      const [shape = '', hash, leftMs] = (lines[at] ?? '').split(' ');
      if (shape !== 'later') digests.set(key, { shape, hash, expiresSoon: Number(leftMs) >= 0 && Number(leftMs) < EXPIRES_SOON_MS });
    }
  }
  return digests;
};

const verdictOn = (written: Digest | undefined, copied: Digest | undefined): Verdict => {
  if ([written?.hash, copied?.hash].includes(FIELDS_EXPIRE)) return 'changing';
  if (written?.shape === 'none' && copied?.shape !== 'none') return copied?.expiresSoon ? 'same' : 'extra';
  if (copied?.shape === 'none' && written?.shape !== 'none') return written?.expiresSoon ? 'same' : 'missing';
  if (written?.shape !== copied?.shape) return 'different';
  return [written?.hash, copied?.hash].includes('unread') ? 'unread' : written?.hash === copied?.hash ? 'same' : 'different';
};

/** A key differs if it stays the same on the writing side through several rounds, and the other side has caught up in each and still has something else. */
const judge = async (database: Database, keys: readonly string[]): Promise<ReadonlyMap<string, Verdict>> => {
  const { job, writer } = database;
  const verdicts = new Map<string, Verdict>();
  const changed = new Set<string>();
  let [suspects, before] = [keys, undefined as ReadonlyMap<string, Digest> | undefined];
  for (let round = 0; suspects.length > 0 && round <= (job.method === 'live' ? ROUNDS : 0); round += 1) {
    const writing = digestsOf(database, writer, suspects);
    const caughtUp = round === 0 ? Promise.resolve() : writing.then(() => waitUntilLevel(job, writer, CATCH_UP_MS));
    const [written, copied] = await Promise.all([writing, caughtUp.then(() => digestsOf(database, otherThan(writer), suspects))]);
    suspects = suspects.filter((key) => {
      if (before !== undefined && verdictOn(before.get(key), written.get(key)) !== verdictOn(written.get(key), written.get(key))) changed.add(key);
      const verdict = verdictOn(written.get(key), copied.get(key));
      const isSettled = verdict === 'same' || verdict === 'unread' || verdict === 'changing';
      verdicts.set(key, !isSettled && changed.has(key) ? 'changing' : verdict);
      return !isSettled;
    });
    before = written;
  }
  return verdicts;
};

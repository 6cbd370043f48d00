import { createHmac } from 'node:crypto';
import { type CommandResult, type EngineNode, type MigrationJob, MigrationRefused, type Side } from '@holdfast/domain';
import { OWN_SOCKET } from '../configuration.js';
import { parseInfo, type ReplicationState, stateIn } from '../info.js';
import { LAYOUT, NOBODY } from '../layout.js';
import { type Session, withSession } from '../session.js';
import { EXIT_REFUSED, renderProgram, type Setting, type Word } from './node-program.js';

export type Job = Omit<MigrationJob, 'method'>;
export type Command = readonly Word[];
/** The source's numbers come as strings. */
export type Reply = string | number | null | readonly Reply[] | { readonly error: string };

export const TITLES = { source: 'The source', target: 'The cluster' } as const;
export const otherThan = (side: Side): Side => (side === 'source' ? 'target' : 'source');

/** The account on the cluster's servers with which the relay logs in. */
export const accountOf = ({ id }: Job): string => `holdfast_migration_${id}`;

/** The password of that account. The source must not know it: with PSYNC, it could promote a replica. It only gets `reversePassword`, for the relay. */
export const passwordOf = ({ id, credentials }: Job): string => createHmac('sha256', credentials.replication.password).update(id).digest('hex');

/** Thrown when the source does not answer, or refuses a command. May be transient. */
export class SourceFailed extends Error {
  override readonly name = 'SourceFailed';
}

const ASK_TIMEOUT_MS = 60_000;
const ANSWER_BYTES_MAX = 32 * 1024 ** 2;

/** The source, as the program's settings describe a server. */
export const sourceServer = ({ source }: Job): Word[] => [TITLES.source, source.address ?? source.host, source.port, source.tls, source.authority ?? '', source.user ?? '', source.password, 'primary'];

/** A node of the cluster, as the program's settings describe a server. */
export const nodeServer = (job: Job, node: EngineNode): Word[] => {
  const { machine, port, authority } = node;
  const isTarget = node === job.target;
  const host = machine.addresses[isTarget ? 'bind' : 'peers'];
  const way = authority === undefined ? [host, port, 'disable'] : isTarget ? [`${LAYOUT.data}/${OWN_SOCKET}`, 0, 'socket'] : [host, port, 'verify-full'];
  return [isTarget ? TITLES.target : `The node ${node.name}`, ...way, authority ?? '', accountOf(job), passwordOf(job), isTarget ? 'primary' : ''];
};

/** Runs the program on the target's machine. It is read from standard input, so that no file or argument holds a password. */
export const runProgram = async (job: Job, settings: readonly Setting[], timeoutMs: number, onText: (text: string) => void): Promise<void> => {
  const { target, signal } = job;
  let length = 0;
  const onOutput = ({ stream, text }: { stream: string; text: string }): void => {
    if (stream !== 'stdout') return;
    length += text.length;
    if (length > ANSWER_BYTES_MAX) throw new MigrationRefused('The source has sent a reply that is too large.');
    onText(text);
  };
  requireEnded(job, await target.machine.exec({ argv: ['perl', '-'], stdin: renderProgram(settings), env: { LC_ALL: 'C' }, timeoutMs, signal, onOutput }));
};

/** Throws unless the program has succeeded. */
export const requireEnded = ({ target }: Job, { exitCode, stderr }: CommandResult): void => {
  if (exitCode === EXIT_REFUSED) throw new MigrationRefused(stderr);
  if (exitCode !== 0) throw new SourceFailed(stderr || `The program that connects to the source from ${target.name} exited with code ${exitCode}.`);
};

/** Sends commands to the source one after the other, on one connection. A command that the source refuses gives a reply with an `error`. */
export const tryOnSource = (job: Job, commands: readonly Command[]): Promise<Reply[]> =>
  askProgram(job, [['mode', 'ask'], ['upstream', ...sourceServer(job)], ...commands.map((command): Setting => ['command', ...command])]);

/** Runs the program in a mode that prints a list as JSON. */
export const askProgram = async (job: Job, settings: readonly Setting[], timeoutMs = ASK_TIMEOUT_MS): Promise<Reply[]> => {
  let answer = '';
  await runProgram(job, settings, timeoutMs, (text) => void (answer += text));
  return JSON.parse(answer) as Reply[];
};

export const errorIn = (reply: Reply | undefined): string | undefined => (typeof reply === 'object' && reply !== null && 'error' in reply ? reply.error : undefined);
export const listIn = (reply: Reply | undefined): readonly Reply[] => (Array.isArray(reply) ? (reply as Reply[]) : []);
export const textIn = (reply: Reply | undefined): string => (typeof reply === 'string' || typeof reply === 'number' ? String(reply) : '');

/** Reads a reply that lists names and values by turns. */
export const fieldsIn = (reply: Reply | undefined): ReadonlyMap<string, Reply | undefined> =>
  new Map(listIn(reply).flatMap((name, at, all) => (at % 2 === 0 ? [[textIn(name), all[at + 1]] as const] : [])));

export const onTarget = <T>({ target, credentials }: Job, work: (session: Session) => Promise<T>): Promise<T> => withSession(target, credentials.superuser, work);

/** Sends commands to a side, and throws if it refuses one. The source still runs the commands that follow a refused one. */
export const ask = async (job: Job, side: Side, commands: readonly Command[]): Promise<Reply[]> => {
  if (side === 'target') {
    return onTarget(job, async (session) => {
      const replies: Reply[] = [];
      for (const command of commands) replies.push((await session.ask(...command.map((word) => (typeof word === 'number' ? String(word) : word)))) as Reply);
      return replies;
    });
  }
  const replies = await tryOnSource(job, commands);
  const refused = replies.findIndex((reply) => errorIn(reply) !== undefined);
  if (refused >= 0) throw new SourceFailed(`The source refuses ${String(commands[refused]?.[0])}: ${errorIn(replies[refused])}`);
  return replies;
};

/** What INFO says of a side. */
export interface SideState extends ReplicationState {
  readonly info: ReadonlyMap<string, string>;
  /** Returns 0 for a field that is missing or no number. */
  readonly number: (field: string) => number;
  /** The number of keys in each database that has any. */
  readonly keys: ReadonlyMap<number, number>;
  readonly product: 'Valkey' | 'Redis';
  /** Such as `Redis 7.0.15`. */
  readonly title: string;
  /** A thousand times the major version, plus the minor version. */
  readonly release: number;
}

export const INFO = ['INFO', 'default'] as const;

export const sideStateIn = (reply: Reply | undefined): SideState => {
  const info = parseInfo(textIn(reply));
  const state = stateIn(info);
  const product = info.has('valkey_version') ? 'Valkey' : 'Redis';
  const [version = '0.0', major = 0, minor = 0] = /^(\d{1,3})\.(\d{1,3})(?:\.\d{1,4})?/.exec(state.serverVersion) ?? [];
  const keys = [...info].flatMap(([name, value]) => (/^db\d{1,9}$/.test(name) ? [[Number(name.slice(2)), Number(/keys=(\d+)/.exec(value)?.[1] ?? 0)] as const] : []));
  const number = (field: string): number => Number(info.get(field)) || 0;
  return { ...state, replid: state.replid.slice(0, 40), offset: state.offset || 0, info, number, keys: new Map(keys), product, title: `${product} ${version}`, release: Number(major) * 1000 + Number(minor) };
};

export const stateOf = async (job: Job, side: Side): Promise<SideState> => sideStateIn((await ask(job, side, [INFO]))[0]);

export const keyCountOf = ({ keys }: SideState): number => [...keys.values()].reduce((sum, count) => sum + count, 0);

/** A fenced server is a replica of an address where nothing listens. */
export const isFenced = ({ upstream }: ReplicationState): boolean => upstream?.host === NOBODY.host && upstream.port === NOBODY.port;

/** The newest snapshot format that both families read: that of Redis 7.2 and Valkey 8. */
export const COMMON_FORMAT = 11;

/** The version of the server's snapshots (RDB); Infinity for the formats that each family has developed by itself. */
export const formatOf = ({ product, release }: SideState): number => (release >= (product === 'Valkey' ? 9000 : 7004) ? Infinity : release >= 7002 ? COMMON_FORMAT : 10);

/** Reports whether one server can load a full copy from the other. */
export const canLoad = (reader: SideState, writer: SideState): boolean =>
  formatOf(writer) <= COMMON_FORMAT ? formatOf(writer) <= formatOf(reader) : reader.product === writer.product && reader.release >= writer.release;

/** The code of each library of functions, by its name. */
export const librariesOf = async (job: Job, side: Side): Promise<ReadonlyMap<string, string>> => {
  const command = ['FUNCTION', 'LIST', 'WITHCODE'];
  // Some managed services have no functions. The precheck `functions` says so.
  const [reply] = side === 'source' ? await tryOnSource(job, [command]) : await ask(job, side, [command]);
  return new Map(listIn(reply).map(fieldsIn).map((library) => [textIn(library.get('library_name')), textIn(library.get('library_code'))]));
};

export const mebibytes = (bytes: number): string => `${(bytes / 1024 ** 2).toFixed(1)} MiB`;

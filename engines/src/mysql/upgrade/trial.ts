// Before an upgrade changes anything, an empty private server of the new version gets all definitions.
import { randomBytes } from 'node:crypto';
import { type EngineNode, MIB, type Precheck } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { STALL_MS } from '@holdfast/infra/waiting';
import { escape, escapeId } from 'mysql2';
import { checkOf } from '../../kit/upgrade-sides.js';
import { CLASSIC_HASHING, needsComponents } from '../components.js';
import type { Dialect, Programs, Session } from '../dialect.js';
import { pathOn } from '../layout.js';
import { type Definition, readDefinitions } from './definitions.js';

export const TRIAL_FOLDER = 'upgrade-trial';
const MEMORY_BYTES = 320 * MIB;

/** Users wrote the definitions, and another version may parse them differently. A superuser could write any of the node's files. */
const LOADER = 'trial';
/** Error numbers that say nothing about a definition. */
const ACCESS_DENIED = ['1044', '1142', '1143', '1227', '1370'];

const OPTIONS = {
  both: [
    'skip_networking',
    'skip_log_bin',
    'event_scheduler=OFF',
    'performance_schema=OFF',
    'socket=s',
    'pid_file=pid',
    'innodb_buffer_pool_size=32M',
    'innodb_flush_log_at_trx_commit=0',
    'innodb_strict_mode=0',
    'max_allowed_packet=1G',
    'character_set_server=utf8mb4',
  ],
  // Existing foreign keys are exempt from that restriction.
  mysql: ['mysqlx=0', 'loose_restrict_fk_on_non_standard_key=0'],
  mariadb: ['symbolic_links=0'],
} as const;

const TRIAL = readScript(import.meta.url, 'trial.sh');

/** A version's programs on a node. */
export interface TrialSite {
  readonly node: EngineNode;
  readonly programs: Programs;
}

/** Says nothing about the definitions. */
class NotTried extends Error {}

/** The private server lacks users' accounts. */
const DEFINER = /(?<=^CREATE(?: OR REPLACE)?(?: ALGORITHM=\w+)?) DEFINER=(?:`[^`]*`|"[^"]*"|@)+(?= )/;

const setUp = (dialect: Dialect, { engineVersion }: EngineNode, definitions: readonly Definition[]): string[] => [
  ...(needsComponents(dialect, engineVersion) ? [`INSTALL COMPONENT ${escape(CLASSIC_HASHING)}`] : []),
  `CREATE USER ${LOADER}@localhost`,
  // For views of the system's tables and functions.
  `GRANT SELECT, EXECUTE, SHOW VIEW, PROCESS ON *.* TO ${LOADER}@localhost`,
  ...[...new Set(definitions.map(({ database }) => escapeId(database, true)))].flatMap((database) => [
    `CREATE DATABASE ${database}`,
    `GRANT ALL ON ${database.replaceAll(/[\\_%]/g, '\\$&')}.* TO ${LOADER}@localhost`,
  ]),
];

/** Returns the server's message for each definition that it rejects. */
const load = async (
  dialect: Dialect,
  { node, programs }: TrialSite,
  definitions: readonly Definition[],
  signal: AbortSignal,
): Promise<Map<Definition, string>> => {
  const [{ machine }, delimiter] = [node, `;${randomBytes(6).toString('hex')}`];
  if ((await machine.metrics()).memoryAvailableBytes < MEMORY_BYTES)
    throw new NotTried(`${node.name} has less than ${MEMORY_BYTES / MIB} MiB of memory available.`);
  const lines: { readonly text: string; readonly of?: Definition | undefined }[] = [{ text: `DELIMITER ${delimiter}` }];
  const add = (statement: string, of?: Definition): void => {
    for (const text of [...statement.split('\n'), delimiter]) lines.push({ text, of });
  };
  add('SET foreign_key_checks = 0');
  for (const each of definitions) {
    for (const statement of [`USE ${escapeId(each.database, true)}`, `SET sql_mode = ${escape(each.sqlMode)}`, each.statement.replace(DEFINER, '')])
      add(statement, each);
  }
  const folder = pathOn(node, TRIAL_FOLDER);
  const options = [`datadir=${folder}/data`, `tmpdir=${folder}`, `secure_file_priv=${folder}`, ...OPTIONS.both, ...OPTIONS[dialect.software]];
  const [client, server] = [await programs.program(node, dialect.clientProgram), await programs.program(node, dialect.serverProgram)];
  const own = `${setUp(dialect, node, definitions).join(';\n')};`.split('\n');
  const command = [server, '--no-defaults', ...options.map((option) => `--${option}`)];
  const argv = ['sh', '-c', TRIAL, 'sh', dialect.software, TRIAL_FOLDER, LOADER, client, String(own.length), ...command] as const;
  const stdin = [...own, ...lines.map(({ text }) => text), ''].join('\n');
  const { exitCode, stdout, stderr } = await machine.exec({ argv, stdin, signal, timeoutMs: STALL_MS }).finally(() => machine.removePath(TRIAL_FOLDER));
  if (exitCode !== 0) throw new NotTried(`a private server failed on ${node.name}: ${stderr.trim()}`);
  const rejected = new Map<Definition, string>();
  for (const [, code = '', line, message = ''] of stdout.matchAll(/^ERROR (\d+) \(\w+\) at line (\d+): (.*)/gm)) {
    if (ACCESS_DENIED.includes(code)) continue;
    const definition = lines[Number(line) - 1]?.of;
    if (definition === undefined) throw new NotTried(`a private server on ${node.name} could not be set up: ${message}`);
    // The rest of a syntax error quotes the program, which may hold secrets.
    rejected.set(definition, message.replace(/^You have an error in your SQL syntax.*? near '([a-z_ ]*).*/i, "syntax error near '$1'"));
  }
  return rejected;
};

export interface Trial {
  readonly checks: readonly Precheck[];
  /** Why there was no trial. The upgrade may still succeed. */
  readonly notice?: string;
}

/** Names the objects that the old version can create and the new one cannot. */
export const tryDefinitions = async (session: Session, old: TrialSite, fresh: TrialSite, signal: AbortSignal): Promise<Trial> => {
  const [{ dialect }, version, definitions] = [session, fresh.node.engineVersion, await readDefinitions(session)];
  try {
    const rejected = await load(dialect, fresh, definitions, signal);
    if (rejected.size > 0) for (const known of (await load(dialect, old, definitions, signal)).keys()) rejected.delete(known);
    const objects = [...rejected].map(([{ kind, database, name }, message]) => `${kind.toLowerCase()} ${database}.${name}: ${message}`);
    // MySQL would refuse to start. In the other cases only the object is broken.
    const level = dialect.software === 'mysql' && [...rejected.keys()].some(({ kind }) => kind !== 'VIEW') ? 'red' : 'amber';
    return { checks: [checkOf('definitions', level, `Objects that version ${version} rejects`, objects, 'Change or drop each.')] };
  } catch (error) {
    if (!(error instanceof NotTried)) throw error;
    return {
      checks: [],
      notice: `Only known problems were looked for, and --rehearse can find others. Version ${version} did not try the definitions: ${error.message}`,
    };
  }
};

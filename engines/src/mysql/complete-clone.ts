// Gives a new replica of MySQL the rows that its clone lacks: see other-engines.ts.
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { LONGEST_MS, waitFor, whileWriting } from '@holdfast/infra/waiting';
import { backupLogin } from './accounts.js';
import { type CloneServer, withCloneServer } from './clone-server.js';
import type { Copying, Dialect, Gap, Session } from './dialect.js';
import { LAYOUT, pathOn } from './layout.js';
import { installStreamTools, streamToNode } from './node-stream.js';
import { listOtherTables, PACK, whileFlushed } from './other-engines.js';
import { withSession } from './session.js';

/** The seed of a clone that was completed. */
const COMPLETED = 'all-engines';
const FETCHED = `${LAYOUT.scratch}/other-engines`;
const QUERY_TIMEOUT_MS = 60_000;
const POLL_MS = 200;
const WAY_OUT = 'Try again, or convert such tables with ALTER TABLE … ENGINE = InnoDB.';
/** The server makes no empty files for ARCHIVE and MERGE tables, and cannot apply changes to a table without any. These copies are replaced afterwards. */
const STAND_IN = `for file in ${FETCHED}/*/*.ARZ ${FETCHED}/*/*.MRG; do
  target=${LAYOUT.data}/\${file#${FETCHED}/}
  [ ! -e "$file" ] || [ ! -d "\${target%/*}" ] || [ -e "$target" ] || cp "$file" "$target" || exit
done`;

/** The tables whose files were fetched, and the upstream's position that these are of. */
interface Fetched {
  readonly tables: readonly string[];
  readonly position: string;
}

export const hasOtherTables = async (dialect: Dialect, { upstream, credentials }: Copying): Promise<boolean> =>
  (await withSession(dialect, upstream, credentials.superuser, listOtherTables, { timeoutMs: QUERY_TIMEOUT_MS })).length > 0;

/** A clone of InnoDB tables alone needs no further program. */
export const prepareCompletion = async (dialect: Dialect, copying: Copying): Promise<void> => {
  if (await hasOtherTables(dialect, copying)) await installStreamTools(copying);
};

/**
 * Fetches the tables' files, brings the clone to the position that they are of, and puts them in place. So writes to those tables wait
 * only while their own files are sent, however long the clone took. Files, because a dump rounds FLOAT values. Returns the role's `seed`.
 */
export const completeClone = async (dialect: Dialect, copying: Copying): Promise<string> => {
  const { node, upstream, signal } = copying;
  const fetched = await fetchFiles(dialect, copying);
  await withCloneServer(copying, async (server) => {
    const emptied = await listOtherTables(server);
    await node.machine.run({ argv: ['sh', '-c', STAND_IN], timeoutMs: LONGEST_MS, signal });
    await catchUp(dialect, copying, server, fetched.position);
    const present = await listOtherTables(server);
    // A table that was converted to InnoDB since the clone was converted without its rows.
    const changed = [...emptied, ...present, ...fetched.tables].filter((table) => !present.includes(table) || !fetched.tables.includes(table));
    if (changed.length === 0) return;
    throw new ReplicaNotReady(
      node.name,
      `${[...new Set(changed)].join(', ')} moved into or out of MyISAM, CSV or ARCHIVE during its copy of ${upstream.name}. ${WAY_OUT}`,
    );
  });
  await node.machine.run({ argv: ['sh', '-c', `cp -rlf ${FETCHED}/. ${LAYOUT.data} && sync -f ${LAYOUT.data}`], timeoutMs: LONGEST_MS, signal });
  return COMPLETED;
};

const fetchFiles = async (dialect: Dialect, copying: Copying): Promise<Fetched> => {
  const { node, upstream, credentials } = copying;
  await node.machine.run({ argv: ['mkdir', FETCHED], timeoutMs: QUERY_TIMEOUT_MS });
  // Not while the tables are locked.
  await installStreamTools(copying);
  const fetch = async (session: Session): Promise<Fetched> => {
    const tables = await listOtherTables(session);
    const position = await whileFlushed(session, tables, async () => {
      const [row] = await session.query(`SELECT ${dialect.position} AS position`);
      await streamToNode(
        { ...copying, onProgress: undefined },
        { pack: async () => ['bash', '-c', PACK, 'bash', '-'], unpack: ['tar', '-xf', '-', '-C', FETCHED] },
      );
      return row?.['position'] ?? '';
    });
    return { tables, position };
  };
  return withSession(dialect, upstream, credentials.superuser, fetch, { timeoutMs: QUERY_TIMEOUT_MS });
};

/** Replicates exactly up to the goal. */
const catchUp = async (dialect: Dialect, { node, upstream, credentials, signal }: Copying, server: CloneServer, goal: string): Promise<void> => {
  const position = async (): Promise<string> => (await server.query(`SELECT ${dialect.position} AS position`))[0]?.['position'] ?? '';
  const failure = (why: string): Error =>
    new ReplicaNotReady(node.name, `its copy of ${upstream.name} did not reach the position of the tables outside InnoDB: ${why}. ${WAY_OUT}`);
  if (!dialect.hasReached(await position(), goal)) {
    const { user, password } = backupLogin(credentials);
    const login = [upstream.machine.addresses.peers, upstream.port, user, password];
    await server.query('RESET REPLICA ALL');
    if (upstream.authority === undefined) await server.query(dialect.changeUpstream, login);
    else await server.query(dialect.changeUpstream + dialect.checkUpstream, [...login, pathOn(node, CERTIFICATE_FILES.authority)]);
    await server.query('START REPLICA UNTIL SQL_AFTER_GTIDS = ?', [goal]);
    const look = async (): Promise<true | undefined> => {
      if (dialect.hasReached(await position(), goal)) return true;
      const [status = {}] = await server.query('SHOW REPLICA STATUS');
      // Only the number: the server's message may quote rows.
      const error = Number(status['Last_SQL_Errno']) || Number(status['Last_IO_Errno']);
      if (error) throw failure(`replication error ${error}`);
      return undefined;
    };
    await waitFor(look, { ...whileWriting(node.machine, LAYOUT.data), intervalMs: POLL_MS, signal, onTimeout: () => failure('it has stalled') });
    await server.query('STOP REPLICA; RESET REPLICA ALL');
  }
  if (!dialect.hasReached(goal, await position())) throw failure('it went past that position');
};

/** A clone is not completed if the upstream got its first such table after the copy began. */
export const gapInClone = async (session: Session, seed: string | undefined): Promise<Gap | undefined> => {
  if (session.dialect.software !== 'mysql' || seed === undefined || seed === COMPLETED) return undefined;
  const tables = await listOtherTables(session);
  return tables.length === 0 ? undefined : { problem: `it lacks the rows of ${tables.join(', ')}, created outside InnoDB during its copy`, hasMore: false };
};

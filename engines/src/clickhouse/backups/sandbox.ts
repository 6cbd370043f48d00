// A sandbox is `clickhouse local` on a folder of its own. It opens no port, and knows no other node and no bucket.
import { CommandFailed, type EngineNode } from '@holdfast/domain';
import { BackupDamaged, EXEC_AS_SANDBOX, marked, NoRoomForBackup, throwIfDamaged, WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { COPY_TIMEOUT_MS } from '../../kit/kept-data.js';
import { baseOf } from '../configuration.js';
import { ENVIRONMENT, pathOn, programOf } from '../layout.js';
import { TOOL_MS } from '../server.js';
import { writeXml } from '../xml.js';
import { readContents } from './folder.js';
import { restoreStatements, tablesIn, type Piece } from './pieces.js';
import { schemaStatements } from './schema.js';

export const SANDBOX_MEMORY_BYTES = 512 * 1024 ** 2;
const [CONFIG, STATEMENTS, EMPTY] = [`${WORKSPACE}/sandbox.xml`, `${WORKSPACE}/sandbox.sql`, `${WORKSPACE}/empty`];
const DAMAGE =
  /CHECKSUM_DOESNT_MATCH|CORRUPTED_DATA|BACKUP_DAMAGED|BACKUP_ENTRY_NOT_FOUND|BAD_SIZE_OF_FILE_IN_DATA_PART|NO_FILE_IN_DATA_PART|CANNOT_DECOMPRESS/;

/** Returns the lines that the statements print. */
const runInSandbox = async (node: EngineNode, statements: readonly string[], signal: AbortSignal): Promise<string[]> => {
  await writeXml(node, CONFIG, { ...baseOf(node), path: pathOn(node, `${WORKSPACE_DATA}/`) });
  await node.machine.writeFile(STATEMENTS, ['SET check_query_single_value_result = 1', ...statements].join(';\n'), { mode: 0o600 });
  const options = [`--config-file=${pathOn(node, CONFIG)}`, `--queries-file=${pathOn(node, STATEMENTS)}`, '--stop_refreshable_materialized_views_on_startup=1'];
  const { argv, env } = marked(node, ['sh', '-c', EXEC_AS_SANDBOX, 'sh', await programOf(node), 'local', '--output-format=TSV', ...options]);
  const { exitCode, stdout, stderr } = await node.machine.exec({ argv, env: { ...env, ...ENVIRONMENT }, signal, timeoutMs: COPY_TIMEOUT_MS });
  if (exitCode === 0) return stdout.trim().split('\n');
  if (/MEMORY_LIMIT_EXCEEDED|NOT_ENOUGH_SPACE/.test(stderr))
    throw new NoRoomForBackup(node.name, 'the sandbox ran out of memory or disk. Restore the backup to a new cluster to check it.');
  throwIfDamaged(node, stderr, DAMAGE);
  throw new CommandFailed(node.machine.id, ['clickhouse', 'local'], exitCode, stderr.slice(-1_000));
};

/** Restores the schema in the node's folder, and keeps the result as the start of each piece's check. */
export const checkSchema = async (node: EngineNode, signal: AbortSignal): Promise<void> => {
  for (const path of [WORKSPACE_DATA, EMPTY]) await node.machine.removePath(path);
  await runInSandbox(node, await schemaStatements(node, 'sandbox'), signal);
  await node.machine.run({ argv: ['mv', WORKSPACE_DATA, EMPTY], timeoutMs: TOOL_MS });
};

/** Restores the piece in the node's folder, and compares the checksums of its parts. Returns the number of rows. */
export const checkPiece = async (node: EngineNode, signal: AbortSignal): Promise<number> => {
  const piece = await readContents<Piece>(node);
  await node.machine.removePath(WORKSPACE_DATA);
  await node.machine.run({ argv: ['cp', '-a', EMPTY, WORKSPACE_DATA], timeoutMs: TOOL_MS });
  const checked = tablesIn(piece.filter(({ partition }) => partition !== undefined));
  const counting = "SELECT sum(total_rows) FROM system.tables WHERE database != 'system' AND engine NOT IN ('MaterializedView', 'Merge')";
  const lines = await runInSandbox(node, [...restoreStatements(node, piece), ...checked.map((table) => `CHECK TABLE ${table}`), counting], signal);
  await node.machine.removePath(WORKSPACE_DATA);
  const damaged = checked.filter((_, at) => lines.at(at - checked.length - 1) !== '1');
  if (damaged.length > 0)
    throw new BackupDamaged(
      node.name,
      damaged.map((table) => `CHECK TABLE ${table} found a damaged part.`),
    );
  return Number(lines.at(-1)) || 0;
};

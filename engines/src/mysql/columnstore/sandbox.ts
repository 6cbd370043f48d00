import { CommandFailed, type RestoreJob } from '@holdfast/domain';
import { runJobFor, sandboxLog, startSandbox, throwIfDamaged, WORKSPACE } from '../../kit/backup-workspace.js';
import { LOG_TAIL_LINES, ServerDidNotStart } from '../../kit/node-errors.js';
import { pathOn } from '../layout.js';
import { renderClientOptions } from './accounts.js';
import { writeConfiguration } from './configuration.js';
import { LAYOUT, TOOL_TIMEOUT_MS } from './layout.js';
import { prepareCommand, programsOf } from './server.js';

/** An estimate for the sandbox's eight processes with the caches below. */
export const SANDBOX_MEMORY_BYTES = 768 * 1024 ** 2;
const SMALL_CACHES = { block_cache_size: '64M', total_um_memory: '256M', innodb_buffer_pool_size: '64M' };
/** Matches by the start of a line, because other errors quote tables, and a table's name could contain these words. */
const DAMAGE = /^holdfast: the extent map of ColumnStore is missing|^PrimProc\[\d+\]: .* Error (?:decompressing|reading compression header)/;
export const STILL_LOCKED = 'holdfast: a bulk load that a crash has interrupted could not be rolled back, so its table stays locked. Restore a backup.';

/**
 * Prints a query for each table. ColumnStore reads only the columns that a query names, and the texts of a column only for a function.
 * Skips tables with the comment SCHEMA SYNC ONLY, which exist only in MariaDB.
 */
const LIST_QUERIES = `SET group_concat_max_len = 16777216;
SELECT CONCAT('SELECT COUNT(*)', IFNULL(GROUP_CONCAT(
    IF(t.ENGINE = 'Columnstore' AND c.DATA_TYPE NOT REGEXP 'blob|binary',
      CONCAT(', COUNT(', IF(c.CHARACTER_SET_NAME IS NULL, '(', 'LENGTH('), sys.quote_identifier(c.COLUMN_NAME), '))'), NULL) SEPARATOR ''), ''),
  ' FROM ', sys.quote_identifier(t.TABLE_SCHEMA), '.', sys.quote_identifier(t.TABLE_NAME), ';')
FROM information_schema.TABLES t LEFT JOIN information_schema.COLUMNS c ON BINARY c.TABLE_SCHEMA = t.TABLE_SCHEMA AND BINARY c.TABLE_NAME = t.TABLE_NAME
WHERE t.TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND t.TABLE_SCHEMA NOT IN ('mysql', 'sys', 'performance_schema')
  AND t.TABLE_COMMENT NOT LIKE '%SCHEMA%SYNC%ONLY%'
GROUP BY BINARY t.TABLE_SCHEMA, BINARY t.TABLE_NAME;`;

/** Argument: the client's command. `--binary-mode` keeps a name from being read as a command of the client. */
const COUNT = `set -eu -o pipefail
"$@" --raw | "$@" --binary-mode | awk '{ rows += $1 } END { printf "Tables: %d. Rows: %.0f.", NR, rows }'`;

/** Starts a second server on the unpacked backup, without a port, and has it read every table. Returns what it counted. */
export const countInSandbox = async (job: RestoreJob): Promise<string> => {
  const { node, credentials } = job;
  const options = `${WORKSPACE}/reader.cnf`;
  await writeConfiguration(node, credentials, SMALL_CACHES, WORKSPACE);
  await node.machine.writeFile(options, renderClientOptions(credentials.superuser, `${WORKSPACE}/${LAYOUT.socket}`), { mode: 0o600 });
  const client = [`${await programsOf(node)}/mariadb`, `--defaults-file=${options}`, '--batch', '--skip-column-names'] as const;
  const ask = async (stdin: string): Promise<string> => (await node.machine.exec({ argv: client, stdin, timeoutMs: TOOL_TIMEOUT_MS })).stdout.trim();
  await startSandbox(job, await prepareCommand(node, pathOn(node, WORKSPACE)), DAMAGE, async () => (await ask('SELECT mcssystemready()')) === '1');
  const log = await sandboxLog(node);
  if (log.includes(STILL_LOCKED) || (await ask('SELECT mcssystemreadonly()')) !== '0')
    throw new ServerDidNotStart(
      node.name,
      'the sandbox could not roll back what was open in the backup. Take another.',
      log.split('\n').slice(-LOG_TAIL_LINES),
    );
  return runJobFor(job, 'count', ['bash', '-c', COUNT, 'bash', ...client], { stdin: LIST_QUERIES }).catch(async (error: unknown) => {
    if (error instanceof CommandFailed) throwIfDamaged(node, await sandboxLog(node), DAMAGE);
    throw error;
  });
};

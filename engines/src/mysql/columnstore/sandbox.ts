import { CommandFailed, type RestoreJob } from '@holdfast/domain';
import { runJobFor, sandboxLog, startSandbox, throwIfDamaged, WORKSPACE } from '../../kit/backup-workspace.js';
import { pathOn } from '../layout.js';
import { renderClientOptions } from './accounts.js';
import { writeConfiguration } from './configuration.js';
import { LAYOUT, TOOL_TIMEOUT_MS } from './layout.js';
import { prepareCommand, programsOf } from './server.js';

/** What its eight processes take with the caches below. */
export const SANDBOX_MEMORY_BYTES = 768 * 1024 ** 2;
const SMALL_CACHES = { block_cache_size: '64M', total_um_memory: '256M', innodb_buffer_pool_size: '64M' };
const DAMAGE = /extent map of ColumnStore is|Error decompressing|[Ee]rror reading compression header|Database page corruption/;

/** Prints a query for each table. ColumnStore reads only the columns that a query names, and the texts of a column only for a function. */
const LIST_QUERIES = `SET group_concat_max_len = 16777216;
SELECT CONCAT('SELECT COUNT(*)', IFNULL(GROUP_CONCAT(
    IF(t.ENGINE = 'Columnstore' AND c.DATA_TYPE NOT REGEXP 'blob|binary',
      CONCAT(', COUNT(', IF(c.CHARACTER_SET_NAME IS NULL, '(', 'LENGTH('), sys.quote_identifier(c.COLUMN_NAME), '))'), NULL) SEPARATOR ''), ''),
  ' FROM ', sys.quote_identifier(t.TABLE_SCHEMA), '.', sys.quote_identifier(t.TABLE_NAME), ';')
FROM information_schema.TABLES t LEFT JOIN information_schema.COLUMNS c ON BINARY c.TABLE_SCHEMA = t.TABLE_SCHEMA AND BINARY c.TABLE_NAME = t.TABLE_NAME
WHERE t.TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND t.TABLE_SCHEMA NOT IN ('mysql', 'sys', 'performance_schema')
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
  const isReady = async (): Promise<boolean> =>
    (await node.machine.exec({ argv: client, stdin: 'SELECT mcssystemready()', timeoutMs: TOOL_TIMEOUT_MS })).stdout.trim() === '1';
  await startSandbox(job, await prepareCommand(node, pathOn(node, WORKSPACE)), DAMAGE, isReady);
  return runJobFor(job, 'count', ['bash', '-c', COUNT, 'bash', ...client], { stdin: LIST_QUERIES }).catch(async (error: unknown) => {
    if (error instanceof CommandFailed) throwIfDamaged(node, `${error.outputTail}\n${await sandboxLog(node)}`, DAMAGE);
    throw error;
  });
};

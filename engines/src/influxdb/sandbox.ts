import { CommandFailed, type RestoreJob } from '@holdfast/domain';
import { runFor, runJobFor, sandboxLog, startSandbox, throwIfDamaged, WORKSPACE, WORKSPACE_DATA } from '../kit/backup-workspace.js';
import { ServerDidNotStart } from '../kit/node-errors.js';
import { once } from '../kit/resumable.js';
import { sandboxConfiguration } from './configuration.js';
import { programsOf } from './server.js';
import { identifier, literal, rowsIn, type Row } from './session.js';

const [CONFIG, SOCKET, LOG] = [`${WORKSPACE}/sandbox.conf`, `${WORKSPACE}/sandbox.sock`, `${WORKSPACE}/sandbox.log`];
const DAMAGE = /corrupt tsm file|cannot read corrupt file|proto: |unknown block type|invalid block type|unknown encoding|not enough data/;

/** Runs each line of its input with the client $1, and adds up the counts. A row is a measurement's name, a time, and a count for each field. */
const SUM = `set -o pipefail
while IFS= read -r statement; do "$1" -socket ${SOCKET} -format csv -execute "$statement" < /dev/null || exit; done |
  awk -F , '/^ERR/ { print > "/dev/stderr" } { sub(/^"([^"]|"")*"/, "name"); for (at = 3; at <= NF; at++) sum += $at } END { printf "%.0f", sum }'`;

/** One shard at a time, since a query takes memory for every series in every shard that it reads. */
const countOf = (group: Row): string => {
  const [database, policy] = [identifier(String(group['database'])), identifier(String(group['retention_policy']))];
  return `SELECT count(*) FROM ${database}.${policy}./.*/ WHERE time >= ${literal(String(group['start_time']))} AND time < ${literal(String(group['end_time']))}\n`;
};

/** Starts a server on the unpacked backup, and reads all of it. Returns what was checked. */
export const checkInSandbox = async (job: RestoreJob): Promise<string> => {
  const { node } = job;
  const programs = await programsOf(node);
  const setAside = await once('set aside', async () => (await runFor(job, ['find', WORKSPACE_DATA, '-name', '*.tsm.bad', '-printf', 'x'])).length);
  await node.machine.writeFile(CONFIG, sandboxConfiguration(WORKSPACE_DATA, SOCKET));
  // The server skips a shard that it cannot open, and says so only once in a log of any length.
  const server = ['bash', '-c', `exec "$@" 2> >(tee ${LOG} >&2)`, 'bash', `${programs}/influxd`, 'run', '-config', CONFIG] as const;
  await startSandbox(job, server, DAMAGE, async () => (await logLines(job, 'Listening for signals')) !== '');
  const skipped = await logLines(job, 'Failed to open shard');
  throwIfDamaged(node, skipped, DAMAGE);
  if (skipped !== '') throw new ServerDidNotStart(node.name, 'the sandbox could not open every shard of the backup.', skipped.split('\n'));
  const text = await runFor(job, [`${programs}/influx`, '-socket', SOCKET, '-format', 'json', '-execute', 'SHOW SHARD GROUPS']);
  const groups = rowsIn(node, { status: 200, text });
  const counting = runJobFor(job, 'count', ['bash', '-c', SUM, 'bash', `${programs}/influx`], { stdin: groups.map(countOf).join('') });
  const values = await counting.catch(async (error: unknown) => {
    if (error instanceof CommandFailed) throwIfDamaged(node, `${error.outputTail}\n${await sandboxLog(node)}`, DAMAGE);
    throw error;
  });
  const lacking = setAside === 0 ? '' : ` The node's server had set aside ${setAside} corrupt files (*.tsm.bad), whose points are missing.`;
  return `InfluxDB opened the backup and read every shard. Shards: ${groups.length}. Field values: ${values}.${lacking}`;
};

const logLines = (job: RestoreJob, words: string): Promise<string> =>
  runFor(job, ['sh', '-c', `[ ! -e ${LOG} ] || grep -F -m 10 "$1" ${LOG} || [ $? = 1 ]`, 'sh', words]);

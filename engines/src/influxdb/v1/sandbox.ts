import { runFor, WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import type { Edition } from '../edition.js';
import { openSandbox, readSandbox } from '../sandbox.js';
import { programsOf } from '../server.js';
import { identifier, literal, rowsIn, type Row } from '../session.js';
import { sandboxConfiguration } from './configuration.js';

const [CONFIG, SOCKET] = [`${WORKSPACE}/sandbox.toml`, `${WORKSPACE}/sandbox.sock`];

/** Runs each line of its input with the client $1, and adds up the counts. A row is a measurement's name, a time, and a count for each field. */
const SUM = `set -o pipefail
while IFS= read -r statement; do "$1" -socket ${SOCKET} -format csv -execute "$statement" < /dev/null || exit; done |
  awk -F , '/^ERR/ { print > "/dev/stderr" } { sub(/^"([^"]|"")*"/, "name"); for (at = 3; at <= NF; at++) sum += $at } END { printf "%.0f", sum }'`;

/** One shard at a time, since a query takes memory for every series in every shard that it reads. */
const countOf = (group: Row): string => {
  const [database, policy] = [identifier(String(group['database'])), identifier(String(group['retention_policy']))];
  const [start, end] = [literal(String(group['start_time'])), literal(String(group['end_time']))];
  return `SELECT count(*) FROM ${database}.${policy}./.*/ WHERE time >= ${start} AND time < ${end}\n`;
};

export const countInSandbox: Edition['countInSandbox'] = async (job) => {
  const programs = await programsOf(job.node);
  await job.node.machine.writeFile(CONFIG, sandboxConfiguration(WORKSPACE_DATA, SOCKET));
  await openSandbox(job, [`${programs}/influxd`, 'run', '-config', CONFIG], 'Listening for signals');
  const text = await runFor(job, [`${programs}/influx`, '-socket', SOCKET, '-format', 'json', '-execute', 'SHOW SHARD GROUPS']);
  return Number(await readSandbox(job, SUM, `${programs}/influx`, rowsIn(job.node, { status: 200, text }).map(countOf).join('')));
};

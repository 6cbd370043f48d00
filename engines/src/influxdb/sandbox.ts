import { CommandFailed, type RestoreJob } from '@holdfast/domain';
import { runFor, runJobFor, sandboxLog, startSandbox, throwIfDamaged, WORKSPACE } from '../kit/backup-workspace.js';
import { ServerDidNotStart } from '../kit/node-errors.js';

const LOG = `${WORKSPACE}/sandbox.log`;
const DAMAGE = /corrupt tsm file|cannot read corrupt file|proto: |invalid database|unknown block type|invalid block type|unknown encoding|not enough data/;

const logLines = (job: RestoreJob, words: string): Promise<string> =>
  runFor(job, ['sh', '-c', `[ ! -e ${LOG} ] || grep -F -m 10 "$1" ${LOG} || [ $? = 1 ]`, 'sh', words]);

/** Starts a server on the unpacked backup, and returns the line of its log that has the words `ready`. */
export const openSandbox = async (job: RestoreJob, server: readonly string[], ready: string): Promise<string> => {
  let line = '';
  // The server skips a shard that it cannot open, and says so only once in a log of any length.
  await startSandbox(job, ['bash', '-c', `exec "$@" &> >(tee ${LOG})`, 'bash', ...server], DAMAGE, async () => (line = await logLines(job, ready)) !== '');
  const skipped = await logLines(job, 'Failed to open shard');
  throwIfDamaged(job.node, skipped, DAMAGE);
  if (skipped !== '') throw new ServerDidNotStart(job.node.name, 'the sandbox could not open every shard of the backup.', skipped.split('\n'));
  return line;
};

/** Runs a bash script that queries the sandbox, and returns its output. */
export const readSandbox = (job: RestoreJob, script: string, argument: string, stdin: string): Promise<string> =>
  runJobFor(job, 'read', ['bash', '-c', script, 'bash', argument], { stdin }).catch(async (error: unknown) => {
    if (error instanceof CommandFailed) throwIfDamaged(job.node, `${error.outputTail}\n${await sandboxLog(job.node)}`, DAMAGE);
    throw error;
  });

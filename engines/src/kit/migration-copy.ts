// A migration's copy runs as a job on the primary's machine, so that it outlives the worker that started it.
import type { Machine, MigrationJob } from '@holdfast/domain';
import { type JobId, lookAtJob, removeJob } from '@holdfast/infra/node-jobs';

const NAME = 'migration-copy';

/** @param parts tell apart the jobs of one migration, which run one after the other */
export const copyJobOf = ({ id }: Pick<MigrationJob, 'id'>, ...parts: readonly string[]): JobId => ({ name: NAME, key: JSON.stringify([id, ...parts]) });

/** Ends the copy, and forgets its result. */
export const removeCopyJob = (machine: Machine): Promise<void> => removeJob(machine, NAME);

/** Reports whether an earlier attempt has left this job running or ended. If not, whatever it has left of a job is removed. */
export const adoptCopyJob = async (machine: Machine, id: JobId): Promise<boolean> => {
  if (!(await machine.fileExists(`${NAME}.job`))) return false;
  const { state } = await lookAtJob(machine, id);
  if (state === 'running' || state === 'ended') return true;
  await removeCopyJob(machine);
  return false;
};

/** A line that a Perl program reads with `map { pack 'H*', $_ } split / /, $line, -1`. */
export const hexLine = (words: readonly string[]): string => `${words.map((word) => Buffer.from(word).toString('hex')).join(' ')}\n`;

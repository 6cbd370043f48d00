import { randomUUID } from 'node:crypto';
import { afterEach, describe, expect, it } from '@jest/globals';
import { type Machine, WorkerStopping } from '@holdfast/domain';
import { ENDED_BY_GUARD, execJob, type JobCommand, lookAtJob, type NodeJob, removeJob, startJob, waitForJob } from '@holdfast/infra/node-jobs';
import { waitFor } from '@holdfast/infra/waiting';
import type { ProviderHarness } from './machine.harness.js';

const NAME = 'long';
const never = { signal: new AbortController().signal };
const job = (script: string, rest: Partial<JobCommand> = {}, key = 'one'): NodeJob => ({
  name: NAME,
  key,
  begin: () => ({ argv: ['sh', '-c', script], ...rest }),
});
const WAITING = 'echo $$ >> job-starts; echo begun; until [ -e job-may-end ]; do sleep 0.1; done; echo done';

const until = (isSo: () => Promise<boolean>): Promise<true> =>
  waitFor(async () => (await isSo()) || undefined, { timeoutMs: 60_000, intervalMs: 100, onTimeout: () => new Error('It did not happen.') });
const startsOn = async (machine: Machine): Promise<string[]> => (await machine.readFile('job-starts')).trim().split('\n');
const lives = async (machine: Machine, pid = ''): Promise<boolean> =>
  (await machine.exec({ argv: ['grep', '-q', 'job-may-end', `/proc/${pid}/cmdline`], timeoutMs: 30_000 })).exitCode === 0;

/** Waits until the job has printed something, and then stops waiting. */
const interrupt = (machine: Machine, reason: Error): Promise<unknown> => {
  const worker = new AbortController();
  return execJob(machine, job(WAITING), { signal: worker.signal, onLook: ({ stdout }) => stdout === 'begun\n' && worker.abort(reason) });
};

export const jobs = (harness: () => ProviderHarness, machine: () => Machine): void =>
  describe('a job', () => {
    afterEach(async () => {
      await removeJob(machine(), NAME);
      for (const file of ['job-starts', 'job-may-end']) await machine().removePath(file);
    });

    it('has the input, environment, folder, output and exit code of a command, and leaves no secret', async () => {
      const secret = randomUUID();
      const script = 'wc -c; pwd; echo "${#WORD}" >&2; echo "$WORD" | grep -lsFf - /proc/[0-9]*/cmdline /etc/systemd/system/holdfast-*; exit 7';
      const result = await execJob(machine(), job(script, { stdin: secret.repeat(10_000), env: { WORD: secret }, cwd: '/usr' }), never);
      expect(result).toEqual({ exitCode: 7, stdout: '360000\n/usr\n', stderr: '36\n' });
      expect((await machine().exec({ argv: ['grep', '-rlFf', '-', `${NAME}.job`], stdin: secret, timeoutMs: 30_000 })).exitCode).toBe(1);
      expect(await machine().serviceStatus(NAME)).toEqual({ state: 'absent' });
    });

    it('outlives its worker, and keeps its result for later attempts', async () => {
      await expect(interrupt(machine(), new WorkerStopping())).rejects.toThrow(WorkerStopping);
      const second = execJob(machine(), job(WAITING), { ...never, onLook: () => machine().writeFile('job-may-end', '') });
      expect(await second).toEqual({ exitCode: 0, stdout: 'begun\ndone\n', stderr: '' });
      expect(await execJob(machine(), job(WAITING), never)).toEqual(await second);
      expect(await startsOn(machine())).toHaveLength(1);
    });

    it('is ended by a cancellation, by a job with another key, and by its guard', async () => {
      await expect(interrupt(machine(), new Error('Cancelled.'))).rejects.toThrow('Cancelled.');
      expect(await machine().fileExists(`${NAME}.job`)).toBe(false);
      await expect(interrupt(machine(), new WorkerStopping())).rejects.toThrow(WorkerStopping);
      const other = await execJob(machine(), job(WAITING, { guard: '[ "$(wc -l < job-starts)" = 3 ]' }, 'other'), never);
      expect(other.exitCode).toBe(ENDED_BY_GUARD);
      for (const pid of await startsOn(machine())) expect(await lives(machine(), pid)).toBe(false);
      await expect(waitForJob(machine(), job(WAITING), never)).rejects.toMatchObject({ name: 'JobLost' });
    });

    it('refuses a value that would set a second variable', async () => {
      await expect(execJob(machine(), job('true', { env: { WORD: 'one\0OTHER=two' } }), never)).rejects.toThrow('WORD contains a NUL');
    });

    it('is ended by a broken pipe, also where its service ignores that signal', async () => {
      const ensureService: Machine['ensureService'] = (spec) =>
        machine().ensureService({ ...spec, argv: ['sh', '-c', 'trap "" PIPE; exec "$@"', 'sh', ...spec.argv] });
      const ignoring = Object.create(machine(), { ensureService: { value: ensureService } }) as Machine;
      expect(await execJob(ignoring, job('kill -PIPE $$; echo survived'), never)).toMatchObject({ exitCode: 141, stdout: '' });
    });

    it('does not start again by itself after a reboot', async () => {
      await expect(interrupt(machine(), new WorkerStopping())).rejects.toThrow(WorkerStopping);
      await harness().provider.reboot(machine().id);
      await until(() =>
        machine()
          .serviceStatus(NAME)
          .then(
            ({ state }) => state === 'running',
            () => false,
          ),
      );
      expect(await lookAtJob(machine(), job(WAITING), 1)).toEqual({ state: 'lost' });
      await expect(startJob(machine(), { ...job(WAITING), isOnlyOnce: true })).rejects.toMatchObject({ name: 'JobLost' });
      expect(await startsOn(machine())).toHaveLength(1);
      await startJob(machine(), job(WAITING));
      await until(async () => (await startsOn(machine())).length === 2);
    });
  });

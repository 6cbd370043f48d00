// A repository as one machine uses it: the control plane's side of the actions `put`, `get` and `take` of repository.sh.
import { CommandFailed, RepositoryFailed, type CopyingRepository, type ListPage, type Machine } from '@holdfast/domain';
import type { PipedCommand, StoredObject, TransferOptions } from '@holdfast/domain';
import { execIn, JobLost, removeJob } from '../node-jobs/index.js';
import { checkedName, failure, programFailure, type Place } from './place.js';

/** Exit code of `put` and `get` when the caller's command has failed. Standard error then holds its exit code, and its output from the next line on. */
const COMMAND_FAILED = 5;
/** Begins the lines by which `get` shows that it is at work while it delivers nothing. */
export const SKIPPED = 'skipped';

/** Longer than a spread checkpoint, and than the wait for Borg's lock. */
const STANDSTILL_MINUTES = 30;

/** S3 allows 10,000 parts, and a stream's length is not known in advance. With parts of this size, twice the data on the disk fits. */
export const partMebibytes = (diskUsedBytes: number): number => Math.max(16, Math.ceil((2 * diskUsedBytes) / 10_000 / 2 ** 20));

class SourceFailed extends Error {
  constructor(readonly report: string) {
    super('The source of a copy has failed.');
  }
}

export class Transfers implements CopyingRepository {
  constructor(
    private readonly place: Place,
    private readonly machine: Machine,
    readonly program: string,
    readonly listPage: ListPage,
  ) {}

  async put(name: string, producer: PipedCommand, options: TransferOptions): Promise<StoredObject> {
    const { diskTotalBytes, diskFreeBytes } = await this.machine.metrics();
    const env = { ...producer.env, HOLDFAST_PART_MIB: String(partMebibytes(diskTotalBytes - diskFreeBytes)) };
    const output = await this.transfer(`Storing ${name}`, ['put', checkedName(name)], { ...producer, env }, options);
    const [, bytes, storedBytes, checksum] = /(\d+)\nstored (\d+) (\S+)\n$/.exec(output) ?? [];
    if (checksum === undefined) throw new Error(`The transfer of ${name} on ${this.machine.id} did not report its size: ${output.slice(-200)}`);
    return { name, bytes: Number(bytes), storedBytes: Number(storedBytes), checksum };
  }

  async get({ name, checksum, bytes }: StoredObject, consumer: PipedCommand, { onProgress, ...options }: TransferOptions): Promise<void> {
    await this.transfer(`Reading ${name}`, ['get', checkedName(name), this.checked({ name, checksum })], consumer, {
      ...options,
      onProgress: (progress) => onProgress?.({ ...progress, totalBytes: bytes }),
    });
  }

  async copyFrom(source: CopyingRepository, object: StoredObject | string, options: TransferOptions): Promise<void> {
    const [name, version, bytes] = typeof object === 'string' ? [object, 'file', 0] : [object.name, `stream-${this.checked(object)}`, object.bytes];
    const command = { argv: [source.program] as const, env: { HOLDFAST_PART_MIB: String(partMebibytes(bytes)) } };
    // A job keeps its result, and a later call must try again.
    const forget = async (): Promise<void> => options.place && removeJob(this.machine, options.place.name);
    try {
      await this.transfer(`Copying ${name}`, ['take', checkedName(name), version], command, options);
    } catch (problem) {
      const isOfSource = problem instanceof SourceFailed;
      if (isOfSource || problem instanceof RepositoryFailed || problem instanceof JobLost) await forget();
      throw isOfSource ? programFailure((source as Transfers).place, `Reading ${name} on ${this.machine.id}`, problem.report) : problem;
    }
    await forget();
  }

  private checked({ name, checksum }: Pick<StoredObject, 'name' | 'checksum'>): string {
    if (!/^[\w-]+$/.test(checksum)) throw failure(this.place.location, 'object-damaged', `Reading ${name}`, 'Its recorded checksum is malformed');
    return checksum;
  }

  /** Throws CommandFailed when the caller's command has failed or the signal has ended it, and RepositoryFailed otherwise. */
  private async transfer(doing: string, args: readonly string[], command: PipedCommand, { signal, onProgress, place }: TransferOptions): Promise<string> {
    const where = `${doing} on ${this.machine.id}`;
    const standstill = new AbortController();
    const timer = setTimeout(() => standstill.abort(), STANDSTILL_MINUTES * 60_000);
    let doneBytes = -1;
    let skippedBefore: string | undefined;
    const onLook = ({ stdout }: { readonly stdout: string }): void => {
      const lines = stdout.split('\n').slice(0, -1);
      const [bytes, skipped] = [Number(lines.findLast((line) => /^\d+$/.test(line)) ?? -1), lines.findLast((line) => line.startsWith(SKIPPED))];
      if (bytes > doneBytes || (skipped !== undefined && skipped !== skippedBefore)) timer.refresh();
      [doneBytes, skippedBefore] = [bytes, skipped];
      if (bytes >= 0) onProgress?.({ doneBytes });
    };
    try {
      const watch = { signal: AbortSignal.any([signal, standstill.signal]), onLook };
      const { exitCode, stdout, stderr } = await execIn(this.machine, place, { ...command, argv: [this.program, ...args, ...command.argv] }, watch);
      if (place !== undefined) onLook({ stdout });
      if (exitCode === 0) return stdout;
      if (exitCode !== COMMAND_FAILED) throw programFailure(this.place, where, stderr);
      const [, code, output = ''] = /^(\d+)\n(.*)/ms.exec(stderr) ?? [];
      throw args[0] === 'take' ? new SourceFailed(output) : new CommandFailed(this.machine.id, command.argv, Number(code), output.trim());
    } catch (problem) {
      throw standstill.signal.aborted
        ? failure(this.place.location, 'repository-unreachable', where, `It has stalled for ${STANDSTILL_MINUTES} minutes`)
        : problem;
    } finally {
      clearTimeout(timer);
    }
  }
}

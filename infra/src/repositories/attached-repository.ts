import { posix } from 'node:path';
import { CommandFailed, type AttachedRepository, type Machine, type PipedCommand, type StoredObject, type TransferOptions } from '@holdfast/domain';
import { digestOf } from '../digest/index.js';
import { checkedName, failure, modeOf, PROGRAM, programFailure, programFiles, type Place } from './place.js';
import { COMMAND_FAILED } from './program-script.js';

const COMMAND_MS = 60_000;
/** Commands must have a limit; this is near the longest that a timer allows. */
const TRANSFER_MS = 20 * 24 * 3_600_000;
/** Longer than a spread checkpoint, and than the wait for Borg's lock. */
const STANDSTILL_MINUTES = 30;

export const attach = async (place: Place, machine: Machine): Promise<AttachedRepository> => {
  const folder = folderOn(machine, place);
  const files = await programFiles(place, (software) => machine.ensureSoftware(software, 'any'));
  const digest = digestOf(files);
  const installed = await machine.run({ argv: ['sh', '-c', 'umask 077; mkdir -p "$0" && cd "$0" && if [ -e settings ] && [ -e digest ]; then cat digest; fi', folder], timeoutMs: COMMAND_MS });
  if (installed.stdout !== digest) {
    await machine.removePath(`${folder}/digest`);
    for (const [file, text] of Object.entries({ ...files, digest })) await machine.writeFile(`${folder}/${file}`, text, { mode: modeOf(file) });
  }
  return new Transfers(place, machine, `${folder}/${PROGRAM}`);
};

export const detach = async (place: Place, machine: Machine): Promise<void> => {
  await machine.run({ argv: ['sh', '-c', `{ [ ! -e "$0/${PROGRAM}" ] || "$0/${PROGRAM}" detach; } && rm -rf "$0"`, folderOn(machine, place)], timeoutMs: COMMAND_MS });
};

/** Independent of the login, so that scripts keep their path when it changes. */
const folderOn = (machine: Machine, { clusterId, location: { kind, url, endpoint } }: Place): string =>
  posix.join(machine.dataDirectory, 'repositories', digestOf({ clusterId, kind, url, endpoint }).slice(0, 16));

/** S3 allows 10,000 parts, and a stream's length is not known in advance. With parts of this size, twice the data on the disk fits. */
export const partMebibytes = (diskUsedBytes: number): number => Math.max(16, Math.ceil((2 * diskUsedBytes) / 10_000 / 2 ** 20));

class Transfers implements AttachedRepository {
  constructor(
    private readonly place: Place,
    private readonly machine: Machine,
    readonly program: string,
  ) {}

  async put(name: string, producer: PipedCommand, options: TransferOptions): Promise<StoredObject> {
    const { diskTotalBytes, diskFreeBytes } = await this.machine.metrics();
    const env = { ...producer.env, HOLDFAST_PART_MIB: String(partMebibytes(diskTotalBytes - diskFreeBytes)) };
    const output = await this.transfer(`Storing ${name}`, ['put', checkedName(name)], { ...producer, env }, options);
    const [, bytes, storedBytes, checksum] = /(\d+)\nstored (\d+) (\S+)\n$/.exec(output) ?? [];
    if (checksum === undefined) throw new Error(`The transfer of ${name} on ${this.machine.id} did not report its size: ${output.slice(-200)}`);
    return { name, bytes: Number(bytes), storedBytes: Number(storedBytes), checksum };
  }

  async get({ name, checksum, bytes }: StoredObject, consumer: PipedCommand, { signal, onProgress }: TransferOptions): Promise<void> {
    if (!/^[\w-]+$/.test(checksum)) throw failure(this.place.location, 'object-damaged', `Reading ${name}`, 'Its recorded checksum is malformed');
    await this.transfer(`Reading ${name}`, ['get', checkedName(name), checksum], consumer, { signal, onProgress: (progress) => onProgress?.({ ...progress, totalBytes: bytes }) });
  }

  /** Throws CommandFailed when the caller's command has failed or the signal has ended it, and RepositoryFailed otherwise. */
  private async transfer(doing: string, args: readonly string[], command: PipedCommand, { signal, onProgress }: TransferOptions): Promise<string> {
    const where = `${doing} on ${this.machine.id}`;
    const standstill = new AbortController();
    const timer = setTimeout(() => standstill.abort(), STANDSTILL_MINUTES * 60_000);
    let [rest, doneBytes] = ['', 0];
    const readProgress = (text: string): void => {
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines.filter((each) => /^\d+$/.test(each))) {
        if (Number(line) > doneBytes) timer.refresh();
        doneBytes = Number(line);
        onProgress?.({ doneBytes });
      }
    };
    try {
      const { exitCode, stdout, stderr } = await this.machine.exec({
        ...command,
        argv: [this.program, ...args, ...command.argv],
        timeoutMs: TRANSFER_MS,
        signal: AbortSignal.any([signal, standstill.signal]),
        onOutput: ({ stream, text }) => readProgress(stream === 'stdout' ? text : ''),
      });
      if (exitCode === 0) return stdout;
      if (exitCode !== COMMAND_FAILED) throw programFailure(this.place, where, stderr);
      const [, code, output = ''] = /^(\d+)\n(.*)/ms.exec(stderr) ?? [];
      throw new CommandFailed(this.machine.id, command.argv, Number(code), output.trim());
    } catch (problem) {
      throw standstill.signal.aborted ? failure(this.place.location, 'repository-unreachable', where, `No data has moved for ${STANDSTILL_MINUTES} minutes`) : problem;
    } finally {
      clearTimeout(timer);
    }
  }
}

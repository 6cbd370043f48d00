// Runs the classes in java/ on a node, once for each object. They stream between the brokers and the repository.
import { CommandFailed, MIB, peerAddressOf, type BackupJob, type EngineNode, type Peers, type PipedCommand, type TransferOptions } from '@holdfast/domain';
import { digestOf } from '@holdfast/infra/digest';
import { readScript } from '@holdfast/infra/scripts';
import { BackupDamaged, BackupRefused, marked, runFor, WORKSPACE } from '../../kit/backup-workspace.js';
import { javaOf } from '../../kit/java.js';
import { EngineNodeError } from '../../kit/node-errors.js';
import { downloadJson } from '../../kit/node-output.js';
import { hostAndPort } from '../../kit/spec/values.js';
import { PRIVATE } from '../configuration.js';
import { LAYOUT, pathOn } from '../layout.js';
import { jarsOf } from '../server.js';
import { listenersAt } from '../spec/ports.js';

const SOURCES = ['Step', 'Message', 'Save', 'Load'].map((name) => [`${name}.java`, readScript(import.meta.url, `java/${name}.java`)] as const);
const WITH_CLIENTS = readScript(import.meta.url, 'scripts/with-clients.sh');
const COMPILE = readScript(import.meta.url, 'scripts/compile.sh');
const CLASSES = `${LAYOUT.classes}/${digestOf(JSON.stringify(SOURCES)).slice(0, 12)}`;
const EXIT_CODES = { damaged: 7, noCompiler: 9 };
/** Only the optimising compiler uses the processor's instructions for TLS. The heap grows only for large messages. */
const FLAGS = ['-XX:TieredStopAtLevel=4', '-Xms96m', '-Xmn48m', '-Xmx1g'];

/** Trying again may help. */
export class MessagesNotCopied extends EngineNodeError {
  override readonly name = 'MessagesNotCopied';
}

/** The brokers to use, and the file with which Kafka's clients log in there. */
export interface Brokers {
  readonly peers: Peers;
  readonly client: string;
}

const stateFile = (step: number): string => `${WORKSPACE}/state-${step}.json`;

/** Returns the most bytes that a later state can have: it gains a piece for each partition, and 64 more for each object. */
export const writeFirstState = async ({ machine }: EngineNode, state: object): Promise<number> => {
  const text = JSON.stringify(state);
  await machine.writeFile(stateFile(0), text, PRIVATE);
  return 4 * Buffer.byteLength(text) + 8 * MIB;
};

export const stateAfter = <State>(node: EngineNode, steps: number, bytesMax: number): Promise<State> => downloadJson<State>(node, stateFile(steps), bytesMax);

interface Step {
  readonly verb: 'save' | 'load';
  /** From 0. */
  readonly number: number;
  readonly object: string;
}

/** Gives `transfer` the command of a step, and explains its failure. */
export const runStep = async <T>(job: BackupJob, { peers, client }: Brokers, step: Step, transfer: (command: PipedCommand) => Promise<T>): Promise<T> => {
  const { node } = job;
  const { program, toolFlags } = await javaOf(node);
  const withClients = ['sh', '-c', WITH_CLIENTS, 'sh', await jarsOf(node), pathOn(node, CLASSES)] as const;
  // Nodes may be unable to reach the addresses for clients.
  const addresses = peers.members.map(({ machine, port }) => hostAndPort(peerAddressOf(machine), listenersAt(port).PEERS)).join();
  const [settings, before, after] = [pathOn(node, client), pathOn(node, stateFile(step.number)), pathOn(node, stateFile(step.number + 1))];
  // Compression libraries unpack into the temporary folder, and /tmp may forbid programs.
  const java = [program, ...toolFlags, ...FLAGS, `-Djava.io.tmpdir=${pathOn(node, WORKSPACE)}`];
  try {
    if (!(await node.machine.fileExists(`${CLASSES}/compiled`))) {
      await runFor(job, ['sh', '-c', 'rm -rf "$1" && mkdir -p "$2"', 'sh', LAYOUT.classes, CLASSES]);
      for (const [name, source] of SOURCES) await node.machine.writeFile(`${CLASSES}/${name}`, source);
      await runFor(job, [...withClients, 'sh', '-c', COMPILE, 'sh', CLASSES, program, ...toolFlags]);
    }
    return await transfer(marked(node, [...withClients, ...java, 'holdfast.Step', step.verb, settings, addresses, step.object, before, after]));
  } catch (error) {
    throw explained(node, error);
  }
};

const explained = ({ name }: EngineNode, error: unknown): unknown => {
  if (!(error instanceof CommandFailed) || typeof error.exitCode !== 'number') return error;
  const said = error.outputTail.split('\n').filter((line) => !line.startsWith('SLF4J:'));
  if (error.exitCode === EXIT_CODES.damaged) return new BackupDamaged(name, said);
  if (error.exitCode === EXIT_CODES.noCompiler)
    return new BackupRefused(name, 'its Java has no compiler, which backups of Kafka need. Install the system’s openjdk-17-jre-headless or a later one.');
  return new MessagesNotCopied(name, `Kafka’s client ended with ${error.exitCode} while it copied messages. Try again when the cluster is healthy.`, said);
};

/** For one of several transfers. */
export const continuing = ({ signal, onProgress }: TransferOptions, earlierBytes: number, totalBytes?: number): TransferOptions => ({
  signal,
  onProgress: ({ doneBytes }) => onProgress?.({ doneBytes: earlierBytes + doneBytes, ...(totalBytes !== undefined && { totalBytes }) }),
});

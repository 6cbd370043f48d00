// Pipes a command on the upstream's machine into one on the node's, directly between the two. Both are jobs.
//
// The node's server is stopped during a copy, so the node listens on the server's port, which every firewall between nodes lets through.
// The stream is `zstd | age`, with a key that is made for it and known only to the two: age then also proves who has sent it, and that it is whole.
import { createHash, randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { bytesInWords, CommandFailed, peerAddressOf, type EngineNode } from '@holdfast/domain';
import { type JobId, JobLost, lookAtJob, removeJob, requireSuccess, startJob, waitForJob } from '@holdfast/infra/node-jobs';
import { readScript } from '@holdfast/infra/scripts';
import { STALL_MS, whileWriting } from '@holdfast/infra/waiting';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { COPY_SERVICE, dataBytes } from './data-directory.js';
import type { Copying } from './dialect.js';
import { LAYOUT } from './layout.js';

const TOOL_TIMEOUT_MS = 60_000;
const DISCARD_MS = 3_000;

const ACCEPT = readScript(import.meta.url, 'scripts/accept.pl');
const CONNECT = readScript(import.meta.url, 'scripts/connect.pl');

/** After a failure it spoils the stream, which would otherwise look complete. Arguments: folder of the tools, command. */
const SEAL = `set -o pipefail
{ "\${@:2}" | "$1/zstd" -q -1 -T2 || { echo 'The sender has failed.'; exit 1; }; } | "$1/age" -e -i <(echo "$key")`;

/** Prints the number of bytes so far. Reads on after the command, since only the last byte proves the stream. Arguments: folder of the tools, command. */
const OPEN = `set -o pipefail
exec 3>&1
"$1/age" -d -i <(echo "$key") | "$1/zstd" -q -d | "$1/pv" --numeric --bytes --interval 1 2>&3 | { "\${@:2}" >&2 && cat > /dev/null; }`;

/** The folder may hold a password, and Holdfast may never come back. Arguments: folder, command. */
const IN_FOLDER = '"${@:2}"; status=$?; rm -rf "$1"; exit $status';

export interface NodeStream {
  /** Of the receiving job, which is called COPY_SERVICE. */
  readonly key: string;
  /** @param folder temporary, with `scratch` in it */
  readonly pack: (folder: string) => Promise<readonly string[]>;
  readonly unpack: readonly string[];
  /** Runs in the same job, once the stream has proved to be whole. */
  readonly finish?: readonly string[];
}

/** Its name is also that of its folder. An upstream may serve several nodes at once. */
const senderFor = ({ machine }: EngineNode): JobId => ({ name: `copy-for-${createHash('sha256').update(machine.id).digest('hex').slice(0, 12)}`, key: 'send' });

/** Returns the folder of the tools on the node, and that on the upstream. */
export const installStreamTools = ({ node, upstream }: Copying): Promise<[string, string]> => {
  const toolsOn = async ({ machine }: EngineNode): Promise<string> => (await machine.ensureSoftware('age', 'any')).binDirectory;
  return Promise.all([toolsOn(node), toolsOn(upstream)]);
};

export const startStream = async (copying: Copying, { key, pack, unpack, finish = ['true'] }: NodeStream): Promise<void> => {
  const { node, upstream, signal } = copying;
  const [[own, theirs]] = await Promise.all([installStreamTools(copying), endStream(copying)]);
  const { stdout } = await node.machine.run({ argv: [`${own}/age-keygen`], timeoutMs: TOOL_TIMEOUT_MS });
  const env = { key: stdout.replaceAll(/^#.*/gm, '').trim(), token: randomBytes(16).toString('hex') };
  const { port, addressForSource: host = peerAddressOf(node.machine) } = node;
  const sender = senderFor(node);
  await upstream.machine.run({ argv: ['mkdir', '-m', '700', sender.name, `${sender.name}/scratch`], timeoutMs: TOOL_TIMEOUT_MS });
  const send = ['perl', '-e', CONNECT, host, String(port), 'bash', '-c', SEAL, 'bash', theirs, ...(await pack(sender.name))];
  const receive = ['perl', '-e', ACCEPT, node.machine.addresses.bind, String(port), 'bash', '-c', OPEN, 'bash', own, ...unpack];
  signal.throwIfAborted();
  // The sender is first, so that a later attempt that finds the receiver has nothing more to start.
  await startJob(upstream.machine, { ...sender, begin: () => ({ argv: ['bash', '-c', IN_FOLDER, 'bash', sender.name, ...send], env }) });
  const argv = ['bash', '-c', '"${@:2:$1}" && "${@:$1+2}"', 'bash', String(receive.length), ...receive, ...finish] as const;
  await startJob(node.machine, { name: COPY_SERVICE, key, begin: () => ({ argv, env }) });
};

export const waitForStream = async ({ node, upstream, signal, onProgress }: Copying, key: string): Promise<void> => {
  const total = onProgress && { totalBytes: await dataBytes(upstream.machine) };
  let [doneBytes, movedAt] = [0, performance.now()];
  const readProgress = (stdout: string): void => {
    const bytes = Number(
      stdout
        .trim()
        .split('\n')
        .findLast((line) => /^\d+$/.test(line)) ?? 0,
    );
    if (bytes > doneBytes) [doneBytes, movedAt] = [bytes, performance.now()];
    onProgress?.({ doneBytes, totalBytes: Math.max(doneBytes, total?.totalBytes ?? 0) });
  };
  const onLook = async ({ stdout }: { readonly stdout: string }): Promise<void> => {
    readProgress(stdout);
    // Once they are connected, the receiver notices the sender's end by itself.
    if (doneBytes === 0 && (await requireSender(node, upstream)) === 'lost') throw new JobLost(upstream.machine.id, `the copy for ${node.name}`);
    if (performance.now() - movedAt < STALL_MS) return;
    if (!(await whileWriting(node.machine, LAYOUT.data).hasProgressed())) {
      throw new ReplicaNotReady(node.name, `its copy of ${upstream.name} made no progress for ${STALL_MS / 1000} s, at ${bytesInWords(doneBytes)}.`);
    }
    movedAt = performance.now();
  };
  const result = await waitForJob(node.machine, { name: COPY_SERVICE, key }, { signal, onLook });
  // The side that fails takes the other with it, so both are quoted.
  if (result.exitCode !== 0) await requireSender(node, upstream, result.stderr);
  requireSuccess(node.machine, ['receive', `a copy of ${upstream.name}`], result);
  readProgress(result.stdout);
};

const TAIL_CHARACTERS = 1_500;

/** Throws if the sender has failed. @param received what the receiver has printed, if it has failed too */
const requireSender = async (node: EngineNode, upstream: EngineNode, received?: string): Promise<'lost' | undefined> => {
  const seen = await lookAtJob(upstream.machine, senderFor(node), received === undefined ? 0 : 2);
  if (seen.state === 'ended' && seen.exitCode !== 0) {
    const output = [seen.stderr, ...(received === undefined ? [] : [`On ${node.name}:`, received])].map((text) => text.trim().slice(-TAIL_CHARACTERS));
    throw new CommandFailed(upstream.machine.id, ['send', `a copy to ${node.name}`], seen.exitCode, output.join('\n'));
  }
  return seen.state === 'lost' || seen.state === 'absent' ? 'lost' : undefined;
};

const removeSender = async ({ node, upstream: { machine } }: Copying): Promise<void> => {
  const { name } = senderFor(node);
  await removeJob(machine, name);
  await machine.removePath(name);
};

/** The receiver's result is removed last, since a later attempt can still use it. */
export const endStream = async (copying: Copying): Promise<void> => {
  await removeSender(copying);
  await removeJob(copying.node.machine, COPY_SERVICE);
};

/** After a failure. A dead upstream must not hold up its failover, and without a receiver the sender ends by itself. */
export const discardStream = async (copying: Copying): Promise<void> => {
  await removeJob(copying.node.machine, COPY_SERVICE);
  await Promise.race([Promise.allSettled([removeSender(copying)]), sleep(DISCARD_MS, undefined, { ref: false })]);
};

/** For a stream that needs a lock of this process, and so is never continued. */
export const streamToNode = async (copying: Copying, stream: Omit<NodeStream, 'key'>): Promise<void> => {
  const key = randomBytes(8).toString('hex');
  try {
    await startStream(copying, { ...stream, key });
    await waitForStream(copying, key);
  } catch (error) {
    await discardStream(copying);
    throw error;
  }
  await endStream(copying);
};

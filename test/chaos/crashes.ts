import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { ClusterNode } from '@holdfast/domain';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { unprivilegedUser } from '@holdfast/infra/toolchain';
import { leftovers } from '../support/leftovers.js';
import { signalAll } from '../support/signal-all.js';
import type { TestStack } from '../support/test-stack.js';

/** Makes a node of PostgreSQL fail. Returns the function that ends the failure. */
export type Crash = (node: ClusterNode) => Promise<() => Promise<unknown>>;

const DOCKER_MS = 60_000;
/** Both directions, before the machine's own rules. */
const CUT = `add table inet cut; ${['input', 'output'].map((hook) => `add chain inet cut ${hook} { type filter hook ${hook} priority -200; }; add rule inet cut ${hook} meta ${hook[0]}ifname != lo drop`).join('; ')}`;

const restartsByItself = async (): Promise<void> => undefined;

export const localProviderOf = ({ configuration }: TestStack): LocalProvider => {
  const runAs = unprivilegedUser();
  return new LocalProvider({ rootDirectory: configuration.machinesDirectory, toolsDirectory: configuration.tools, ...(runAs && { runAs }) });
};

/** Signals the processes of a `local` machine whose command lines match, and returns them. */
export const signalNode = async (stack: TestStack, node: ClusterNode, signal: NodeJS.Signals, program = /./): Promise<readonly string[]> => {
  const processes = (await leftovers(stack, node.id)).processes.filter((line) => program.test(line));
  if (processes.length === 0) throw new Error(`Nothing like ${program} runs on ${node.name}.`);
  signalAll(processes, signal);
  return processes;
};

/** Machines of `local` share one kernel and one network, so they can be neither frozen nor cut off. */
export const localCrashes = (stack: TestStack): Record<'process' | 'machine', Crash> => ({
  process: async (node) => {
    await signalNode(stack, node, 'SIGKILL', /^\d+ (\S*postgres|\S*ld-linux\S*)[: ]/);
    return restartsByItself;
  },
  machine: async (node) => {
    // Stopped first, so that the supervisor cannot start another server between two signals.
    await signalNode(stack, node, 'SIGSTOP');
    await signalNode(stack, node, 'SIGKILL');
    return () => localProviderOf(stack).reboot(node.id);
  },
});

export const dockerCrashes = (stack: TestStack): Record<'process' | 'machine' | 'network' | 'frozen', Crash> => {
  const docker = (verb: string, { id }: ClusterNode, ...argv: string[]): Promise<unknown> =>
    promisify(execFile)('docker', [verb, `holdfast.${stack.configuration.installation}.${id}`, ...argv], { env: stack.env, timeout: DOCKER_MS });
  return {
    process: async (node) => {
      await docker('exec', node, 'systemctl', 'kill', '--signal=KILL', '--kill-whom=main', 'holdfast-postgresql');
      return restartsByItself;
    },
    machine: async (node) => {
      await docker('kill', node);
      return () => docker('start', node);
    },
    network: async (node) => {
      await docker('exec', node, 'nft', CUT);
      return () => docker('exec', node, 'nft', 'delete table inet cut');
    },
    frozen: async (node) => {
      await docker('pause', node);
      return () => docker('unpause', node);
    },
  };
};

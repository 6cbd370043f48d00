import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClusterNode } from '@holdfast/domain';
import { leftovers } from '../support/leftovers.js';
import { signalAll } from '../support/signal-all.js';
import type { TestStack } from '../support/test-stack.js';

/**
 * Makes a local machine silent, like a paused virtual machine. A killed server's port refuses connections, which tells the watcher that its machine is up.
 * Returns a function that brings the machine back, with a server that knows nothing of what has happened since.
 */
export const freezeMachine = async (stack: TestStack, { id, name }: ClusterNode): Promise<() => Promise<void>> => {
  const root = stack.configuration.machinesDirectory;
  const [home, away] = [join(root, 'machines', id), join(root, `frozen-${id}`)];
  const { processes } = await leftovers(stack, id);
  if (processes.length === 0) throw new Error(`Nothing runs on ${name}.`);
  signalAll(processes, 'SIGSTOP');
  await rename(home, away);
  let thawed: Promise<void> | undefined;
  return () => (thawed ??= rename(away, home).finally(() => signalAll(processes, 'SIGCONT')));
};

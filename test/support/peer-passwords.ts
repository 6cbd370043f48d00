import { expect } from '@jest/globals';
import { secretReference, type EngineNode } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { serverAndLogin } from '../../services/worker/src/shared/node-probe.js';
import { filesWith } from '../peers/internal-passwords.js';
import type { TestStack } from './test-stack.js';
import { readCluster } from './truth.js';

/** Notes Holdfast's own passwords in a cluster of peers, and returns the assertion that they were replaced. */
export const notePeerPasswords = async (stack: TestStack, name: string): Promise<() => Promise<void>> => {
  const { id, engine } = await readCluster(stack, name);
  const former = await Promise.all((['superuser', 'replication'] as const).map((login) => stack.secrets.get(secretReference(id, login))));
  return async () => {
    const cluster = await readCluster(stack, name);
    for (const node of cluster.nodes) {
      const [server, { user, password }] = await serverAndLogin(stack.secrets, cluster, node);
      // A login needs no more of a node than its address.
      const admits = async (tried: string): Promise<unknown> =>
        ENGINE_DRIVERS[engine]?.[0]?.internalPasswords?.admits(server as EngineNode, { user, password: tried });
      expect([node.name, await admits(former[0]), await admits(password)]).toEqual([node.name, false, true]);
    }
    if (cluster.provider === 'local') expect(filesWith([stack.configuration.machinesDirectory], former)).toEqual([]);
  };
};

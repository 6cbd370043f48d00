import type { EngineNode } from '@holdfast/domain';
import { removeStalePidFiles } from '@holdfast/infra/machine-files';
import { removeJob } from '@holdfast/infra/node-jobs';
import { readScript } from '@holdfast/infra/scripts';
import { STALL_MS } from '@holdfast/infra/waiting';
import { LAYOUT } from '../layout.js';
import type { Server } from '../server.js';

/**
 * The name of the job, and of its folder in the machine's data directory. That holds:
 * - `old` and `new`: the programs and settings with which pg_upgrade starts each version
 * - `empty`: the result of initdb, of which each run gets a copy, `data`
 * - `converted`, once `data` is complete
 * - `former`: the old data directory, from `commit` until `finish`
 */
export const WORK = LAYOUT.pgUpgrade;

const STOP_SERVERS = readScript(import.meta.url, 'scripts/stop-servers.sh');

/** Ends what an interrupted pg_upgrade has left running, and makes the old data directory usable. */
export const endRun = async (server: Server, node: EngineNode): Promise<void> => {
  const directories = [`${WORK}/data`, ...((await server.isRunning(node)) ? [] : [LAYOUT.data])];
  const pidFiles = directories.map((directory) => `${directory}/postmaster.pid`);
  await removeStalePidFiles(node.machine, pidFiles);
  await node.machine.run({ argv: ['sh', '-c', STOP_SERVERS, 'sh', ...directories], timeoutMs: STALL_MS });
};

export const removeUpgradeFiles = async (server: Server, node: EngineNode): Promise<void> => {
  const { machine } = node;
  // In the middle of `commit`, the folder has the only data.
  if (!(await machine.fileExists(WORK)) || !(await machine.fileExists(LAYOUT.data))) return;
  await removeJob(machine, WORK);
  await endRun(server, node);
  await machine.run({ argv: ['sh', '-c', `rm -f ${WORK}/converted && rm -rf ${WORK}`], timeoutMs: STALL_MS });
};

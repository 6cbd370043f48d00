import { randomUUID } from 'node:crypto';
import { findDriver } from '@holdfast/activities';
import { CONSOLE_LIMITS, findNode, type ConsoleCalls, type ExistingCluster } from '@holdfast/domain';
import type { CallHandlers } from '@holdfast/infra/relay';
import { serverAndLogin } from '../../shared/node-probe.js';
import type { SamplerParts } from './sampler.js';

export type IfWatched = <Answer>(clusterId: string, work: (cluster: ExistingCluster) => Promise<Answer>) => Promise<Answer> | undefined;

/** Runs the statements of the SQL console. None waits for another, so none starts after its caller has given up. */
export const consoleHandlers = (
  { engines, secrets }: Pick<SamplerParts, 'engines' | 'secrets'>,
  ifWatched: IfWatched,
): Pick<CallHandlers, keyof ConsoleCalls> => {
  const runnerId = randomUUID();
  const running = new Set<{ readonly clusterId: string }>();
  const { perCluster, perWorker } = CONSOLE_LIMITS.atOnce;
  return {
    findStatementRunner: ({ clusterId }) => ifWatched(clusterId, () => Promise.resolve(runnerId)),
    runStatement: ({ clusterId, nodeId, runnerId: wanted, statement }) => {
      if (wanted !== runnerId) return undefined;
      const ran = ifWatched(clusterId, async (cluster) => {
        const [node, driver] = [findNode(cluster, nodeId), findDriver(engines, cluster)?.sql];
        if (node === undefined || driver === undefined) throw new Error('This worker cannot run statements on it.');
        if (running.size >= perWorker || [...running].filter((each) => each.clusterId === clusterId).length >= perCluster) {
          throw new Error(`The console runs at most ${perCluster} statements at once in a cluster, and ${perWorker} in all of a worker. Try again.`);
        }
        const entry = { clusterId };
        running.add(entry);
        try {
          return await driver.runStatement(...(await serverAndLogin(secrets, cluster, node)), statement);
        } finally {
          running.delete(entry);
        }
      });
      return ran ?? Promise.reject(new Error('Another worker has just taken over its cluster. Try again.'));
    },
  };
};

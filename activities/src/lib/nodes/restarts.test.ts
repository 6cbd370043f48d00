import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { starts } from './restarts.js';

const FAILURE = new Error('The data directory cannot be read.');

/** Starts a server that fails, on a machine whose commands end as given. */
const start = (exec: () => Promise<{ exitCode: number }>): Promise<boolean> => {
  const open = { engine: { topology: 'primary-replica', server: { start: () => Promise.reject(FAILURE) } } } as unknown as OpenCluster;
  return starts(open, { machine: { exec } } as unknown as EngineNode, {} as EngineCredentials);
};

describe('a server whose start fails', () => {
  it('is given up if its data directory is missing, so that the undo of a failover ends', async () => {
    expect(await start(async () => ({ exitCode: 2 }))).toBe(false);
  });

  it('is tried again otherwise', async () => {
    await expect(start(async () => ({ exitCode: 0 }))).rejects.toBe(FAILURE);
    await expect(start(() => Promise.reject(new Error('No answer.')))).rejects.toBe(FAILURE);
  });
});

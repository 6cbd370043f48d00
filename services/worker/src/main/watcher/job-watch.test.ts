import { jest } from '@jest/globals';
import type { ExistingCluster, JobKeeper, Provider } from '@holdfast/domain';
import { JobWatch } from './job-watch.js';

it('gives the keeper every node with a machine, one call at a time, and logs what is refused', async () => {
  const nodes = [
    { id: 'a', name: 'shop-1', address: '127.0.0.2' },
    { id: 'b', name: 'shop-2' },
  ];
  const cluster = { id: 'shop', status: 'running', provider: 'local', nodes } as unknown as ExistingCluster;
  const parts = { secrets: { get: async () => 'password' }, providers: { local: {} as Provider }, logger: { warn: jest.fn() } };
  const [watch, tend] = [new JobWatch(), jest.fn<JobKeeper['tend']>(async () => ['refused'])];
  await Promise.all([1, 2].map(() => watch.update(parts, cluster, { tend })));
  expect(tend.mock.calls).toMatchObject([[[{ id: 'a', name: 'shop-1' }], { password: 'password' }]]);
  expect(parts.logger.warn.mock.calls).toMatchObject([[{ failure: 'refused' }, expect.any(String)]]);
});

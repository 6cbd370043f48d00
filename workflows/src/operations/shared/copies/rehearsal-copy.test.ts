import { expect, it } from '@jest/globals';
import { backup, having } from '../../../../../domain/src/backup/backups.test-support.js';
import { existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { operationNamed } from '../../index.js';

it.each([
  ['rehearse-schema-change', {}],
  ['rehearse-upgrade', { version: '18' }],
])('the copy of %s does not take over where its source keeps the address', (kind, input) => {
  const source = existing(...servingCluster({ provider: 'ssh', version: '17' }));
  const cluster = { ...source, endpointOnNodes: { address: '10.0.0.9', addressOn: 'primary' } } as const;
  const taken = backup(1);
  const backups = having({ ...taken, shape: { ...taken.shape, version: '17' } });
  const resolved = operationNamed(kind).withBackups!(input, { cluster, backups, reading: {}, now: new Date() });
  expect(resolved).toMatchObject({ input: { endpoint: 'machine' } });
  expect(resolved).not.toHaveProperty('input.addressOn');
});

import { expect, it } from '@jest/globals';
import { clusterFor, existing } from '../../../../domain/src/cluster/cluster.test-support.js';
import { withLastError } from './upgrade-observer.js';

it('quotes the error of a standby only while it does not follow', () => {
  const cluster = existing(...clusterFor('finish-upgrade'));
  const messages = [{ at: '2027-01-01T00:00:00Z', side: 'source', level: 'error', text: 'relation "limits" does not exist' }] as const;
  expect(withLastError(cluster, { messages, lagBytes: 0 })).toEqual({ lagBytes: 0 });
  expect(withLastError(cluster, { messages, problem: 'Stalled.' }).problem).toMatch(new RegExp(`"limits".*nodes logs ${cluster.aside!.nodes[0]!.name}$`));
});

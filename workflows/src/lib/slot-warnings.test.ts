import { expect, it } from '@jest/globals';
import { NO_CAPTURE_OBJECTS, type NodeReading } from '@holdfast/domain';
import { existing, node, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import { slotWarnings, whySlotsForbid } from './slot-warnings.js';

const off = { ...existing(...servingCluster()), version: '18' };
const cluster = { ...off, changeCapture: NO_CAPTURE_OBJECTS };

it('warns of slots only where there can be some, and by what the version can keep', () => {
  expect([slotWarnings(off, true), slotWarnings({ ...cluster, engine: 'mariadb', version: '10.11' }, true)]).toEqual([[], []]);
  expect(slotWarnings(cluster, true)).toEqual([expect.stringMatching(/are lost.*switchover is refused/)]);
  expect(slotWarnings({ ...cluster, version: '16' }, false)).toEqual([expect.stringMatching(/All are lost, and the consumer/)]);
});

it('names the slots that the candidate lacks, unless they are lost already or their loss is accepted', () => {
  const healthy: NodeReading = { nodeId: node(1).nodeId, condition: 'healthy', evidence: '', since: '2027-01-01T00:00:00Z' };
  const slots = [
    { name: 'copied', retainedPercent: 0, readyOn: [node(2).name] },
    { name: 'lost', retainedPercent: 0, readyOn: [], whyLost: 'Gone.' },
  ];
  const why = (input: object): string | undefined => whySlotsForbid({ cluster, input }, [healthy, { ...healthy, slots }]);
  expect(why({ nodeId: node(2).nodeId })).toBeUndefined();
  expect(why({ nodeId: node(3).nodeId })).toContain('which would be lost: copied.');
  expect(why({ nodeId: node(3).nodeId, allowDataLoss: true })).toBeUndefined();
});

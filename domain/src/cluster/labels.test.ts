import { expect, it } from '@jest/globals';
import { inheritanceOf } from '../backup/inherited.js';
import { BELONGINGS } from './belongings.js';
import { CLUSTER_ID, existing, servingCluster } from './cluster.test-support.js';
import { decideSettings } from './settings.decide.js';

const labels = { env: 'prod', team: 'checkout' };
const plain = existing(...servingCluster());
const labelled = existing(...servingCluster(), { type: 'SettingsChanged', data: { clusterId: CLUSTER_ID, labels } });

it('records all labels when one differs, and nothing for another order', () => {
  expect(decideSettings(plain, { labels })).toMatchObject({ events: [{ type: 'SettingsChanged', data: { labels } }] });
  expect(decideSettings(labelled, { labels: { team: 'checkout', env: 'prod' } })).toMatchObject({ accepted: true, events: [] });
  expect(decideSettings(plain, { labels: {} })).toMatchObject({ accepted: true, events: [] });
  expect(decideSettings(labelled, { labels: { env: '<b>' } })).toMatchObject({ refusal: { code: 'invalid-label' } });
});

it('gives labels to an undeleted cluster, and says that a copy gets none', () => {
  const inherited = (['undelete', 'restore', 'clone'] as const).map((transfer) => inheritanceOf(transfer, labelled, new Date()).settings?.labels);
  expect(inherited).toEqual([labels, undefined, undefined]);
  const { isIn, clone } = BELONGINGS.labels;
  expect([isIn(plain), isIn(labelled)]).toEqual([false, true]);
  expect(typeof clone.says === 'function' && clone.says(labelled, 'copy')).toContain('env=prod, team=checkout');
});

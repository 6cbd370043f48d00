import { expect, it } from '@jest/globals';
import { simulate } from './launch.js';

it('finds each planted violation by its invariant, and none where nothing is planted', async () => {
  const results = await simulate('--planted');
  expect(Object.fromEntries(results.map(({ name, failure, ending }) => [name, failure?.split(':')[0] ?? ending]))).toEqual({
    nothing: 'at-rest',
    'lease-not-enforced': 'two-writers',
    'commits-not-confirmed': 'write-lost',
    'replicated-rows-dropped': 'write-lost',
    'rows-dropped-while-stopped': 'write-lost',
    'machine-kept': 'left-behind',
    'secret-kept': 'left-behind',
    'journal-hangs': 'never-ends',
    'routing-ignored': 'events-disagree',
    'password-not-revoked': 'events-disagree',
    'primary-read-only': 'not-serving',
    'standby-promoted': 'two-writers',
    'site-not-fenced': 'two-writers',
    'standby-not-caught-up': 'write-lost',
    'loss-understated': 'write-lost',
    'group-not-restored': 'write-lost',
    'shards-not-restored': 'write-lost',
    'peers-not-restored': 'write-lost',
    'backup-not-purged': 'left-behind',
    'replica-not-forgotten': 'events-disagree',
    'peer-not-decommissioned': 'events-disagree',
    'source-not-fenced': 'two-writers',
    'slot-not-dropped': 'left-behind',
    'old-version-not-fenced': 'two-writers',
  });
}, 300_000);

import { expect, it } from '@jest/globals';
import { hasFailed, simulate } from './launch.js';

it('keeps one writable site and every promised row through switches that compete or lose a site', async () => {
  expect((await simulate('--case', 'story/site-.*@1')).filter(hasFailed)).toEqual([]);
}, 600_000);

import { expect, it } from '@jest/globals';
import { hasFailed, simulate } from './launch.js';

it('a comparison of rows is neither stranded nor left behind', async () => {
  expect((await simulate('--case', 'story/rows-.*@1')).filter(hasFailed)).toEqual([]);
}, 600_000);

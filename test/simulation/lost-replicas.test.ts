import { expect, it } from '@jest/globals';
import { simulate } from './launch.js';

it.each(['grantors?', 'quorum'])(
  'no story of lost replicas fails: %s',
  async (prefix) => expect((await simulate('--case', `story/${prefix}-.*`)).filter(({ failure }) => failure !== undefined)).toEqual([]),
  600_000,
);

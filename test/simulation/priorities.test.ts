import { expect, it } from '@jest/globals';
import { simulate } from './launch.js';
import { PRIORITIES } from './priorities.js';

it('a priority costs no acknowledged write', async () => {
  const stories = Object.keys(PRIORITIES);
  const results = await simulate(...stories.flatMap((name) => ['--case', `story/${name}@1`]));
  expect(results.map(({ failure }) => failure)).toEqual(stories.map(() => undefined));
}, 600_000);

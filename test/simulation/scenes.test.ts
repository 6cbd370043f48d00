import { text } from 'node:stream/consumers';
import { expect, it } from '@jest/globals';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { launch } from './launch.js';

it('has a scene for every declared operation, each with a name of its own', async () => {
  const names = (await text(launch(['--list'], ['ignore', 'pipe', 'inherit']).stdout!)).trim().split('\n');
  expect(new Set(names.map((name) => name.split('/')[0]))).toEqual(new Set(OPERATIONS.map(({ name }) => name)));
  expect(names).toEqual([...new Set(names)]);
}, 300_000);

import { expect, it } from '@jest/globals';
import { downloadJson, NodeOutput } from './node-output.js';
import { restoreOf } from './node-output.test-support.js';

it('keeps pieces up to its limit in bytes, and refuses the next byte', () => {
  const output = new NodeOutput('node', 'a file', 6);
  for (const piece of ['a', '', Buffer.of(0xc3), Buffer.of(0xa4), '€']) output.add(piece);
  expect(output.bytes().toString()).toBe('aä€');
  expect(() => output.add('b')).toThrow(/node: .* 6 bytes.*a file/);
});

it('decodes characters that cross the pieces of a JSON file', async () => {
  const text = '€'.repeat(1024 ** 2);
  const file = Buffer.from(JSON.stringify(text));
  const { node } = restoreOf('any', { name: 'file', bytes: file.length }, [file]);
  expect((await downloadJson(node, 'file', file.length)) === text).toBe(true);
});

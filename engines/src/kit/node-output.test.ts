import { expect, it } from '@jest/globals';
import { NodeOutput } from './node-output.js';

it('keeps pieces up to its limit in bytes, and refuses the next byte', () => {
  const output = new NodeOutput('node', 'a file', 6);
  for (const piece of ['a', '', Buffer.of(0xc3), Buffer.of(0xa4), '€']) output.add(piece);
  expect(output.bytes().toString()).toBe('aä€');
  expect(() => output.add('b')).toThrow('node: it sent more than 6 bytes for a file.');
});

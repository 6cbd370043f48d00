import { expect, it } from '@jest/globals';
import { bytesInWords } from '../catalogue/tuning-spec.js';
import { counted, namesThat } from './wording.js';

it('makes nouns and verbs agree with their number', () => {
  expect([counted(0, 'table'), counted(1, 'table'), counted(2, 'row was', 'rows were')]).toEqual(['0 tables', '1 table', '2 rows were']);
  expect([namesThat(['a'], 'is', 'are'), namesThat(['a', 'b'], 'is', 'are')]).toEqual(['a is', 'a, b are']);
});

it('writes every size in a unit that fits it', () => {
  expect([0, 1, 1023, 2048, 16 * 1024 ** 2, 22511 * 1024 ** 2].map(bytesInWords)).toEqual(['0 bytes', '1 byte', '1023 bytes', '2 KiB', '16 MiB', '22 GiB']);
});

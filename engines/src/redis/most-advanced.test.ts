import { describe, expect, it } from '@jest/globals';
import { nodeSending } from '../kit/node-output.test-support.js';
import { afterSnapshot, leadOf, readLogEnd } from './most-advanced.js';

const command = (...words: string[]): string => `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
const logOf = (first: number, last: number): string => Array.from({ length: last - first + 1 }, (_, at) => command('SET', `key:${first + at}`, 'x')).join('');
const select = command('SELECT', '0');

describe('the ends of two logs', () => {
  it('are compared without the snapshot with which a single file begins', () => {
    const [snapshot, writes] = ['REDIS0009\xff\xff keys\xff12345678', select + command('SET', 'binary', '\xff123456') + select];
    expect([snapshot + writes, snapshot, writes].map(afterSnapshot)).toEqual([writes, '', writes]);
  });

  it('tell by how much a replica is ahead or behind, wherever its log begins', () => {
    expect(leadOf(select + logOf(50, 100), select + logOf(1, 100))).toBe(0);
    expect(leadOf(select + logOf(50, 100), logOf(1, 99))).toBe(command('SET', 'key:100', 'x').length);
    expect(leadOf(logOf(50, 99), logOf(1, 100))).toBe(-command('SET', 'key:100', 'x').length);
    expect(leadOf(logOf(1, 60) + select + logOf(61, 100), logOf(30, 80))).toBe(logOf(81, 100).length);
  });
  it('tell nothing where they do not overlap, differ, or are too short to be compared', () => {
    expect(leadOf(logOf(200, 300), logOf(1, 100))).toBeUndefined();
    expect(leadOf(logOf(50, 99) + command('SET', 'key:100', 'y'), logOf(1, 100))).toBeUndefined();
    expect(leadOf(logOf(100, 100), logOf(1, 100))).toBeUndefined();
    expect(leadOf('', '')).toBeUndefined();
  });
  it('tell nothing where clients write the same again and again', () => {
    const same = (times: number): string => command('INCR', 'visits').repeat(times);
    expect(leadOf(same(100), same(90))).toBeUndefined();
    expect(leadOf(same(100_000), same(90_000))).toBeUndefined();
    expect(leadOf(logOf(1, 50) + same(20_000), logOf(1, 50) + same(19_990))).toBe(same(10).length);
  });
});

it('reads as much of a log as it asked for, and no more', async () => {
  const lengthOf = async (mib: number): Promise<number> => (await readLogEnd({ ...nodeSending(mib), engineVersion: '8' })).text.length;
  expect(await lengthOf(16)).toBe(16 * 1024 ** 2);
  await expect(lengthOf(17)).rejects.toThrow(/more than \d+ bytes/);
});

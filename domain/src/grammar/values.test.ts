import * as fc from 'fast-check';
import { cleanName, cleanPlan, switchOf } from './names.js';
import { cleanEngine, cleanVersion } from '../rules-with-specs.test-support.js';
import { readDuration, readNumber, readSize, writeDuration } from './quantities.js';

describe('a duration', () => {
  it.each([
    [5_400_000, ['90m', '1h30m', '1.5h', '1,5 h', ' 1 hour, 30 minutes ', '1H and 30min', '01:30:00', 'PT1H30M', '5400s']],
    [604_800_000, ['7d', '1w', 'weekly', 'a week', 'P7D']],
    [86_400_000, ['daily', '24 hrs']],
    [93_600_000, ['1 day 02:00:00', '1 day, 2:00:00']],
    [0, ['0', '0s']],
  ])('of %d ms has many forms', (value, forms) => expect(forms.map((text) => readDuration(text))).toEqual(forms.map(() => ({ value }))));

  it('without a unit has that of its option', () => expect([readDuration('0.3', 1000).value, readDuration('5m', 1000).value]).toEqual([300, 300_000]));

  it.each([
    ['90', 'no unit'],
    ['1:30', 'hours and minutes'],
    ['1M', 'minutes or months'],
    ['1y6m', 'minutes or months'],
    ['1M15d', 'minutes or months'],
    ['P1M', 'Months differ'],
    ['1,500s', 'thousands'],
    ['1e30d', 'too large'],
    ...['1h30', '-5m', '5 parsecs', ''].map((text) => [text, 'Expected a duration']),
  ])('%j is refused with its cause', (text, cause) => expect(readDuration(text).problem).toContain(cause));

  it('is read back as it was written', () =>
    fc.assert(
      fc.property(fc.maxSafeNat(), (ms) => readDuration(writeDuration(ms)).value === ms),
      { examples: [[0]] },
    ));
});

describe('a size', () => {
  it('has units that are powers of 1024', () => {
    for (const text of ['16777216', '16777216 bytes', '16MiB', '16MB', '16 mb', '16M', '16Mi', '16384kB', '16 megabytes'])
      expect(readSize(text)).toEqual({ value: 16 * 2 ** 20 });
    expect([readSize('1.5GiB').value, readSize('2', 1024).value, readSize('2B', 1024).value]).toEqual([1.5 * 2 ** 30, 2048, 2]);
  });

  it('is refused with its cause', () => {
    expect(readSize('1,024 MB').problem).toContain('thousands');
    for (const text of ['much', '-1', '16 Mbit', '']) expect(readSize(text).problem).toContain('such as 64MiB');
  });

  it('is its number times its unit', async () => {
    const units = ['B', 'KiB', 'MB', 'G', 'tb'];
    await fc.assert(fc.property(fc.nat(8000), fc.nat(4), (count, power) => readSize(`${count} ${units[power]}`).value === count * 1024 ** power));
  });
});

it('a number is decimal', () => {
  expect([' 3 ', '-1', '0,5', '1e3', '', '0x10', '1,000', '1e999'].map((text) => readNumber(text).value)).toEqual([3, -1, 0.5, 1000, ...Array<undefined>(4)]);
});

describe('a name', () => {
  it('gets the spelling of the catalogue', () => {
    expect(['postgres', ' PostgreSQL ', 'MySQL', 'oracle'].map(cleanEngine)).toEqual(['postgresql', 'postgresql', 'mysql', 'oracle']);
    expect(['16', '16.4', 'v16', '16.x', '160', '9.6', '16.beta'].map((text) => cleanVersion('postgresql', text))).toEqual([
      '16',
      '16',
      '16',
      '16',
      '160',
      '9.6',
      '16.beta',
    ]);
    expect([cleanVersion('mysql', '8.4.3'), cleanVersion('mysql', '8'), cleanVersion('oracle', '19')]).toEqual(['8.4', '8', '19']);
    expect([' small-1c-1g', 'Huge'].map(cleanPlan)).toEqual(['SMALL-1C-1G', 'Huge']);
    expect(['ON', 'false', 'maybe'].map(switchOf)).toEqual([true, false, undefined]);
  });

  it('is clean after one cleaning, and no other letter turns into an ASCII one', async () => {
    expect([' Alice@Example.ORG ', '\u212Aim'].map(cleanName)).toEqual(['alice@example.org', '\u212Aim']);
    const texts = fc.string({ unit: 'binary' });
    await fc.assert(fc.property(texts, (text) => [cleanName, cleanEngine, cleanPlan].every((clean) => clean(clean(text)) === clean(text))));
  });
});

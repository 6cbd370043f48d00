import * as fc from 'fast-check';
import { inLocalZone, readTime, readTimeOfDay, type TimeContext } from './time.js';

const nowMs = Date.parse('2026-12-26T08:00:00Z');
const API: TimeContext = { nowMs, direction: 'past' };
const isSummer = (ms: number): boolean => ms >= Date.parse('2026-03-29T01:00:00Z') && ms < Date.parse('2026-10-25T01:00:00Z');
const BERLIN: TimeContext = { ...API, offsetAt: (ms) => (isSummer(ms) ? 120 : 60) };

describe('a time', () => {
  it.each([
    ['2026-12-26 07:40:18.579+00', '2026-12-26T07:40:18.579Z'],
    ['2026-12-26 13:10:18.579999+05:30', '2026-12-26T07:40:18.579Z'],
    ['2026-12-26T07:40Z', '2026-12-26T07:40Z'],
    [' 2026-12-26t07:40:18z\r\n', '2026-12-26T07:40:18Z'],
    ['2026-12-26T02:40:18,5-0500', '2026-12-26T07:40:18.500Z'],
    ['2026-12-26 07:40:18 UTC', '2026-12-26T07:40:18Z'],
    ['2026-12-26 08:40:18 +0100 CET', '2026-12-26T07:40:18Z'],
    ['2026-12-25T24:00:00Z', '2026-12-26T00:00Z'],
    ['2026-12-26 UTC', '2026-12-26T00:00Z'],
    ['20261226T074018Z', '2026-12-26T07:40:18Z'],
    ['20261226T0740Z', '2026-12-26T07:40Z'],
    ['Sat, 26 Dec 2026 07:40:18 GMT', '2026-12-26T07:40:18Z'],
    ['Sat Dec 26 07:40:18 AM UTC 2026', '2026-12-26T07:40:18Z'],
    ['Sat Dec 26 08:40:18 2026 +0100', '2026-12-26T07:40:18Z'],
    ['Sat Dec 26 2026 08:40:18 GMT+0100 (Central European Standard Time)', '2026-12-26T07:40:18Z'],
    ['December 25th, 2026 at 11:40 PM PST', '2026-12-26T07:40Z'],
    ['5 Sept 2026, 09:40:18 GMT+2', '2026-09-05T07:40:18Z'],
    ['2026-12-26 07:40 (UTC)', '2026-12-26T07:40Z'],
    ['Dec 26, 2026 02:40 (UTC-5)', '2026-12-26T07:40Z'],
    ['2026-12-26T08:40:18+01:00[Europe/Berlin]', '2026-12-26T07:40:18Z'],
    ['2026-07-01 03:40 America/New_York', '2026-07-01T07:40Z'],
    ['2026-12-26 13:10 Asia/Kolkata', '2026-12-26T07:40Z'],
    ['2026-12-26 07:40 Etc/UTC', '2026-12-26T07:40Z'],
    ['"2026-12-26T07:40:18Z"', '2026-12-26T07:40:18Z'],
    ['1798270818', '2026-12-26T07:40:18Z'],
    ['@1798270818.579', '2026-12-26T07:40:18.579Z'],
    ['1798270818579', '2026-12-26T07:40:18.579Z'],
    ['now', '2026-12-26T08:00Z'],
    ['10 minutes ago', '2026-12-26T07:50Z'],
    ['an hour ago', '2026-12-26T07:00Z'],
    ['now-1h30m', '2026-12-26T06:30Z'],
    ['10 minutes from now', '2026-12-26T08:10Z'],
    ['in 2 days', '2026-12-28T08:00Z'],
    ['2h', '2026-12-26T06:00Z'],
  ])('%j means the same in every zone', (text, clean) => {
    const expected = { value: new Date(clean).toISOString() };
    expect([readTime(text, API), readTime(text, BERLIN)]).toEqual([expected, expected]);
  });

  it.each([
    ['2026-12-26', '2026-12-25T23:00Z'],
    ['2026-12-26 00:00', '2026-12-25T23:00Z'],
    ['2026/7/1 12:00:00.250', '2026-07-01T10:00:00.250Z'],
    ['26 Dec 2026, 08:40:18', '2026-12-26T07:40:18Z'],
    ['26.12.2026', '2026-12-25T23:00Z'],
    ['12/26/2026 12:30 am', '2026-12-25T23:30Z'],
    ['05/05/2026', '2026-05-04T22:00Z'],
    ['today', '2026-12-25T23:00Z'],
    ['Yesterday 14:00', '2026-12-25T13:00Z'],
    ['tomorrow at 9:30 am', '2026-12-27T08:30Z'],
    ['2026-12', '2026-11-30T23:00Z'],
    ['2027', '2026-12-31T23:00Z'],
  ])('%j is in the zone of the user, and is refused where that is unknown', (text, clean) => {
    expect(readTime(text, BERLIN)).toEqual({ value: new Date(clean).toISOString() });
    expect(readTime(text, API).problem).toContain('has no zone');
  });

  it.each([
    ['01.03.2027', '2027-03-01 or 2027-01-03'],
    ['05/12/2026', '2026-12-05 or 2026-05-12'],
    ['05/12/26', 'which number is the year'],
    ['00/12/2026', 'no month 0'],
    ['Dec 27', 'no year'],
    ['07:40:00', 'no date'],
    ['10', 'without a unit'],
    ['2026-02-30T00:00:00Z', 'has 28 days'],
    ['2026-13-01', 'no month 13'],
    ['Fri, 26 Dec 2026 07:40:18 GMT', 'day of the week'],
    ['2026-12-26 25:00', 'no such time of day'],
    ['2026-12-26 13:00 pm', 'no such time of day'],
    ['2026-12-26 07:40 CST', 'unknown or ambiguous'],
    ['2026-12-26T07:40:18 01:00', '%2B'],
    ['2026-12-26 07:40 +25:00', 'Expected a time'],
    ['2026-03-29 02:30', 'does not exist'],
    ['2026-10-25 02:30', '2026-10-25T00:30:00.000Z or 2026-10-25T01:30:00.000Z'],
    ['3 months', 'Months differ'],
    ['1M', 'minutes or months'],
    ['10 ago', 'no unit'],
    ['in 9000 years', 'outside the years'],
    ['2026-12-26 07:40 (CST)', 'unknown or ambiguous'],
    ['2026-12-26 07:40 Europe/Atlantis', 'unknown or ambiguous'],
    ['2026-11-01 01:30 America/New_York', 'occurs twice'],
    ['last week', 'Expected a time'],
    ['', 'Expected a time'],
  ])('%j is refused with its cause', (text, cause) => expect(readTime(text, BERLIN).problem).toContain(cause));

  it('that is today begins at the midnight of the user, also while UTC has another day', () => {
    expect(readTime('today', { ...BERLIN, nowMs: Date.parse('2026-12-26T23:30Z') })).toEqual({ value: '2026-12-26T23:00:00.000Z' });
  });

  it('that is a duration points into the future where an end is asked for', () => {
    expect(readTime('90d', { nowMs, direction: 'future' })).toEqual({ value: '2027-03-26T08:00:00.000Z' });
  });

  it('is read back from the forms that programs print, in any zone', async () => {
    const instants = fc.date({ min: new Date('2002-01-01T00:00:00Z'), max: new Date('2200-01-01T00:00:00Z'), noInvalidDate: true });
    await fc.assert(
      fc.property(instants, fc.integer({ min: 0, max: 14 }), (date, hours) => {
        const second = new Date(date.getTime() - date.getUTCMilliseconds()).toISOString();
        const psql = `${new Date(date.getTime() + hours * 3_600_000).toISOString().replace('T', ' ').slice(0, -1)}+${String(hours).padStart(2, '0')}`;
        for (const text of [date.toISOString(), psql, String(date.getTime())]) expect(readTime(text, API)).toEqual({ value: date.toISOString() });
        const page = `${date.toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium', timeZone: 'UTC' })} GMT`;
        for (const text of [date.toUTCString(), date.toString(), page]) expect(readTime(text, API)).toEqual({ value: second });
      }),
    );
  });

  it('without a zone is that of this computer for the command line and the dashboard', () => {
    expect(readTime('2026-01-15 12:00', inLocalZone(nowMs, 'past'))).toEqual({ value: new Date(2026, 0, 15, 12).toISOString() });
  });
});

it('a time of day is read as HH:MM', () => {
  expect(['3:00', '03:00:00Z', '3am', '3:00 PM utc'].map((text) => readTimeOfDay(text).value)).toEqual(['03:00', '03:00', '03:00', '15:00']);
  expect(['3', '03:00+01', '25:00'].map((text) => readTimeOfDay(text).value)).toEqual([undefined, undefined, undefined]);
});

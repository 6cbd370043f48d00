import { describe, expect, it } from '@jest/globals';
import { canonicalLocaleChoice, knowsOnlyAsciiLetters, localeChoiceOf, type LocaleChoice } from './locale.js';
import { localeFaults } from '../rules-with-specs.test-support.js';

const faultsOf = (choice: LocaleChoice, engine = 'postgresql', version = '18'): string[] =>
  localeFaults({ ...canonicalLocaleChoice(choice), engine, version }).map(({ field, code, detail }) => `${field} ${code}: ${detail}`);

describe('the locale of a deployment', () => {
  it.each([
    ['de_DE.UTF-8', 'de-DE'],
    [' en_us.utf8 ', 'en-US'],
    ['sr_latn_rs', 'sr-Latn-RS'],
    ['de-u-co-phonebk', 'de-u-co-phonebk'],
    ['es-419', 'es-419'],
    ['und', 'und'],
    ['posix', 'C'],
    ['c.utf8', 'C.UTF-8'],
  ])('%j is %s', (locale, recorded) => {
    expect([canonicalLocaleChoice({ locale }), faultsOf({ locale })]).toEqual([{ locale: recorded }, []]);
  });

  it.each([
    ['utf-8', 'UTF8'],
    ['Unicode', 'UTF8'],
    ['ISO-8859-15', 'LATIN9'],
    ['iso-8859-5', 'ISO_8859_5'],
    ['windows-1251', 'WIN1251'],
    ['sql_ascii', 'SQL_ASCII'],
  ])('has the encoding %j as %s', (encoding, recorded) => {
    expect([canonicalLocaleChoice({ encoding }), faultsOf({ encoding })]).toEqual([{ encoding: recorded }, []]);
  });

  it.each<[LocaleChoice, string, string, string]>([
    [{ locale: 'German' }, 'postgresql', '18', 'locale invalid-locale: There is no locale German.'],
    [{ locale: 'xx_XX' }, 'postgresql', '18', 'no locale xx-XX.'],
    [{ locale: 'de_DE.ISO-8859-1' }, 'postgresql', '18', 'no locale de_DE.ISO-8859-1.'],
    [{ locale: 'de-DE' }, 'postgresql', '14', 'needs version 15 or newer'],
    [{ locale: 'C.UTF-8', encoding: 'LATIN1' }, 'timescaledb', '17', 'needs the encoding UTF8, not LATIN1'],
    [{ locale: 'de-DE', encoding: 'SQL_ASCII' }, 'postgresql', '18', 'cannot be sorted by a language'],
    [{ encoding: 'SJIS' }, 'postgresql', '18', 'encoding unknown-encoding: There is no encoding SJIS.'],
    [{ encoding: 'UTF8' }, 'mariadb', '10.11', 'encoding locale-not-in-engine'],
  ])('%j is refused for %s %s', (choice, engine, version, fault) => {
    expect(faultsOf(choice, engine, version)).toEqual([expect.stringContaining(fault)]);
  });

  it('is not judged for an unknown engine, nor when nothing is chosen', () => {
    expect([faultsOf({ locale: 'German' }, 'unheard'), faultsOf({}, 'valkey'), faultsOf({})]).toEqual([[], [], []]);
  });

  it('is taken from a cluster without its other fields', () => {
    const cluster = { name: 'shop', locale: 'de-DE', encoding: 'LATIN1' };
    expect(localeChoiceOf(cluster)).toEqual({ locale: 'de-DE', encoding: 'LATIN1' });
  });
});

it.each([
  ['UTF8', 'C', true],
  ['UTF8', 'C.UTF-8', false],
  ['SQL_ASCII', 'C', false],
])('a database in %s with LC_CTYPE=%s lacks letters: %s', (encoding, characterType, expected) => {
  expect(knowsOnlyAsciiLetters({ database: 'app', collation: 'C', encoding, characterType })).toBe(expected);
});

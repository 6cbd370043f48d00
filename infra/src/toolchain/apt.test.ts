import { describe, expect, it } from '@jest/globals';
import { baseSystem, installedBySimulation, suiteOfMirror } from './apt.js';

describe('the packages that apt would install', () => {
  it('are read from its simulation', () => {
    const output = [
      'The following NEW packages will be installed:',
      '  haproxy liblua5.3-0',
      'Inst liblua5.3-0 (5.3.6-2 Debian:12.1/stable [amd64])',
      'Inst haproxy (2.6.12-1+deb12u4 Debian:12.1/stable [amd64])',
      'Conf liblua5.3-0 (5.3.6-2 Debian:12.1/stable [amd64])',
    ].join('\n');
    expect(installedBySimulation(output)).toEqual(['liblua5.3-0', 'haproxy']);
  });
  it('are none when nothing is missing', () => {
    expect(installedBySimulation('0 upgraded, 0 newly installed, 0 to remove.')).toEqual([]);
  });
});

const stanza = (name: string, lines: readonly string[] = [], status = 'install ok installed'): string =>
  [`Package: ${name}`, `Status: ${status}`, ...lines, 'Description: something', ' with a second line', ''].join('\n');

describe('what every Debian system has', () => {
  const names = (text: string): string[] => [...text.matchAll(/^Package: (.*)$/gm)].map((match) => match[1] ?? '').sort();

  it('is what is essential or required, and all that it needs', () => {
    const status = [
      stanza('bash', ['Essential: yes', 'Pre-Depends: libc6 (>= 2.36), libtinfo6 (>= 6)', 'Depends: base-files (>= 2.1.12), debianutils:any (>= 5.6-0.1) | other']),
      stanza('passwd', ['Priority: required', 'Depends: awk']),
      stanza('mawk', ['Provides: awk (= 2), another']),
      stanza('libc6', ['Depends: libgcc-s1']),
      ...['libgcc-s1', 'libtinfo6', 'base-files', 'debianutils'].map((name) => stanza(name)),
      stanza('libwrap0', ['Priority: optional', 'Depends: libc6']),
      stanza('nginx', ['Priority: optional', 'Depends: libwrap0']),
    ].join('\n');
    expect(names(baseSystem(status))).toEqual(['base-files', 'bash', 'debianutils', 'libc6', 'libgcc-s1', 'libtinfo6', 'mawk', 'passwd']);
  });
  it('leaves out what was removed, and keeps the rest of each entry', () => {
    const text = baseSystem([stanza('dash', ['Essential: yes', 'Depends: gone']), stanza('gone', ['Essential: yes'], 'deinstall ok config-files')].join('\n'));
    expect(text).toBe(`${stanza('dash', ['Essential: yes', 'Depends: gone'])}\n`);
  });
  it('is empty for nothing', () => {
    expect(baseSystem('')).toBe('');
  });
});

describe('another suite of the mirror', () => {
  const line = (fields: readonly string[]): string => `${fields.join('|')}\n`;
  it('is asked from where Debian itself comes from, not from who else offers packages', () => {
    const others = line(['Somebody', 'Somebody', 'http://a.test/debian/', '/a.gpg']) + line(['Debian', 'Debian-Security', 'http://b.test/security/', '$(SIGNED_BY)']);
    expect(suiteOfMirror(others + line(['Debian', 'Debian', 'http://c.test/debian/', '$(SIGNED_BY)']), 'sid')).toBe('deb http://c.test/debian/ sid main');
    expect(suiteOfMirror(others, 'sid')).toBeUndefined();
    expect(suiteOfMirror('', 'sid')).toBeUndefined();
  });
  it('is checked by the keys that its owner named', () => {
    expect(suiteOfMirror(line(['Debian', 'Debian', 'http://c.test/debian/', '/usr/share/keyrings/k.pgp']), 'trixie')).toBe('deb [signed-by=/usr/share/keyrings/k.pgp] http://c.test/debian/ trixie main');
  });
});

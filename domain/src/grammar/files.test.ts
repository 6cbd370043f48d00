import * as fc from 'fast-check';
import { isNestedTooDeeply, JSON_DEPTH_MAX } from './json-depth.js';
import { cleanPem, readTextFile, secretOf } from './text-file.js';

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
const utf16 = (text: string, isLittleEndian: boolean): Uint8Array => {
  const view = new DataView(new ArrayBuffer(text.length * 2));
  for (let at = 0; at < text.length; at += 1) view.setUint16(at * 2, text.charCodeAt(at), isLittleEndian);
  return new Uint8Array(view.buffer);
};
const PEM = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';

describe('a text file', () => {
  it('is the same in UTF-8 and UTF-16, with any line ends, with and without a byte order mark', async () => {
    const lines = fc.array(fc.string({ unit: 'grapheme' }).filter((line) => !line.includes('\ufffd')));
    await fc.assert(
      fc.property(lines, fc.constantFrom('\n', '\r\n', '\r'), fc.constantFrom('', '\ufeff'), (rest, end, mark) => {
        const saved = mark + ['{', ...rest].join(end);
        for (const bytes of [utf8(saved), utf16(saved, true), utf16(saved, false)]) expect(readTextFile(bytes)).toEqual({ value: ['{', ...rest].join('\n') });
      }),
    );
  });

  it('is refused in another encoding, unless that affects only the comments of certificates', () => {
    for (const bytes of [Uint8Array.of(0x63, 0x61, 0x66, 0xe9), Uint8Array.of(0x30, 0x02, 0, 0)])
      expect(readTextFile(bytes).problem).toContain('Save it as UTF-8');
    expect(readTextFile(Uint8Array.of(0x23, 0xe9, 0x0a, ...utf8(PEM))).value).toContain(PEM);
  });

  it('holds a secret without the line ends around it', () => expect(['\n pass word \n  \n', '', PEM.trim()].map(secretOf)).toEqual([' pass word ', '', PEM]));

  it('holds certificates however they were joined and pasted', () => {
    expect(cleanPem(`\ufeff${PEM}\ufeff${PEM.replaceAll('\n', ' \r\n\r\n  ')}`)).toBe(PEM + PEM);
    const encrypted = PEM.replace('AAAA', 'DEK-Info: AES\n\nAAAA');
    expect([encrypted, ' no key '].map(cleanPem)).toEqual([encrypted, ' no key ']);
  });
});

it('JSON is too deep exactly when its value is, whatever its strings hold', async () => {
  const depthOf = (value: unknown): number => (typeof value === 'object' && value !== null ? 1 + Math.max(0, ...Object.values(value).map(depthOf)) : 0);
  const check = (value: unknown, levels: number): void => {
    const json = `${'['.repeat(levels)}${JSON.stringify(value)}${']'.repeat(levels)}`;
    expect(isNestedTooDeeply(json)).toBe(levels + depthOf(value) > JSON_DEPTH_MAX);
  };
  await fc.assert(fc.property(fc.jsonValue(), fc.integer({ min: JSON_DEPTH_MAX - 3, max: JSON_DEPTH_MAX + 1 }), check));
  check({ '\\"[[': ['{{\\'], other: {} }, JSON_DEPTH_MAX - 2);
});

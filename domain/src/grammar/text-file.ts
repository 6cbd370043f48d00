import type { Reading } from './reading.js';

/** The encoding of a text file, by its first two bytes. Without a byte order mark, UTF-16 shows in the zero byte of a first ASCII character. */
export const encodingOf = ([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' => {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  return (first === 0xfe && second === 0xff) || first === 0 ? 'utf-16be' : 'utf-8';
};

const isPem = (text: string): boolean => text.includes('-----BEGIN ');

/** Decodes a file in UTF-8 or UTF-16. The text has no byte order mark, and its lines end with LF. The problem quotes nothing of the file. */
export const readTextFile = (bytes: Uint8Array): Reading<string> => {
  const text = new TextDecoder(encodingOf(bytes)).decode(bytes);
  // Comments around PEM blocks may be in any encoding.
  if (text.includes('\0') || (text.includes('\ufffd') && !isPem(text)))
    return { problem: 'It is not text in UTF-8 or UTF-16. Save it as UTF-8; convert a key or a certificate to PEM.' };
  return { value: text.replace(/^\ufeff+/, '').replaceAll(/\r\n?/g, '\n') };
};

/**
 * Repairs keys and certificates that were pasted or joined: byte order marks, CR, indentation, trailing spaces, empty lines, and a missing last line end,
 * which OpenSSH refuses. Any other text is returned as it is.
 */
export const cleanPem = (text: string): string => {
  if (!isPem(text)) return text;
  const lines = text.split(/[\r\n]/).map((line) => line.trim());
  // The empty line after the headers of an encrypted key is part of the format.
  return lines.map((line) => (line === '' ? '' : `${line}\n${line.startsWith('DEK-Info:') ? '\n' : ''}`)).join('');
};

/** The secret in a file's text: without line ends and blank lines around it. Spaces in its own line stay, since a password may have them. */
export const secretOf = (text: string): string => {
  if (isPem(text)) return cleanPem(text);
  const lines = text.split('\n');
  const isFilled = (line: string): boolean => line.trim() !== '';
  return lines.slice(Math.max(0, lines.findIndex(isFilled)), lines.findLastIndex(isFilled) + 1).join('\n');
};

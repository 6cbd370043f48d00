import { createReadStream } from 'node:fs';
import { MIB, readTextFile, type Reading } from '@holdfast/domain/grammar';

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'It does not exist.',
  EISDIR: 'It is a folder. Name a file.',
  EACCES: 'You may not read it.',
};

/** Reads a file or a stream as text in UTF-8 or UTF-16, and stops once it exceeds the limit. A problem never repeats the file's name. */
export const readText = async (source: string | NodeJS.ReadableStream, mebibytesMax: number): Promise<Reading<string>> => {
  const pieces: Buffer[] = [];
  let length = 0;
  try {
    for await (const piece of typeof source === 'string' ? createReadStream(source) : source) {
      const bytes = Buffer.from(piece as Buffer);
      pieces.push(bytes);
      length += bytes.length;
      if (length > mebibytesMax * MIB) return { problem: `It is larger than ${mebibytesMax} MiB.` };
    }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === undefined) throw error;
    return { problem: REASONS[code] ?? `It cannot be read (${code}).` };
  }
  const text = readTextFile(Buffer.concat(pieces));
  return text.problem === undefined ? text : { problem: 'It is not text in UTF-8 or UTF-16. Save it as UTF-8.' };
};

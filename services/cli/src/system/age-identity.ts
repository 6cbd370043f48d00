import { readFileSync, statSync } from 'node:fs';
import { encodingOf } from '@holdfast/domain/grammar';

/**
 * What follows age's `--identity` in a bash script whose `$1` is the file. age refuses UTF-16 and a byte order mark, so such a file is converted in a
 * pipe, which leaves no copy of the key on the disk.
 */
export const identityArgument = (file: string): string => {
  // A named pipe can be read only once.
  const bytes = statSync(file, { throwIfNoEntry: false })?.isFile() === true ? readFileSync(file) : Buffer.alloc(0);
  const encoding = encodingOf(bytes);
  if (encoding === 'utf-8' && !bytes.toString().startsWith('\ufeff')) return '"$1"';
  return String.raw`<(iconv -f ${encoding} -t utf-8 "$1" | LC_ALL=C sed '1s/^\xef\xbb\xbf//')`;
};

import { createReadStream } from 'node:fs';
import { encodingOf } from '@holdfast/domain/grammar';

/** The trimmed lines of a text file of any size, in UTF-8 or UTF-16. */
export async function* linesIn(file: string): AsyncIterable<string> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  let rest = '';
  for await (const bytes of createReadStream(file) as AsyncIterable<Buffer>) {
    decoder ??= new TextDecoder(encodingOf(bytes));
    const [first = '', ...more] = decoder.decode(bytes, { stream: true }).split(/[\r\n]/);
    const lines = [rest + first, ...more];
    rest = lines.pop() ?? '';
    yield* lines.map((line) => line.trim());
  }
  yield rest.trim();
}

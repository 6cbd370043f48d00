// One faulty node must not exhaust the memory of a worker that serves all clusters.
import { StringDecoder } from 'node:string_decoder';
import type { EngineNode } from '@holdfast/domain';
import { AnswerTooLarge } from './connection-checks.js';

const DECODED_BYTES = 1024 ** 2;

/** Whatever size was recorded with a backup, since its node has reported that. Node cannot parse JSON of half as many characters. */
const FILE_BYTES_MAX = 1024 ** 3;

/** Returns a file's content. Throws AnswerTooLarge, and ends the download, if the file is longer. */
export const downloadAtMost = async ({ name, machine }: EngineNode, path: string, bytesMax: number): Promise<Buffer> => {
  const output = new NodeOutput(name, `the file ${path}`, Math.min(bytesMax, FILE_BYTES_MAX));
  for await (const piece of machine.download(path)) output.add(piece);
  return output.bytes();
};

/** As `downloadAtMost`, for a JSON file of a backup. Take the limit from the backup's recorded size: a fixed one would refuse a large backup. */
export const downloadJson = async <T>(node: EngineNode, path: string, bytesMax: number): Promise<T> => {
  const [bytes, decoder] = [await downloadAtMost(node, path, bytesMax), new StringDecoder()];
  let text = '';
  // In pieces: `toString` refuses more bytes than a string can have characters, even if the text would fit.
  for (let at = 0; at < bytes.length; at += DECODED_BYTES) text += decoder.write(bytes.subarray(at, at + DECODED_BYTES));
  return JSON.parse(text + decoder.end()) as T;
};

/** Collects what a node sends, up to a limit. */
export class NodeOutput {
  // One buffer: a list of very small pieces would take many times their size.
  private buffer = Buffer.alloc(0);
  private length = 0;

  constructor(
    private readonly nodeName: string,
    private readonly subject: string,
    private readonly bytesMax: number,
  ) {}

  /** Throws AnswerTooLarge beyond the limit. In a command's `onOutput`, that ends the command. */
  add(piece: Uint8Array | string): void {
    const bytes = typeof piece === 'string' ? Buffer.from(piece) : piece;
    const length = this.length + bytes.length;
    if (length > this.bytesMax) throw tooLarge(this.nodeName, this.subject, this.bytesMax);
    if (length > this.buffer.length) this.buffer = Buffer.concat([this.buffer], Math.min(this.bytesMax, 2 * length));
    this.buffer.set(bytes, this.length);
    this.length = length;
  }

  bytes(): Buffer {
    return this.buffer.subarray(0, this.length);
  }
}

export const tooLarge = (nodeName: string, subject: string, bytesMax: number): AnswerTooLarge =>
  new AnswerTooLarge(`${nodeName}: it sent more than ${bytesMax} bytes for ${subject}. Check the node and its server's log.`);

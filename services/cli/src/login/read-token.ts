import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { readTextFile } from '@holdfast/domain/grammar';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';

/** Reads a token from a prompt that does not echo, or from standard input. An argument would be in the process list and the shell's history. */
export const readToken = async (context: CliContext): Promise<string> => {
  const { in: input } = context.streams;
  const token = (input.isTTY === true ? await askHidden(context, 'Token', CANCELLED) : (readTextFile(await buffer(input)).value ?? '')).trim();
  if (/^hf_pat_[\w-]+$/.test(token)) return token;
  const detail = `${token === '' ? 'No token was given' : 'That is not a token'}: create one on the dashboard's Tokens page (it begins with hf_pat_).`;
  throw new CliFailure(EXIT.refused, { title: 'No token', code: 'malformed-token', detail });
};

const CANCELLED = 'The login was cancelled.';

/** @param cancelled the message after Ctrl-C */
export const askHidden = ({ streams }: CliContext, label: string, cancelled: string): Promise<string> =>
  new Promise<string>((resolve, reject) => {
    const reader = createInterface({ input: streams.in, output: new Writable({ write: (_, __, done) => done() }), terminal: true, historySize: 0 });
    reader.once('close', () => resolve(''));
    reader.once('line', (line) => (resolve(line), reader.close()));
    reader.once('SIGINT', () => {
      reject(new CliFailure(EXIT.interrupted, { title: 'Interrupted', code: 'interrupted', detail: cancelled }));
      reader.close();
    });
    streams.err.write(`${label}: `);
  }).finally(() => streams.err.write('\n'));

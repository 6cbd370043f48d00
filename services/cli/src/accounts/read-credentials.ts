import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { cleanCloudCredentials, credentialFieldsOf, readCloudCredentials, readTextFile, type Reading } from '@holdfast/domain/grammar';
import { Option } from 'commander';
import type { CliContext } from '../context.js';
import { askHidden } from '../login/read-token.js';
import { CliFailure, EXIT } from '../problem.js';

export interface CredentialOptions {
  readonly credentialsFile?: string;
  readonly profile?: string;
}

type Credentials = Record<string, string>;

export const credentialOptions = (): Option[] => [
  new Option('--credentials-file <file>', 'a file with the token, or AWS’s CSV or credentials file (default: a hidden prompt, or standard input)'),
  new Option('--profile <name>', 'the section to read, if the file has several'),
];

/** Never from an argument, which would be in the process list and the shell's history. Throws CliFailure. */
export const readCredentials = async (
  context: CliContext,
  provider: string,
  { credentialsFile: file = '-', profile }: CredentialOptions,
): Promise<Credentials> => {
  const valueOf = <T>(source: string, reading: Reading<T>): T => {
    if (reading.problem === undefined) return reading.value;
    throw new CliFailure(EXIT.refused, { title: 'Invalid credentials', code: 'invalid-credentials', detail: `${source}: ${reading.problem}` });
  };
  if (file === '-' && context.streams.in.isTTY === true) {
    if (profile !== undefined) return valueOf<never>('--profile', { problem: 'It needs a file, such as --credentials-file ~/.aws/credentials.' });
    return valueOf('Your input', await ask(context, provider));
  }
  // The file's name is not repeated: it may be a token that was passed by mistake.
  const source = file === '-' ? 'Standard input' : '--credentials-file';
  const unreadable = ({ code }: NodeJS.ErrnoException): Reading<string> => ({ problem: `It cannot be read (${code}).` });
  const text = await buffer(file === '-' ? context.streams.in : createReadStream(file, { end: FILE_BYTES_MAX - 1 })).then(readTextFile, unreadable);
  const credentials = valueOf(source, readCloudCredentials(provider, valueOf(source, text), profile));
  if ('sessionToken' in credentials) context.say('These credentials are temporary. Once they expire, Holdfast cannot replace a node or move an address.');
  return credentials;
};

/** Above what the grammar accepts, which then says that the file is too large. */
const FILE_BYTES_MAX = 1024 ** 2;

const ask = async (context: CliContext, provider: string): Promise<Reading<Credentials>> => {
  const typed: Credentials = {};
  for (const { name, label } of credentialFieldsOf(provider).filter(({ isOptional }) => isOptional !== true)) {
    typed[name] = await askHidden(context, label, 'Nothing was done.');
    if (typed[name] === '') break;
  }
  return cleanCloudCredentials(provider, typed);
};

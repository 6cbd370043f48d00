// The values of `{ env: NAME }` and `{ file: PATH }`. An error gives only the place: a secret may stand there instead of a name.
import { homedir } from 'node:os';
import { resolve } from 'node:path';
import { secretOf, type Reading } from '@holdfast/domain/grammar';
import { faultAt, type WantedCluster } from './cluster-files.js';
import type { Change, Compared } from './compare.js';
import { refusedFor, type FileFault } from './file-faults.js';
import { readText } from './read-text.js';

interface Reference {
  readonly env?: string | undefined;
  readonly file?: string | undefined;
}

/** By `keyOf` their reference. */
export type SecretValues = ReadonlyMap<string, string>;

const keyOf = ({ folder }: WantedCluster, { env, file = '' }: Reference): string => (env === undefined ? `file:${pathOf(folder, file)}` : `env:${env}`);

const pathOf = (folder: string, file: string): string => (/^~[/\\]/.test(file) ? resolve(homedir(), file.slice(2)) : resolve(folder, file));

/** Reads the secrets that the changes need, each once. Only references in the file are followed, whatever the server asks for. Throws CliFailure. */
export const readSecrets = async (compared: readonly Compared[], env: NodeJS.ProcessEnv): Promise<SecretValues> => {
  const values = new Map<string, string>();
  const faults: FileFault[] = [];
  for (const { wanted, comparison } of compared) {
    for (const reference of comparison.changes.flatMap(({ secrets = [] }) => secrets)) {
      const field = fieldOf(wanted.document, reference, []);
      if (field === undefined) throw new Error(`The server asks for a secret that the file does not name for ${comparison.name}. Nothing was done.`);
      if (values.has(keyOf(wanted, reference))) continue;
      const { value, problem } = await read(wanted, reference, env);
      if (problem === undefined) values.set(keyOf(wanted, reference), value);
      else faults.push(faultAt(wanted, { field, code: 'unreadable-secret', detail: problem }));
    }
  }
  if (faults.length > 0) throw refusedFor('unreadable-secret', 'Secrets cannot be read, so nothing was done', faults);
  return values;
};

const fieldOf = (value: unknown, reference: Reference, path: readonly string[]): string | undefined => {
  if (typeof value !== 'object' || value === null) return undefined;
  const { env, file } = value as Reference;
  if ((env ?? file) !== undefined && env === reference.env && file === reference.file) return path.join('.');
  return Object.entries(value)
    .map(([name, child]) => fieldOf(child, reference, [...path, name]))
    .find((field) => field !== undefined);
};

const read = async ({ folder }: WantedCluster, { env: name, file = '' }: Reference, env: NodeJS.ProcessEnv): Promise<Reading<string>> => {
  if (name !== undefined) {
    const value = secretOf(Object.hasOwn(env, name) ? (env[name] ?? '').replaceAll(/\r\n?/g, '\n') : '');
    return value === '' ? { problem: 'The environment variable is not set, or is empty. Export it, and repeat the command.' } : { value };
  }
  const text = await readText(pathOf(folder, file), 1);
  if (text.problem !== undefined) return { problem: `The secret's file cannot be used. ${text.problem} Its path is relative to the cluster file.` };
  const value = secretOf(text.value);
  return value === '' ? { problem: "The secret's file is empty." } : { value };
};

/** The body of a change's request, with its secrets filled in. */
export const bodyOf = (wanted: WantedCluster, { request, secrets = [] }: Change, values: SecretValues): object =>
  secrets.reduce<object>((body, secret) => {
    const value = values.get(keyOf(wanted, secret));
    if (value === undefined) throw new Error('The change needs a secret that the plan did not name. Repeat the command.');
    return withValue(body, secret.field.split('.'), value) as object;
  }, request.body ?? {});

const withValue = (inside: unknown, [name, ...rest]: readonly string[], value: string): unknown => {
  if (name === undefined) return value;
  const fields = (inside ?? {}) as Readonly<Record<string, unknown>>;
  return { ...fields, [name]: withValue(fields[name], rest, value) };
};

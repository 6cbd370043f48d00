// Credentials of a cloud, in the forms that its console and its own tools save. No problem quotes the text.
import { unquoted, type Reading } from './reading.js';

export interface CredentialField {
  readonly name: string;
  readonly label: string;
  /** What files call it, in lower case and with only letters. */
  readonly spelling: RegExp;
  readonly isOptional?: true;
}

/** By provider. */
export const CLOUD_CREDENTIAL_FIELDS = {
  hetzner: [{ name: 'token', label: 'API token', spelling: /^(?:hcloud|hetzner)?(?:api)?token$/ }],
  digitalocean: [{ name: 'token', label: 'API token', spelling: /^(?:digitalocean|do)?(?:access|api)?token$/ }],
  aws: [
    { name: 'accessKeyId', label: 'Access key ID', spelling: /^(?:aws)?accesskey(?:id)?$/ },
    { name: 'secretAccessKey', label: 'Secret access key', spelling: /^(?:aws)?secret(?:access)?key$/ },
    { name: 'sessionToken', label: 'Session token', spelling: /^(?:aws)?sessiontoken$/, isOptional: true },
  ],
} as const satisfies Readonly<Record<string, readonly CredentialField[]>>;

export type CloudProviderId = keyof typeof CLOUD_CREDENTIAL_FIELDS;
export const CLOUD_PROVIDER_IDS = Object.keys(CLOUD_CREDENTIAL_FIELDS) as readonly CloudProviderId[];

export const credentialFieldsOf = (provider: string): readonly CredentialField[] => new Map(Object.entries(CLOUD_CREDENTIAL_FIELDS)).get(provider) ?? [];

type Credentials = Record<string, string>;
type Pair = readonly [key: string, value: string];

const FILE_LENGTH_MAX = 100_000;

/** Removes the spaces and quotes around each value. What is left is safe in an HTTP header. */
export const cleanCloudCredentials = (provider: string, given: Readonly<Record<string, string | undefined>>): Reading<Credentials> => {
  const fields = credentialFieldsOf(provider);
  const names = fields.map(({ name }) => name);
  if (Object.keys(given).some((name) => !names.includes(name))) return { problem: `Credentials for ${provider} have only these fields: ${names.join(', ')}.` };
  const credentials: Credentials = {};
  for (const { name, label, isOptional } of fields) {
    const value = unquoted(given[name] ?? '');
    if (value === '' && isOptional === true) continue;
    if (value === '') return { problem: `${label} is missing.` };
    if (!/^[!-~]+$/.test(value)) return { problem: `${label} contains spaces, line breaks or characters outside ASCII. Copy it again.` };
    credentials[name] = value;
  }
  return { value: credentials };
};

/** Reads a bare token, variables, JSON, AWS's CSV or an INI profile. Never chooses between several accounts by itself. */
export const readCloudCredentials = (provider: string, text: string, profile?: string): Reading<Credentials> => {
  if (text.length > FILE_LENGTH_MAX) return { problem: 'It is too large for a file of credentials.' };
  const all = text.split(/[\r\n]/).map((line) => line.trim());
  const { value: lines, problem } = inProfile(
    all.filter((line) => line !== '' && !/^(?:#|;(?!.*;))/.test(line)),
    profile,
  );
  if (problem !== undefined) return { problem };
  const fields = credentialFieldsOf(provider);
  const bare = unquoted(lines.join(' '));
  if (fields.length === 1 && /^[\w.-]+$/.test(bare)) return { value: { token: bare } };
  const pairs = [...assignmentsIn(lines), ...cellsIn(lines, fields)].filter(([, value]) => value !== '');
  const found: Credentials = {};
  for (const field of fields) {
    const [value, other] = new Set(pairs.filter(([key]) => isSpelled(field, key)).map(([, each]) => each));
    if (other !== undefined) return { problem: `${field.label} has several values. Keep only one account in the file, or choose one with --profile.` };
    if (value !== undefined) found[field.name] = value;
  }
  if (Object.keys(found).length > 0) return cleanCloudCredentials(provider, found);
  const expected = fields.length === 1 ? 'only the API token' : 'the CSV file of an access key, or a profile with aws_access_key_id and aws_secret_access_key';
  return { problem: `It holds no credentials for ${provider}. Expected ${expected}.` };
};

const isSpelled = ({ spelling }: CredentialField, key: string): boolean => spelling.test(key.toLowerCase().replaceAll(/[^a-z]/g, ''));

const inProfile = (lines: readonly string[], profile: string | undefined): Reading<readonly string[]> => {
  if (profile === undefined) return { value: lines };
  let section: string | undefined;
  const chosen = lines.filter((line) => {
    section = /^\[(?:profile )?([^\]]*)\]/.exec(line)?.[1] ?? section;
    return section !== undefined && unquoted(section) === profile;
  });
  return chosen.length > 0 ? { value: chosen } : { problem: `It has no section [${profile}].` };
};

/** `key = value`, `export KEY="value"`, `key: value`, and the members of JSON at any depth. */
const assignmentsIn = (lines: readonly string[]): Pair[] =>
  lines
    .flatMap((line) => line.split(/[{},]/))
    .map((part) => {
      const [, key = '', rest = ''] = /^(?:export |set |\$env:)?([^=:]*)[=:](.*)/i.exec(part) ?? [];
      const value = rest.replace(/\s[#;].*|;$/, '');
      return [key, value.trim() === 'null' ? '' : unquoted(value).replaceAll('\\/', '/')];
    });

/** Each cell of a table under its header. A spreadsheet may have changed the separator. */
const cellsIn = (lines: readonly string[], fields: readonly CredentialField[]): Pair[] =>
  [',', ';', '\t', '|'].flatMap((separator) => {
    const rows = lines.map((line) => cellsOf(line, separator));
    const header = rows.find((row) => row.filter((cell) => fields.some((field) => isSpelled(field, cell))).length > 1);
    if (header === undefined) return [];
    const records = rows.slice(rows.indexOf(header) + 1).filter((row) => row.filter(Boolean).length > 1);
    return records.flatMap((row) => header.slice(0, CELLS_MAX).map((key, at): Pair => [key, row[at] ?? '']));
  });

const CELLS_MAX = 20;

/** A quoted cell, such as the password in AWS's older files, may contain the separator. */
const cellsOf = (line: string, separator: string): string[] =>
  line
    .replaceAll(/"([^"]*)"/g, (_, quoted: string) => quoted.replaceAll(separator, ' '))
    .split(separator)
    .map(unquoted);

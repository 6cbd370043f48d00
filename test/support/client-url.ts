import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** How each scheme's URLs name the file of the authority; the clients of `rediss` have no such parameter, and get it from `checksIn`. */
const PARAMETERS: Readonly<Record<string, string>> = { 'postgresql:': 'sslrootcert', 'mysql:': 'ssl-ca', 'rediss:': 'cacert' };

type Answer = Readonly<Record<string, Readonly<Record<string, unknown>> | undefined>>;

/** The URL in the API's answer about credentials, with the authority by which clients know the servers. */
export const clientUrl = (credentials: Answer, address: 'readWrite' | 'readOnly' | 'pooled' = 'readWrite'): string => {
  const url = new URL(String(credentials[address]?.['url']));
  const authority = credentials['authority'] as unknown;
  if (typeof authority !== 'string') return url.href;
  const file = join(tmpdir(), `authority-${createHash('sha256').update(authority).digest('hex').slice(0, 16)}.pem`);
  writeFileSync(file, authority);
  url.searchParams.set(PARAMETERS[url.protocol] ?? '', file);
  return url.href;
};

/** For clients that are told the authority beside the URL. */
export const checksIn = (text: string): { readonly url: string; readonly ca?: string } => {
  const url = new URL(text);
  const file = url.searchParams.get(PARAMETERS[url.protocol] ?? '');
  url.search = '';
  return { url: url.href, ...(file === null ? {} : { ca: readFileSync(file, 'utf8') }) };
};

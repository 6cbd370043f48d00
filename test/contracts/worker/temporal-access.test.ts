// Access to a Temporal that requires TLS, a client certificate and an API key. e2e/several-workers runs a whole installation on it.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { ConfigurationError, readConfiguration } from '@holdfast/infra/configuration';
import { checkTemporal, connectTemporal, ensureSearchAttributes, type TemporalClient } from '@holdfast/infra/temporal';
import { WANTED_ATTRIBUTES } from '../../../services/worker/src/main/operations/workflow-run.js';
import { eventually } from '../../support/api-client.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { API_KEYS, CERTIFIED_ADDRESS, NAMESPACE, SecuredTemporal } from '../../support/secured-temporal.js';
import { temporalProgram } from '../../support/temporal-server.js';

const PATIENCE_MS = 60_000;
let temporal: SecuredTemporal;
const clients: TemporalClient[] = [];

const connect = (changes: NodeJS.ProcessEnv = {}): TemporalClient => {
  const client = connectTemporal({ ...readConfiguration({ ...temporal.env, ...changes }, REPOSITORY_ROOT).temporal, dataConverter: {} });
  clients.push(client);
  return client;
};
const check = (changes?: NodeJS.ProcessEnv): Promise<void> => checkTemporal(connect(changes), PATIENCE_MS);
const clientCertificate = (name: string): NodeJS.ProcessEnv => ({ TEMPORAL_TLS_CLIENT_CERT_PATH: temporal.file(`${name}.crt`), TEMPORAL_TLS_CLIENT_KEY_PATH: temporal.file(`${name}.crt.key`) });

beforeAll(async () => {
  temporal = await SecuredTemporal.start();
  await eventually('Temporal has its namespace', PATIENCE_MS, () => check().then(() => true));
}, 180_000);
afterAll(async () => {
  await Promise.all(clients.map(({ connection }) => connection.close()));
  await temporal.remove();
});

it('takes certificates as text too, and empty variables as unset', () =>
  check({ TEMPORAL_TLS: '', TEMPORAL_TLS_SERVER_CA_CERT_PATH: '', TEMPORAL_TLS_SERVER_CA_CERT_DATA: readFileSync(temporal.file('authority.crt'), 'utf8') }));

it('takes a certificate for an IP address, and only for that address', async () => {
  await check({ TEMPORAL_TLS_SERVER_NAME: '', TEMPORAL_ADDRESS: temporal.env.TEMPORAL_ADDRESS.replace('127.0.0.1', CERTIFIED_ADDRESS) });
  await check({ TEMPORAL_TLS_SERVER_NAME: CERTIFIED_ADDRESS });
  for (const name of ['', '127.0.0.3']) await expect(check({ TEMPORAL_TLS_SERVER_NAME: name })).rejects.toThrow('a certificate for another name');
}, PATIENCE_MS);

it.each(['utf8', 'utf16le'] as const)('takes files that were saved on Windows, in %s', (encoding) => {
  const saved = (name: string): string => {
    const text = `\ufeff${readFileSync(temporal.file(name), 'utf8').replaceAll('\n', '\r\n')}`;
    writeFileSync(temporal.file(`${name}.${encoding}`), text, encoding);
    return temporal.file(`${name}.${encoding}`);
  };
  const pair = { TEMPORAL_TLS_CLIENT_CERT_PATH: saved('client.crt'), TEMPORAL_TLS_CLIENT_KEY_PATH: saved('client.crt.key') };
  return check({ ...pair, TEMPORAL_TLS_SERVER_CA_CERT_PATH: saved('authority.crt'), TEMPORAL_API_KEY: `${temporal.env['TEMPORAL_API_KEY']}\r` });
});

describe('says in one sentence what to do about', () => {
  it.each<[string, () => NodeJS.ProcessEnv, RegExp]>([
    ["a server's certificate from another authority", () => ({ TEMPORAL_TLS_SERVER_CA_CERT_PATH: temporal.file('other-authority.crt') }), /untrusted CA; set TEMPORAL_TLS_SERVER_CA_CERT_PATH/],
    ["a server's certificate for another name", () => ({ TEMPORAL_TLS_SERVER_NAME: 'other.example.org' }), /another name; set TEMPORAL_TLS_SERVER_NAME/],
    ['a client certificate from another authority', () => clientCertificate('other-client'), /client certificate/],
    ['a client certificate that has expired', () => clientCertificate('expired-client'), /client certificate/],
    ['a missing client certificate', () => ({ TEMPORAL_TLS_CLIENT_CERT_PATH: '', TEMPORAL_TLS_CLIENT_KEY_PATH: '' }), /client certificate/],
    ['a wrong API key', () => ({ TEMPORAL_API_KEY: 'key-that-is-wrong' }), /refuses the API key .* set TEMPORAL_API_KEY/],
    ['a missing API key', () => ({ TEMPORAL_API_KEY: '' }), /refuses access without an API key/],
    ['a missing namespace', () => ({ TEMPORAL_NAMESPACE: 'absent' }), /no namespace absent.*temporal operator namespace create --namespace absent/],
    ['TLS that is off', () => ({ TEMPORAL_TLS: 'false' }), /set TEMPORAL_TLS=true/],
    ['TLS to a server without it', () => ({ TEMPORAL_ADDRESS: temporal.server.address }), /TEMPORAL_TLS=false/],
    ['a server that is down', () => ({ TEMPORAL_ADDRESS: '127.0.0.1:1' }),
      /cannot be reached.*ECONNREFUSED 127.0.0.1:1\).*running there\.$/],
  ])('%s', async (_, changes, sentence) => {
    const message = await check(changes()).then(() => 'It was let in.', (error: Error) => error.message);
    expect(message).toMatch(sentence);
    expect(message).not.toMatch(/\n|\. [A-Z]|key-/);
  }, PATIENCE_MS);
});

it.each<[string, () => NodeJS.ProcessEnv, string]>([
  ['a word that the SDK would take as no', () => ({ TEMPORAL_TLS: 'yes' }), 'use true or false'],
  ['a certificate without its key', () => ({ TEMPORAL_TLS_CLIENT_KEY_PATH: '' }), 'needs its key'],
  ['the key of another certificate', () => ({ TEMPORAL_TLS_CLIENT_KEY_PATH: temporal.file('other-client.crt.key') }), 'key values mismatch'],
  ['a file that is missing', () => ({ TEMPORAL_TLS_SERVER_CA_CERT_PATH: temporal.file('absent.crt') }), 'absent.crt'],
  ['a file that is no certificate', () => ({ TEMPORAL_TLS_SERVER_CA_CERT_PATH: temporal.file('haproxy.cfg') }), 'PEM files'],
  ['a key with a line break, without quoting it,', () => ({ TEMPORAL_API_KEY: 'key\nmore' }), 'TEMPORAL_API_KEY contains a character that is not printable'],
  ['not verifying the server', () => ({ TEMPORAL_TLS_DISABLE_HOST_VERIFICATION: 'true' }), 'is not supported'],
])('refuses %s before it connects', (_, changes, sentence) => {
  expect(() => connect(changes())).toThrow(ConfigurationError);
  expect(() => connect(changes())).toThrow(sentence);
});

describe('search attributes', () => {
  it('that a key may not register are made by the command in the message, and then found', async () => {
    const client = connect({ TEMPORAL_API_KEY: API_KEYS.restricted });
    const command = await eventually('the command is named', PATIENCE_MS, () => ensureSearchAttributes(client, WANTED_ATTRIBUTES).catch((error: Error) => /: temporal (.*)$/.exec(error.message)?.[1]));
    expect(command).toContain(`--namespace ${NAMESPACE} --name HoldfastCluster --type Keyword`);
    execFileSync(temporalProgram(), [...String(command).split(' '), '--address', temporal.server.address], { timeout: PATIENCE_MS });
    await eventually('they are found', PATIENCE_MS, () => ensureSearchAttributes(client, WANTED_ATTRIBUTES).then(() => true));
  }, 3 * PATIENCE_MS);

  it('are registered where that is permitted, and one of another type is reported', async () => {
    await Promise.all([ensureSearchAttributes(connect(), { Added: 'Bool' }), ensureSearchAttributes(connect(), { Added: 'Bool' })]);
    await expect(ensureSearchAttributes(connect(), { Added: 'Keyword' })).rejects.toThrow(/Added.*not a Keyword/);
  }, PATIENCE_MS);
});

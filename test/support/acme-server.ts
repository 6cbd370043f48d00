import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { X509Issuer } from '@holdfast/infra/certificates';
import { unpackMissing } from '@holdfast/infra/toolchain';
import { startDnsServer, ZONE, type DnsServer } from './dns-server.js';
import { freePort } from './free-ports.js';
import { holdsSoon } from './holds-soon.js';

const HOOK = new URL('../../docs/dns-hook.sh', import.meta.url).pathname;

export interface PebbleOptions {
  readonly validitySeconds?: number;
  /** Requires external account binding with one of these keys, by id. */
  readonly bindings?: Readonly<Record<string, string>>;
}

/** Debian's Pebble, which validates against Knot. Both listen on loopback. */
export interface AcmeServer {
  readonly folder: string;
  readonly dns: DnsServer;
  /** The settings of a Holdfast that uses both. */
  readonly env: Readonly<Record<`HOLDFAST_${'DNS_HOOK' | 'DNS_SUFFIXES' | 'ACME_DIRECTORY' | 'ACME_CA_FILE'}`, string>>;
  /** Starts Pebble, in place of a running one, and returns its root. Each start makes a new root, and forgets all accounts. */
  start(options?: PebbleOptions): Promise<string>;
  /** Ends only Pebble. */
  halt(): Promise<void>;
  stop(): Promise<void>;
}

export const prepareAcmeServer = async (): Promise<AcmeServer> => {
  const folder = await mkdtemp(join(tmpdir(), 'acme-'));
  const [at, port, managementPort] = [(name: string): string => join(folder, name), await freePort(), await freePort()];
  await mkdir(at('pebble-apt'));
  if (!existsSync('/usr/bin/pebble')) await unpackMissing(['pebble'], at('pebble'), at('pebble-apt'), () => undefined);
  const program = existsSync('/usr/bin/pebble') ? '/usr/bin/pebble' : at('pebble/usr/bin/pebble');
  const ca = await writeHttpsIdentity(at('https.pem'), at('ca.pem'));
  const dns = await startDnsServer(folder);
  const variables = Object.entries(dns.env).map(([name, value]) => `${name}='${value}'`);
  await writeFile(at('hook'), `#!/bin/sh\n${variables.join(' ')} exec '${HOOK}' "$@"\n`, { mode: 0o755 });

  let halt = async (): Promise<void> => undefined;
  const start = async ({ validitySeconds = 90 * 86_400, bindings }: PebbleOptions = {}): Promise<string> => {
    await halt();
    const pebble = {
      ...{ listenAddress: `127.0.0.1:${port}`, managementListenAddress: `127.0.0.1:${managementPort}` },
      ...{ certificate: at('https.pem'), privateKey: at('https.pem'), certificateValidityPeriod: validitySeconds },
      ...(bindings && { externalAccountBindingRequired: true, externalAccountMACKeys: bindings }),
    };
    await writeFile(at('pebble.json'), JSON.stringify({ pebble }));
    const argv = ['-strict', '-config', at('pebble.json'), '-dnsserver', `127.0.0.1:${dns.env['DNS_PORT']}`];
    const server = spawn(program, argv, { env: { PEBBLE_VA_NOSLEEP: '1', PEBBLE_AUTHZREUSE: '0' }, stdio: ['ignore', 'ignore', 'inherit'] });
    const ended = once(server, 'exit');
    halt = async () => void (server.kill('SIGKILL'), await ended);
    let root = '';
    await holdsSoon(async () => void ([root] = await Promise.all([read(managementPort, '/roots/0', ca), read(port, '/dir', ca)])));
    return root;
  };
  const env = {
    ...{ HOLDFAST_DNS_HOOK: at('hook'), HOLDFAST_DNS_SUFFIXES: ZONE },
    ...{ HOLDFAST_ACME_DIRECTORY: `https://127.0.0.1:${port}/dir`, HOLDFAST_ACME_CA_FILE: at('ca.pem') },
  };
  const stop = (): Promise<void> => Promise.all([halt(), dns.stop()]).then(() => rm(folder, { recursive: true }));
  return { folder, dns, env, start, halt: () => halt(), stop };
};

/** Returns the CA's certificate. */
const writeHttpsIdentity = async (identityFile: string, caFile: string): Promise<string> => {
  const [issuer, times] = [new X509Issuer(), { issuedAt: new Date(), expiresAt: new Date(Date.now() + 86_400_000) }];
  const authority = await issuer.makeAuthority({ name: 'HTTPS of Pebble', ...times });
  const { key, certificate } = await issuer.issue(authority, { name: 'pebble', addresses: ['127.0.0.1'], ...times });
  await Promise.all([writeFile(identityFile, key + certificate), writeFile(caFile, authority.certificate)]);
  return authority.certificate;
};

const read = (port: number, path: string, ca: string): Promise<string> =>
  new Promise((resolve, reject) => get({ host: '127.0.0.1', port, path, ca }, (response) => resolve(text(response))).on('error', reject));

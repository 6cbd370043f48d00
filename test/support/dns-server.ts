import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { unpackMissing } from '@holdfast/infra/toolchain';
import { freePort } from './free-ports.js';
import { holdsSoon } from './holds-soon.js';

export const ZONE = 'db.test';
const EXAMPLE = new URL('../../docs/dns-hook.sh', import.meta.url).pathname;

export interface DnsServer {
  /** What docs/dns-hook.sh needs in order to update the zone. */
  readonly env: Readonly<Record<string, string>>;
  /** Gives Holdfast that hook. */
  readonly holdfastEnv: Readonly<Record<string, string>>;
  /** Empty for a name that does not exist. */
  addressesOf(name: string): Promise<string[]>;
  stop(): Promise<void>;
}

/** Starts Debian's Knot on loopback, unpacked into the folder, with a zone that takes signed updates. */
export const startDnsServer = async (folder: string): Promise<DnsServer> => {
  const [root, scratch, port, secret] = [join(folder, 'root'), join(folder, 'apt'), await freePort(), randomBytes(32).toString('base64')];
  await mkdir(scratch);
  await unpackMissing(['knot', 'knot-dnsutils'], root, scratch, () => undefined);
  const LD_LIBRARY_PATH = (await readdir(join(root, 'usr/lib'))).map((name) => join(root, 'usr/lib', name)).join(':');
  await writeFile(join(folder, 'zone'), `$ORIGIN ${ZONE}.\n@ 5 SOA ns root 1 60 60 60 5\n@ 5 NS ns\nns 5 A 127.0.0.1\n`);
  await writeFile(join(folder, 'key'), `hmac-sha256:holdfast:${secret}\n`);
  await writeFile(join(folder, 'knot.conf'), configurationOf(folder, port, secret));
  const server = spawn(join(root, 'usr/sbin/knotd'), ['-c', join(folder, 'knot.conf')], { env: { LD_LIBRARY_PATH }, stdio: ['ignore', 'ignore', 'inherit'] });
  const ended = once(server, 'exit');
  const stop = async (): Promise<void> => {
    server.kill('SIGKILL');
    await ended;
  };
  const addressesOf = (name: string): Promise<string[]> => {
    // A new one each time, since a resolver has a cache.
    const resolver = new Resolver();
    resolver.setServers([`127.0.0.1:${port}`]);
    return resolver.resolve4(name).catch((error: NodeJS.ErrnoException) => (error.code === 'ENOTFOUND' ? [] : Promise.reject(error)));
  };
  await holdsSoon(async () => void (await addressesOf(`ns.${ZONE}`))).catch(async (error: Error) => stop().then(() => Promise.reject(error)));
  const client = { NSUPDATE: join(root, 'usr/bin/knsupdate'), LD_LIBRARY_PATH };
  const env = { ...client, DNS_SERVER: '127.0.0.1', DNS_PORT: String(port), DNS_ZONE: ZONE, DNS_KEY_FILE: join(folder, 'key') };
  const [hook, variables] = [join(folder, 'dns-hook'), Object.entries(env).map(([name, value]) => `${name}='${value}'`)];
  await writeFile(hook, `#!/bin/sh\n${variables.join(' ')} exec '${EXAMPLE}' "$@"\n`, { mode: 0o755 });
  return { env, holdfastEnv: { HOLDFAST_DNS_HOOK: hook, HOLDFAST_DNS_SUFFIXES: ZONE }, addressesOf, stop };
};

const configurationOf = (folder: string, port: number, secret: string): string => `server:
  rundir: ${folder}
  listen: 127.0.0.1@${port}
log:
  - target: stderr
    any: error
database:
  storage: ${folder}
key:
  - id: holdfast
    algorithm: hmac-sha256
    secret: ${secret}
acl:
  - id: update
    key: holdfast
    action: update
zone:
  - domain: ${ZONE}
    file: ${folder}/zone
    acl: update
`;

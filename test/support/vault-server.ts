import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually } from './api-client.js';
import { condaProgram } from './conda-programs.js';
import { freePort } from './free-ports.js';

export interface Vault {
  /** Holdfast's settings, with a token that may only encrypt and decrypt with `transit/holdfast`, and encrypt with `transit/one-way`. */
  readonly env: { readonly HOLDFAST_VAULT_URL: string; readonly HOLDFAST_VAULT_TOKEN_FILE: string };
  /** Posts with the root token. */
  post(path: string, body?: object): Promise<string>;
  /** Its keys are lost, but the token's file stays. */
  kill(): Promise<void>;
  /** Also removes its files. */
  stop(): Promise<void>;
}

const POLICY = ['encrypt/holdfast', 'decrypt/holdfast', 'encrypt/one-way'].map((path) => `path "transit/${path}" { capabilities = ["update"] }`).join('\n');

/** A real Vault in memory, on a free loopback port, with the transit engine. */
export const startVault = async (): Promise<Vault> => {
  const program = await condaProgram('vault', 'vault=2.0.1');
  const [folder, address, root] = [mkdtempSync(join(tmpdir(), 'holdfast-vault-')), `127.0.0.1:${await freePort()}`, randomUUID()];
  const env = { HOME: folder, VAULT_DEV_ROOT_TOKEN_ID: root, CHECKPOINT_DISABLE: '1', AWS_EC2_METADATA_DISABLED: 'true' };
  const child = spawn(program, ['server', '-dev', '-dev-no-store-token', `-dev-listen-address=${address}`], { cwd: folder, env, stdio: 'ignore' });
  const exited = once(child, 'exit');
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
  };
  const stop = (): Promise<void> => kill().then(() => rmSync(folder, { recursive: true, force: true }));
  const post = async (path: string, body = {}): Promise<string> => {
    const response = await fetch(`http://${address}/v1/${path}`, { method: 'POST', headers: { 'x-vault-token': root }, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`Vault answered ${response.status} to ${path}: ${await response.text()}`);
    return response.text();
  };
  const tokenFile = join(folder, 'token');
  try {
    await eventually('Vault answers', 60_000, () => post('sys/mounts/transit', { type: 'transit' }));
    for (const key of ['holdfast', 'one-way']) await post(`transit/keys/${key}`);
    await post('sys/policies/acl/holdfast', { policy: POLICY });
    const { auth } = JSON.parse(await post('auth/token/create', { policies: ['holdfast'] })) as { auth: { client_token: string } };
    writeFileSync(tokenFile, `${auth.client_token}\r\n`, { mode: 0o600 });
  } catch (error) {
    await stop();
    throw error;
  }
  return { env: { HOLDFAST_VAULT_URL: `http://${address}`, HOLDFAST_VAULT_TOKEN_FILE: tokenFile }, post, kill, stop };
};

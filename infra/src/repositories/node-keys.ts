// The SSH key of a cluster's confined nodes, and its forced command on the repository's server.
import { createECDH, createHmac, createPrivateKey } from 'node:crypto';
import { readScript, withArguments } from '../scripts/index.js';
import type { Place } from './place.js';

const AUTHORIZE_SCRIPT = readScript(import.meta.url, 'scripts/authorize.sh');
const GATE_SCRIPT = readScript(import.meta.url, 'scripts/gate.sh');
const KEY_TYPE = 'ecdsa-sha2-nistp256';

/** `add` keeps the cluster's other keys, which its nodes may still use. `only` removes them, and `none` this one too. */
export type Authorization = 'add' | 'only' | 'none';

/** Derived from the login, so that it needs no secret of its own and changes with the login. OpenSSH reads ECDSA keys as Node writes them. */
export const nodeKeyOf = ({ login, clusterId, base }: Place): { readonly privateKey: string; readonly publicKey: string } => {
  const secret = createHmac('sha256', String(login.sshPrivateKey).trim()).update(`nodes ${base}/${clusterId}`).digest();
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(secret);
  const point = curve.getPublicKey();
  const [d, x, y] = [secret, point.subarray(1, 33), point.subarray(33)].map((bytes) => bytes.toString('base64url')) as [string, string, string];
  const blob = [Buffer.from(KEY_TYPE), Buffer.from('nistp256'), point].flatMap((field) => [Buffer.from([0, 0, 0, field.length]), field]);
  return {
    privateKey: String(createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d, x, y } }).export({ type: 'sec1', format: 'pem' })),
    publicKey: `${KEY_TYPE} ${Buffer.concat(blob).toString('base64')}`,
  };
};

/** A script for the server's shell. It prints `authorized` at its end. */
export const authorizingScript = (place: Place, mode: Authorization): string => {
  const { location, base, clusterId } = place;
  // A forced command starts in the account's home.
  const folder = `${base.replace(/^\/[.~]\//, './')}/${clusterId}`;
  const isBorg = location.kind === 'borg';
  const command = isBorg ? `${location.remotePath ?? 'borg'} serve --append-only --restrict-to-path ${folder}` : `sh .ssh/holdfast/${clusterId} ${folder}`;
  const line = `restrict,command="${command}" ${nodeKeyOf(place).publicKey} holdfast-nodes-${clusterId}`;
  return withArguments(AUTHORIZE_SCRIPT, [mode, clusterId, mode === 'none' ? '' : line, isBorg ? '' : GATE_SCRIPT]);
};

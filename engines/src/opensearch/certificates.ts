import { createHmac, X509Certificate } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import type { EngineNode, Peers, ServerIdentity } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { fieldOf, LOG_TAIL_LINES, SettingNotInForce } from '../kit/node-errors.js';
import { roundOf } from '../kit/password-rounds.js';
import { LAYOUT, SERVICE, TOOL_TIMEOUT_MS } from './layout.js';

/** Only its own node trusts an admin certificate, and whoever can read its key can read the data too. So it lasts as long as the node. */
const ADMIN_VALID_MS = 100 * 365 * 24 * 60 * 60_000;
const RELOAD_TIMEOUT_MS = 60_000;
const HANDSHAKE_TIMEOUT_MS = 10_000;
const POLL_MS = 1_000;

/**
 * Returns the subject of the node's admin certificate, which is the same on all members. It must stay secret: the security plugin gives the same
 * rights to a user of that name, and the administrator can create users. For that reason the nodes' own certificates cannot serve.
 */
export const ensureAdminCertificate = async (node: EngineNode, peers: Peers): Promise<string> => {
  const [{ machine }, { password, otherPassword: former }] = [node, peers.credentials.superuser];
  const known = await readIfThere(machine, LAYOUT.adminIdentity);
  if (known !== undefined) return new X509Certificate(known).subject;
  // Until the second round of a rotation, some members know only the former name.
  const name = adminNameOf(peers, former !== undefined && (await roundOf(node, peers.credentials)) < 2 ? former : password);
  const { authority, identity } = await issueAdminCertificate(name);
  await machine.writeFile(LAYOUT.adminAuthority, authority, { mode: 0o600 });
  await machine.writeFile(LAYOUT.adminIdentity, identity, { mode: 0o600 });
  return `CN=${name}`;
};

export const adminNameOf = ({ identity }: Peers, password: string): string =>
  `holdfast-${createHmac('sha256', password).update(identity).digest('hex').slice(0, 40)}`;

export const issueAdminCertificate = async (name: string): Promise<Record<'authority' | 'identity', string>> => {
  const issuer = new (await import('@holdfast/infra/certificates')).X509Issuer();
  const period = { issuedAt: new Date(), expiresAt: new Date(Date.now() + ADMIN_VALID_MS) };
  const authority = await issuer.makeAuthority({ name: 'Holdfast admin authority', ...period });
  const { key, certificate } = await issuer.issue(authority, { name, addresses: ['admin.invalid'], ...period });
  return { authority: authority.certificate, identity: key + certificate };
};

/** The fingerprint of the server's certificate, or the code of the failure. */
const servedBy = ({ machine, port }: EngineNode, authority: string): Promise<string> =>
  new Promise((resolve) => {
    const socket = connect({ host: machine.address, port, ca: authority, timeout: HANDSHAKE_TIMEOUT_MS }, () => {
      resolve(socket.getPeerCertificate().fingerprint256);
      socket.end();
    });
    socket.on('timeout', () => socket.destroy(new Error('The handshake timed out.'))).on('error', (error) => resolve(fieldOf(error, 'code')));
  });

/** A running server watches the files, so this needs no login, and works after the former certificate has expired. */
export const certify = async (node: EngineNode, { key, certificate, authority }: ServerIdentity): Promise<boolean> => {
  const { machine, name } = node;
  await machine.run({ argv: ['mkdir', '-p', '-m', '700', LAYOUT.config, LAYOUT.tls], timeoutMs: TOOL_TIMEOUT_MS });
  const { signersIn } = await import('@holdfast/infra/certificates');
  await machine.writeFile(LAYOUT.authority, signersIn(authority).join(''), { mode: 0o600 });
  await machine.writeFile(LAYOUT.identity, key + certificate, { mode: 0o600 });
  if ((await machine.serviceStatus(SERVICE)).state !== 'running') return true;
  const [wanted, deadline] = [new X509Certificate(certificate).fingerprint256, performance.now() + RELOAD_TIMEOUT_MS];
  for (let served = ''; served !== wanted; served = await servedBy(node, authority)) {
    if (performance.now() > deadline) {
      // A server that fails to start reads the files at its next attempt.
      if (served === 'ECONNREFUSED') break;
      throw new SettingNotInForce(name, 'its server did not load the new certificate. Restart the node.', await machine.serviceLog(SERVICE, LOG_TAIL_LINES));
    }
    // A starting server reads the file some seconds before it begins to watch it.
    await machine.run({ argv: ['touch', LAYOUT.identity], timeoutMs: TOOL_TIMEOUT_MS });
    await sleep(POLL_MS);
  }
  return true;
};

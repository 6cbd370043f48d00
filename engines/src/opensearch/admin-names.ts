// Replaces the secret subject of the admin certificates: see `ensureAdminCertificate`. A server reads the subjects only when it starts,
// and every member must know the one with which a request came. So the first round adds the new subject, and the second removes the former.
import { X509Certificate } from 'node:crypto';
import type { EngineNode, Peers } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { adminNameOf, ensureAdminCertificate, issueAdminCertificate } from './certificates.js';
import { LAYOUT, TOOL_TIMEOUT_MS } from './layout.js';

const PRIVATE = { mode: 0o600 };
const BEGIN = '-----BEGIN CERTIFICATE-----';

/** The subjects that the node's server must accept. */
export const adminNamesOf = async (node: EngineNode, peers: Peers): Promise<string[]> => {
  const next = await readIfThere(node.machine, LAYOUT.nextAdminIdentity);
  return [await ensureAdminCertificate(node, peers), ...(next === undefined ? [] : [new X509Certificate(next).subject])];
};

export const addNextAdminName = async (node: EngineNode, peers: Peers): Promise<void> => {
  const [{ machine }, name] = [node, adminNameOf(peers, peers.credentials.superuser.password)];
  if ((await adminNamesOf(node, peers)).includes(`CN=${name}`)) return;
  const { authority, identity } = await issueAdminCertificate(name);
  await machine.writeFile(LAYOUT.adminAuthority, `${(await machine.readFile(LAYOUT.adminAuthority)).trim()}\n${authority}`, PRIVATE);
  await machine.writeFile(LAYOUT.nextAdminIdentity, identity, PRIVATE);
};

/** All members change to their new certificates first, since this node will refuse requests that came with a former one. */
export const dropFormerAdminName = async (node: EngineNode, { members }: Peers): Promise<void> => {
  const argv = ['sh', '-c', '[ ! -e "$0" ] || mv "$0" "$1"', LAYOUT.nextAdminIdentity, LAYOUT.adminIdentity] as const;
  for (const { machine } of members) await machine.run({ argv, timeoutMs: TOOL_TIMEOUT_MS });
  const authorities = await node.machine.readFile(LAYOUT.adminAuthority);
  await node.machine.writeFile(LAYOUT.adminAuthority, authorities.slice(authorities.lastIndexOf(BEGIN)), PRIVATE);
};

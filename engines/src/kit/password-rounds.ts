// How far a node has come in the restarts that replace Holdfast's passwords. See `PeerPasswords`.
import { createHash } from 'node:crypto';
import type { EngineCredentials, EngineNode, Peers, PeerStart } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';

/** Holds the tag of the new password, and the round. */
const ROUND = 'password-round';

/** Tells random passwords apart without revealing them. */
export const tagOf = (password: string): string => createHash('sha256').update(`holdfast tag ${password}`).digest('hex').slice(0, 12);

export const roundOf = async ({ machine }: EngineNode, { replication }: EngineCredentials): Promise<number> => {
  const [tag, round] = ((await readIfThere(machine, ROUND)) ?? '').split(' ');
  return tag === tagOf(replication.password) ? Number(round) : 0;
};

/** Only while the server is stopped, so that no running server is behind its note. */
export const noteRound = ({ machine }: EngineNode, { replication }: EngineCredentials, round: number): Promise<void> =>
  machine.writeFile(ROUND, `${tagOf(replication.password)} ${round}`);

/** Undefined outside a rotation. A new node enters the highest round that a member has entered, and at least the first. */
export const roundAtStart = async (node: EngineNode, { members, credentials }: Peers, why: PeerStart): Promise<number | undefined> => {
  if (credentials.replication.otherPassword === undefined) return undefined;
  const own = await roundOf(node, credentials);
  if (own > 0 || why === 'restart') return own;
  const round = Math.max(1, ...(await Promise.all(members.map((member) => roundOf(member, credentials)))));
  await noteRound(node, credentials, round);
  return round;
};

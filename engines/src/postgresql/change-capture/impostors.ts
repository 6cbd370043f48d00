// PostgreSQL knows a replica by the name that it states, and lets every replication login use every slot.
import type { ServerAddress } from '@holdfast/domain';
import { WrongNodeState } from '../../kit/node-errors.js';
import { FORMER_SLOT, SLOT as ARCHIVE_SLOT } from '../archiving.js';
import { slotNameOf } from '../layout.js';
import type { Session } from '../sql.js';
import { lockOut } from './capture-role.js';
import { CAPTURE_ROLES } from './consumers.js';

/** An ordinary session can hold a slot too, by making a temporary one. */
const IMPOSTORS = `
  select host(client_addr) as address from pg_stat_activity where usename in ${CAPTURE_ROLES} and pid in (
    select pid from pg_stat_replication where sync_priority > 0 union all select active_pid from pg_replication_slots where slot_name = any($1))`;

/**
 * Locks the capture login, and then throws, if one of its sessions can acknowledge commits, or holds the slot of a replica or of the archiver.
 * No consumer does that, and ending only the session would let it reconnect.
 */
export const lockOutImpostors = async (session: Session, primaryName: string, replicas: readonly ServerAddress[]): Promise<void> => {
  const [found] = await session.query<{ address: string }>(IMPOSTORS, [[ARCHIVE_SLOT, FORMER_SLOT, ...replicas.map(({ name }) => slotNameOf(name))]]);
  if (found === undefined) return;
  // The impostor may be the only one that confirms commits.
  await session.query('set synchronous_commit = local');
  await lockOut(primaryName, session);
  const remedy = 'Find that client, and give the login a new password with ./holdfast credentials rotate CLUSTER --login cdc --grace 0.';
  throw new WrongNodeState(primaryName, `the capture login was locked, since its session from ${found.address} posed as a replica or the archiver. ${remedy}`);
};

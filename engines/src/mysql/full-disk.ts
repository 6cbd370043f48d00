// A server that cannot write its binary log keeps running. The commit tries again once a minute, and all others wait behind it.
import type { Machine } from '@holdfast/domain';
import { EngineNodeError } from '../kit/node-errors.js';
import type { Session } from './session.js';
import { listConnections, readState } from './state.js';

/** MariaDB's state of such a session. MySQL shows none of its own. */
const WAITS_FOR_ROOM = 'Waiting for someone to free space';

/** With less, not even the files of a role can be written for certain. */
const ROOM_BYTES_MIN = 1024 ** 2;

type Connections = readonly { readonly state: string }[];

const waitsForRoom = (connections: Connections): boolean => connections.some(({ state }) => state === WAITS_FOR_ROOM);

class WaitsForRoom extends EngineNodeError {
  override readonly name = 'WaitsForRoom';
  readonly code = 'ENOSPC';
}

/** Call before ending the sessions of clients: ending one that waits for room damages the binary log (https://jira.mariadb.org/browse/MDEV-27803). */
export const refuseWhileWaitingForRoom = async (session: Session, connections?: Connections): Promise<void> => {
  if (!waitsForRoom(connections ?? (await listConnections(session)))) return;
  const detail = 'a write is waiting for room on its disk, and ending it could damage the binary log. Free some space, wait a minute, and try again.';
  throw new WaitsForRoom(session.nodeName, detail);
};

/** Reports whether only its disk keeps the server from taking writes. Setting its role again would fail, or wait behind the commits. */
export const lacksOnlyRoom = async (session: Session, machine: Machine): Promise<boolean> => {
  const isFull = waitsForRoom(await listConnections(session)) || (await machine.metrics()).diskFreeBytes < ROOM_BYTES_MIN;
  return isFull && !(await readState(session)).readOnly;
};

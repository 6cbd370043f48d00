// A server that cannot write its binary log keeps running. The commit tries again once a minute, and all others wait behind it.
import { EngineNodeError } from '../kit/node-errors.js';
import type { Session } from './session.js';
import { listConnections } from './state.js';

/** MariaDB's state of such a session. MySQL shows none of its own. */
const WAITS_FOR_ROOM = 'Waiting for someone to free space';

class WaitsForRoom extends EngineNodeError {
  override readonly name = 'WaitsForRoom';
  readonly code = 'ENOSPC';
}

/** Call before ending the sessions of clients: ending one that waits for room damages the binary log (https://jira.mariadb.org/browse/MDEV-27803). */
export const refuseWhileWaitingForRoom = async (session: Session): Promise<void> => {
  if (!(await listConnections(session)).some(({ state }) => state === WAITS_FOR_ROOM)) return;
  const detail = 'a write is waiting for room on its disk, and ending it could damage the binary log. Free some space, wait a minute, and try again.';
  throw new WaitsForRoom(session.nodeName, detail);
};

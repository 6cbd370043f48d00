import { alternateUser, LOGINS, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { ServerNotProven } from '../../kit/connection-checks.js';
import { WrongNodeState } from '../../kit/node-errors.js';
import { errorCode, isConnectionProblem, quoteLiteral, withSession, type Session } from '../sql.js';

export const CAPTURE_USER = LOGINS.cdc.user;

/** Both names under which consumers log in, as an SQL list. */
export const CAPTURE_ROLES = `(${quoteLiteral(CAPTURE_USER)}, ${quoteLiteral(alternateUser(CAPTURE_USER))})`;

const END_TIMEOUT_MS = 5_000;

/**
 * Ends the sessions that match a condition on pg_stat_activity, and returns when they are gone. The signal is repeated: after the first one, a process
 * whose client does not read blocks while it sends its error message.
 */
export const endSessions = async (nodeName: string, session: Session, condition: string): Promise<void> => {
  const areGone = async (): Promise<true | undefined> =>
    (await session.query(`select pg_terminate_backend(pid) from pg_stat_activity where ${condition}`)).length === 0 || undefined;
  await waitFor(areGone, {
    timeoutMs: END_TIMEOUT_MS,
    intervalMs: 5,
    onTimeout: () => new WrongNodeState(nodeName, `the session of a change data capture consumer did not end in ${END_TIMEOUT_MS} ms.`),
  });
};

/** To be called before a shutdown, which would wait until every consumer has confirmed all changes. They read the rest from their slots later. */
export const disconnectConsumers = async (node: EngineNode, { superuser }: EngineCredentials): Promise<void> => {
  if (node.capturesChanges !== true) return;
  try {
    await withSession(node, superuser, (session) => endSessions(node.name, session, `backend_type = 'walsender' and usename in ${CAPTURE_ROLES}`));
  } catch (error) {
    // The server may have been stopped by an earlier attempt. One that refuses the login, or whose certificate has expired, must still be stopped.
    if (!isConnectionProblem(error) && !(error instanceof ServerNotProven) && errorCode(error) === '') throw error;
  }
};

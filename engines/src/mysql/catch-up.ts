import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { releaseReplica, reserveReplica } from './accounts.js';
import { noteApplied } from './relay-log.js';
import { pointTo, setUpstream } from './replica.js';
import type { Server } from './server.js';
import { withSession, type Session } from './session.js';
import { readState } from './state.js';

/** A replica serves only what it has applied, and discards its relay log when it changes its upstream. So both first apply what they have. */
export const catchUpFrom = async (server: Server, node: EngineNode, donor: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  const { dialect } = server;
  const deadline = performance.now() + timeoutMs;
  const applies = (session: Session, position: string): Promise<string> =>
    waitFor(() => readState(session).then(({ applied }) => (dialect.hasReached(applied, position) ? applied : undefined)), {
      timeoutMs: deadline - performance.now(),
      onTimeout: () => new ReplicaNotReady(session.nodeName, `it did not apply ${position} within ${timeoutMs} ms.`),
    });
  const appliesReceived = async (session: Session): Promise<string> => applies(session, (await readState(session)).upstream?.received ?? '');
  const goal = await withSession(dialect, donor, credentials.superuser, appliesReceived);
  await withSession(dialect, node, credentials.superuser, async (session) => {
    const { upstream: former } = await readState(session);
    await appliesReceived(session);
    await noteApplied(session, node);
    await reserveReplica(dialect, donor, node.name, credentials);
    try {
      await node.machine.assertFencingToken();
      const gap = await pointTo(server, session, node, donor, credentials);
      if (gap !== undefined) throw new ReplicaNotReady(node.name, `${gap.problem}.`);
      await applies(session, goal);
    } catch (error) {
      if (former !== undefined && !(await isApplying(session, goal))) {
        await node.machine.assertFencingToken();
        await session.query('STOP REPLICA');
        await setUpstream(session, node, former, credentials);
        await session.query('START REPLICA');
      }
      throw error;
    } finally {
      // A replica that streams would pass for a sign that the primary lives.
      await releaseReplica(dialect, donor, node.name, credentials);
    }
  });
};

/** A node that has received everything keeps its relay log, so that the next attempt can promote it. A long transaction would otherwise never end. */
const isApplying = async (session: Session, goal: string): Promise<boolean> => {
  const { applied, upstream } = await readState(session);
  return upstream?.applying === true && session.dialect.hasReached([applied, upstream.received].filter(Boolean).join(','), goal);
};

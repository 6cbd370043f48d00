import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { releaseReplica, reserveReplica } from './accounts.js';
import { pointTo } from './replica.js';
import type { Server } from './server.js';
import { withSession, type Session } from './session.js';
import { readState } from './state.js';

/** A replica serves only what it has applied. The node discards its relay log when it turns to the donor, so that must have applied everything first. */
export const catchUpFrom = async (server: Server, node: EngineNode, donor: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  const { dialect } = server;
  const deadline = performance.now() + timeoutMs;
  const applies = (session: Session, position: string): Promise<string> =>
    waitFor(() => readState(session).then(({ applied }) => (dialect.hasReached(applied, position) ? applied : undefined)), {
      timeoutMs: deadline - performance.now(),
      onTimeout: () => new ReplicaNotReady(session.nodeName, `it did not apply ${position} within ${timeoutMs} ms.`),
    });
  const goal = await withSession(dialect, donor, credentials.superuser, async (session) =>
    applies(session, (await readState(session)).upstream?.received ?? ''),
  );
  await reserveReplica(dialect, donor, node.name, credentials);
  try {
    await withSession(dialect, node, credentials.superuser, async (session) => {
      await node.machine.assertFencingToken();
      const gap = await pointTo(server, session, node, donor, credentials);
      if (gap !== undefined) throw new ReplicaNotReady(node.name, `${gap.problem}.`);
      await applies(session, goal);
    });
  } finally {
    // A replica that streams would pass for a sign that the primary lives.
    await releaseReplica(dialect, donor, node.name, credentials);
  }
};

import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { replicaOf, roleOf } from './layout.js';
import { pointTo, waitUntilCaughtUp } from './replica.js';
import type { Server } from './server.js';
import { withSession } from './session.js';
import { releaseReplica, reserveReplica } from './users.js';

const PAUSE_MARGIN_MS = 10_000;

/**
 * A replica without its primary serves no replica (NOMASTERLINK). The donor therefore leaves its primary meanwhile, with writes paused.
 * No file changes, so a restart also ends this.
 */
export const catchUpFrom = async (server: Server, node: EngineNode, donor: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  const signal = AbortSignal.timeout(timeoutMs);
  // The file is read anew, since a later attempt may have changed the role.
  const resumeRole = (each: EngineNode): Promise<void> =>
    withSession(each, credentials.superuser, async (session) => {
      const role = await roleOf(each);
      if (role?.role === 'replica' || role?.role === 'primary') await session.ask(...replicaOf('upstream' in role ? role.upstream : undefined));
      await session.ask('CLIENT', 'UNPAUSE');
    });
  await reserveReplica(donor, node.name, credentials);
  try {
    await withSession(donor, credentials.superuser, async (session) => {
      await donor.machine.assertFencingToken();
      await session.ask('CLIENT', 'PAUSE', String(timeoutMs + PAUSE_MARGIN_MS), 'WRITE');
      await session.ask(...replicaOf(undefined));
    });
    await withSession(node, credentials.superuser, (session) => node.machine.assertFencingToken().then(() => pointTo(session, donor)));
    await waitUntilCaughtUp({ server, node, upstream: donor, credentials, signal });
  } catch (error) {
    throw signal.aborted ? new ReplicaNotReady(node.name, `it did not receive the data of ${donor.name} within ${timeoutMs} ms.`) : error;
  } finally {
    await allEnded([donor, node].map(resumeRole));
  }
  await releaseReplica(donor, node.name, credentials);
};

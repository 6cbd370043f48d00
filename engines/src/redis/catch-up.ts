import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { isDonor, markAsDonor, unmarkDonor } from './donor.js';
import { replicaOf, roleOf } from './layout.js';
import { setEach } from './primary.js';
import { pointTo, waitUntilCaughtUp } from './replica.js';
import type { Server } from './server.js';
import { withSession } from './session.js';
import { loginOf, releaseReplica, reserveReplica } from './users.js';

const PAUSE_MARGIN_MS = 10_000;

/**
 * A replica without its primary serves no replica (NOMASTERLINK). The donor therefore leaves its primary meanwhile, with writes paused.
 * No file changes, so a restart also ends this.
 */
export const catchUpFrom = async (server: Server, node: EngineNode, donor: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  const signal = AbortSignal.timeout(timeoutMs);
  await reserveReplica(donor, node.name, credentials);
  try {
    await withSession(donor, credentials.superuser, async (session) => {
      await donor.machine.assertFencingToken();
      await markAsDonor(session);
      // Keys must not expire either.
      await session.ask('CLIENT', 'PAUSE', String(timeoutMs + PAUSE_MARGIN_MS), 'WRITE');
      await session.ask(...replicaOf(undefined));
    });
    await withSession(node, credentials.superuser, async (session) => {
      const { standby: _, ...peer } = node;
      await node.machine.assertFencingToken();
      await setEach(session, loginOf(peer, credentials));
      await pointTo(session, donor);
    });
    await waitUntilCaughtUp({ server, node, upstream: donor, credentials, signal });
  } catch (error) {
    throw signal.aborted ? new ReplicaNotReady(node.name, `it did not receive the data of ${donor.name} within ${timeoutMs} ms.`) : error;
  } finally {
    await allEnded([donor, node].map((each) => resumeRole(each, credentials)));
  }
  await releaseReplica(donor, node.name, credentials);
};

export const endCatchUp = async (node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  if (await withSession(node, credentials.superuser, isDonor)) await resumeRole(node, credentials);
};

/** The file is read anew, since a later attempt may have changed the role. */
const resumeRole = (node: EngineNode, { superuser }: EngineCredentials): Promise<void> =>
  withSession(node, superuser, async (session) => {
    const role = await roleOf(node);
    if (role?.role === 'replica') await setEach(session, role.settings ?? []);
    if (role?.role === 'replica' || role?.role === 'primary') await session.ask(...replicaOf('upstream' in role ? role.upstream : undefined));
    await unmarkDonor(session, node);
  });

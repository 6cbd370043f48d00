import type { ReplicatedEngine } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { primaryConninfoOf } from './configuration.js';
import { withKeptSession } from './kept-session.js';
import { alignPassfile } from './passfile.js';
import { reloadAndWait } from './settings.js';
import { quoteLiteral } from './sql.js';
import { upstreamSettings } from './start.js';
import { hasMore } from './switchover.js';

/**
 * A standby also sends WAL that it has not replayed yet. ALTER SYSTEM overrides the node's upstream only until the driver's next reload,
 * so an interrupted call leaves no file to put back, and no slot on the donor.
 */
export const catchUpFrom: ReplicatedEngine['catchUpFrom'] = async (node, donor, credentials, timeoutMs) => {
  const onTimeout = (): Error => new ReplicaNotReady(node.name, `it did not receive the WAL of ${donor.name} within ${timeoutMs} ms.`);
  await alignPassfile(node, donor, credentials);
  try {
    await withKeptSession(node, credentials.superuser, async (session) => {
      await session.query(`alter system set primary_slot_name = ''`);
      await session.query(`alter system set primary_conninfo = ${quoteLiteral(primaryConninfoOf(upstreamSettings(node, donor, credentials)))}`);
      await session.query('select pg_reload_conf()');
    });
    await waitFor(async () => ((await hasMore(donor, node, credentials)) ? undefined : true), { timeoutMs, intervalMs: 20, onTimeout });
  } finally {
    await withKeptSession(node, credentials.superuser, (session) => reloadAndWait(node, session));
  }
};

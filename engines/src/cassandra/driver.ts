import type { EngineBackups, EngineMonitor, EngineRegistry, PeersDriver, TerminalStartup } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';
import { clearWorkspace } from '../kit/backup-workspace.js';
import { surveyOf } from '../kit/disk-survey.js';
import { removeReadBack } from '../kit/resumable.js';
import { createAccounts, LOGIN_LOCK, PASSWORDS as passwords } from './accounts.js';
import { restore, verify } from './backups/restore.js';
import { take } from './backups/take.js';
import { CONNECTIONS_MAX } from './configuration.js';
import { install } from './installation.js';
import { INTERNAL_PASSWORDS as internalPasswords } from './internal-passwords.js';
import { admit, rebalance, start } from './joining.js';
import { LAYOUT, SERVICE } from './layout.js';
import { decommission, forget } from './leaving.js';
import { writeBans } from './member-lists.js';
import { writeZones } from './racks.js';
import { healthOf } from './ring.js';
import { whyRoomIsShort } from './room.js';
import { whyUnsafeToAdd, whyUnsafeToRemove, whyUnsafeToStop } from './safety.js';
import { certify, configure, refresh, stop } from './server.js';
import { anyStatus, awaitRing, probeWith, statusIfUp } from './status.js';

const server: PeersDriver = {
  install: async (node) => {
    await install(node);
  },
  certify,
  configure,
  stop: (node, _credentials, timeoutMs, patience) => stop(node, timeoutMs, patience),
  // No refusal is declared, so it never reports a server as full.
  probe: probeWith(healthOf) as PeersDriver['probe'],
  start,
  createAccounts,
  admit,
  rebalance,
  awaitSettled: async (peers, wait) => {
    // A member may have been away when the bans changed.
    await writeBans(peers);
    await awaitRing(peers, wait);
    await writeZones(peers);
    await LOGIN_LOCK.release(peers);
  },
  whyUnsafeToAdd: async (peers) => whyUnsafeToAdd(await anyStatus(peers), peers),
  whyUnsafeToStop: async (node, peers) => {
    const status = await statusIfUp(node, peers);
    return status && whyUnsafeToStop(status, node, peers);
  },
  whyUnsafeToRemove: async (node, peers) => {
    const ring = await anyStatus(peers);
    return whyUnsafeToRemove(ring, node, peers) ?? whyRoomIsShort(ring, node, peers);
  },
  decommission,
  forget,
};

const monitor: EngineMonitor = {
  service: SERVICE,
  probe: probeWith(({ version, connections, writes }) => ({ version, connections, connectionsMax: CONNECTIONS_MAX, writes })),
};

const backups: EngineBackups = {
  take,
  restore,
  verify,
  admitClients: LOGIN_LOCK.admitClients,
  cleanUp: (node) => removeReadBack(node).then(() => clearWorkspace(node)),
};

const terminal: TerminalStartup = ({ machine }) =>
  Promise.resolve(
    [
      `nodetool() { sh ${quoteForShell([`${machine.dataDirectory}/${LAYOUT.nodetool}`])} "$@"; }`,
      'echo "Type nodetool to manage this node. It has no cqlsh: connect from another host for CQL."',
    ].join('\n'),
  );

const disk = { survey: surveyOf(LAYOUT.storage, 'commitlog', 'hints') };

export const CASSANDRA_DRIVERS: EngineRegistry = {
  cassandra: [{ topology: 'peers', server, passwords, internalPasswords, monitor, backups, terminal, disk, tuning: { apply: refresh } }],
};

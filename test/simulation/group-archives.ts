// Stories of the archived log of a group.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { backupsStream } from '@holdfast/domain';
import { backupsOf } from './engines/backups/state.js';
import { addRepository, backupProven, CLUSTERS } from './engines/scenes/building.js';
import type { Simulation } from './simulation.js';
import type { Server } from './world/server.js';

const archived = async (simulation: Simulation): Promise<void> => {
  await addRepository(simulation, true);
  await simulation.pass(72_000);
  await backupProven(simulation);
};

export const GROUP_ARCHIVES = {
  'group-of-earlier-release-gets-archive': [
    CLUSTERS.group,
    async (simulation: Simulation) => {
      await archived(simulation);
      const { id: clusterId } = simulation.cluster();
      const { archiveId } = backupsOf(simulation);
      const meta = { actor: 'token:admin', correlationId: 'earlier' };
      await simulation.store.append(backupsStream(clusterId), 'any', [
        { id: randomUUID(), type: 'LogArchiveChosen', schemaVersion: 1, meta, data: { clusterId } },
      ]);
      assert.equal(backupsOf(simulation).archiveId, undefined);
      await simulation.until(() => backupsOf(simulation).archiveId === archiveId, 60_000);
    },
  ],
  'group-is-cloned-from-log-without-first-member': [
    CLUSTERS.group,
    async (simulation: Simulation, first: Server) => {
      await archived(simulation);
      const count = backupsOf(simulation).backups.length;
      first.isEnabled = false;
      await simulation.run('clone-cluster', { name: 'copy' });
      assert.equal(backupsOf(simulation).backups.length, count);
    },
  ],
} as const;

import { setTimeout as delay } from 'node:timers/promises';
import { openInspection, type BackupInspector, type ExistingCluster } from '@holdfast/domain';
import type { BackupAccess } from './backup-access.js';
import { tolerating } from './backup-checks.js';

const KEEP_EVERY_MS = 10_000;
/** The lifetime begins again once this part of it has passed. The rest is for a worker's absence. */
const RENEWED_AFTER = 0.25;

/** Ends the recorded inspection, if there is one. Once its time is over its node need not answer, since the machine no longer starts the server. */
export const closeInspection = async (access: BackupAccess, cluster: ExistingCluster): Promise<void> => {
  await access.record(async (backups) => {
    const open = openInspection({ cluster, backups, now: access.ports.clock.now() });
    if (open !== undefined) await inspectorOf(access, cluster).end(await access.node(cluster, open.nodeId));
    return backups.inspection === undefined ? [] : [{ type: 'BackupInspectionEnded', data: {} }];
  });
};

/** Keeps the inspection from expiring while the work lasts. */
export const keepingInspection = async <T>(access: BackupAccess, cluster: ExistingCluster, work: () => Promise<T>): Promise<T> => {
  const done = new AbortController();
  const keep = async (): Promise<void> => {
    while (!done.signal.aborted) {
      // While the event store is away, the work may well go on.
      await tolerating(() => renewInspection(access, cluster)).catch(() => undefined);
      await delay(KEEP_EVERY_MS, undefined, { signal: done.signal }).catch(() => undefined);
    }
  };
  const keeping = keep();
  try {
    return await work();
  } finally {
    done.abort();
    await keeping;
  }
};

const renewInspection = async (access: BackupAccess, cluster: ExistingCluster): Promise<void> => {
  await access.record(async (backups) => {
    const now = access.ports.clock.now();
    const open = openInspection({ cluster, backups, now });
    if (open === undefined || Date.parse(open.until) - now.getTime() > (1 - RENEWED_AFTER) * open.forMs) return [];
    await inspectorOf(access, cluster).keep(await access.node(cluster, open.nodeId), open.forMs);
    return [{ type: 'BackupInspected', data: { inspection: { ...open, until: new Date(now.getTime() + open.forMs).toISOString() }, isExtended: true } }];
  });
};

/** Plans refuse the engines that have none. */
export const inspectorOf = (access: BackupAccess, cluster: ExistingCluster): BackupInspector => access.driver(cluster).inspection as BackupInspector;

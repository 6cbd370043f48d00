import { rm } from 'node:fs/promises';
import { basename } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from '@jest/globals';
import type { ClusterNode } from '@holdfast/domain';
import { localProviderOf } from '../../chaos/crashes.js';
import type { Json } from '../../support/api-client.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { archivesLog, capturesChanges, hasEndpoint, hasOnePrimary, isOnServers, isSql, type Chapter } from '../chapter.js';
import type { NamedChange } from '../differences.js';
import { writeDirectly } from '../direct-writer.js';
import type { Inventory } from '../inventory/index.js';
import type { Life } from '../life.js';
import { NAME, PATIENCE_MS } from '../operator.js';
import type { Journey } from '../table.js';
import { CAPTURE_ENDS, replaceLogin } from './settings.js';

const COPY = 'copy';
/** In Kafka's backups. */
export const USERS_NOT_KEPT: NamedChange = [/^(account|login)\/inv_reader/, /must be created again/];
const USERS_LOCKED: NamedChange = [/^login\/(?!shown-a)/, /cannot log in to the copy/];
const IN_A_COPY: readonly NamedChange[] = [
  USERS_NOT_KEPT,
  CAPTURE_ENDS,
  [/^job\//, /are paused/],
  [/^login\/(application|administrator)$/, /passwords/],
  [/^cluster\/(address|addressOn|endpoint|hosts)$/, /addresses/],
  [/^cluster\/backups$/, /backed up|backups/],
  // The request asks for fewer nodes, to save time. One has no settings for failovers.
  [/^cluster\/(nodes|mode|replication|autoFailover|failoversPerHour|maxLagMs|maxLossBytes|replaceAfterMs)$/, /Create 1 machine|Reserve copy-1(, copy-2)?\./],
];

export const BACKUPS: readonly Chapter[] = [
  {
    name: 'backup',
    operations: ['back-up-cluster', 'rotate-backup-key', 'verify-backup', 'drill-restore', 'delete-backup'],
    run: async (life) => {
      // The archive needs a minute to reach this point.
      if (archivesLog(life.journey)) life.restorePoint = await markRestorePoint(life);
      const listed = async () => (await life.operator.get('/backups')).items;
      const backup = await backUp(life);
      // The later chapters restore across this rotation.
      const { formerKeyCount = 0 } = await life.operator.get('/backups');
      await life.operator.run('rotate-backup-key');
      expect(await life.operator.get('/backups')).toMatchObject({ formerKeyCount: formerKeyCount + 1, needsRecoveryFile: true });
      await life.operator.run('verify-backup', { backup });
      expect((await listed()).find(({ id }) => id === backup)).toMatchObject({ proof: { outcome: 'proven' } });
      const { id: operationId } = await life.operator.run('drill-restore', { backup });
      const { durationMs } = (await life.operator.get()).drills.restore;
      expect((await life.operator.get('/availability')).restores).toContainEqual(
        expect.objectContaining({ backupId: backup, operationId, outcome: 'proven', durationMs }),
      );
      await life.operator.run('delete-backup', { backup });
      expect((await listed()).map(({ id }) => id)).not.toContain(backup);
    },
  },
  {
    name: 'retention',
    operations: [],
    run: async ({ operator }) => {
      const { id } = (await operator.get('/backups')).items.findLast(({ origin }) => origin === 'scheduled')!;
      const keptAs = (view: Json): unknown => view.items.find((backup) => backup.id === id).keptAs;
      const policy = { days: 40, daily: 0, weekly: 0, monthly: 12, yearly: 10 };
      expect(keptAs(await operator.send('PUT', '/backup-retention', policy))).toBe('yearly');
      expect((await operator.get('/document')).document.backupRetention).toEqual(policy);
      expect(keptAs(await operator.send('PUT', `/backups/${id}/hold`, {}))).toBe('hold');
      await expect(operator.run('delete-cluster', { noBackup: true })).rejects.toThrow('backup-held');
      await operator.send('DELETE', `/backups/${id}/hold`);
      const { losing } = await operator.send('POST', '/backup-retention/plan', { preset: true });
      expect(keptAs(await operator.send('PUT', '/backup-retention', { preset: true, losing }))).toBeUndefined();
    },
  },
  {
    name: 'lose-archiver',
    operations: ['inspect-backup', 'restore-backup'],
    isIn: (journey) => archivesLog(journey) && !hasOnePrimary(journey),
    run: async (life) => {
      const { operator, application } = life;
      // Named, so that no later backup can hide a gap.
      const backup = await backUp(life);
      const archiver = await archiverOf(life);
      const early = await markRestorePoint(life);
      const boot = await life.site.crash(archiver);
      const late = await markRestorePoint(life);
      await untilRestorable(life, late.point.at!);
      await boot();
      await operator.run('repair-cluster');
      await life.settle();
      await operator.run('inspect-backup', { backup, ...early.point });
      const { host, port } = (await operator.get('/backups')).inspection;
      const rows = await life.rowsAt(`${host}:${port}`);
      expect([rows.includes(early.before), rows.includes(early.after)]).toEqual([true, false]);
      await operator.run('end-backup-inspection');
      const restored = await operator.run('restore-backup', { ...copyOf(life.journey), backup, ...late.point });
      expect(await application.rows(COPY)).not.toContain(late.after);
      await examineCopy(life, restored, late.before);
    },
  },
  {
    name: 'clone',
    operations: ['clone-cluster'],
    run: async (life) => {
      const { operator, journey } = life;
      const before = await life.application.nextWrite();
      // Only a source that is open to all lets its copy choose a list. The inventories show that the copy has it.
      const { allow } = archivesLog(journey) && !isOnServers(journey) ? await operator.get('/allowlist') : { allow: undefined };
      const sync = journey.replication === 'async' && { nodes: 2, replication: 'sync' };
      const lockUsers = hasOnePrimary(journey) || undefined;
      if (allow) await operator.run('restrict-access', { allow: [] });
      const cloned = await operator.run('clone-cluster', { ...copyOf(journey), ...sync, allow, lockUsers });
      if (allow) await operator.run('restrict-access', { allow, allowLockout: true });
      if (sync) expect((await life.cluster(COPY)).replication).toBe('sync');
      const copy = await examineCopy(life, cloned, before, ...(lockUsers ? [USERS_LOCKED] : []));
      if (lockUsers) expect(life.logins.filter(({ label }) => copy[`login/${label}`] !== 'refused').map(({ label }) => label)).toEqual([]);
    },
  },
  {
    name: 'inspect',
    operations: ['inspect-backup', 'end-backup-inspection'],
    isIn: archivesLog,
    run: async (life) => {
      const { before, point, after } = await restorablePoint(life);
      await life.operator.run('inspect-backup', point);
      const { host, port } = (await life.operator.get('/backups')).inspection;
      const rows = await life.rowsAt(`${host}:${port}`);
      expect([rows.includes(before), rows.includes(after)]).toEqual([true, false]);
      await life.operator.run('end-backup-inspection');
    },
  },
  {
    name: 'restore',
    operations: ['restore-backup'],
    run: async (life) => {
      const { before, point, after } = await restorablePoint(life);
      const restored = await life.operator.run('restore-backup', { ...copyOf(life.journey), ...point });
      expect(await life.application.rows(COPY)).not.toContain(after);
      await examineCopy(life, restored, before);
    },
  },
  {
    name: 'second-repository',
    // Its restore has the steps of the chapter above.
    operations: [],
    isIn: ({ name }) => name === 'postgresql' || name === 'influxdb',
    run: async (life) => {
      const { operator, journey, site } = life;
      const url = `${life.stack.configuration.home}-second`;
      await operator.send('PUT', '/second-repository', { kind: 'local', url });
      const { before, point, after } = await restorablePoint(life);
      const isCopied = ({ uncopiedCount, restorable }: Json): boolean => uncopiedCount === 0 && restorable.at(-1).to > (point.at ?? '');
      await holdsSoon(async () => expect((await operator.get('/backups')).secondRepositories.map(isCopied)).toEqual([true]), PATIENCE_MS);
      const restore = async (): Promise<void> => {
        const restored = await operator.run('restore-backup', { ...copyOf(journey), ...point, fromSecond: true });
        expect(await life.application.rows(COPY)).not.toContain(after);
        await examineCopy(life, restored, before, [/^cluster\/secondRepository$/, /backups, repositories/]);
      };
      await (site.s3?.whileAway(restore) ?? restore());
      await operator.send('DELETE', '/second-repository');
      const [{ url: folder }] = (await operator.get('/backups')).secondRepositories;
      await operator.send('POST', '/backup-repository/forget', { repositoryId: basename(folder) });
      await rm(url, { recursive: true, force: true });
    },
  },
  {
    name: 'restore-in-place',
    operations: ['restore-in-place', 'revert-restore', 'accept-restore'],
    isIn: hasEndpoint,
    run: async (life) => {
      const { operator, application, journey } = life;
      const before = await application.nextWrite();
      const backup = await backUp(life);
      const after = await Promise.all(life.writers.map((writer) => writer.nextWrite()));
      if (isSql(journey)) {
        await life.compare(await operator.run('reset-user-password', { user: 'clerk' }), [/^login\/clerk$/, /password/]);
        await replaceLogin(life, 'clerk');
        await operator.run('create-user', { user: 'latecomer' });
      }
      await life.capture.stop();
      const direct = await writeDirectly(life);
      const consent = journey.provider === 'ssh' ? { allowSingleCopy: true } : undefined;
      const input = { backup, ...(consent && { borrowServers: true, ...consent }) };
      await life.compareCopy(NAME, await operator.run('restore-in-place', input).finally(direct.stop), CAPTURE_ENDS);
      const swappedAt = Date.parse((await life.cluster()).swaps!.at(-1)!.at);
      if (direct.lastSentAt > swappedAt) life.findings.push('restore-in-place: a replaced node has acknowledged a write after the swap');
      const latePassword = async () => (await life.stack.api.get(`/clusters/${NAME}/users/password?user=latecomer`)).status;
      if (isSql(journey) && (await latePassword()) !== 404) life.findings.push('restore-in-place: a password is shown for a user that the data lacks');
      await application.nextWrite();
      expect([await application.missing(NAME, before), (await application.rows()).has(after[0])]).toEqual([[], false]);
      await life.withoutWriters(async () => {
        // What was written to the restored nodes stays with them.
        for (const [index, writer] of life.writers.entries()) {
          const restored = await writer.rows();
          writer.acknowledged = writer.acknowledged.filter((id) => id <= after[index] || !restored.has(id));
        }
        const reverted = await operator.run('revert-restore', consent);
        if (isSql(journey)) {
          expect(await latePassword()).toBe(200);
          await operator.run('drop-user', { user: 'latecomer' });
        }
        const inventory = await life.compareCopy(NAME, reverted, CAPTURE_ENDS);
        if ('publication/app/changes' in inventory) life.findings.push('revert-restore: capture is off, but its publication stays');
      });
      if ((await life.cluster()).nodes.some(({ certificate }) => certificate && Date.parse(certificate.issuedAt) < swappedAt))
        life.findings.push('revert-restore: the standby nodes have kept certificates that may have expired');
      await operator.run('accept-restore');
      if (capturesChanges(journey)) await life.capture.enable();
    },
  },
];

/** Returns the backup's id. */
export const backUp = async ({ operator }: Life, input?: object): Promise<string> => {
  await operator.run('back-up-cluster', input);
  return (await operator.get('/backups')).items.find(({ origin }) => origin === 'manual')!.id;
};

/** In Kafka, it is an incremental backup. */
const markRestorePoint = async (life: Life) => {
  const parentId = life.journey.engine === 'kafka' ? await backUp(life) : undefined;
  const before = await life.application.nextWrite();
  const point = archivesLog(life.journey) ? { at: await timeBetweenWrites() } : { backup: await backUp(life, parentId ? { incremental: true } : {}) };
  if (parentId) expect((await life.operator.get('/backups')).items).toContainEqual(expect.objectContaining({ id: point.backup, parentId }));
  return { before, point, after: await life.application.nextWrite() };
};

const restorablePoint = async (life: Life) => {
  const { at } = (life.restorePoint ??= await markRestorePoint(life)).point;
  if (at !== undefined) await untilRestorable(life, at);
  return life.restorePoint;
};

const untilRestorable = ({ operator }: Life, at: string): Promise<unknown> =>
  holdsSoon(async () => expect((await operator.get('/backups')).restorable.some(({ to }) => to > at)).toBe(true), PATIENCE_MS);

/** The member of a group whose turn it is to archive. */
const archiverOf = async (life: Life): Promise<ClusterNode> => {
  const archives = async ({ id }: ClusterNode) => (await localProviderOf(life.stack).get(id)).fileExists('binlog-archiver/pending');
  let found: ClusterNode[] = [];
  await holdsSoon(async () => {
    const { nodes } = await life.cluster();
    const flags = await Promise.all(nodes.map(archives));
    found = nodes.filter((_, at) => flags[at]);
    expect(found).toHaveLength(1);
  }, 2 * PATIENCE_MS);
  return found[0];
};

/** Later than all commits so far, and earlier than those that follow. MariaDB dates commits in whole seconds. */
export const timeBetweenWrites = async (): Promise<string> => {
  const at = new Date(Date.now() + 1_000);
  await delay(2_000);
  return at.toISOString();
};

const copyOf = (journey: Journey): object => ({ name: COPY, ...(hasOnePrimary(journey) && { nodes: 1 }) });

const examineCopy = async (life: Life, operation: Json, lastWrite: number, ...changes: NamedChange[]): Promise<Inventory> => {
  const copy = await life.compareCopy(COPY, operation, ...IN_A_COPY, ...changes);
  expect(await life.application.missing(COPY, lastWrite)).toEqual([]);
  for (const { label } of life.logins.filter((login) => ['application', 'administrator'].includes(login.label)))
    if (copy[`login/${label}`] !== 'refused') life.findings.push(`${operation.kind}: the source's ${label} can log in to the copy`);
  const plan = JSON.stringify(operation.plan);
  if (copy['login/clerk'] === 'accepted' && !/keep their passwords[^"]*clerk[^"]*reset-password/.test(plan))
    life.findings.push(`${operation.kind}: the plan does not say that clerk keeps the source's password`);
  if ('publication/app/changes' in copy && !(await life.operator.get('/cdc', COPY)).enabled)
    life.findings.push(`${operation.kind}: capture is off, but its publication stays`);
  await life.operator.run('delete-cluster', { noBackup: true }, { cluster: COPY });
  return copy;
};

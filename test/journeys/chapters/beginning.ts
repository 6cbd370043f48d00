import { expect } from '@jest/globals';
import { WEEKDAYS } from '@holdfast/domain/grammar';
import { subjectOf } from '../../peers/subjects.js';
import { provenBackups } from '../../support/backups.js';
import { Application } from '../application.js';
import { capturesChanges, hasOnePrimary, hasShards, isOfPeers, isPostgresql, isSql, type Chapter } from '../chapter.js';
import { furnish, NODES_DIFFER } from '../inventory/index.js';
import type { Life } from '../life.js';
import { NAME } from '../operator.js';
import type { Journey } from '../table.js';

const HOUR_MS = 3_600_000;

export const BEGINNING: readonly Chapter[] = [{ name: 'deploy', operations: ['deploy-cluster'], needs: 'nothing', run: (life) => deploy(life) }];

export const deploy = async (life: Life): Promise<void> => {
  const { engine, versions, mode, replication, provider, extensions, packaged } = life.journey;
  const size = hasShards(life.journey) ? { shards: 3, replicasPerShard: 1 } : { nodes: mode === 'single' ? 1 : 3 };
  const added = { extensions: extensions && [...extensions.slice(0, 1), ...(packaged ?? [])], ...(packaged && { allowSuperuser: true }) };
  const software = { engine, version: versions[0], ...added, preview: true };
  await life.operator.run('deploy-cluster', { name: NAME, ...software, mode, replication, ...size, provider, ...life.site.placement, supportLevel: 3 });
  await life.settle();
  life.stage = 'empty';
};

/** Turns on everything that the cluster offers, starts its clients, and takes the first inventory. */
export const putInUse = async (life: Life): Promise<void> => {
  const { journey, operator, site, stack } = life;
  const { name, value } = await parameterOf(journey);
  await operator.run('configure-cluster', { set: { [name]: value }, ...(isOfPeers(journey) && { restart: true }) });
  await operator.run('restrict-access', { allow: site.clients, allowLockout: true });
  await operator.send('PUT', '/window', windowIn(72));
  if (hasOnePrimary(journey)) await operator.send('PUT', '/settings', { failoversPerHour: 10 });
  if (isPostgresql(journey)) {
    await operator.run('enable-pool', poolOf(journey));
    life.writers.push(new Application(stack, journey, 'pooled', 'pooled'));
  }
  life.logins = await furnish(stack, NAME);
  await life.adoptLogin('application', '/credentials');
  await life.adoptLogin('administrator', '/credentials?login=administrator');
  if (isSql(journey)) {
    await operator.run('create-user', { user: 'clerk' });
    await operator.run('create-database', { database: 'ledger', owner: 'clerk' });
    await life.adoptLogin('clerk', '/users/password?user=clerk');
  }
  for (const writer of life.writers) await writer.createTable().then(() => writer.start());
  if (capturesChanges(journey)) await life.capture.enable();
  await operator.send('PUT', '/backup-repository', site.repository);
  await operator.send('PUT', '/backup-schedule', { kind: journey.repository, everyMs: 24 * HOUR_MS, at: windowIn(-1).time });
  await provenBackups(stack, NAME, 1);
  await life.expectWhole();
  life.inventory = await life.takeInventory();
  expect(life.logins.filter(({ label }) => life.inventory[`login/${label}`] !== 'accepted').map(({ label }) => label)).toEqual([]);
  // An inventory that lacks what was just made, or on which the nodes disagree, would hide later changes.
  expect(Object.keys(life.inventory)).toEqual(expect.arrayContaining([/^(?!login).*inv/, `^setting/.*${name}$`].map((key) => expect.stringMatching(key))));
  expect(Object.entries(life.inventory).filter(([, each]) => each.startsWith(NODES_DIFFER))).toEqual([]);
  life.stage = 'in-use';
};

export const parameterOf = async (journey: Journey): Promise<{ name: string; value: string }> => {
  if (isOfPeers(journey)) return (await subjectOf(journey.engine)).parameter;
  if (isPostgresql(journey)) return { name: 'default_statistics_target', value: '234' };
  return { name: isSql(journey) ? 'max_connections' : 'slowlog-max-len', value: '234' };
};

/** Debian's PgBouncer has no prepared statements in transaction mode. */
export const poolOf = ({ provider }: Journey): object => ({ mode: provider === 'local' ? 'transaction' : 'session' });

/** A window of two hours that opens so many hours from now. */
export const windowIn = (hours: number) => {
  const opens = new Date(Date.now() + hours * HOUR_MS);
  return { day: WEEKDAYS[opens.getUTCDay()], time: opens.toISOString().slice(11, 16), autoUpdate: 'off' };
};

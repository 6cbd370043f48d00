import { expect } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { capturesChanges, hasOnePrimary, isSql, type Chapter } from '../chapter.js';
import { differences } from '../differences.js';
import type { Life } from '../life.js';
import { NAME, PATIENCE_MS } from '../operator.js';
import { timeBetweenWrites } from './backups.js';
import { CAPTURE_ENDS } from './settings.js';

const WEST = 'shop-west';
const AT_WEST = { cluster: WEST };
const HOUR_MS = 3_600_000;

export const STANDBY: Chapter = {
  name: 'standby',
  operations: ['create-standby', 'switch-site', 'configure-standby', 'detach-standby'],
  isIn: hasOnePrimary,
  run: async (life) => {
    const { operator, application, journey } = life;
    // With one node, the standby would not be synchronous after a switch.
    await operator.run('create-standby', { name: WEST, nodes: journey.replication === 'sync' ? 2 : 1 });
    await operator.run('promote-node', {}, { node: (await life.replica()).name });
    await follows(life, WEST);
    const [captured] = CAPTURE_ENDS;
    life.findings.push(...differences(life.inventory, await life.takeInventory(WEST), [/^cluster\//, captured]).map((line) => `create-standby: ${line}`));

    await life.capture.stop();
    for (const writer of life.writers) writer.clusters = [NAME, WEST];
    await switchSites(life, NAME, WEST);
    await switchSites(life, WEST, NAME);
    for (const writer of life.writers) writer.clusters = [NAME];
    if (capturesChanges(journey)) await life.capture.enable();

    const mistake = isSql(journey) ? await stopBeforeMistake(life) : undefined;
    await operator.run('detach-standby', {}, AT_WEST);
    const later = await application.nextWrite();
    const rows = await application.rows(WEST);
    expect([mistake?.after, later].filter((id) => id !== undefined && rows.has(id))).toEqual([]);
    if (mistake !== undefined) expect(await application.missing(WEST, mistake.before)).toEqual([]);
    await operator.run('delete-cluster', { noBackup: true }, AT_WEST);
  },
};

/** The standby gets the next write, and both clusters settle. */
const follows = async (life: Life, standby: string): Promise<void> => {
  const id = await life.application.nextWrite();
  await holdsSoon(async () => expect(await life.application.missing(standby, id)).toEqual([]), PATIENCE_MS);
  await holdsSoon(async () => expect((await life.cluster(standby)).standby).not.toHaveProperty('former'), PATIENCE_MS);
  for (const name of [NAME, WEST]) await life.settle(name);
};

const switchSites = async (life: Life, from: string, to: string): Promise<void> => {
  await life.operator.run('switch-site', {}, { cluster: to });
  for (const writer of life.writers) expect(await writer.missing(to, await writer.nextWrite())).toEqual([]);
  await follows(life, from);
};

/** Returns the last write that the standby must have, and one that it must lack. */
const stopBeforeMistake = async ({ operator, application }: Life): Promise<{ before: number; after: number }> => {
  await operator.run('configure-standby', { delayMs: HOUR_MS }, AT_WEST);
  const [before, stopAt, after] = [await application.nextWrite(), await timeBetweenWrites(), await application.nextWrite()];
  expect(await application.rows(WEST)).not.toContain(before);
  await operator.run('configure-standby', { stopAt }, AT_WEST);
  await holdsSoon(async () => expect(await application.rows(WEST)).toContain(before), PATIENCE_MS);
  return { before, after };
};

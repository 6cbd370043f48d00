import { expect } from '@jest/globals';
import { hasOnePrimary, capturesChanges, type Chapter } from '../chapter.js';
import type { NamedChange } from '../differences.js';
import type { Life } from '../life.js';
import { NAME } from '../operator.js';
import type { Journey } from '../table.js';
import { backUp } from './backups.js';
import { CAPTURE_ENDS } from './settings.js';

const hasNewerVersion = ({ versions }: Journey): boolean => versions.length > 1;

/** A group of MySQL has no other method. */
const isOfflineOnly = (journey: Journey): boolean => journey.engine === 'mysql' && !hasOnePrimary(journey);

export const UPGRADES: readonly Chapter[] = [
  {
    name: 'rehearse',
    operations: ['rehearse-upgrade'],
    isIn: hasNewerVersion,
    run: async (life) => {
      const version = await nextVersion(life);
      await life.operator.run('rehearse-upgrade', { version, backup: await backUp(life), ...(isOfflineOnly(life.journey) && { offline: true }) });
      expect(await life.operator.get('/upgrade/rehearsal')).toMatchObject({ state: 'succeeded', to: version });
    },
  },
  {
    name: 'upgrade',
    operations: ['upgrade-cluster', 'roll-back-upgrade', 'finish-upgrade'],
    isIn: (journey) => hasNewerVersion(journey) && hasOnePrimary(journey),
    run: (life) =>
      withoutCapture(life, async () => {
        const { operator, journey } = life;
        const [old, version] = [(await life.cluster()).version, await nextVersion(life)];
        const upgraded = await life.compareCopy(NAME, await operator.run('upgrade-cluster', { version }), newVersion(version));
        expect((await life.cluster()).version).toBe(version);
        await life.expectWhole();
        const [standby] = (await operator.get('')).aside.nodes;
        expect((await operator.get(`/nodes/${standby}/logs`)).items).not.toEqual([]);
        await life.compareCopy(NAME, await operator.run('roll-back-upgrade'));
        expect((await life.cluster()).version).toBe(old);
        await life.expectWhole();
        // The newest version is left for the upgrade in place.
        if (version !== journey.versions.at(-1)) {
          await operator.run('upgrade-cluster', { version });
          life.inventory = upgraded;
        }
        await life.compare(await operator.run('finish-upgrade'));
      }),
  },
  {
    name: 'upgrade-in-place',
    operations: ['upgrade-cluster'],
    isIn: hasNewerVersion,
    run: (life) =>
      withoutCapture(life, async () => {
        const version = await nextVersion(life);
        await backUp(life);
        const offline = hasOnePrimary(life.journey) || isOfflineOnly(life.journey);
        const upgraded = await life.operator.run('upgrade-cluster', { version, ...(offline && { offline }) });
        const rules: NamedChange[] = life.journey.engine === 'redis' ? [[/^right\/(app|admin|default)$/, /ACL rules of app and admin/]] : [];
        await life.compare(upgraded, newVersion(version), ...rules);
        expect((await life.cluster()).version).toBe(version);
      }),
  },
];

const newVersion = (version: string): NamedChange => [/^cluster\/version$/, new RegExp(version)];

const nextVersion = async (life: Life): Promise<string> => {
  const { versions } = life.journey;
  return versions[versions.indexOf((await life.cluster()).version) + 1];
};

/** Upgrades are refused while capture is on. */
const withoutCapture = async (life: Life, work: () => Promise<void>): Promise<void> => {
  if (!capturesChanges(life.journey)) return work();
  await life.capture.stop();
  await life.compare(await life.operator.run('disable-cdc'), CAPTURE_ENDS);
  await work();
  await life.compare(await life.capture.enable(), CAPTURE_ENDS);
};

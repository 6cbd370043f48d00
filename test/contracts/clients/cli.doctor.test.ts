import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { stackPlaces } from '../../../services/cli/src/stack/stack-places.js';
import { checkInstallation, forCompose } from '../../../services/cli/src/system/doctor.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';

/** Needs root, for a disk of its own. */
describe('the doctor', () => {
  let folder: string;
  let small: string;
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-doctor-'));
    small = join(folder, 'machines');
    mkdirSync(small);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=8m', 'holdfast-test', small]);
  });
  afterAll(() => {
    execFileSync('umount', [small]);
    rmSync(folder, { recursive: true });
  });

  it('looks at the disk that holds the data of machines, and not only at that of its own files', async () => {
    const places = stackPlaces({ ...process.env, HOLDFAST_HOME: join(folder, 'home'), HOLDFAST_MACHINES: join(small, 'local'), DOCKER_HOST: `unix://${folder}/no-docker` }, REPOSITORY_ROOT);
    const disks = (await checkInstallation(places)).filter(({ what }) => what === 'disk');
    expect(disks).toHaveLength(2);
    expect(disks).toContainEqual(expect.objectContaining({ verdict: 'bad', found: `0.0 GiB free for ${small}/local`, advice: expect.stringContaining('HOLDFAST_MACHINES') }));
  }, 60_000);

  it('says that the computer of a worker has no time zones', async () => {
    const env = { ...process.env, HOLDFAST_HOME: join(folder, 'home'), DOCKER_HOST: `unix://${folder}/no-docker`, TZDIR: folder };
    const found = async (): Promise<unknown> => (await checkInstallation(stackPlaces(env, REPOSITORY_ROOT))).filter(({ what }) => what === 'time zones');
    expect(await found()).toMatchObject([{ verdict: 'note', advice: expect.stringContaining('tzdata') }]);
    writeFileSync(join(folder, 'tzdata.zi'), '# version 2025b\n');
    expect(await found()).toEqual([]);
  }, 60_000);

  it.each([
    [
      'After a change: ./holdfast down, then ./holdfast up. See docs/how-to/run-in-production.md#your-own-temporal',
      'After a change: docker compose up --detach. See docs/how-to/run-in-production.md#your-own-temporal',
    ],
    ['See: ./holdfast logs supervisor', 'See: docker compose logs admin'],
    ['./holdfast projections rebuild, then ./holdfast logs projector', 'docker compose exec admin holdfast projections rebuild, then docker compose logs projector'],
  ])('gives advice that works with Compose: %s', (advice, expected) => {
    expect(forCompose({ what: 'part', verdict: 'bad', found: 'a problem', advice }).advice).toBe(expected);
  });
});

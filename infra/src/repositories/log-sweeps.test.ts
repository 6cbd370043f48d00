import { jest } from '@jest/globals';
import type { NameRange } from '@holdfast/domain';
import { LogSweeps, SweepProgress } from './log-sweeps.js';
import { ObjectLocks, type Findings } from './object-lock.js';
import { VersionListing, type Version } from './version-listing.js';

jest.setTimeout(60_000);

const HOUR_MS = 3_600_000;
const named = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, at) => `${prefix}${10_000 + at}`);

/** A bucket in memory, with pages of two versions. */
class Scene {
  readonly versions: Version[] = [];
  readonly locked = new Set<string>();
  readonly config = { systemClockOffset: 0 };
  private readonly progress = new SweepProgress();

  write(names: readonly string[], isMarker = false): void {
    const LastModified = new Date(Date.now() + this.config.systemClockOffset);
    for (const Key of names) this.versions.push({ Key, VersionId: '1', IsLatest: true, LastModified, ETag: isMarker ? undefined : 'tag' });
    this.versions.sort((one, other) => (String(one.Key) < String(other.Key) ? -1 : 1));
  }

  async send({ input }: { input: { Key?: string; KeyMarker?: string; MaxKeys?: number; Retention?: object } }): Promise<object> {
    const { Key, KeyMarker = '', MaxKeys, Retention } = input;
    if (Key !== undefined && Retention !== undefined) this.locked.add(Key);
    if (Key !== undefined) return {};
    const rest = this.versions.filter((version) => String(version.Key) > KeyMarker);
    const Versions = rest.slice(0, MaxKeys);
    return { Versions, IsTruncated: rest.length > Versions.length, NextKeyMarker: Versions.at(-1)?.Key };
  }

  async problemsIn(rounds: number, settled: readonly NameRange[]): Promise<string[]> {
    const findings: Findings = { uncovered: 0, problems: [] };
    const [listing, locks] = [new VersionListing(this as never, 'bucket', '', 2), new ObjectLocks(this as never, 'bucket', new Map())];
    const sweeps = new LogSweeps(listing, locks, () => ({ fromWriteMs: 720 * HOUR_MS, fromNowMs: 0 }), findings);
    for (let round = 0; round < rounds; round += 1) await sweeps.advance(this.progress, { settled, expiredAmong: () => [], onRemoved: () => undefined });
    return findings.problems.map(String);
  }
}

it('reports delete markers that keep the tail from the log', async () => {
  const scene = new Scene();
  scene.write(named('junk/', 1500), true);
  expect(await scene.problemsIn(100, [])).toEqual([]);
  expect((await scene.problemsIn(25, []))[0]).toContain('The tail sweep of the log has not ended');
});

it('reports nothing while the tail catches up with the log of a long pause', async () => {
  const scene = new Scene();
  const run = { from: 'log/0', to: 'log/1' };
  scene.write(named('log/0', 10));
  await scene.problemsIn(10, [run]);
  scene.write(named('log/1', 600));
  scene.config.systemClockOffset = 100 * HOUR_MS;
  expect(await scene.problemsIn(160, [run, { from: 'log/1', to: 'log/2' }])).toEqual([]);
  expect(scene.locked.size).toBe(610);
});

it('locks a new object inside a run that the tail skips', async () => {
  const scene = new Scene();
  const settled = [{ from: 'log/', to: 'log/9' }];
  scene.write(named('log/', 20));
  await scene.problemsIn(10, settled);
  scene.write(['log/10005-real']);
  scene.config.systemClockOffset = HOUR_MS;
  await scene.problemsIn(10, settled);
  expect(scene.locked).toContain('log/10005-real');
});

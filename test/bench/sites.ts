import { holdsSoon } from '../support/holds-soon.js';
import { ROUND_TRIP_MS } from '../support/site-link.js';
import { clientOn, idsAt, lostSinceIn, SETTLE_MS, settled, startTwoSites, urlAt, whenFree, writeToEither, type TwoSites } from '../support/two-sites.js';
import { using, type Benchmark } from './benchmark.js';
import { median, timed, type Figure } from './figures.js';
import { compareThroughput } from './sites-throughput.js';

const NAME = 'sites';
const BOTH = ['east', 'west'] as const;
const [SWITCHES, FORCED_SWITCHES, THROUGHPUT_RUNS] = [20, 3, 5];
const [PLANNED_MS_MAX, FORCED_MS_MAX] = [5_000, 30_000];

type Say = (line: string) => void;

export const sites: Benchmark = {
  name: NAME,
  measures: `planned and forced switches between two sites ${ROUND_TRIP_MS} ms apart, and the source's throughput with a standby, against a plain replica.`,
  run: ({ runs, say }) =>
    using(
      () => startTwoSites(),
      (scene) => scene.stop(),
      async (scene) => {
        const shape = '--engine postgresql --version 15 --nodes 2 --sync --provider ssh --endpoint nodes --no-backups';
        await whenFree(scene.stack, `clusters deploy east ${shape} --label site=east --wait`);
        const throughput = await compareThroughput(scene, runs ?? THROUGHPUT_RUNS, say);
        await whenFree(scene.stack, 'standbys create east --name west --label site=west --wait');
        return [...(await switchPlanned(scene, runs ?? SWITCHES, say)), ...(await switchForced(scene, runs ?? FORCED_SWITCHES, say)), throughput];
      },
    ),
};

const switchTo = async ({ stack }: TwoSites, name: string): Promise<void> => {
  await whenFree(stack, `standbys switch ${name} --confirm ${name} --wait`);
  await settled(stack, ...BOTH);
};

/** There and back, so that every other switch leads away from Holdfast and the client. */
const switchPlanned = async (scene: TwoSites, runs: number, say: Say): Promise<Figure[]> => {
  const [gaps, lost] = [[] as number[], [] as number[]];
  await settled(scene.stack, ...BOTH);
  for (let run = 1; run <= runs; run += 1) {
    const writer = await writeToEither(scene.stack, BOTH, 'planned');
    await switchTo(scene, BOTH[run % 2])
      .then(() => writer.nextAcknowledged(SETTLE_MS))
      .finally(() => writer.stop());
    const { longestGapMs, missingIds } = await writer.stop();
    gaps.push(longestGapMs);
    lost.push(...missingIds);
    say(`planned switch to the ${BOTH[run % 2]}: write gap ${longestGapMs} ms, ${missingIds.length} lost`);
  }
  if (runs % 2 === 0) await switchTo(scene, 'west');
  return [...timesOf('planned switch: write gap', gaps, PLANNED_MS_MAX, 1_000), none('planned switch: acknowledged writes lost', lost.length, runs)];
};

/** Writes at the source's own site until it is fenced. Prints each row's id, and the time just after its commit. */
const writeUntilFenced = (table: string): string => `psql -qc 'create table ${table} (id int)'
seq 1000000 | sed 's/.*/insert into ${table} values (&); select &, extract(epoch from clock_timestamp()) * 1000, pg_sleep(0.02);/' |
  psql -qAt -v ON_ERROR_STOP=1 || [ $? -ge 2 ]`;

/** Begins with the source in the west, and loses that site. */
const switchForced = async (scene: TwoSites, runs: number, say: Say): Promise<Figure[]> => {
  const { stack, link, hosts } = scene;
  const [times, unstated] = [[] as number[], [] as string[][]];
  for (let run = 1; run <= runs; run += 1) {
    if (run > 1) await switchTo(scene, 'west');
    const [table, east] = [`lost_${run}`, await urlAt(stack, 'east')];
    const force = async (): Promise<number> => {
      await holdsSoon(async () => {
        if ((await idsAt(east, table)).length === 0) throw new Error('The standby has no row yet.');
      });
      const writer = await writeToEither(stack, BOTH, 'forced');
      try {
        await link.cut();
        await holdsSoon(async () => void lostSinceIn(await whenFree(stack, 'standbys switch east --force --plan-only')), SETTLE_MS);
        let operationId = '';
        const confirm = async (): Promise<void> => {
          operationId = await stack.api.accepted('POST', '/clusters/east/standby/switch', { force: true, confirm: 'east' });
        };
        times.push(await timed(() => holdsSoon(confirm, SETTLE_MS).then(() => writer.nextAcknowledged(SETTLE_MS))));
        await stack.succeeded(operationId);
        return lostSinceIn((await stack.api.get(`/operations/${operationId}`)).body['plan']['dataAtRisk']);
      } finally {
        await writer.stop().finally(() => link.mend());
      }
    };
    const [printed, statedMs] = await Promise.all([clientOn(scene, hosts.west[0], await urlAt(stack, 'west'), writeUntilFenced(table)), force()]);
    await settled(stack, ...BOTH);
    const kept = new Set(await idsAt(east, table));
    const lost = printed
      .split('\n')
      .map((line) => line.split('|'))
      .filter(([id]) => !kept.has(Number(id)));
    if (lost.length === 0) throw new Error('The lost site took no write after the cut, so the stated loss was not checked.');
    unstated.push(...lost.filter(([, atMs]) => Number(atMs) <= statedMs));
    say(
      `forced switch: ${times.at(-1)?.toFixed(0)} ms; ${lost.length} writes lost, the first ${(Number(lost[0][1]) - statedMs).toFixed(0)} ms after the stated time`,
    );
  }
  const what = 'forced switch: from the confirmation to the first write';
  return [...timesOf(what, times, FORCED_MS_MAX, 10_000), none('forced switch: lost writes from before the stated time', unstated.length, runs)];
};

const timesOf = (what: string, ours: readonly number[], mustMs: number, aimMs: number): Figure[] => {
  const figure = (rank: string, ms: number): Figure => ({
    ...{ bench: NAME, what: `${what}, ${rank}`, unit: 'ms', ours: ms, runs: ours.length, samples: { ours } },
    ...{ goal: `≤ ${mustMs} ms; aim ${aimMs} ms`, met: ms <= mustMs },
  });
  return [figure('median', median(ours)), figure('longest', Math.max(...ours))];
};

const none = (what: string, ours: number, runs: number): Figure => ({ bench: NAME, what, unit: 'rows', ours, goal: '0', met: ours === 0, runs });

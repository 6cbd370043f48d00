// Stories in which a comparison of rows meets a switch of sites, a restore, or the end of its copy.
import assert from 'node:assert/strict';
import { comparedRowsReference, primaryOf, RowsRefused } from '@holdfast/domain';
import { backupsOf } from './engines/backups/state.js';
import { dataOf } from './engines/catalogue.js';
import { STAGED } from './engines/rows.js';
import { ARCHIVED } from './engines/scenes/backups.js';
import { CLUSTERS } from './engines/scenes/building.js';
import { inPeriod, lostRows } from './engines/scenes/rows.js';
import { addStandby, cut, SOURCES, WEST } from './scenes/standbys.js';
import { SHOP, type Simulation } from './simulation.js';

const stagedIn = (simulation: Simulation, name = SHOP): number => dataOf(simulation.server(primaryOf(simulation.cluster(name))!)).keys(STAGED).length;

const archive = async (simulation: Simulation): Promise<void> => {
  for (const preparation of ARCHIVED) await preparation(simulation);
};

const compare = (simulation: Simulation): Promise<void> => archive(simulation).then(() => simulation.run('compare-rows', lostRows(simulation)));

/** Makes each such call of a driver take so much longer. */
const slowDown = (simulation: Simulation, call: string, ms: number): void =>
  void simulation.ports.interceptors.add(({ name }, proceed) => (name === call ? simulation.pass(ms).then(proceed) : proceed()));

const beginSlowRestore = async (simulation: Simulation): Promise<string> => {
  await compare(simulation);
  await addStandby(simulation);
  slowDown(simulation, 'rows.restore', 40_000);
  const id = await simulation.api.request('restore-rows', {}, SHOP);
  await simulation.until(() => backupsOf(simulation).rows?.state === 'restoring');
  return id;
};

export const GIVEN_ROWS = {
  'rows-restore-holds-switch': [
    SOURCES.sync,
    async (simulation: Simulation) => {
      const id = await beginSlowRestore(simulation);
      await assert.rejects(simulation.run('switch-site', {}, WEST), /source-busy/);
      await simulation.until(() => simulation.outcomeOf(id) === 'succeeded');
    },
  ],
  'rows-restore-ends-at-forced-switch': [
    SOURCES.sync,
    async (simulation: Simulation) => {
      const id = await beginSlowRestore(simulation);
      const mend = cut(simulation, SHOP, 'site');
      await simulation.pass(10_000);
      await simulation.run('switch-site', { force: true }, WEST);
      mend();
      await simulation.until(() => !simulation.open.has(id), 60_000);
      assert.match(simulation.explain(id), /cluster-is-standby/);
    },
  ],
  'rows-are-discarded-after-switch': [
    SOURCES.sync,
    async (simulation: Simulation) => {
      await compare(simulation);
      await addStandby(simulation);
      await simulation.run('switch-site', {}, WEST);
      await simulation.pass(60_000);
      await simulation.run('discard-rows');
      const hasSecret = simulation.secrets.values.has(comparedRowsReference(simulation.cluster().id));
      assert.deepEqual([backupsOf(simulation).rows, hasSecret, stagedIn(simulation, WEST)], [undefined, false, 1]);
      await simulation.run('discard-rows', {}, WEST);
      assert.equal(stagedIn(simulation, WEST), 0);
    },
  ],
  'rows-stay-out-of-restores': [
    CLUSTERS.replicas,
    async (simulation: Simulation) => {
      await compare(simulation);
      await simulation.run('clone-cluster', { name: 'copy' });
      assert.deepEqual([stagedIn(simulation), stagedIn(simulation, 'copy')], [1, 0]);
      await simulation.run('back-up-cluster');
      const backup = backupsOf(simulation).backups.at(-1)?.id;
      await simulation.pass(30_000);
      await simulation.run('discard-rows');
      await simulation.run('restore-in-place', { backup });
      assert.equal(stagedIn(simulation), 0);
    },
  ],
  'rows-outlast-reverted-restore': [
    CLUSTERS.replicas,
    async (simulation: Simulation) => {
      await compare(simulation);
      await simulation.run('restore-in-place', { at: lostRows(simulation)['at'] });
      await simulation.pass(30_000);
      await simulation.run('revert-restore');
      assert.equal(stagedIn(simulation), 1);
    },
  ],
  'rows-are-compared-before-the-mistake-again': [
    CLUSTERS.replicas,
    async (simulation: Simulation) => {
      await archive(simulation);
      const period = inPeriod(simulation);
      await simulation.run('compare-rows', period);
      await simulation.run('compare-rows', { tables: ['items'] });
      assert.deepEqual(backupsOf(simulation).rows?.past, { at: period['at'] });
    },
  ],
  'rows-are-counted-after-failed-undo': [
    CLUSTERS.replicas,
    async (simulation: Simulation) => {
      await compare(simulation);
      await simulation.run('restore-rows');
      const refuse = (): Promise<never> => Promise.reject(new RowsRefused('statement-rejected', 'The next table cannot be read.'));
      simulation.ports.interceptors.add(({ name }, proceed) => (name === 'rows.undo' ? proceed().then(refuse) : proceed()));
      await assert.rejects(simulation.run('undo-row-restore'), /statement-rejected/);
      const { state, tables } = backupsOf(simulation).rows!;
      assert.deepEqual([state, tables[0]?.counts.restored], ['restoring', 0]);
    },
  ],
  'rows-comparison-keeps-its-copy': [
    CLUSTERS.replicas,
    async (simulation: Simulation) => {
      await archive(simulation);
      simulation.client.idle.add(simulation.cluster().id);
      slowDown(simulation, 'rows.compare', 62 * 60_000);
      const id = await simulation.api.request('compare-rows', lostRows(simulation), SHOP);
      await simulation.pass(61 * 60_000);
      const ends = [...simulation.engines.backups.shown.values()].map(({ until }) => until);
      assert.ok(Math.min(...ends, Date.parse(backupsOf(simulation).inspection!.until)) > Date.now(), 'The copy has expired.');
      await simulation.until(() => simulation.outcomeOf(id) === 'succeeded');
    },
  ],
} as const;

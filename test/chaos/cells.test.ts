import { workingModes } from '@holdfast/domain';
import { testableEngines } from '../support/testable-engines.js';
import { chooseFailures, chooseKills, failureCells, failureName, killCells, killName } from './cells.js';
import { chooseFaults, SHARD_FAULTS } from './resharding.cells.js';

const kills = killCells().map(killName);
const failures = failureCells().map(failureName);
const sceneOf = (name: string): string => name.split('/').slice(0, 3).join('/');

it('kills the worker over SSH, and the other parts in one local scene', () => {
  const victims = kills.map((name) => `${sceneOf(name)} ${name.split('/').at(-1)}`);
  const others = ['temporal', 'event-store', 'api'].map((part) => `postgresql/primary-replica/local ${part}`);
  expect(new Set(victims)).toEqual(new Set(['postgresql/primary-replica/ssh worker', ...others]));
  expect(kills).toContain('postgresql/primary-replica/ssh/remove-node/destroy-machine/worker');
});

it('fails the steps of every engine in every mode that some version of it works in', () => {
  const scenes = new Set(failures.map(sceneOf));
  for (const engine of testableEngines()) {
    const modes = engine.versions.flatMap((version) => workingModes(engine, version)).filter((mode) => mode !== 'single');
    for (const mode of modes) expect(scenes).toContain(`${engine.id}/${mode}/local`);
  }
  expect(failures).toContain('mariadb/primary-replica/local/add-node/clone-data/half');
});

describe.each([
  ['kills', kills, (selection?: string) => chooseKills(selection).map(killName), 1],
  ['failures', failures, (selection?: string) => chooseFailures(selection).map(failureName), 2],
] as const)('%s', (_, names, choose, fixed) => {
  it('are a few that are always the same, all, or those that words choose; words that none has are refused', () => {
    expect(choose()).toHaveLength(fixed);
    expect(choose('all')).toEqual([...new Set(names)]);
    expect(new Set(choose('postgresql primary-replica local promote-node').map(sceneOf))).toEqual(new Set(['postgresql/primary-replica/local']));
    expect(choose('postgresql/ssh')).toEqual(names.filter((name) => name.includes('/ssh/')));
    expect(() => choose('valkey oracle')).toThrow('valkey, oracle');
  });
});

it('faults of shards are one that is always the same, all, or those that a part of their name chooses', () => {
  expect(chooseFaults()).toEqual(SHARD_FAULTS.slice(0, 1));
  expect(chooseFaults('all')).toEqual(SHARD_FAULTS);
  expect(chooseFaults('drain-shard').map((fault) => fault.move)).toEqual(['remove', 'remove']);
});

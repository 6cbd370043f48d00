import { workingModes } from '@holdfast/domain';
import { testableEngines } from '../support/testable-engines.js';
import { chooseFailures, chooseKills, failureCells, failureName, killCells, killName } from './cells.js';
import { chooseFaults, SHARD_FAULTS } from './resharding.cells.js';

const kills = killCells().map(killName);
const failures = failureCells().map(failureName);
const sceneOf = (name: string): string => name.split('/').slice(0, 3).join('/');

describe('the kill matrix', () => {
  it('has a cell for the worker at every step of the operations in the scenes, and each cell once', () => {
    expect(new Set(kills).size).toBe(kills.length);
    expect(kills).toContain('postgresql/primary-replica/local/promote-node/fence-primary/worker');
    expect(kills).toContain('postgresql/primary-replica/local/deploy-cluster/join-replicas/event-store');
    expect(kills).toContain('mariadb/multi-primary/local/add-node/publish/worker');
    expect(kills).toContain('valkey/sharded/docker/remove-shard/drain-shard/worker');
    expect(kills).toContain('redis/primary-replica/docker/delete-cluster/publish/worker');
    expect(kills).toContain('mariadb/multi-primary/ssh/remove-node/destroy-machine/worker');
  });

  it('has every engine in every mode that some version of it works in', () => {
    const scenes = new Set(kills.map(sceneOf));
    for (const engine of testableEngines()) {
      const modes = engine.versions.flatMap((version) => workingModes(engine, version)).filter((mode) => mode !== 'single');
      for (const mode of modes) expect(scenes).toContain(`${engine.id}/${mode}/local`);
    }
  });

  it('kills the other parts in one scene, since they know no engine', () => {
    expect(new Set(kills.filter((name) => !name.endsWith('/worker')).map(sceneOf))).toEqual(new Set(['postgresql/primary-replica/local']));
  });
});

it('each step fails at two moments, each once', () => {
  expect(new Set(failures).size).toBe(failures.length);
  expect(failures).toContain('mariadb/primary-replica/local/add-node/clone-data/half');
  expect(failures).toContain('mariadb/primary-replica/local/add-node/clone-data/done');
});

describe.each([
  ['kills', kills, (selection?: string) => chooseKills(selection).map(killName), 3],
  ['failures', failures, (selection?: string) => chooseFailures(selection).map(failureName), 2],
] as const)('%s', (_, names, choose, fixed) => {
  it('are a few that are always the same, all, or those that words choose; words that none has are refused', () => {
    expect(choose()).toHaveLength(fixed);
    expect(choose('all')).toEqual(names);
    expect(new Set(choose('valkey primary-replica local promote-node').map(sceneOf))).toEqual(new Set(['valkey/primary-replica/local']));
    expect(choose('mariadb/docker').every((name) => name.startsWith('mariadb/') && name.includes('/docker/'))).toBe(true);
    expect(() => choose('valkey oracle')).toThrow('No cell has all of valkey, oracle.');
  });
});

it('faults of shards are one that is always the same, all, or those that a part of their name chooses', () => {
  expect(chooseFaults()).toEqual(SHARD_FAULTS.slice(0, 1));
  expect(chooseFaults('all')).toEqual(SHARD_FAULTS);
  expect(chooseFaults('drain-shard').map((fault) => fault.move)).toEqual(['remove', 'remove']);
});

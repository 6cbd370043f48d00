import { specOf } from '@holdfast/engines/specs';
import type { CatalogueEngine, ClusterMode, Replication } from '../catalogue/engine-traits.js';
import { SHOWN_BY_CONTRACT, type Evidence } from '../catalogue/evidence.js';
import { choicesNeedingPreview, supportOf } from '../catalogue/support.js';
import { deploymentFaults } from '../rules-with-specs.test-support.js';
import { CLUSTER_ID, deployInput } from './cluster.test-support.js';
import type { DeployClusterInput } from './deployment.rules.js';
import { clusterRequested } from './operation.decide.js';
import { previewFaults, supportWarnings } from './preview.rules.js';

const modes = { single: 'works', 'primary-replica': 'works', 'multi-primary': 'works', sharded: 'works' } as const;
const tested: Evidence[] = [
  { version: '3', suite: 'a', shows: [...SHOWN_BY_CONTRACT.replicas, 'pointInTimeRecovery', 'pool'] },
  { version: '3', suite: 'b', shows: ['primary-replica'], provider: 'ssh' },
  { version: '2', suite: 'c', shows: ['single', 'primary-replica', 'async'], byHand: 'SERVER' },
];
const UNTESTED: CatalogueEngine = {
  ...{ id: 'x', title: 'X', description: '', category: 'relational', versions: ['3', '2', '1'] },
  capabilities: {
    ...{ modes, encryption: modes, replication: { async: 'works', sync: 'works' } },
    ...{ sharding: 'works', pointInTimeRecovery: 'works', onlineAdd: 'works', allowlist: 'works', pool: 'works' },
    ...{ extensions: 'works', changeCapture: 'works' },
  },
};
const ENGINE: CatalogueEngine = { ...UNTESTED, tested };

const codes = (changes: Partial<DeployClusterInput>, engine = ENGINE): string[] => previewFaults(engine, deployInput(changes)).map(({ code }) => code);
const warnings = (changes: Partial<DeployClusterInput>, engine = ENGINE): string[] => supportWarnings(engine, deployInput(changes));

describe('the standing of a capability', () => {
  it('is works only with evidence for that version', () => {
    expect(supportOf(ENGINE, '3')).toMatchObject({ modes: { single: 'works', sharded: 'preview' }, encryption: { single: 'works' }, pool: 'works' });
    expect(supportOf(ENGINE, '2')).toMatchObject({ replication: { async: 'works', sync: 'preview' }, encryption: { single: 'preview' }, pool: 'preview' });
    expect(supportOf(UNTESTED, '3').modes.single).toBe('preview');
  });

  it('is not raised by evidence for what is not built', () => {
    const engine: CatalogueEngine = { ...ENGINE, exceptions: { '3': { pool: 'not-built', syncPromise: 'Waits.' } } };
    expect(supportOf(engine, '3')).toMatchObject({ pool: 'not-built', syncPromise: 'Waits.' });
  });
});

describe('the flag', () => {
  it('is needed for an untested mode or untested synchronous replication, and for nothing else', () => {
    expect(codes({ version: '3', mode: 'sharded' })).toEqual(['preview-required']);
    expect(codes({ version: '2', replication: 'sync' })).toEqual(['preview-required']);
    expect([codes({ version: '2' }), codes({ version: '3', replication: 'sync' }), codes({ version: '1', preview: true })]).toEqual([[], [], []]);
  });

  it('is not needed for the modes that a release deployed, which are still warned of', () => {
    const engine: CatalogueEngine = { ...ENGINE, releasedUntested: { '1': ['single', 'primary-replica'] } };
    expect(choicesNeedingPreview(engine, '1')).toEqual(['multi-primary', 'sharded']);
    expect(warnings({ version: '1' }, engine)).toEqual([expect.stringContaining('of X 1: mode primary-replica, ')]);
  });

  it('is not recorded with the cluster', () => {
    expect(clusterRequested(deployInput({ preview: true }), { clusterId: CLUSTER_ID, generation: 1 }).data).not.toHaveProperty('preview');
  });

  const REPLICAS = ['single', 'primary-replica'] as const;
  // What was deployed before the flag existed. Never shorten this list.
  it.each<[string, string[], ClusterMode[]]>([
    ['postgresql', ['18', '17', '16', '15', '14'], [...REPLICAS]],
    ['timescaledb', ['17'], [...REPLICAS]],
    ['mysql', ['9.7'], [...REPLICAS, 'multi-primary']],
    ['mysql', ['8.4', '8.0'], [...REPLICAS]],
    ['mariadb', ['10.11'], [...REPLICAS, 'multi-primary']],
    ['redis', ['8', '7'], [...REPLICAS, 'sharded']],
    ['valkey', ['9', '8'], [...REPLICAS, 'sharded']],
  ])('is never needed for %s %j', (id, versions, released) => {
    for (const version of versions) {
      expect(specOf(id).versions).toContain(version);
      for (const mode of released) expect([version, mode, codes({ version, mode, replication: 'sync' }, specOf(id))]).toEqual([version, mode, []]);
    }
  });
});

describe('the plan', () => {
  it('lists what is untested in this shape of cluster, and nothing of other shapes', () => {
    const start = 'Preview, not tested on a real server of X';
    expect(warnings({ version: '3' })).toEqual([]);
    expect(warnings({ version: '3', extensions: ['vector'] })).toEqual([`${start} 3: extensions.`]);
    expect(warnings({ version: '3', mode: 'sharded' })).toEqual([`${start} 3: mode sharded, TLS with shards, adding and removing shards.`]);
    expect(warnings({ version: '1', mode: 'multi-primary' })).toEqual([
      `${start} 1: mode multi-primary, TLS in a group, point-in-time recovery, adding a node under load.`,
    ]);
    expect(warnings({ version: '2' })).toEqual([`${start} 2: TLS with replicas, point-in-time recovery, adding a node under load, the connection pool.`]);
  });

  it('says where the engine was not tested', () => {
    expect(warnings({ version: '3', provider: 'docker' })).toEqual([
      expect.stringMatching(/^X 3 .*primary-replica.*not tested.*docker, only on local and ssh/),
    ]);
    expect(warnings({ version: '3', mode: 'single', provider: 'ssh' })).toEqual([expect.stringContaining('Ubuntu')]);
  });

  it('says what to use instead of an engine or a version that is no longer maintained', () => {
    const unmaintained = { reason: 'It ended.', instead: 'Y' };
    expect(warnings({ version: '3' }, { ...ENGINE, unmaintained })).toEqual([expect.stringMatching(/^X is no longer.*It ended.*Use Y/)]);
    const engine = { ...ENGINE, unmaintained: { ...unmaintained, versions: ['1'] } };
    expect([warnings({ version: '3' }, engine), warnings({ version: '1' }, engine)[0]]).toEqual([
      [],
      expect.stringMatching(/^X 1 is no longer.*It ended.*Use Y/),
    ]);
  });
});

it.each(['ring', 'constructor'])('a stored deployment with the unknown mode or replication %s is refused', (unknown) => {
  const faultsOf = (changes: Partial<DeployClusterInput>): string[] =>
    deploymentFaults(deployInput(changes), { engineVersions: ['18'] }).map(({ code }) => code);
  expect(faultsOf({ mode: unknown as ClusterMode })).toEqual(['unknown-mode']);
  expect(faultsOf({ replication: unknown as Replication })).toEqual(['replication-not-in-engine']);
});

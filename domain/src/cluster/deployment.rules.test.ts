import * as fc from 'fast-check';
import type { MachineSupply } from '../ports/provider.js';
import { deployInput } from './cluster.test-support.js';
import { CLUSTER_NAME_PATTERN, NODES_MAX, planFaults, supplyRefusal, type DeployClusterInput } from './deployment.rules.js';
import { deploymentFaults } from '../rules-with-specs.test-support.js';

const OFFER = { engineVersions: ['18', '15'] };
const faultsOf = (changes: Partial<DeployClusterInput>, offer = OFFER): [string, string][] =>
  deploymentFaults(deployInput(changes), offer).map((fault) => [fault.field, fault.code]);

describe('a deployment', () => {
  it.each<Partial<DeployClusterInput>>([
    {},
    { nodes: NODES_MAX },
    { nodes: 2, replication: 'sync' },
    { nodes: 1, mode: 'single' },
    { version: '15' },
    { name: 'abc' },
    { name: 'a'.repeat(63) },
    { name: 'a-1' },
  ])('is well formed with %j', (changes) => {
    expect(faultsOf(changes)).toEqual([]);
  });

  it.each<[string, Partial<DeployClusterInput>, [string, string]]>([
    ['a name with spaces', { name: 'my orders' }, ['name', 'invalid-name']],
    ['a name with capitals', { name: 'Orders' }, ['name', 'invalid-name']],
    ['a name of 300 characters', { name: 'a'.repeat(300) }, ['name', 'invalid-name']],
    ['a name of 64 characters', { name: 'a'.repeat(64) }, ['name', 'invalid-name']],
    ['a name of 2 characters', { name: 'ab' }, ['name', 'invalid-name']],
    ['a name that begins with a digit', { name: '1abc' }, ['name', 'invalid-name']],
    ['a name that ends with a hyphen', { name: 'abc-' }, ['name', 'invalid-name']],
    ['a name with a line end', { name: 'orders\n' }, ['name', 'invalid-name']],
    ['an empty name', { name: '' }, ['name', 'invalid-name']],
    ['an unknown engine', { engine: 'oracle' }, ['engine', 'unknown-engine']],
    ['an engine that is not built', { engine: 'scylladb', version: '6' }, ['engine', 'engine-not-deployable']],
    ['an unknown version', { version: '9.6' }, ['version', 'unknown-version']],
    ['a version that these machines cannot get', { version: '16' }, ['version', 'version-not-available']],
    ['a mode the engine lacks', { mode: 'multi-primary' }, ['mode', 'unknown-mode']],
    ['0 nodes', { nodes: 0 }, ['nodes', 'invalid-node-count']],
    ['100 nodes', { nodes: 100 }, ['nodes', 'invalid-node-count']],
    ['2.5 nodes', { nodes: 2.5 }, ['nodes', 'invalid-node-count']],
    ['NaN nodes', { nodes: Number.NaN }, ['nodes', 'invalid-node-count']],
    ['3 nodes in mode single', { nodes: 3, mode: 'single' }, ['nodes', 'invalid-node-count']],
    ['1 node in mode primary-replica', { nodes: 1 }, ['nodes', 'invalid-node-count']],
    ['one synchronous node', { nodes: 1, mode: 'single', replication: 'sync' }, ['replication', 'sync-needs-replica']],
    ['an unknown plan', { plan: 'HUGE' }, ['plan', 'unknown-plan']],
    ['an unknown provider', { provider: 'moon' }, ['provider', 'unknown-provider']],
    ['an unknown region', { region: 'mars' }, ['region', 'unknown-region']],
  ])('is refused with %s', (_, changes, expected) => {
    expect(faultsOf(changes)).toEqual([expected]);
  });

  it('is refused on a provider that the installation does not allow', () => {
    expect(deploymentFaults(deployInput({}), { ...OFFER, notAllowed: 'Use ssh.' })).toEqual([
      { field: 'provider', code: 'provider-not-allowed', detail: expect.stringMatching(/local.*Use ssh/) },
    ]);
  });

  it('is told all its faults at once', () => {
    expect(faultsOf({ name: '', engine: 'oracle', nodes: 0, plan: 'HUGE', provider: 'moon' }).map(([field]) => field)).toEqual([
      'name',
      'engine',
      'nodes',
      'plan',
      'provider',
    ]);
  });
  it('is told which versions can be had', () => {
    const detailOf = (engineVersions: string[]): string | undefined => deploymentFaults(deployInput({ version: '16' }), { engineVersions })[0]?.detail;
    expect(detailOf(['15', '18'])).toContain('Available: 18, 15.');
    expect(detailOf([])).toContain('Available: none.');
  });
  it('is told which engines can be had', () => {
    expect(deploymentFaults(deployInput({ engine: 'scylladb' }), OFFER)[0]?.detail).toMatch(/^ScyllaDB cannot be deployed: .* Deployable: postgresql, /);
    expect(deploymentFaults(deployInput({ engine: 'keydb', version: '6' }), OFFER)[0]?.detail).toMatch(/^KeyDB 6 is not .* none\. .* HOLDFAST_KEYDB to its folder\.$/);
  });
  it('never passes a name that is no DNS label', async () => {
    await fc.assert(
      fc.property(fc.string({ maxLength: 70 }), (name) => {
        if (CLUSTER_NAME_PATTERN.test(name)) expect(name).toMatch(/^[a-z][a-z0-9-]*[a-z0-9]$/);
        else expect(faultsOf({ name })).toEqual([['name', 'invalid-name']]);
      }),
    );
  });
});

describe('the size of a node', () => {
  it('is one of the catalogue', () => {
    expect(planFaults('plan', 'MEDIUM-2C-4G', 'local')).toEqual([]);
    expect(planFaults('size', 'HUGE', 'local')).toMatchObject([{ field: 'size', code: 'unknown-plan' }]);
  });
});

const supply = (free: number, rest: Partial<MachineSupply> = {}): MachineSupply => ({ free, inUse: 0, unusable: [], remedy: 'Add a host.', ...rest });

describe('an operation that needs more machines than there are', () => {
  it('is refused with how many are missing and why each of the others cannot be used', () => {
    const unusable = [
      { id: '10.0.0.7-22', reason: 'Its clock is 3600.0 s ahead.' },
      { id: '10.0.0.8-22', reason: 'It was not checked yet.' },
    ];
    expect(supplyRefusal({ nodes: 3, endpoint: true }, supply(1, { inUse: 2, unusable }))).toEqual({
      kind: 'conflict',
      code: 'not-enough-machines',
      detail: expect.stringMatching(/^4 machines.*endpoint.* 1 is free.* 3 more.* 2 .*in use.*0\.7-22.*clock.*0\.8-22.*not checked.*Add a host/),
      extra: { needed: 4, free: 1, missing: 3, unusable },
    });
  });
  it('says it of one as of many', () => {
    expect(supplyRefusal({ nodes: 1, endpoint: false }, supply(0, { inUse: 1 }))?.detail).toMatch(
      /^1 machine .*each node, and 0 .* 1 more.* 1 is already in use.*Add a host/,
    );
  });
  it('is not refused where there are just enough', () => {
    expect(supplyRefusal({ nodes: 3, endpoint: true }, supply(4))).toBeUndefined();
    expect(supplyRefusal({ nodes: 3, endpoint: true }, supply(3))).toMatchObject({ extra: { missing: 1 } });
  });
});

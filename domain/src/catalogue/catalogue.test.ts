import { capabilitiesOf, defaultVersionOf, portsOfCluster, portsOfNode, workingModes, workingReplication } from './engines.js';
import { ENGINES, findEngine, findTraits, specOf, traitsOf } from '@holdfast/engines/specs';
import { DEFAULT_PLAN, findPlan, findProvider, HOURS_PER_MONTH, PLANS, PROVIDERS } from './providers.js';

describe('the catalogue', () => {
  it('finds what it has and nothing else', () => {
    expect(findEngine('postgresql')?.title).toBe('PostgreSQL');
    expect(findEngine('oracle')).toBeUndefined();
    expect(findPlan(DEFAULT_PLAN)?.cpuCount).toBe(1);
    expect(findPlan('HUGE')).toBeUndefined();
    expect(findProvider('local')?.regions).toEqual(['local']);
    expect(findProvider('moon')).toBeUndefined();
  });
  it.each([
    ['engines', ENGINES],
    ['plans', PLANS],
    ['providers', PROVIDERS],
  ])('names each of its %s once', (_, entries) => {
    expect(new Set(entries.map((entry) => entry.id)).size).toBe(entries.length);
  });
  it('defaults to the newest version, unless the engine names another of its own', () => {
    for (const engine of ENGINES) {
      const newestFirst = [...engine.versions].sort((one, other) => Number(other) - Number(one));
      expect(engine.versions).toEqual(newestFirst);
      expect(defaultVersionOf(engine)).toBe(engine.defaultVersion ?? newestFirst[0]);
      expect(engine.versions).toContain(defaultVersionOf(engine));
    }
  });
  it('says honestly what can be deployed', () => {
    const deployable = ENGINES.filter((engine) => engine.notDeployable === undefined);
    expect(deployable.map((engine) => engine.id)).toContain('postgresql');
    for (const engine of deployable) for (const version of engine.versions) expect(workingModes(engine, version)).not.toEqual([]);
    for (const engine of ENGINES) if (engine.notDeployable !== undefined) expect(engine.notDeployable).toMatch(/\.$/);
    expect(findEngine('scylladb')?.notDeployable).toContain('not built yet');
  });
  it('names a deployable engine of the same category for each that cannot be deployed', () => {
    for (const { notDeployable = '', category } of ENGINES.filter((engine) => engine.notDeployable !== undefined))
      expect(specOf(/Use \w+ \((\w+)\)/.exec(notDeployable)?.[1] ?? '').category).toBe(category);
  });
  it('claims nothing to work for an engine that cannot be deployed', () => {
    for (const engine of ENGINES.filter(({ notDeployable }) => notDeployable !== undefined)) {
      for (const version of engine.versions) {
        expect(JSON.stringify(capabilitiesOf(engine, version))).not.toContain('"works"');
        expect([workingModes(engine, version), workingReplication(engine, version)]).toEqual([[], []]);
      }
    }
  });
  it('says what sync promises wherever there is one, and only of versions that exist', () => {
    for (const engine of ENGINES) {
      expect(engine.capabilities.syncPromise === undefined).toBe(engine.capabilities.replication.sync === 'not-in-engine');
      for (const version of Object.keys(engine.exceptions ?? {})) expect(engine.versions).toContain(version);
    }
  });
  it('knows what plans need of every engine that can be deployed', () => {
    for (const engine of ENGINES) if (engine.notDeployable === undefined) expect(traitsOf(engine.id).serverPort).toBeGreaterThan(1023);
    expect(findTraits('oracle')).toBeUndefined();
    expect(() => traitsOf('oracle')).toThrow('Unknown engine oracle.');
  });
  it('knows the ports that machines must have free', () => {
    expect(portsOfNode(specOf('valkey'), 'primary-replica')).toEqual([traitsOf('valkey').serverPort]);
    expect(portsOfNode(specOf('valkey'), 'sharded').length).toBeGreaterThan(1);
    expect(portsOfCluster(specOf('valkey'), 'sharded')).toEqual(portsOfNode(specOf('valkey'), 'sharded'));
    expect(portsOfNode(specOf('mariadb'), 'primary-replica')).toEqual([3306, 3316]);
    const { serverPort, endpointPorts } = traitsOf('postgresql');
    expect(portsOfCluster(specOf('postgresql'), 'single')).toEqual([serverPort, endpointPorts.readWrite, endpointPorts.readOnly]);
  });
  it('knows how an endpoint asks members that all take writes: by a statement whose text alone does not say yes', () => {
    for (const engine of ENGINES.filter(({ capabilities, traits }) => capabilities.modes['multi-primary'] === 'works' && traits?.peers === undefined)) {
      const check = traitsOf(engine.id).memberChecks?.['multi-primary'];
      const { question, yes, account } = check?.protocol === 'mysql' ? check : { question: '', yes: '', account: '' };
      expect(question).toMatch(/^SELECT .* AS answer FROM /);
      expect(question).toContain(`'${yes}'`);
      expect(account).toBe('holdfast_check');
    }
  });
  it('knows how an endpoint asks whether a replica follows, from the first node on', () => {
    for (const engine of ENGINES.filter(({ capabilities }) => capabilities.modes['primary-replica'] === 'works')) {
      const checks = traitsOf(engine.id).memberChecks;
      expect(checks?.['primary-replica']?.account).toBe('holdfast_check');
      expect(checks?.single).toBe(checks?.['primary-replica']);
    }
  });
  it('names a size after what it holds', () => {
    for (const plan of PLANS) expect(plan.id).toMatch(new RegExp(`-${plan.cpuCount}C-${plan.memoryBytes / 1024 ** 3}G$`));
  });
  it('says that the clouds are a preview', () => {
    expect(PROVIDERS.filter((provider) => provider.untested?.includes('preview')).map((provider) => provider.id)).toEqual(['hetzner', 'digitalocean', 'aws']);
  });
  it('knows parameters that nobody may set, and lets everybody go back to its values', () => {
    expect(traitsOf('postgresql').parameters.whyClosed('fsync', 'off')).toMatch(/^fsync is managed/);
    expect(traitsOf('postgresql').parameters.whyClosed('fsync', null)).toBeUndefined();
    expect(traitsOf('mysql').parameters.whyClosed('sync_binlog', '0')).toMatch(/^sync_binlog cannot be set: .* You can set character_set_server, /);
    expect(traitsOf('redis').parameters.whyClosed('hz', '20')).toBeUndefined();
  });
  it('reckons a month as the documents do', () => {
    expect(HOURS_PER_MONTH).toBe(730);
  });
});

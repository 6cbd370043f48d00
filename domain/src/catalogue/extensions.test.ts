import { CLUSTER_ID, acceptedOperation, existing, servingCluster } from '../cluster/cluster.test-support.js';
import { decideRecord } from '../cluster/record.decide.js';
import type { CatalogueEngine } from './engine-traits.js';
import { compareExtensions, extensionFaults, extensionNames, extensionsToRestore, whyExtensionIsNeeded } from './extensions.js';

const extensions = [
  { name: 'pg_cron', parameterPrefixes: ['cron'] },
  { name: 'vector', aliases: ['pgvector'], parameterPrefixes: ['hnsw'] },
];
const engine = { title: 'Elephant', traits: { extensions } } as unknown as CatalogueEngine;

describe('extensions', () => {
  it('are recorded under one name each', () => {
    expect(extensionNames(engine, [' PgVector', 'vector', 'pg-cron', 'other'])).toEqual(['other', 'pg_cron', 'vector']);
  });

  it('are refused if the engine does not have them', () => {
    expect(extensionFaults(engine, ['pgvector', 'other'])).toEqual([
      { field: 'extensions', code: 'unknown-extension', detail: expect.stringMatching(/"other".*Known: pg_cron, vector\./) },
    ]);
    expect(extensionFaults({ title: 'Dolphin' }, ['vector'])).toMatchObject([{ code: 'no-extensions' }]);
    expect([extensionFaults({ title: 'Dolphin' }), extensionFaults(undefined, ['vector'])]).toEqual([[], []]);
  });

  it('must be added before their parameters are set', () => {
    expect(whyExtensionIsNeeded(engine, ['pg_cron'], 'hnsw.ef_search')).toContain('clusters extensions add CLUSTER vector');
    expect([whyExtensionIsNeeded(engine, ['vector'], 'hnsw.ef_search'), whyExtensionIsNeeded(engine, [], 'cronies')]).toEqual([undefined, undefined]);
  });

  it('are recorded once', () => {
    const changed = { type: 'ExtensionsChanged', data: { clusterId: CLUSTER_ID, extensions: ['vector'] } } as const;
    const history = [...servingCluster(), acceptedOperation('op', 'add-extensions')];
    expect(decideRecord(existing(...history), 'op', changed)).toEqual({ accepted: true, events: [changed] });
    expect(existing(...history, changed).extensions).toEqual(['vector']);
    expect(decideRecord(existing(...history, changed), 'op', changed)).toEqual({ accepted: true, events: [] });
  });
});

describe('a restore', () => {
  it('gets the extensions of the source and of the backup', () => {
    expect(extensionsToRestore(['pg_cron'], [{ extensions: { vector: '0.8.1', pg_cron: '1.6' } }])).toEqual({ extensions: ['pg_cron', 'vector'] });
    expect(extensionsToRestore(undefined, [{}])).toEqual({});
  });

  it.each([
    ['0.8.6', '0.8.6', undefined],
    ['0.8.6', '0.10.0', undefined],
    ['0.8.6', '1.0', undefined],
    ['0.8.6', '0.8.1', 'notice'],
    ['1.4-1', '1.4', 'notice'],
    ['0.8.0', '0.7.4', 'refusal'],
    ['3.3.2', '2.5.9', 'refusal'],
    ['0.8.6', undefined, 'refusal'],
  ])('of a backup with %s on a node with %s gives: %s', (needed, has, outcome) => {
    const sentence = expect.stringMatching(`vector ${needed},.*node has ${has ?? 'none'}`);
    expect(compareExtensions({ vector: needed }, has === undefined ? {} : { vector: has })).toEqual(outcome === undefined ? {} : { [outcome]: sentence });
  });
});

import { CLUSTER_ID, acceptedOperation, existing, servingCluster } from '../cluster/cluster.test-support.js';
import { decideRecord } from '../cluster/record.decide.js';
import type { CatalogueEngine, EngineSpec } from './engine-traits.js';
import { AddOnRefused } from '../ports/extensions.js';
import { compareExtensions, consentFaults, consentWarnings, extensionFaults, extensionNames, EXTENSIONS_MAX, extensionsToRestore } from './extensions.js';
import { whyExtensionIsNeeded } from './extensions.js';
import { readParameter } from './parameters/change.js';

const extensions = [
  { name: 'pg_cron', parameterPrefixes: ['cron'] },
  { name: 'vector', aliases: ['pgvector'], parameterPrefixes: ['hnsw'] },
  { name: 'shell', parameterPrefixes: [], risk: 'runs programs' },
  { name: 'agent', parameterPrefixes: [], requires: ['shell'] },
];
const otherExtension = (name: string) => (name.startsWith('x') ? { name, parameterPrefixes: [name, 'cron'], risk: 'is unknown' } : undefined);
const parameters = { quotes: "'", ruleOf: () => 'No such parameter.' };
const engine = { title: 'Elephant', traits: { extensions, otherExtension, parameters } } as unknown as CatalogueEngine & EngineSpec;

describe('extensions', () => {
  it('are recorded under one name each', () => {
    expect(extensionNames(engine, [' PgVector', 'vector', 'pg-cron', 'other'])).toEqual(['other', 'pg_cron', 'vector']);
    expect(extensionNames(engine, ['X-ray', 'agent'])).toEqual(['agent', 'shell', 'x_ray']);
  });

  it('are refused if the engine does not have them', () => {
    expect(extensionFaults(engine, ['pgvector', 'other'])).toEqual([
      { field: 'extensions', code: 'unknown-extension', detail: expect.stringMatching(/"other".*extensions list/) },
    ]);
    expect(extensionFaults(engine, Array<string>(EXTENSIONS_MAX + 1).fill('vector'))).toMatchObject([{ code: 'too-many-extensions' }]);
    expect(new AddOnRefused('vector', '18', 'It would remove the server.').message).toContain('It would remove the server.');
    expect(extensionFaults({ title: 'Dolphin' }, ['vector'])).toMatchObject([{ code: 'no-extensions' }]);
    expect([extensionFaults({ title: 'Dolphin' }), extensionFaults(undefined, ['vector'])]).toEqual([[], []]);
  });

  it('must be added before their parameters are set', () => {
    expect(whyExtensionIsNeeded(engine, ['pg_cron'], 'hnsw.ef_search')).toContain('clusters extensions add CLUSTER vector');
    expect([whyExtensionIsNeeded(engine, ['vector'], 'hnsw.ef_search'), whyExtensionIsNeeded(engine, [], 'cronies')]).toEqual([undefined, undefined]);
  });

  it('need a consent if they, or what they require, are risky or unknown', () => {
    const wanted = { extensions: ['vector', 'agent', 'xray'] };
    expect(consentFaults(engine, wanted).map(({ code, detail }) => [code, detail.split('.')[0]])).toEqual([
      ['superuser-consent-required', 'shell runs programs'],
      ['unknown-extension', 'xray is unknown'],
    ]);
    expect([consentFaults(engine, { ...wanted, allowSuperuser: true }), consentFaults(engine, wanted, ['shell', 'xray'])]).toEqual([[], []]);
    expect(consentWarnings(engine, wanted, ['xray'])).toEqual([expect.stringMatching(/^shell runs programs\. You consent/)]);
    expect([consentFaults(engine, {}), consentWarnings(engine, {})]).toEqual([[], []]);
  });

  it('that the engine does not list have any parameter with their prefix, but none of another extension', () => {
    const read = (name: string, ...added: string[]) => readParameter(engine, { version: '18', extensions: added }, name, 'on');
    expect(read('xray.power', 'xray')).toEqual({ value: 'on' });
    expect([read('xray.power'), read('cron.host', 'xray', 'pg_cron')]).toEqual(Array(2).fill({ refusal: 'No such parameter.' }));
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

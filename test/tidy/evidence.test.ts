// The catalogue says `works` on the strength of these lists.
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { defaultVersionOf, evidenceFor, featuresOf, findProvider, providerOf, workingReplication } from '@holdfast/domain';
import { deployableEngines, ENGINES } from '@holdfast/engines/specs';
import { repository, repositoryFiles } from './repository-files.js';

interface Suite {
  readonly name: string;
  readonly part: string;
  readonly files: readonly string[];
}

const { fileSuites } = (await import(join(repository, 'scripts/lib/suites.mjs'))) as { fileSuites: (env: object) => Suite[] };
const { SHARED_SUITES } = (await import(join(repository, 'scripts/lib/support-matrix.mjs'))) as { SHARED_SUITES: Record<string, string> };
const suites = fileSuites({});
const files = repositoryFiles();
/** The parts whose suites start real servers. */
const REAL = ['contract', 'e2e', 'machines', 'chaos'];

const withoutVariant = (name: string): string => name.replace(/ .*/, '');
const variantOf = (name: string): string => name.slice(withoutVariant(name).length);
const textOf = (suite: Suite | undefined): string => files.flatMap(({ path, text }) => (suite?.files.includes(path) === true ? [text] : [])).join('\n');

describe.each(ENGINES.filter(({ tested = [] }) => tested.length > 0).map((engine) => [engine.id, engine] as const))('the evidence of %s', (_, engine) => {
  it.each((engine.tested ?? []).map((each) => [each.version, each.suite, each] as const))('%s: %s exists, and runs that version', (version, name, evidence) => {
    const { byHand, shows } = evidence;
    const suite = (byHand === undefined ? suites : fileSuites({ [byHand]: 'a server' })).find((each) => each.name === name);
    expect(REAL).toContain(suite?.part);
    expect(engine.versions).toContain(version);
    expect(findProvider(providerOf(evidence))).toBeDefined();
    expect(providerOf(evidence) !== 'local').toBe(suite?.part === 'machines');

    const named: string[] = variantOf(name).match(/\d+(?:\.\d+)?/g) ?? [];
    // A suite that names no version runs the default.
    const isImplied = textOf(suite).includes(`'${version}'`) || version === defaultVersionOf(engine);
    expect(named.length > 0 ? named.includes(version) : isImplied).toBe(true);

    const standings = Object.fromEntries(featuresOf(engine, version));
    expect(shows.filter((feature) => standings[feature] !== 'works')).toEqual([]);
  });
});

it('a server that is tested by hand is named by a variable that the project reads', () => {
  const variables = ENGINES.flatMap(({ tested = [] }) => tested.flatMap(({ byHand }) => byHand ?? []));
  const source = files.filter(({ path }) => path.endsWith('.ts') && !path.includes('/spec'));
  expect(variables.filter((variable) => !source.some(({ text }) => text.includes(variable)))).toEqual([]);
});

it('nothing works without a suite', () => {
  const known = new Set(suites.map(({ name }) => withoutVariant(name)));
  for (const engine of deployableEngines()) {
    for (const version of engine.versions) {
      const working = featuresOf(engine, version).flatMap(([feature, support]) => (support === 'works' ? [feature] : []));
      const unproven = working
        .filter((feature) => engine.traits?.peers !== undefined || !known.has(SHARED_SUITES[feature] ?? ''))
        .filter((feature) => !evidenceFor(engine, version, feature).some(({ suite }) => known.has(withoutVariant(suite))));
      expect([engine.id, version, unproven]).toEqual([engine.id, version, []]);
    }
  }
});

it('peers offer no choice of replication', () => {
  const offering = ENGINES.filter((engine) => engine.traits?.peers !== undefined && workingReplication(engine, defaultVersionOf(engine)).length > 0);
  expect(offering.map(({ id }) => id)).toEqual([]);
});

it('exemptions from --preview and ends of life name versions that exist', () => {
  for (const { versions, releasedUntested = {}, unmaintained } of ENGINES) {
    expect(versions).toEqual(expect.arrayContaining([...Object.keys(releasedUntested), ...(unmaintained?.versions ?? [])]));
  }
});

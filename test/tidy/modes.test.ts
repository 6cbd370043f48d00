// The core asks for the traits of a topology or a provider and never compares names, so that a new one needs no review of every caller.
import { describe, expect, it } from '@jest/globals';
import ts from 'typescript';
import { PROVIDERS, type ClusterMode, type Topology } from '@holdfast/domain';
import { repositoryFiles, type TextFile } from './repository-files.js';

/** A record, so that the compiler asks for each new mode and topology. */
const NAMES: Readonly<Record<ClusterMode | Topology, 'mode' | 'topology'>> = {
  single: 'mode',
  'primary-replica': 'mode',
  'multi-primary': 'mode',
  sharded: 'mode',
  group: 'topology',
  slots: 'topology',
  peers: 'topology',
};

/** The files that may compare modes, each with its reason. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  'domain/src/cluster/topology.ts': 'It is the table.',
};

/** `engines/` is left out: an engine knows its own modes. */
const CORE = /^(?:domain|workflows|activities|infra|services)\/.*\.tsx?$/;
const TEST = /\.(?:test|test-support)\.tsx?$/;

const { EqualsEqualsEqualsToken, ExclamationEqualsEqualsToken, EqualsEqualsToken, ExclamationEqualsToken } = ts.SyntaxKind;
const EQUALITY: readonly ts.SyntaxKind[] = [EqualsEqualsEqualsToken, ExclamationEqualsEqualsToken, EqualsEqualsToken, ExclamationEqualsToken];
const SEARCHES: readonly string[] = ['includes', 'indexOf'];

/**
 * The names of topologies are common words, so they count only beside a value that is called a topology.
 * A test of a driver's `topology` is allowed: it narrows `ModeDriver`, and the compiler checks what follows.
 */
const isName = (node: ts.Node, comparedWith: ts.Node): boolean => {
  if (!ts.isStringLiteralLike(node) || !Object.hasOwn(NAMES, node.text)) return false;
  if (ts.isPropertyAccessExpression(comparedWith) && comparedWith.name.text === 'topology') return false;
  return NAMES[node.text as keyof typeof NAMES] === 'mode' || /topology/i.test(comparedWith.getText());
};

const PROVIDER_IDS = PROVIDERS.map(({ id }) => id);

/** `local` is also a kind of repository, and `ssh` a scheme of URLs. */
const isProviderName: typeof isName = (node, comparedWith) =>
  ts.isStringLiteralLike(node) && PROVIDER_IDS.includes(node.text) && !/\b(?:kind|scheme)\b/.test(comparedWith.getText());

/** Whether an engine has the trait `peers` at all is its topology's name in disguise. */
const isAbsenceOfPeers: typeof isName = (node, comparedWith) => node.getText() === 'undefined' && /traits.*\.peers$/i.test(comparedWith.getText());

const unwrapped = (node: ts.Expression): ts.Expression => (ts.isParenthesizedExpression(node) || ts.isAsExpression(node) ? unwrapped(node.expression) : node);

const isComparison = (node: ts.Node, matches: typeof isName): boolean => {
  if (ts.isBinaryExpression(node)) return EQUALITY.includes(node.operatorToken.kind) && (matches(node.left, node.right) || matches(node.right, node.left));
  if (ts.isCaseClause(node)) return matches(node.expression, node.parent.parent.expression);
  if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression) || !SEARCHES.includes(node.expression.name.text)) return false;
  const list = unwrapped(node.expression.expression);
  return ts.isArrayLiteralExpression(list) && list.elements.some((element) => matches(element, node));
};

/** Returns `path:line` of each comparison with a value that `matches`. */
const comparisonsIn = ({ path, text }: TextFile, matches = isName): string[] => {
  const source = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
  const found: string[] = [];
  const visit = (node: ts.Node): void => {
    if (isComparison(node, matches)) found.push(`${path}:${source.getLineAndCharacterOfPosition(node.getStart()).line + 1}`);
    ts.forEachChild(node, visit);
  };
  visit(source);
  return found;
};

describe('the search for comparisons', () => {
  it.each([
    "cluster.mode === 'sharded'",
    "'single' !== mode",
    "switch (mode) { case 'multi-primary': break; }",
    "(['single', 'primary-replica'] as string[]).includes(mode)",
    "topologyOf(cluster).name === 'group'",
    "switch (topology.name) { case 'slots': break; }",
  ])('finds %s', (text) => {
    expect(comparisonsIn({ path: 'a.ts', text: `\n${text}` })).toEqual(['a.ts:2']);
  });

  it.each([
    "const input = { mode: 'sharded' }",
    "z.enum(['single', 'sharded'])",
    "owner.kind === 'group'",
    "driver.topology === 'primary-replica'",
    "// mode === 'single'",
  ])('allows %s', (text) => {
    expect(comparisonsIn({ path: 'a.ts', text })).toEqual([]);
  });
});

const core = repositoryFiles().filter(({ path }) => CORE.test(path) && !TEST.test(path));

describe('a mode', () => {
  const mentionsName = new RegExp(`['"\`](?:${Object.keys(NAMES).join('|')})['"\`]`);
  const comparing = core.filter(({ text }) => mentionsName.test(text)).map((file) => ({ path: file.path, found: comparisonsIn(file) }));

  it('is compared only in the table of topologies: elsewhere, read a trait or use byTopology', () => {
    expect(comparing.filter(({ path }) => !Object.hasOwn(EXCEPTIONS, path)).flatMap(({ found }) => found)).toEqual([]);
  });

  it('is compared in every file that is listed as an exception', () => {
    expect(Object.keys(EXCEPTIONS).filter((exception) => !comparing.some(({ path, found }) => path === exception && found.length > 0))).toEqual([]);
  });
});

describe.each([
  {
    subject: 'the name of a provider',
    matches: isProviderName,
    mention: new RegExp(`['"\`](?:${PROVIDER_IDS.join('|')})['"\`]`),
    found: ["cluster.provider === 'local'", "'aws' !== id", "switch (provider) { case 'ssh': break; }", "['docker', 'ssh'].includes(provider)"],
    allowed: ["location.kind === 'local'", "url.scheme !== 'ssh'", "const input = { provider: 'ssh' }"],
  },
  {
    subject: 'the presence of the trait peers',
    matches: isAbsenceOfPeers,
    mention: /\.peers\b/,
    found: ['traits.peers === undefined', 'findTraits(engine)?.peers !== undefined'],
    allowed: ['traits.peers?.needsBucket === undefined', 'addresses.peers === undefined'],
  },
])('$subject', ({ matches, mention, found, allowed }) => {
  it('is found by the search', () => {
    expect([...found, ...allowed].filter((text) => comparisonsIn({ path: 'a.ts', text }, matches).length > 0)).toEqual(found);
  });

  it('is compared nowhere: read the trait that matters', () => {
    expect(core.filter(({ text }) => mention.test(text)).flatMap((file) => comparisonsIn(file, matches))).toEqual([]);
  });
});

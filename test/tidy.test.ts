// Style as a test, with a ratchet: files and functions are short, and every operation is whole.
import { describe, expect, it } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { isThere, repository, repositoryFiles } from './tidy/repository-files.js';
import { declaredNames, functionLengths } from './tidy/source-outline.js';

const FILE_LINES_MAX = 400;
const FUNCTION_LINES_MAX = 80;
/** A runbook is one function: a list of steps that is read from top to bottom. */
const RUNBOOK_LINES_MAX = 160;
const functionLinesMax = (key: string): number => (key.startsWith('workflows/src/operations/') ? RUNBOOK_LINES_MAX : FUNCTION_LINES_MAX);

/** A deployment makes its cluster, and a deletion shows as `deleting`. Nothing else may know an operation by its name. */
const KNOWS_OPERATIONS: readonly string[] = [
  'domain/src/cluster/operation.decide.ts',
  'domain/src/cluster/cluster.state.ts',
  'domain/src/cluster/settings.decide.ts',
  'domain/src/grammar/terms.ts',
];
/** A client of the API, whose routes are named like operations. */
const CALLS_ROUTES = 'services/cli/src/selftest/checks.ts';

/** What was longer when the rule came, with its length then. Entries may be lowered and taken out, never added or raised. */
const RATCHET = JSON.parse(readFileSync(join(repository, 'test/tidy/ratchet.json'), 'utf8')) as {
  files: Record<string, number>;
  functions: Record<string, number>;
};

const files = repositoryFiles();
const code = files.filter((file) => /\.(?:ts|tsx|mjs|cjs|sh|pl|awk|lua)$|^holdfast$|^\.ci\/run$/.test(file.path));
const typescript = files.filter((file) => /\.tsx?$/.test(file.path));
const production = typescript.filter((file) => !/\.(?:test|test-support)\.ts$|^test\//.test(file.path));
const pages = files.filter((file) => file.path.endsWith('.md'));

/** `path:line` of each match, so that a failure says where. */
const findings = (among: typeof files, pattern: RegExp): string[] =>
  among.flatMap((file) =>
    file.text
      .split('\n')
      .map((line, index) => ({ line, at: `${file.path}:${index + 1}` }))
      .filter(({ line }) => pattern.test(line))
      .map(({ line, at }) => `${at} ${line.trim().slice(0, 120)}`),
  );

describe('an operation', () => {
  const names = OPERATIONS.map(({ name }) => name);
  const runbooks = files.map(({ path }) => /^workflows\/src\/operations\/(?!shared|comparison)[a-z]+\/([a-z-]+)\./.exec(path)?.[1] ?? '');

  const guides = pages.filter(({ path }) => path.startsWith('docs/how-to/')).flatMap(({ text }) => text.split('\n'));

  it.each(OPERATIONS)('$name is a file, and a guide shows its command', ({ name, command, flag = '' }) => {
    const words = command.replace(/ [<[].*/, '');
    expect([runbooks.includes(name), guides.some((line) => line.includes(words) && line.includes(flag))]).toEqual([true, true]);
  });
  it.each(names)('%s is nothing more: no other layer knows its name', (name) => {
    const known = typescript.filter(({ path, text }) => production.some((file) => file.path === path) && !path.startsWith('workflows/src/') && new RegExp(`['"\`/]${name}['"\`]`).test(text));
    expect(known.map(({ path }) => path).filter((path) => !KNOWS_OPERATIONS.includes(path) && path !== CALLS_ROUTES)).toEqual([]);
  });
  it('stands in the list of operations', () => {
    expect([...new Set(runbooks)].filter((name) => name !== '' && !names.includes(name))).toEqual([]);
  });
});

describe('lengths', () => {
  const lengths = new Map(code.map((file) => [file.path, file.text.split('\n').length - 1]));
  it(`no file is longer than ${FILE_LINES_MAX} lines, or than it was`, () => {
    expect([...lengths].filter(([path, lines]) => lines > (RATCHET.files[path] ?? FILE_LINES_MAX)).map(([path, lines]) => `${path}: ${lines}`)).toEqual([]);
  });
  it('the ratchet for files has no entry that is no longer needed', () => {
    expect(Object.keys(RATCHET.files).filter((path) => (lengths.get(path) ?? 0) <= FILE_LINES_MAX)).toEqual([]);
  });
  const functions = new Map(production.flatMap(functionLengths).map(({ key, lines }) => [key, lines]));
  it(`no function is longer than ${FUNCTION_LINES_MAX} lines, or than it was`, () => {
    expect([...functions].filter(([key, lines]) => lines > (RATCHET.functions[key] ?? functionLinesMax(key))).map(([key, lines]) => `${key}: ${lines}`)).toEqual([]);
  });
  it('the ratchet for functions has no entry that is no longer needed', () => {
    expect(Object.keys(RATCHET.functions).filter((key) => (functions.get(key) ?? 0) <= functionLinesMax(key))).toEqual([]);
  });
});

describe('names', () => {
  it('files are kebab-case with their role as a suffix', () => {
    const odd = typescript.filter((file) => !/(?:^|\/)[a-z0-9$]+(?:-[a-z0-9]+)*(?:\.[a-z0-9$]+(?:-[a-z0-9]+)*)*\.tsx?$/.test(file.path));
    expect(odd.map((file) => file.path)).toEqual([]);
  });
  it('nothing is called after nothing', () => {
    const empty = /(?:^|[a-z0-9])(?:Manager|Helper|Utils?)$|^(?:manager|helper|utils?)$/;
    expect(typescript.flatMap((file) => declaredNames(file).filter((name) => empty.test(name)).map((name) => `${file.path}: ${name}`))).toEqual([]);
    expect(code.filter((file) => /(?:^|[/.-])(?:manager|helper|utils?)(?:s?\.[a-z.]+)$/.test(file.path)).map((file) => file.path)).toEqual([]);
  });
});

describe('nothing is left over:', () => {
  // Written in pieces, so that this file does not find itself.
  it('no note to come back later', () => {
    expect(findings(files, new RegExp(`\\b(?:${['TO', 'DO'].join('')}|${['FIX', 'ME'].join('')}|${['XX', 'X'].join('')})\\b`))).toEqual([]);
  });
  it('no test that is left out or runs alone', () => {
    const tests = typescript.filter((file) => file.path.endsWith('.test.ts') || /\.contract\.ts$/.test(file.path));
    expect(findings(tests, /\b(?:describe|it|test)\.(?:only|skip|todo|failing)\b|\b(?:xit|xtest|xdescribe|fit|fdescribe)\(/)).toEqual([]);
  });
  it('no path of one machine', () => {
    expect(findings(files, new RegExp(`(?:^|[\\s"'\`(=:])/${['wo', 'rk'].join('')}/`))).toEqual([]);
    // Tests may make up a home folder; nothing else may name one.
    const invented = new Set(typescript.filter((file) => !production.includes(file)));
    expect(findings(files.filter((file) => !invented.has(file)), /(?:^|[\s"'`(=:])\/(?:root|home\/[a-z]+|Users)\//)).toEqual([]);
  });
  it('no folder of /tmp by its name: the system says where it is', () => {
    expect(findings(typescript, new RegExp(`["'\`]/${'tmp'}/[a-z]`))).toEqual([]);
  });
  it('no host of a package registry', () => {
    const hosts = ['registry', 'npmjs', 'pypi', 'pythonhosted', 'debian', 'ubuntu', 'maven', 'mirror', 'artifactory', 'proxy'].join('|');
    expect(findings(files, new RegExp(`https?://[a-z0-9.-]*(?:${hosts})[a-z0-9.-]*\\.[a-z]{2,}`))).toEqual([]);
  });
});

it('the Dockerfile copies into its stage of tools every file that the installer imports', () => {
  const dockerfile = readFileSync(join(repository, 'Dockerfile'), 'utf8');
  const stage = dockerfile.split(/^FROM /m).find((text) => text.startsWith('packages AS tools')) ?? '';
  const copied = [...stage.matchAll(/^COPY (\S+)/gm)].map((match) => match[1] ?? '');
  const isCopied = (path: string): boolean => copied.some((prefix) => path.startsWith(prefix));
  const imported = production
    .filter(({ path }) => isCopied(path))
    .flatMap(({ path, text }) => [...text.matchAll(/from '(\.[^']+)\.js'/g)].map((match) => join(dirname(path), `${match[1]}.ts`)));
  expect(imported.length).toBeGreaterThan(0);
  expect(imported.filter((path) => !isCopied(path))).toEqual([]);
});

describe('pages', () => {
  const links = pages.flatMap((page) =>
    [...page.text.replaceAll(/```[\s\S]*?```/g, '').matchAll(/\]\((?!https?:|mailto:|#)([^)\s#]+)(?:#[^)]*)?\)/g)].map((match) => [page.path, match[1] ?? ''] as const),
  );
  it('link only to what is there', () => {
    expect(links.filter(([page, link]) => !isThere(normalize(join(dirname(page), link)))).map(([page, link]) => `${page} → ${link}`)).toEqual([]);
  });
  it('name only files that are there', () => {
    const named = pages.flatMap((page) =>
      [...page.text.matchAll(/`((?:domain|workflows|activities|infra|engines|client|services|test|docs|scripts)\/[^`\s<*{…]*)`/g)].map(
        (match) => [page.path, match[1] ?? ''] as const,
      ),
    );
    expect(named.filter(([, path]) => !isThere(path)).map(([page, path]) => `${page} → ${path}`)).toEqual([]);
  });
  it('stand in each folder at the top', () => {
    const folders = ['domain', 'workflows', 'activities', 'infra', 'engines', 'client', 'services', 'terraform-provider-holdfast', 'test'];
    expect(folders.filter((folder) => !isThere(`${folder}/README.md`))).toEqual([]);
  });
  it('list every decision', () => {
    const index = readFileSync(join(repository, 'docs/decisions/README.md'), 'utf8');
    const decisions = readdirSync(join(repository, 'docs/decisions')).filter((page) => /^\d{4}-/.test(page));
    expect(decisions.filter((page) => !index.includes(`(${page})`))).toEqual([]);
    const numbers = decisions.map((page) => page.slice(0, 4));
    expect(numbers.filter((number, at) => numbers.indexOf(number) !== at)).toEqual([]);
  });
});

// The manual describes today's product, and can be found.
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from '@jest/globals';
import { repository, repositoryFiles } from './repository-files.js';

const LINE_MAX = 160;

const pages = repositoryFiles().filter(({ path }) => /^(?:docs\/.*|README)\.md$/.test(path));
const written = pages.filter(({ path }) => !path.endsWith('.generated.md'));
const source = repositoryFiles()
  .filter(({ path }) => /\/src\/.*\.(?:tsx?|sh|pl)$/.test(path) && !/\.(?:test|test-support|generated)\.ts$/.test(path))
  .map(({ text }) => text)
  .join('\n');

/** Looks at the prose: code, in blocks or inline, is left out. */
const findings = (among: typeof pages, isWrong: (prose: string, line: string) => boolean): string[] =>
  among.flatMap(({ path, text }) =>
    text
      .replaceAll(/```[\s\S]*?```/g, (block) => block.replaceAll(/[^\n]/g, ''))
      .split('\n')
      .flatMap((line, at) => (isWrong(line.replaceAll(/`[^`]*`/g, ''), line) ? [`${path}:${at + 1}`] : [])),
  );

it('the index links to every page', () => {
  const index = pages.find(({ path }) => path === 'docs/README.md');
  const linked = [...(index?.text ?? '').matchAll(/\]\(([^)#]+)/g)].map(([, link = '']) => join(dirname('docs/README.md'), link));
  const manual = pages.map(({ path }) => path).filter((path) => /^docs\/.+\//.test(path) && !/^docs\/decisions\/\d/.test(path));
  expect(manual.length).toBeGreaterThan(0);
  expect(manual.filter((path) => !linked.includes(path))).toEqual([]);
});

it('only the benchmarks have dates', () => {
  const others = written.filter(({ path }) => path !== 'docs/reference/benchmarks.md');
  expect(findings(others, (prose) => /\b20\d\d-\d\d-\d\d\b/.test(prose))).toEqual([]);
});

it('remarks on earlier versions are left to the changelog', () => {
  const others = written.filter(({ path }) => path !== 'docs/how-to/upgrade-holdfast.md');
  expect(findings(others, (prose) => /\bearlier (?:version|release)/i.test(prose))).toEqual([]);
});

it(`no line of prose is longer than ${LINE_MAX} characters`, () => {
  expect(findings(written, (_, line) => line.length > LINE_MAX && !line.startsWith('|'))).toEqual([]);
});

it('a message that a page quotes is in the source', () => {
  const guides = written.filter(({ path }) => /^docs\/(?:tutorial|how-to|reference)\//.test(path));
  expect(findings(guides, (prose) => [...prose.matchAll(/"([^"]+)"/g)].some(([, quoted = '']) => !source.includes(quoted)))).toEqual([]);
});

it('what was tested is left to the support matrix', () => {
  const others = written.filter(({ path }) => !path.startsWith('docs/contributing/'));
  expect(findings(others, (prose) => /\b(?:(?:un)?tested|(?:was|were) (?:not|never) run|no (?:test|suite) has|(?:in|outside) CI)\b/i.test(prose))).toEqual([]);
});

it('only the commands for a checkout begin with ./holdfast', () => {
  const guides = written.filter(({ path }) => /^docs\/(?:how-to|reference|explanation)\//.test(path));
  expect(guides.filter(({ text }) => /\.\/holdfast (?!test|bench|status)/.test(text)).map(({ path }) => path)).toEqual([]);
});

it('a command that a page shows exists', () => {
  const reference = readFileSync(join(repository, 'docs/reference/cli.generated.md'), 'utf8');
  const commands = [...reference.matchAll(/\*\*`(holdfast(?: [a-z-]+)+)/g)].map(([, words]) => `${words} `);
  const shown = written.flatMap(({ text }) => text.match(/^holdfast .*/gm) ?? []);
  expect(shown.length).toBeGreaterThan(0);
  expect(shown.filter((line) => !commands.some((words) => `${line} `.startsWith(words)))).toEqual([]);
});

it('the codes and steps in the table of errors are in the source', () => {
  const cells = readFileSync(join(repository, 'docs/reference/errors.md'), 'utf8').match(/^\|[^|]*/gm) ?? [];
  const names = [...cells.join().matchAll(/`([a-z-]+)N?`/g)].map(([, name = '']) => name);
  expect(names.length).toBeGreaterThan(0);
  // The code of a thrown error is derived from the name of its class.
  const classOf = (code: string): string => code.replaceAll(/(?:^|-)(.)/g, (_, letter: string) => letter.toUpperCase());
  expect(names.filter((name) => !source.includes(name) && !source.includes(`class ${classOf(name)} `))).toEqual([]);
});

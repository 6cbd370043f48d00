// Programs are files, where ShellCheck and Perl can check them: see infra/README.md.
import { expect, it } from '@jest/globals';
import { repositoryFiles } from './repository-files.js';
import { templatesOf } from './source-outline.js';

const INLINE_LINES_MAX = 5;
const SOURCE = /^(?:engines|infra|activities|services\/(?:cli|worker|api))\/src\/.*(?<!\.test|\.test-support)\.ts$/;
const PROGRAM = /^`#!|"\$[\w@(]|\bmy [$@%(]|; (?:then|do)\b|\bset -e|\|\| exit\b|\bredis\.p?call\(|\bstatic void main\b/;
const DOCKERFILE = /^`FROM /;

const isLongProgram = (text: string) => PROGRAM.test(text) && !DOCKERFILE.test(text) && text.slice(1, -1).trim().split('\n').length > INLINE_LINES_MAX;
const sources = repositoryFiles().filter(({ path }) => SOURCE.test(path));

it(`no program of more than ${INLINE_LINES_MAX} lines is a string`, () => {
  const samples = ['rm "$1"\n', 'my $line;\n', 'select $1;\n'].map((line) => ({ path: 'sample.ts', text: `run(\`${line.repeat(6)}\`)` }));
  expect(samples.flatMap(templatesOf).map(isLongProgram)).toEqual([true, true, false]);
  expect(sources.filter((file) => templatesOf(file).some(isLongProgram)).map(({ path }) => path)).toEqual([]);
});

it('only the domain’s function quotes for the shell', () => {
  expect(sources.filter(({ text }) => /'\\\\''|'"'"'/.test(text)).map(({ path }) => path)).toEqual([]);
});

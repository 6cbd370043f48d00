// Faults of includes that ShellCheck and Perl's checks cannot see.
import { readScript } from '@holdfast/infra/scripts';
import { expect, it } from '@jest/globals';
import { join } from 'node:path';
import { repository, repositoryFiles } from './repository-files.js';

const INCLUDE = /(?:^|[;&|{(]|\bthen|\bdo)\s*(?:\.|source|require|dofile)[ (]+['"]?\.\.?\/[\w./-]+\.(?:sh|pl|lua)\b/m;

const scripts = repositoryFiles()
  .filter(({ path }) => /\/src\/.*\.(?:sh|pl|lua)$/.test(path))
  .map(({ path }) => ({ path, text: readScript(import.meta.url, join(repository, path)) }));

it('every include has the form that readScript replaces, since a node would look for the file in its working directory', () => {
  expect(scripts.filter(({ text }) => INCLUDE.test(text)).map(({ path }) => path)).toEqual([]);
});

it('every Perl file is a program or part of one, since only programs are compiled', () => {
  const perl = scripts.filter(({ path }) => path.endsWith('.pl'));
  const programs = perl.filter(({ text }) => text.startsWith('#!'));
  expect(programs).not.toEqual([]);
  expect(perl.filter(({ text }) => !programs.some((program) => program.text.includes(text))).map(({ path }) => path)).toEqual([]);
});

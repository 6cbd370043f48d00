// Scripts must do the same with GNU's coreutils and with uutils, which Ubuntu 26.04 has in their place.
import { expect, it } from '@jest/globals';
import { repositoryFiles } from './repository-files.js';

const SOURCE = /^(?:engines|infra|activities|services\/(?:cli|worker|api))\/src\/.*(?<!\.test|\.test-support)\.(?:ts|sh|pl)$/;
const COMMENT = /^\s*(?:\/\/|\/\*|\*|# )/;

const RULES = [
  {
    rule: 'date has no width before N, which uutils 0.8 ignores: take %s%N and drop six digits',
    breaks: /%[-_0]?\d+N/,
    examples: ['now=$(date +%s%3N)', "['date', '+%s.%6N']"],
  },
  {
    rule: 'sync of a file has -d or -f: without, uutils flushes every disk and reports no error',
    breaks: /(?:^\s*|[;&|{] | (?:then|do|-exec) )sync (?:["$./{]|[a-z]+\/)|(?:system\(|argv: \[)'sync', (?!'-[df]')/,
    examples: ['sync "$file"', 'cat > $file && sync $file', 'find . -exec sync {} +', "system('sync', $path)", "{ argv: ['sync', path] }"],
  },
];

const lines = repositoryFiles()
  .filter(({ path }) => SOURCE.test(path))
  .flatMap(({ path, text }) => text.split('\n').map((line, at) => ({ place: `${path}:${at + 1}`, line })))
  .filter(({ line }) => !COMMENT.test(line));

it.each(RULES)('$rule', ({ breaks, examples }) => {
  expect(examples.filter((example) => !breaks.test(example))).toEqual([]);
  expect(lines.filter(({ line }) => breaks.test(line)).map(({ place }) => place)).toEqual([]);
});

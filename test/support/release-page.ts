import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { RELEASE_GUIDE } from '@holdfast/domain';
import { REPOSITORY_ROOT } from './repository-root.js';

/** A comment that names the engines of its line, or on the first line, of its block. */
const ENGINES = /# ((?:PostgreSQL|MySQL|MariaDB|Valkey|Redis)(?:, \w+)*)$/;

/** The commands for an engine under one heading of the guide to releases. */
export const releaseCommands = (engine: string, heading: string): string => {
  const isFor = (line = ''): boolean => ENGINES.exec(line)?.[1]?.toLowerCase().includes(engine) ?? true;
  const sections = readFileSync(join(REPOSITORY_ROOT, RELEASE_GUIDE), 'utf8').split(/^###? /m);
  const blocks = (sections.find((each) => each.startsWith(`${heading}\n`)) ?? '').matchAll(/^```sh\n([^]*?)\n```$/gm);
  const lines = [...blocks]
    .map(([, block = '']) => block.split('\n'))
    .flatMap((block) => (block[0]?.startsWith('#') && !isFor(block[0]) ? [] : block.filter(isFor)));
  if (lines.length === 0) throw new Error(`${RELEASE_GUIDE} has no commands for ${engine} under "${heading}".`);
  return lines.join('\n');
};

// What the built command line loads at its start, which is most of the time that a command takes.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';

const TRACE = `import { registerHooks } from 'node:module'; registerHooks({ load: (url, context, next) => (console.error(url), next(url, context)) });`;
const LARGE = /\/(?:domain\/dist\/index\.js|workflows\/dist\/|engines\/dist\/|node_modules\/(?:pg|yaml|zod)\/)/;

it.each(['clusters list', 'backups list', 'operations list', 'proposals list', 'tokens list', 'members list', 'audit'])(
  '%s loads neither the whole domain nor a large library',
  async (command) => {
    const argv = [
      '--import',
      `data:text/javascript,${encodeURIComponent(TRACE)}`,
      join(REPOSITORY_ROOT, 'services/cli/dist/main.js'),
      ...command.split(' '),
      '--help',
    ];
    const loaded = (await promisify(execFile)(process.execPath, argv)).stderr.split('\n');
    expect(loaded).toContainEqual(expect.stringContaining('client/holdfast-api.js'));
    expect(loaded.find((url) => LARGE.test(url))).toBeUndefined();
  },
  60_000,
);

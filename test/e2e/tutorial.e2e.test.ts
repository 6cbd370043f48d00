// Runs the commands of the tutorial, in one shell.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { runShell } from '../machines/production-page.js';
import { installMissing } from '../support/debian-packages.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { TestStack } from '../support/test-stack.js';

const LIMIT_MS = 900_000;
const COMMAND = `holdfast() { "${process.execPath}" "${join(REPOSITORY_ROOT, 'services/cli/dist/main.js')}" "$@"; }`;

let stack: TestStack;

beforeAll(async () => {
  await installMissing({ pkill: 'procps' });
  stack = await TestStack.start({ HOLDFAST_DEFAULT_BACKUPS: 'yes' });
}, LIMIT_MS);
afterAll(() => stack?.stop(), LIMIT_MS);

it(
  'the tutorial survives a crash of the primary, restores to a time, and gives deleted rows back',
  async () => {
    const page = readFileSync(join(REPOSITORY_ROOT, 'docs/tutorial/first-cluster.md'), 'utf8');
    const blocks = [...page.matchAll(/^```sh\n([^]*?)^```$/gm)].map(([, block]) => block);
    const output = await runShell([COMMAND, ...blocks].join('\n'), { env: stack.env });
    expect(output).toMatch(/^Failover +tutorial: /m);
    expect(output).toMatch(/anchor, rope, chain$/m);
    expect(output).toContain('anchor, rope, chain, sail');
  },
  LIMIT_MS,
);

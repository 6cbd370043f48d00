// HOLDFAST_TEST_ENGINES chooses the engines of the whole run.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Report } from '../../services/cli/src/selftest/report.js';
import { leftovers } from '../support/leftovers.js';
import { TestStack } from '../support/test-stack.js';

const LIMIT_MS = 900_000;
const MAIN = fileURLToPath(new URL('../../services/cli/dist/main.js', import.meta.url));

let stack: TestStack;

/** @param signal sent during the deployment */
const selftest = async (options: readonly string[], signal?: NodeJS.Signals) => {
  const child = spawn(process.execPath, [MAIN, 'selftest', '--provider', 'local', '--json', ...options], { env: stack.env, timeout: LIMIT_MS });
  let [out, err] = ['', ''];
  child.stdout.on('data', (piece: Buffer) => (out += piece.toString()));
  child.stderr.on('data', (piece: Buffer) => {
    err += piece.toString();
    if (signal !== undefined && !child.killed && / 2\/\d+ /.test(err)) child.kill(signal);
  });
  const [code] = await once(child, 'close');
  const { checks = [] } = JSON.parse(out || '{}') as Partial<Report>;
  return { code, out, err, unpassed: checks.filter(({ outcome }) => outcome !== 'passed' && outcome !== 'not-run'), name: /deploys (\S+)/.exec(err)?.[1] };
};

const machines = async (): Promise<string[]> => (await leftovers(stack, 'cl-')).directories;

beforeAll(async () => {
  stack = await TestStack.start({ HOLDFAST_TERMINALS: 'local' });
}, LIMIT_MS);
afterAll(() => stack?.stop(), LIMIT_MS);

it.each((process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split(/[ ,]/))(
  'passes with %s, and leaves neither machines nor backups',
  async (engine) => {
    const { code, out, unpassed, name } = await selftest(['--yes', '--engine', engine]);
    expect(out).toContain('"failover"');
    expect(unpassed).toEqual([expect.objectContaining({ name: 'endpoint move', outcome: 'skipped' })]);
    expect([code, await machines()]).toEqual([0, []]);
    expect((await stack.api.get(`/clusters/${name}/backups`)).body['items']).toEqual([]);
    expect(readdirSync(stack.configuration.backupsDirectory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())).toEqual([]);
  },
  LIMIT_MS,
);

it(
  'cleans up after Ctrl-C',
  async () => {
    expect(await selftest(['--yes'], 'SIGINT')).toMatchObject({ code: 130, unpassed: [{ outcome: 'interrupted' }] });
    expect(await machines()).toEqual([]);
  },
  LIMIT_MS,
);

it(
  "reports and removes what a killed run has left, but not a user's cluster with such a name",
  async () => {
    await stack.deploy('selftest-0123abcd', { mode: 'single', nodes: 1 });
    const users = await machines();
    expect(users).not.toEqual([]);
    const { name } = await selftest(['--yes'], 'SIGKILL');
    expect(await selftest([])).toMatchObject({ code: 2, err: expect.stringContaining(`has left ${name}.`) });
    expect(await selftest(['--clean-up', '--yes'])).toMatchObject({ code: 0, unpassed: [] });
    expect(await machines()).toEqual(users);
  },
  LIMIT_MS,
);

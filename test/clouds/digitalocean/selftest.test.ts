import { afterAll, beforeAll, expect, it } from '@jest/globals';
import type { Report } from '../../../services/cli/src/selftest/report.js';
import { runCommandLine } from '../../support/command-line.js';
import { CloudScene } from '../cluster.scene.js';

const TEST_MS = 1_800_000;
const scene = new CloudScene('digitalocean');

beforeAll(async () => {
  await scene.start();
  await scene.startBucket();
}, TEST_MS);
afterAll(() => scene.stop(), TEST_MS);

it(
  'the self-test states its cost, passes every check, and leaves nothing in the account',
  async () => {
    const { region, version } = scene.deployment() as Record<string, string>;
    const command = `selftest --provider digitalocean --region ${region} --version ${version} --size s-1vcpu-2gb --yes --json`;
    const { code, out, err } = await runCommandLine(scene.stack.env, ...command.split(' '));
    const report = JSON.parse(out) as Report;
    expect(report).toHaveProperty('checks');
    expect(report.checks.filter(({ outcome }) => outcome !== 'passed')).toEqual([]);
    expect([code, report.checks.at(-1)?.name, await scene.held()]).toEqual([0, 'nothing left', []]);
    expect(err.split('deploy …')[0]).toContain('24.00');
    expect(out + err).not.toContain(scene.cloud.front.credentials.first['token']);
  },
  TEST_MS,
);

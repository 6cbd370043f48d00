import { expect, it } from '@jest/globals';
import { FINDING_LIMITS, type CheckReport, type Observation } from '@holdfast/domain';
import { ClusterChecks } from './cluster-checks.js';

const KEY: Observation = { type: 'key', name: 'k', first: 0n, value: 2n ** 64n - 2n, last: 2n ** 64n - 1n, limitedBy: 'its type', remedy: { advice: 'Fix.' } };
const withCommand = (command: string): Observation => ({ ...KEY, remedy: { advice: 'Run it.', command } });

const reportOn = async (seen: Observation): Promise<CheckReport | undefined> => {
  const saved: CheckReport[] = [];
  const reports = { last: async () => undefined, keepOnly: async () => [], save: async (_: string, report: CheckReport) => void saved.push(report) };
  const parts = { reports, secrets: { get: async () => 'secret' }, clock: { now: () => new Date() }, limits: FINDING_LIMITS };
  const nodes = [{ id: 'n1', name: 'shop-1', role: 'primary', status: 'active', address: '127.0.0.1', port: 1 }];
  const checker = { checkServer: async () => ({ observations: [seen], skipped: [] }) };
  await new ClusterChecks(parts as never, { id: 'c-shop-1', name: 'shop', status: 'running', nodes } as never, checker).checkNodes();
  return saved[0];
};

it('stores what a real server can answer', async () => {
  const command = './holdfast clusters configure shop --set max_connections=150';
  expect(await reportOn(withCommand(command))).toMatchObject({ findings: [{ command }], skipped: [] });
});

it.each<[string, Observation]>([
  ['a huge name', { ...KEY, name: 'x'.repeat(100_000) }],
  ['a huge number', { ...KEY, first: -(10n ** 1_000n) }],
  ['a name that adds to a command', withCommand('./holdfast clusters cdc drop-slot shop --slot a; id')],
])('stores no finding and no counter from a node that sends %s', async (_, seen) => {
  const { findings = [], gauges = [], skipped } = { ...(await reportOn(seen)) };
  expect([findings.length, gauges.length, skipped]).toEqual([0, 0, [{ kinds: [], reason: expect.stringContaining('no real server') }]]);
});

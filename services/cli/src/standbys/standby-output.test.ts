import { readFileSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { print } from '../backups/index.js';
import type { ClusterView } from '../client/holdfast-api.js';
import { renderCluster } from '../clusters/index.js';
import type { CliContext } from '../context.js';
import { renderPlan } from '../output/render-operation.js';
import { readSettled } from './index.js';
import { lossText, replayText } from './standby-lines.js';

const AT = '2027-01-02T00:00:00.000Z';
const STANDBY = { source: { id: 'c-1', name: 'shop' } };
const STOPPING = { ...STANDBY, stopAt: AT, isStopped: false, loss: { state: 'unknown', detail: '' } } as const;

const shown = (more: object): Promise<string> => {
  const endpoint = { address: '10.2.0.1', readWritePort: 5000, readOnlyPort: 5001, readWriteNode: 'west-1', readOnlyNodes: [] };
  const cluster = {
    ...{ name: 'west', parameters: {}, alternativeNames: [], backups: { summary: 'none', needsRecoveryFile: true } },
    ...{ endpoint: { ...endpoint, holder: 'west-1', addressOn: 'primary' }, nodes: [{ name: 'west-1', role: 'primary', status: 'active' }] },
  };
  const context = { options: {}, paint: (_: string, text: string) => text } as unknown as CliContext;
  return renderCluster({ ...cluster, ...more } as unknown as ClusterView, context, undefined);
};

it('shows a standby without a primary, an address for writes or a recovery file', async () => {
  expect(await shown({})).toMatch(/Read-write.*recovery-file.*west-1\s+primary/s);
  expect(await shown({ standby: STANDBY })).not.toMatch(/primary|Read-write|recovery-file/);
});

it('tells the nodes of a restore from a standby cluster', async () => {
  expect(await shown({ aside: { nodes: ['west-2'] } })).toContain('Standby nodes west-2 (of a restore in place)');
  expect(await shown({ standbys: [{ name: 'late' }] })).toContain('Standby       cluster late');
});

it('announces no backups of a standby, and asks for a recovery file only if it has some', () => {
  const printed = (more: object): string => {
    const repositories = [{ kind: 's3', schedule: { words: 'daily', keeps: '7 days', next: [AT] } }];
    const [view, texts] = [{ cluster: { name: 'west' }, restorable: [], items: [], needsRecoveryFile: true, repositories, ...more }, [] as string[]];
    print({ document: () => undefined, print: (text: string) => texts.push(text) } as unknown as CliContext, view as never);
    return texts.join('');
  };
  expect(printed({})).toMatch(/next: 2027.*recovery-file/s);
  expect(printed({ isStandby: true })).not.toMatch(/next: 2027|recovery-file/);
  expect(printed({ isStandby: true, items: [{}] })).toContain('recovery-file');
});

it.each(['configure-standby', 'detach-standby'])('says that %s pauses no writes', (kind) => {
  const steps = [{ name: 'one', title: '', deadlineMs: 0, afterPointOfNoReturn: true, writes: 'none' }];
  const plan = { kind, steps, expectedWritePauseMs: 0, nodesTouched: [], warnings: [], costChange: { perHourMicroUsd: 0 } };
  expect(renderPlan({ plan } as never)).toContain('Write pause      none: the source is not paused');
});

it('says what is known of a standby that has not reported its stop', () => {
  expect([replayText(STOPPING), lossText(STOPPING)]).toEqual([`stopping at ${AT}`, `at least the writes after ${AT}`]);
});

it.each([
  [2, 'running', [STOPPING, { ...STOPPING, isStopped: true, loss: { state: 'since' } }]],
  [7, 'running', [STOPPING]],
  [1, 'stopped', [STOPPING]],
  [1, 'running', [{ ...STOPPING, stopAt: undefined }]],
])('reads the listing %d times for a %s standby', async (count, status, answers) => {
  let reads = 0;
  await readSettled(async () => ({ standbys: [{ status, standby: answers[reads++] ?? answers.at(-1) }] }) as unknown as ClusterView, 0);
  expect(reads).toBe(count);
});

it('marks only operations as such in the reference', () => {
  const marked = [...readFileSync('docs/reference/cli.generated.md', 'utf8').matchAll(/`holdfast ([a-z -]*[a-z]).*`\*\* \(operation/g)].map(([, name]) => name);
  expect(['clusters deploy', 'standbys switch', 'backups retention', 'apply'].filter((name) => marked.includes(name))).toEqual([
    'clusters deploy',
    'standbys switch',
  ]);
});

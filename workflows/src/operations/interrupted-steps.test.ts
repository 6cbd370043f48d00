import type { ClusterEvent } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import type { Given, StepTools } from '../lib/operation.js';
import { readRunbook } from '../lib/plan-operation.js';
import { cancelMigration } from './migration/cancel-migration.js';
import { disableCdc } from './databases/disable-cdc.js';
import { dropCdcSlot } from './databases/drop-cdc-slot.js';
import { rebootNode } from './nodes/reboot-node.js';

const ENABLED: ClusterEvent = { type: 'ChangeCaptureEnabled', data: { clusterId: CLUSTER_ID, reference: 'capture', publications: [], slots: [] } };
const cluster = existing(...servingCluster(), ENABLED);
const toolsOn = (done: string[]): StepTools =>
  ({
    patched: () => true,
    record: async ({ type }: { type: string }) => void done.push(type),
    engine: { destroyPasswords: async () => undefined, recordDroppedSlots: async () => void done.push('recordDroppedSlots') },
    endpoint: { routeEndpoint: async () => undefined },
    group: { joinGroup: async () => ({ notice: 'The group is down.' }) },
  }) as unknown as StepTools;

describe.each([
  ['disable-capture', disableCdc, 'ChangeCaptureDisabled'],
  ['drop-slot', dropCdcSlot, 'CaptureSlotDropped'],
])('%s', (name, operation, fact) => {
  const read = (ended: string[], plan?: object) =>
    readRunbook(operation, { cluster, input: { slot: 'one' }, plan } as unknown as Given, new Map(ended.map((step) => [step, undefined]))).steps.slice(-2);

  it('can be cancelled, and ends at its deadline', () => {
    expect(read([])[0]!.planned).toMatchObject({ afterPointOfNoReturn: false, whenOverdue: 'undo', deadlineMs: 120_000 });
  });

  it('has no undo if its accepted plan has none', () => {
    expect(read([], { steps: [{ name, undo: { none: 'It is final.' } }] })[0]).not.toHaveProperty('undo');
  });

  it('is recorded once it has ended, without a result, and is checked otherwise', async () => {
    const done: string[] = [];
    await read([name])[1]!.do(toolsOn(done));
    await read([name])[0]!.undo!.do(toolsOn(done));
    await read([])[0]!.undo!.do(toolsOn(done));
    expect(done).toEqual([fact, fact, 'recordDroppedSlots']);
  });
});

it('never lets a lost primary skip the erase-copy of a cancellation', async () => {
  const migration = { phase: 'replicating', accepted: [], source: { host: 'source', port: 5432 }, wanted: {} };
  const { steps } = readRunbook(cancelMigration, { cluster: { ...cluster, migration }, input: {} } as unknown as Given, new Map());
  const options: unknown[][] = [];
  const note = async (...given: unknown[]): Promise<void> => void options.push(given);
  await steps.at(-2)!.do({ migration: { requireSourceData: note, eraseCopy: note } } as unknown as StepTools);
  expect(options).toEqual([[], []]);
});

it('fails a reboot whose group is down, after it has routed the endpoint', async () => {
  const group = existing(...servingCluster({ engine: 'mariadb', version: '10.11', mode: 'multi-primary' }));
  const node = { ...group.nodes[1]!, role: 'member' } as const;
  const results = new Map<string, unknown>().set('stop-server', undefined).set('restart-machine', undefined);
  const { steps } = readRunbook(rebootNode, { cluster: group, node, input: {} }, results);
  for (const step of steps.slice(-2)) results.set(step.planned.name, await step.do(toolsOn([])));
  expect(results.get('start-server')).not.toHaveProperty('failsWith');
  expect(results.get('open-endpoint')).toMatchObject({ failsWith: { code: 'quorum-lost' } });
});

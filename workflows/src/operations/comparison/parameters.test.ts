import { evolveCluster, NO_BACKUPS, type ClusterEvent, type DeployClusterInput, type ExistingCluster, type ServerParameters } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { describe, expect, it } from '@jest/globals';
import { acceptedOperation, CLUSTER_ID, existing, servingCluster, succeeded } from '../../../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../../../domain/src/cluster/peers.test-support.js';
import type { ClusterDocument } from './document.js';
import type { ClusterState, Finding, Step } from './findings.js';
import { extensions, parameters } from './parameters.js';

type Wish = Omit<ClusterDocument, 'name'>;
type Shape = Partial<DeployClusterInput>;

const CONFIGURE = 'configure-cluster';
const KAFKA = peersShape('kafka', 3);
const VALKEY = { engine: 'valkey', version: specOf('valkey').versions[0] };
const SINGLE = { mode: 'single', nodes: 1 } as const;

const event = (type: string, data: object = {}): ClusterEvent => ({ type, data: { clusterId: CLUSTER_ID, ...data } }) as ClusterEvent;
const having = (shape: Shape, values: ServerParameters = {}): ClusterState => ({
  cluster: existing(...servingCluster(shape), event('ParametersChanged', { parameters: values })),
  backups: NO_BACKUPS,
});
const after = (state: ClusterState, ...events: ClusterEvent[]): ClusterState => ({
  ...state,
  cluster: events.reduce(evolveCluster, state.cluster) as ExistingCluster,
});

const findingsOf = (wish: Wish, state: ClusterState, pendingRestart?: string[]): Finding[] => {
  const surroundings = { allow: [], now: new Date(), defaultFolder: '/backups', pendingRestart };
  return [extensions, parameters].flatMap((aspect) => [...aspect({ name: 'orders', ...wish }, state, surroundings)]);
};
const stepOf = (...given: Parameters<typeof findingsOf>): Step => {
  const findings = findingsOf(...given);
  expect(findings).toEqual([{ step: expect.anything() }]);
  return (findings[0] as { step: Step }).step;
};

describe('a parameter that can delete data', () => {
  it.each<[Shape, ServerParameters, Wish['parameters'], string]>([
    [KAFKA, { 'log.retention.ms': '-1' }, {}, 'Resetting log.retention.ms'],
    [KAFKA, { 'log.cleanup.policy': 'compact' }, {}, 'Resetting log.cleanup.policy'],
    [KAFKA, {}, { 'log.cleanup.policy': 'compact' }, 'Changing log.cleanup.policy'],
    [KAFKA, {}, { log_retention_bytes: 1024 }, 'Changing log.retention.bytes'],
    [KAFKA, { 'log.cleaner.min.compaction.lag.ms': '9000' }, {}, 'Resetting log.cleaner.min.compaction.lag.ms'],
    [KAFKA, {}, { 'log.cleaner.delete.retention.ms': 0 }, 'Changing log.cleaner.delete.retention.ms'],
    [KAFKA, {}, { 'offsets.retention.minutes': 1 }, 'Changing offsets.retention.minutes'],
    [VALKEY, {}, { 'maxmemory-policy': 'allkeys-lru' }, 'Changing maxmemory-policy'],
    [VALKEY, { 'maxmemory-policy': 'volatile-ttl', maxmemory: '900mb' }, { 'maxmemory-policy': 'volatile-ttl' }, 'Resetting maxmemory '],
    [VALKEY, { 'maxmemory-policy': 'allkeys-lru' }, { 'maxmemory-policy': 'allkeys-lru', 'repl-backlog-size': '99mb' }, 'Changing repl-backlog-size'],
    [{ engine: 'keydb', version: specOf('keydb').versions[0] }, {}, { 'maxmemory-policy': 'allkeys-lfu' }, 'Changing maxmemory-policy'],
    [{}, { max_slot_wal_keep_size: '100GB' }, {}, 'Resetting max_slot_wal_keep_size'],
  ])('needs consent, and the plan says why: %j from %j to %j', (shape, has, wanted, why) => {
    const { dataLoss, warnings } = stepOf({ parameters: wanted }, having(shape, has));
    expect(dataLoss).toContain(why);
    expect(warnings).toContainEqual({ danger: dataLoss });
  });

  it.each<[Shape, ServerParameters, Wish['parameters']]>([
    [KAFKA, {}, { 'log.retention.ms': -1 }],
    [KAFKA, { 'log.retention.bytes': '1024' }, {}],
    [KAFKA, { 'log.retention.ms': '1000' }, { 'log.retention.ms': 1000, 'compression.type': 'lz4' }],
    [VALKEY, {}, { maxmemory: '64mb' }],
    [VALKEY, { 'maxmemory-policy': 'allkeys-lru' }, {}],
    [{}, {}, { max_slot_wal_keep_size: -1, work_mem: '8MB' }],
  ])('needs none if nothing can be deleted: %j from %j to %j', (shape, has, wanted) => {
    expect(stepOf({ parameters: wanted }, having(shape, has)).dataLoss).toBeUndefined();
  });
});

describe.each<Wish>([{ parameters: { shared_buffers: '200MB' } }, { extensions: ['pg_cron'] }])('the restart for %j', (wish) => {
  it('is downtime if commits wait for the only replica', () => {
    expect(stepOf(wish, having({ nodes: 2, replication: 'sync' })).downtime).toContain('commits wait');
  });
  it.each<Shape>([{ nodes: 2 }, { nodes: 3, replication: 'sync' }])('is none with %j', (shape) => {
    expect(stepOf(wish, having(shape)).downtime).toBeUndefined();
  });
});

describe('after a change of parameters has failed', () => {
  const values = { shared_buffers: '200MB' };
  const wish = { parameters: values };
  const failedOn = (shape: Shape, has: ServerParameters = values): ClusterState =>
    after(having(shape, has), acceptedOperation('op-1', CONFIGURE), event('OperationFailed', { operationId: 'op-1', kind: CONFIGURE }));

  it('the restart is a change until it has succeeded, even if the readings lag', () => {
    const failed = failedOn({});
    const step = stepOf(wish, failed, ['shared_buffers']);
    expect(step).toMatchObject({ key: 'parameters:restart', call: { input: { switchover: true } }, maySwitchOver: true });
    expect(findingsOf(wish, step.after(failed, {}), ['shared_buffers'])).toEqual([]);
    const repeated = after(failed, acceptedOperation('op-2', CONFIGURE), succeeded('op-2', CONFIGURE));
    expect(findingsOf(wish, repeated)).toEqual([]);
    expect(findingsOf(wish, repeated, ['shared_buffers'])).toEqual([{ note: expect.stringContaining('clusters configure orders --restart') }]);
  });

  it('so is that of a reset, of a single node and of peers', () => {
    expect(stepOf({ parameters: {} }, failedOn({}, { shared_buffers: null })).key).toBe('parameters:restart');
    expect(stepOf(wish, failedOn(SINGLE))).toMatchObject({ call: { input: { restart: true } }, downtime: expect.stringContaining('shared_buffers') });
    const threads = { 'num.io.threads': '4' };
    expect(stepOf({ parameters: threads }, failedOn(KAFKA, threads)).call).toMatchObject({ input: { restart: true } });
  });

  it('another change includes the restart, since its success would hide the failure', () => {
    const { call } = stepOf({ parameters: { ...values, work_mem: '8MB' } }, failedOn({}));
    expect(call).toMatchObject({ input: { set: { work_mem: '8MB' }, switchover: true } });
  });

  it('a restart that is refused is a note, and holds up no other change', () => {
    const refusal = { kind: 'conflict', code: 'node-not-active', detail: 'orders-2 is fenced.' } as const;
    expect(stepOf(wish, failedOn({})).explain?.(refusal)).toEqual({ note: expect.stringMatching(/shared_buffers.*orders-2 is fenced/) });
  });

  it('nothing differs if no restart can be pending', () => {
    expect(findingsOf(wish, failedOn({}), [])).toEqual([]);
    expect(findingsOf({ parameters: { work_mem: '8MB' } }, failedOn({}, { work_mem: '8MB' }))).toEqual([]);
    expect(findingsOf(wish, after(failedOn({}), event('ClusterStopped')))).toEqual([]);
  });
});

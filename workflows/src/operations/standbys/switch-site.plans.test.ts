import { NO_BACKUPS, type ClusterBackups, type ClusterEvent, type OperationPlan } from '@holdfast/domain';
import { S3 } from '../../../../domain/src/backup/backups.test-support.js';
import { CLUSTER_ID, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { AT, LINKED, servingStandby } from '../../../../domain/src/standby/standby.test-support.js';
import type { PlanResult } from '../../lib/plan-operation.js';
import { ON_STANDBYS } from '../../lib/with-standbys.js';
import { findOperation, operationNamed, planOperation } from '../index.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const WITH_SECOND: ClusterBackups = { ...NO_BACKUPS, repositories: [{ ...S3, isSecond: true }] };
const [DELAYED, STOPPED] = [servingStandby({ delayMs: 1_000 }), servingStandby({ delayMs: 1_000, stopAt: AT })];

const resultOf = (history: ClusterEvent[], kind: string, input: object): PlanResult =>
  planOperation(existing(...history), { kind, input: { confirm: 'orders', ...input } }, CONTEXT);
const refusalOf = (history: ClusterEvent[], kind: string, input: object = {}): string => {
  const result = resultOf(history, kind, input);
  return result.planned ? '' : result.refusal.detail;
};
const planOf = (history: ClusterEvent[], kind: string, input: object): OperationPlan => {
  const result = resultOf(history, kind, input);
  if (!result.planned) throw new Error(result.refusal.detail);
  return result.plan;
};

describe('the refusal of a planned switch', () => {
  it('offers a stopped standby the ways that keep the mistake out', () => {
    expect(refusalOf(STOPPED, 'switch-site')).toMatch(/standbys switch orders --force.*standbys detach orders.*Resuming it applies/);
    expect(refusalOf(STOPPED, 'switch-site')).not.toContain('--delay 0');
  });
  it('tells a delayed standby only to end its delay', () => {
    expect(refusalOf(DELAYED, 'switch-site')).toMatch(/standbys configure orders --delay 0$/);
  });
});

it.each<[string, object, ClusterEvent[], RegExp]>([
  ['configure-standby', { stopAt: AT }, DELAYED, /--resume.*applies the later commits, including any mistake/],
  ['configure-standby', { resume: true }, STOPPED, /^Stop it again before.*What was applied stays/],
  ['configure-standby', { delayMs: 0 }, DELAYED, /^Set the former delay/],
  ['configure-standby', { delayMs: 0 }, STOPPED, /^Set the former delay\. It stays stopped/],
  ['switch-site', { force: true }, DELAYED, /does not bring the lost writes back/],
])('the way back from %s with %j is true', (kind, input, history, undo) => expect(planOf(history, kind, input).undo).toMatch(undo));

describe('the warnings of a switch', () => {
  const warningsOf = (source: object, backups: ClusterBackups, own: ClusterBackups): string => {
    const input = operationNamed('switch-site').withSource?.({}, { cluster: { ...existing(...servingCluster()), ...source }, backups }, own);
    return planOf(servingStandby(), 'switch-site', input ?? {}).warnings.join(' ');
  };
  it.each([
    [true, WITH_SECOND, NO_BACKUPS],
    [false, WITH_SECOND, WITH_SECOND],
    [false, NO_BACKUPS, NO_BACKUPS],
  ])('name the end of copies only if the standby lacks the second repository: %s', (isNamed, backups, own) => {
    expect(warningsOf({}, backups, own).includes('backups configure-second orders KIND URL')).toBe(isNamed);
  });
  it('say what becomes of a comparison of rows', () => {
    const about = (state: string): string => warningsOf({}, { ...NO_BACKUPS, rows: { state } as never }, NO_BACKUPS);
    expect(about('restored')).toMatch(/undone only after a switch back.*rows discard orders/);
    expect([about('compared').includes('rows discard orders'), about('compared').includes('undone')]).toEqual([true, false]);
    expect(warningsOf({}, NO_BACKUPS, NO_BACKUPS)).not.toContain('rows discard');
  });
  it('name change data capture only if the source has it', () => {
    expect(warningsOf({}, NO_BACKUPS, NO_BACKUPS)).not.toContain('data capture');
    expect(warningsOf({ changeCapture: { publications: [], slots: [] } }, NO_BACKUPS, NO_BACKUPS)).toContain('data capture');
  });
});

describe('a quoted command has its arguments', () => {
  it('to create a standby', () => expect(refusalOf(servingCluster(), 'switch-site')).toContain('standbys create orders --name NAME'));
  it('to detach one', () => expect(refusalOf([...servingCluster(), LINKED], 'release-cluster')).toContain('standbys detach west'));
  it('to stop one', () => expect(planOf(DELAYED, 'switch-site', { force: true }).warnings.join()).toContain('standbys configure orders --stop-at TIME'));
});

it('says that the backups of a new standby begin when it takes over', () => {
  expect(operationNamed('create-standby').input['noBackups']?.description).toContain('when it takes over');
});

it('allows on a standby only operations that exist', () => expect(ON_STANDBYS.filter((kind) => findOperation(kind) === undefined)).toEqual([]));

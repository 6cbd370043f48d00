import { decideOperation, NO_BACKUPS, type ClusterEvent, type ExistingCluster, type NodeReading, type Refusal } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, node, requiredOf, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { AT, GIVEN_UP, HELD, LINKED, servingStandby } from '../../../../domain/src/standby/standby.test-support.js';
import { operationNamed, planOperation } from '../index.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const subjectOf = (cluster: ExistingCluster) => ({ cluster, backups: NO_BACKUPS, reading: {}, now: new Date(AT) });

/** As the API does it: plan, then decide. */
const refusalOf = (history: ClusterEvent[], kind: string, input: object = requiredOf(operationNamed(kind).input)): Refusal | undefined => {
  const [cluster, request] = [existing(...history), { kind, input: { confirm: 'orders', ...input } }];
  const result = planOperation(cluster, request, CONTEXT);
  if (!result.planned) return result.refusal;
  const decision = decideOperation(cluster, request, CONTEXT, result.plan, { operationId: 'op-2', requestHash: '', planHash: '' });
  return decision.accepted ? undefined : decision.refusal;
};

it.each([
  [undefined, {}, servingCluster()],
  ['standby-of-itself', { name: 'orders' }, servingCluster()],
  ['standby-of-another-version', { version: '17' }, servingCluster()],
  ['invalid-duration', { delayMs: 8 * 86_400_000 }, servingCluster()],
  ['delay-not-built', { delayMs: 1_000 }, servingCluster({ engine: 'valkey', version: '9' })],
  ['standby-not-built', {}, servingCluster({ engine: 'mariadb', version: '10.11', mode: 'multi-primary' })],
  ['cluster-is-standby', {}, servingStandby()],
])('a new standby is refused with %s for %j', (code, input, history) => {
  expect(operationNamed('create-standby').withBackups!({ name: 'west', ...input }, subjectOf(existing(...history))).refusal?.code).toBe(code);
});

it.each([
  [true, { engine: 'valkey', version: '9', replication: 'sync' }],
  [false, { engine: 'valkey', version: '9', replication: 'async' }],
  [false, { replication: 'sync' }],
] as const)('a new standby warns that it counts as a synchronous replica: %s for %j', (warns, shape) => {
  const { input } = operationNamed('create-standby').withBackups!({ name: 'west' }, subjectOf(existing(...servingCluster(shape))));
  const context = { ...CONTEXT, offer: { engineVersions: ['18', '9'] } };
  const result = planOperation({ status: 'absent' }, { kind: 'create-standby', input }, context);
  expect(result).toMatchObject({ planned: true });
  expect(JSON.stringify(result).includes('min-replicas-to-write')).toBe(warns);
});

describe('a source', () => {
  it.each(['upgrade-cluster', 'restore-in-place', 'delete-cluster', 'release-cluster', 'start-migration'])('refuses %s while it has a standby', (kind) => {
    expect(refusalOf(clusterFor(kind), kind)).toBeUndefined();
    expect(refusalOf([...clusterFor(kind), LINKED], kind)).toMatchObject({ code: 'has-standby', detail: expect.stringContaining('west') });
  });
  it.each(['switch-site', 'detach-standby', 'configure-standby'])('refuses %s, and names its standbys', (kind) => {
    expect(refusalOf([...servingCluster(), LINKED], kind)).toMatchObject({ code: 'not-a-standby', detail: expect.stringContaining('west') });
  });
  it('warns that its standbys may keep a revoked password', () => {
    const plan = planOperation(existing(...servingCluster(), LINKED), { kind: 'rotate-passwords', input: {} }, CONTEXT);
    expect(plan).toMatchObject({ plan: { warnings: expect.arrayContaining([expect.stringContaining('Check west')]) } });
  });
  it('admits only a failover or a repair while a switch holds it', () => {
    const codes = ['add-node', 'fail-over-cluster', 'repair-cluster'].map((kind) => refusalOf([...servingCluster(), LINKED, HELD], kind)?.code);
    expect(codes).toEqual(['cluster-busy', undefined, undefined]);
  });
});

describe('a standby', () => {
  it.each(['fail-over-cluster', 'upgrade-cluster', 'restore-in-place', 'rotate-passwords', 'back-up-cluster'])('leaves %s to its source', (kind) => {
    expect(refusalOf(servingStandby(), kind)?.code).toBe('cluster-is-standby');
  });
  it('gets no node while it is stopped', () => expect(refusalOf(servingStandby({ stopAt: AT }), 'add-node')?.code).toBe('standby-stopped'));
  it.each([
    ['standby-delayed', servingStandby({ delayMs: 1_000 })],
    ['standby-delayed', servingStandby({ stopAt: AT })],
    ['site-not-rejoined', [...servingCluster(), GIVEN_UP]],
  ])('takes over only by force: %s', (code, history) => {
    expect([{}, { force: true }].map((input) => refusalOf(history, 'switch-site', input)?.code)).toEqual([code, undefined]);
  });
  it('warns that it can restore nothing until its first backup has ended', () => {
    const plan = planOperation(existing(...servingStandby()), { kind: 'switch-site', input: { confirm: 'orders' } }, CONTEXT);
    expect(plan).toMatchObject({ plan: { warnings: expect.arrayContaining([expect.stringContaining('first backup')]) } });
  });
  it('shuts its source out of the cloud’s firewall when it is detached', () => {
    const cloud = { charges: [] };
    const cluster = { ...existing(...servingStandby()), allowlist: ['10.0.0.0/8'], cloud } as unknown as ExistingCluster;
    const result = planOperation(cluster, { kind: 'detach-standby', input: { confirm: 'orders' } }, CONTEXT);
    expect(result.planned && result.plan.steps.map(({ name }) => name).slice(-2)).toEqual(['restrict-access', 'update-firewall']);
  });
  it('states the loss of a forced switch, and refuses one that is not needed', () => {
    const forced = (standby: object) =>
      operationNamed('switch-site').withReadings!({ force: true }, existing(...servingStandby()), [{ nodeId: node(1).nodeId, standby } as NodeReading]);
    expect([{ hasAllUntil: AT }, {}].map(forced)).toEqual([AT, ''].map((lostSince) => ({ input: { force: true, lostSince } })));
    expect(forced({ isCurrent: true }).refusal?.code).toBe('source-serves');
    expect(forced({ sourceVersion: 'a' })).toMatchObject({ needs: { permission: 'restore.replace' } });
  });
  it('goes back to its stop only with the permission for a restore in place', () => {
    const stopped = existing(...servingStandby({ stopAt: AT }));
    expect(operationNamed('switch-site').withReadings!({ force: true }, stopped, [])).toMatchObject({ needs: { permission: 'restore.replace' } });
  });
  it('is deleted with a former source’s writes only by who may delete backups', () => {
    const deletion = (history: ClusterEvent[]) => operationNamed('delete-cluster').withBackups!({}, subjectOf(existing(...history)));
    expect([deletion([...servingCluster(), GIVEN_UP]), deletion(servingStandby())]).toMatchObject([
      { needs: { permission: 'backup.delete' } },
      { needs: undefined },
    ]);
  });
  it('needs a second person for all but a stop', () => {
    expect([{ stopAt: AT }, { resume: true }, { delayMs: 0 }].map(operationNamed('configure-standby').mayLoseData!)).toEqual([false, true, true]);
  });
  it.each([{}, { stopAt: AT, resume: true }])('is not configured with %j', (input) => {
    expect(refusalOf(servingStandby(), 'configure-standby', input)?.code).toBe('contradicting-options');
  });
  it.each(['yesterday', '2027-01-02T00:00:01Z', '2027-13-01T00:00:00Z'])('does not stop at %s', (stopAt) => {
    expect(operationNamed('configure-standby').withBackups!({ stopAt }, subjectOf(existing(...servingStandby()))).refusal?.code).toBe('invalid-time');
  });
});

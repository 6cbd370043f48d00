import type { ClusterEvent } from '@holdfast/domain';
import { CLUSTER_ID, existing, MIGRATION, node, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../../index.js';

const fact = (type: string, data: object = {}): ClusterEvent => ({ type, data: { clusterId: CLUSTER_ID, ...data } }) as ClusterEvent;
const live = (count: number, ...more: ClusterEvent[]): ClusterEvent[] => [...MIGRATION.slice(0, count), ...more];
const OFFLINE = live(1, fact('MigrationValidated', { method: 'offline', checks: [], copyMs: 60_000 }), fact('MigrationStarted', { accepted: [] }));
const AMBER = live(1, fact('MigrationValidated', { method: 'live', checks: [{ id: 'unlogged', level: 'amber', found: 'One table.' }] }));
const FAST = live(1, fact('MigrationValidated', { method: 'fast', checks: [] }));
const DIFFERING = live(4, fact('MigrationCompared', { differingTables: 2, skipped: [] }));
const PROMOTED = fact('NodePromoted', { nodeId: node(2).nodeId, demotedId: node(1).nodeId });

/** The code of the refusal, or the names of the steps. */
const outcomeOf = (verb: string, facts: ClusterEvent[], input: object = {}): string => {
  const result = planOperation(existing(...servingCluster(), ...facts), { kind: `${verb}-migration`, input: { confirm: 'orders', ...input } }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
  return result.planned ? result.plan.steps.map(({ name }) => name).join(' ') : result.refusal.code;
};

describe('the operations of a migration', () => {
  it.each([
    [2, 'delete-cluster', 1, false],
    [4, 'add-node', 1, true],
    [4, 'back-up-cluster', 1, true],
    [4, 'restrict-access', 1, false],
    [6, 'add-node', 1, false],
    [6, 'promote-node', 2, true],
    [6, 'delete-cluster', 1, true],
    [6, 'reboot-node', 2, false],
    [6, 'reboot-node', 1, true],
    [6, 'fail-over-cluster', 1, false],
  ])('after %i facts, refuse %s (node %i): %s', (count, kind, ordinal, isRefused) => {
    const input = { nodeId: node(ordinal).nodeId, confirm: kind.endsWith('-node') ? node(ordinal).name : 'orders', allow: [] };
    const result = planOperation(existing(...servingCluster(), ...live(count)), { kind, input }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
    expect(result.planned ? undefined : result.refusal.code).toBe(isRefused ? 'migration-running' : undefined);
  });

  it.each([false, true])('warn of what the way back lets the source do (one way: %s)', (oneWay) => {
    const result = planOperation(existing(...servingCluster(), ...live(5)), { kind: 'cut-over-migration', input: { confirm: 'orders', oneWay } }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
    expect(result.planned && JSON.stringify(result.plan).includes('pose as its replica')).toBe(!oneWay);
  });

  it('take the write pause of an offline cut-over from the validation', () => {
    const result = planOperation(existing(...servingCluster(), ...OFFLINE), { kind: 'cut-over-migration', input: { confirm: 'orders' } }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
    expect(result).toMatchObject({ plan: { expectedWritePauseMs: 60_000 } });
  });

  it.each([{ host: '-oProxyCommand=x' }, { host: 'postgresql://db' }, { host: 'a b' }, { port: 0 }, { port: 1.5 }, { user: undefined }, { user: 'a\nb' }, { databases: [''] }, { excludedTables: ['sessions'] }, { method: 'fast', databases: ['shop'] }])('refuse the source %j', (fault) => {
    expect(outcomeOf('configure', [], { host: 'db.example.org', user: 'migrator', ...fault })).toBe('invalid-source');
  });

  it('refuse an engine that cannot be migrated into, with the reason', () => {
    const cluster = { ...existing(...servingCluster()), engine: 'keydb', version: '6' };
    const request = { kind: 'configure-migration', input: { host: 'db.example.org' } };
    const result = planOperation(cluster, request, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
    expect(result).toMatchObject({ refusal: { code: 'invalid-source', detail: expect.stringContaining('Migrate into Valkey instead') } });
  });

  it.each([
    ['configure', live(4), { host: 'db', user: 'u' }, 'wrong-migration-phase'],
    ['validate', [], {}, 'no-migration'],
    ['start', live(1), {}, 'source-not-fit'],
    ['start', AMBER, {}, 'source-not-fit'],
    ['start', AMBER, { accept: ['unlogged'] }, 'check record-start clear-source copy publish report'],
    ['start', FAST, {}, 'check record-start clear-source copy adopt-settings publish report'],
    ['start', [...FAST, fact('NodeFenced', { nodeId: node(2).nodeId })], {}, 'node-not-active'],
    ['start', OFFLINE.slice(0, 2), {}, 'check record-start publish report'],
    ['compare', live(6, PROMOTED), {}, 'not-replicating'],
    ['cut-over', live(4), {}, 'not-compared'],
    ['cut-over', DIFFERING, {}, 'not-compared'],
    ['cut-over', DIFFERING, { allowDifferences: true }, 'preflight hold-writes hand-over switch report'],
    ['cut-over', live(5, PROMOTED), { allowDifferences: true }, 'migration-interrupted'],
    ['cut-over', live(5, PROMOTED), { sourceIsGone: true }, 'switch report'],
    ['cut-over', OFFLINE, {}, 'check clear-target hold-writes fence-source copy compare switch report'],
    ['cut-over', OFFLINE, { sourceIsGone: true }, 'nothing-copied'],
    ['roll-back', live(6, PROMOTED), {}, 'migration-interrupted'],
    ['roll-back', live(5, fact('MigrationCutOver', { hasWayBack: false })), {}, 'no-way-back'],
    ['finish', live(5), {}, 'wrong-migration-phase'],
    ['cancel', live(6), {}, 'wrong-migration-phase'],
    ['cancel', live(2), {}, 'record-end'],
    ['cancel', OFFLINE, {}, 'open-source check-source stop-replicating clean-source erase-copy record-end'],
    ['cancel', live(3, fact('MigrationWithdrawn')), {}, 'check-source stop-replicating clean-source erase-copy record-end'],
    ['cancel', live(5), { sourceIsGone: true }, 'only-copy'],
    ['cancel', live(5), { sourceIsGone: true, allowDataLoss: true }, 'stop-replicating erase-copy record-end'],
    ['cut-over', live(5, fact('MigrationDoubted')), {}, 'not-compared'],
    ['cut-over', live(6, fact('MigrationLeftClosed')), {}, 'switch report'],
    ['cut-over', live(6, fact('MigrationLeftClosed'), fact('MigrationOpened')), {}, 'wrong-migration-phase'],
    ['roll-back', live(5), {}, 'wrong-migration-phase'],
    ['cancel', live(5), {}, 'open-source check-source compare stop-replicating clean-source erase-copy record-end'],
    ['cancel', live(5, PROMOTED), {}, 'open-source check-source stop-replicating clean-source erase-copy record-end'],
    ['finish', live(6), {}, 'compare clean-target clean-source record-end report'],
    ['roll-back', live(6), {}, 'compare resolve-source preflight hold-writes hand-over switch settle report'],
    ['roll-back', live(6), { allowDifferences: true }, 'resolve-source preflight hold-writes hand-over switch settle report'],
    ['roll-back', live(6, fact('MigrationRolledBack'), PROMOTED), {}, 'switch settle report'],
  ])('%s (%#)', (verb, facts, input, outcome) => expect(outcomeOf(verb, facts, input)).toBe(outcome));
});

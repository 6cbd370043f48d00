import { describe, expect, it } from '@jest/globals';
import type { AllActivities } from '@holdfast/activities';
import { PEERS_TIMEOUTS, UPGRADE_TIMEOUTS, MIGRATION_TIMEOUTS, REHEARSAL_TIMEOUTS, RELEASE_TIMEOUTS, STANDBY_TIMEOUTS } from '../../../workflows/src/lib/timeouts.js';
import { DRILL_TIMEOUTS, SCHEMA_TIMEOUTS } from '../../../workflows/src/lib/timeouts.js';
import { BACKUP_ACTIVITIES } from './activities.backup-stages.js';
import { CAPTURE_ACTIVITIES } from './activities.capture-fakes.js';
import { SQL_ACTIVITIES } from './activities.sql-fakes.js';
import { Scene, THIRD } from './activities.harness.js';
import { IN_PLACE_ACTIVITIES } from './activities.in-place-stages.js';
import { MODE_ACTIVITIES } from './activities.mode-stages.js';
import { ROLLING_ACTIVITIES } from './activities.rolling-stages.js';
import { ROLE_ACTIVITIES } from './activities.role-stages.js';
import { deploying, end, fenced, installed, oneAway, primaryLost, promoted, provisioned, serving, syncServing, withKeptData, type Call } from './activities.stages.js';
import { keys, store } from './activities.store.js';

const ROTATION = { login: 'application', user: 'app_alt', graceMs: 60_000 } as const;

/** Nothing more than the servers say. */
const ALLOWED = { primaryIsOff: false, dataLoss: false };

const replicaLost = (scene: Scene): Promise<void> => oneAway(scene).then(() => void scene.world.servers.delete(THIRD.name));

/** Name, how the cluster is before, the call, and the facts it records. */
const ACTIVITIES: readonly (readonly [keyof AllActivities, (scene: Scene) => Promise<void>, Call, readonly string[]])[] = [
  ['recordFacts', deploying, (a, c, id) => a.recordFacts(c, [{ type: 'NodeReleased', data: { clusterId: c.clusterId, nodeId: id(3) } }]), ['NodeReleased']],
  ['destroySecrets', serving, (a, c) => a.destroySecrets(c), []],
  ['provisionNode', deploying, (a, c, id) => a.provisionNode(c, id(2)), ['NodeProvisioned']],
  ['provisionEndpoint', deploying, (a, c) => a.provisionEndpoint(c), ['EndpointProvisioned']],
  ['rebootNode', serving, (a, c, id) => a.rebootNode(c, id(2)), ['NodeRebooted']],
  ['replaceEndpoint', serving, (a, c) => a.replaceEndpoint(c), ['EndpointProvisioned']],
  ['destroyNode', serving, (a, c, id) => a.destroyNode(c, id(2)), []],
  ['enforceAllowlist', serving, (a, c) => a.enforceAllowlist(c, ['203.0.113.0/24']), []],
  ['enforceAllowlist', oneAway, (a, c) => a.enforceAllowlist(c), ['AllowlistEnforced']],
  ['destroyEndpoint', serving, (a, c) => a.destroyEndpoint(c), ['EndpointClosed']],
  ['installEngine', provisioned, (a, c, id) => a.installEngine(c, id(1)), ['NodeCertified', 'NodeConfigured']],
  // Each call makes another certificate.
  ['certifyNode', serving, async (a, c, id) => void (await a.certifyNode(c, id(1), true)), []],
  ['startPrimary', installed, (a, c, id) => a.startPrimary(c, id(1)), ['PrimaryStarted']],
  ['reserveReplicas', serving, (a, c, id) => a.reserveReplicas(c, id(2), [id(1), id(3)]), []],
  ['releaseReplicas', serving, (a, c, id) => a.releaseReplicas(c, id(1), [id(3)]), []],
  ['cloneReplica', installed, (a, c, id) => a.cloneReplica(c, id(2), id(1)), []],
  ['startReplica', installed, (a, c, id) => a.startReplica(c, id(2), id(1)), ['ReplicaJoined']],
  ['applySyncPolicy', syncServing, (a, c, id) => a.applySyncPolicy(c, [id(1), id(2), id(3)]), []],
  ['verifyReplication', serving, (a, c, id) => a.verifyReplication(c, id(1), [id(2), id(3)]), []],
  ['preflightPromotion', serving, (a, c, id) => a.preflightPromotion(c, id(2), id(1)), []],
  ['prepareSwitchover', serving, (a, c, id) => a.prepareSwitchover(c, id(2), id(1)), []],
  ['fencePrimary', serving, (a, c, id) => a.fencePrimary(c, id(1)), ['NodeFenced']],
  ['unfencePrimary', fenced, (a, c, id) => a.unfencePrimary(c, id(1)), ['NodeUnfenced']],
  ['waitForLogPosition', fenced, (a, c, id) => a.waitForLogPosition(c, id(2), '0/42'), []],
  ['promote', fenced, (a, c, id) => a.promote(c, id(2)), []],
  ['retreatFromPromotion', fenced, (a, c, id) => a.retreatFromPromotion(c, id(2)), []],
  ['restoreCandidate', serving, (a, c, id) => a.restoreCandidate(c, id(2), id(1), [id(1), id(3)]), []],
  ['repointReplicas', promoted, (a, c, id) => a.repointReplicas(c, id(2), [id(3)]), []],
  ['rejoinAsReplica', promoted, (a, c, id) => a.rejoinAsReplica(c, id(1), id(2)), ['NodeRejoined']],
  ['preflightFailover', primaryLost, (a, c, id) => a.preflightFailover(c, id(1), [id(2), id(3)], ALLOWED), []],
  ['findSuccessors', primaryLost, (a, c, id) => a.findSuccessors(c, id(1), [id(2), id(3)], ALLOWED), []],
  ['haltPrimary', primaryLost, (a, c, id) => a.haltPrimary(c, id(1), ALLOWED), []],
  ['startInspection', withKeptData, (a, c, id) => a.startInspection(c, id(2)), []],
  ['endInspection', withKeptData, (a, c, id) => a.endInspection(c, id(2)), []],
  ['expectReplicaSilent', replicaLost, (a, c, id) => a.expectReplicaSilent(c, id(3), id(1)), []],
  ['unhaltPrimary', primaryLost, (a, c, id) => a.unhaltPrimary(c, id(1)), []],
  ['promoteSuccessor', primaryLost, (a, c, id) => a.promoteSuccessor(c, id(2), [id(3)]), []],
  ['attachFollowers', promoted, (a, c, id) => a.attachFollowers(c, id(2), [id(3)]), []],
  ['confirmByFollowers', syncServing, (a, c, id) => a.confirmByFollowers(c, id(1)), []],
  ['findLostReplicas', syncServing, (a, c) => a.findLostReplicas(c), []],
  ['setQuorum', syncServing, (a, c, id) => a.setQuorum(c, [id(3)]), ['NodeQuorumChanged', 'NodeQuorumChanged']],
  ['startPrimaryAgain', primaryLost, (a, c, id) => a.startPrimaryAgain(c, id(1), [id(2), id(3)], false), []],
  ['mendReplicas', promoted, (a, c, id) => a.mendReplicas(c, id(2), [id(1), id(3)]), ['NodeRejoined']],
  ['compareReplicas', serving, (a, c, id) => a.compareReplicas(c, id(1), [id(2), id(3)], 'rows'), []],
  ['prepareWithdrawal', syncServing, (a, c, id) => a.prepareWithdrawal(c, id(2), id(1), false, true), []],
  ['handOverCommits', syncServing, (a, c, id) => a.handOverCommits(c, id(2), id(1)), []],
  ['dismissNewReplica', syncServing, (a, c, id) => a.dismissNewReplica(c, id(3), id(1)), ['NodeReturning', 'NodeFenced']],
  ['withdrawReplica', syncServing, (a, c, id) => a.withdrawReplica(c, id(2), id(1), true), ['NodeFenced']],
  ['awaitReplica', serving, (a, c, id) => a.awaitReplica(c, id(2), id(1)), []],
  ['settleReplicas', serving, (a, c, id) => a.settleReplicas(c, [id(2), id(3)]), []],
  ['configureNode', serving, (a, c, id) => a.configureNode(c, id(1), { parameters: { work_mem: '8MB' }, resetPasswords: ['application'] }), []],
  ['activatePasswords', serving, (a, c) => a.activatePasswords(c, ['application']), []],
  ['preflightRotation', serving, (a, c) => a.preflightRotation(c, ROTATION), []],
  ['addPassword', serving, (a, c) => a.addPassword(c, ROTATION), []],
  ['withdrawPassword', serving, (a, c) => a.withdrawPassword(c, 'application'), []],
  ['publishPassword', serving, (a, c) => a.publishPassword(c, ROTATION), ['CredentialsRotated']],
  ['removeFormerPassword', serving, (a, c) => a.removeFormerPassword(c, 'application'), []],
  ['revokePasswords', serving, (a, c) => a.revokePasswords(c, 'application'), []],
  ['destroyPasswords', serving, (a, c) => a.destroyPasswords(c, [`cluster/${c.clusterId}/application`]), []],
  ['restoreParameters', serving, (a, c, id) => a.restoreParameters(c, id(1), { work_mem: '8MB', jit: null }), []],
  ['prepareRestart', serving, (a, c, id) => a.prepareRestart(c, id(1)), []],
  ['restartReplica', serving, (a, c, id) => a.restartReplica(c, id(2), 'after-primary'), []],
  ['downloadExtensions', serving, (a, c, id) => a.downloadExtensions(c, id(1), ['vector']), []],
  ['installExtensions', serving, (a, c, id) => a.installExtensions(c, id(1), ['vector']), []],
  ['applyExtensions', serving, (a, c, id) => a.applyExtensions(c, id(1)), []],
  ['stopNode', serving, (a, c, id) => a.stopNode(c, id(3)), []],
  ['startNode', serving, (a, c, id) => a.startNode(c, id(3)), []],
  ['installEndpoint', provisioned, (a, c) => a.installEndpoint(c), []],
  ['openEndpoint', serving, (a, c) => a.openEndpoint(c), ['EndpointRouted']],
  ['routeEndpoint', serving, (a, c, id) => a.routeEndpoint(c, { without: [id(2)] }), ['EndpointRouted']],
  ['drainNode', serving, (a, c, id) => a.drainNode(c, id(2), 0), ['EndpointRouted']],
  ['waiveLeases', serving, (a, c) => a.waiveLeases(c), []],
  ['installPool', serving, (a, c) => a.installPool(c), []],
  ['openPool', serving, async (a, c) => (await a.openPool(c)).port, []],
  ['certifyPool', serving, async (a, c) => (await a.certifyPool(c))?.port, []],
  ['holdPooledWrites', serving, (a, c) => a.holdPooledWrites(c), []],
  ['closePool', serving, (a, c) => a.closePool(c), []],
  ['closeEndpoint', serving, (a, c) => a.closeEndpoint(c), []],
  ...MODE_ACTIVITIES,
  ...BACKUP_ACTIVITIES,
  ...CAPTURE_ACTIVITIES,
  ...SQL_ACTIVITIES,
  ...IN_PLACE_ACTIVITIES,
  ...ROLE_ACTIVITIES,
  ...ROLLING_ACTIVITIES,
  ['endOperation', serving, (a, c) => a.endOperation(c, { type: 'OperationSucceeded', data: end(c) }), ['OperationSucceeded']],
];

describe('every activity', () => {
  it('is in this table', () => {
    // Those of migrations only pass calls on to a driver, whose contract repeats them on real servers; test/e2e/migration.e2e.test.ts kills them.
    const journal = ['appendJournal', 'continueJournal', 'readJournal', 'lastWatched', 'placeCluster', 'raiseFencingToken', 'verifyAnswer'];
    // activities.new-address.test.ts repeats updateAddresses, and activities.cloud-steps.test.ts the next two.
    const resizing = ['resizeNode', 'recoverFromResize', 'growDisk', 'lowerLimits', 'settleTuning'];
    const others = [...Object.keys(MIGRATION_TIMEOUTS), ...resizing, 'updateAddresses', 'reserveAddress', 'releaseAddress', 'checkSpread', ...journal];
    // test/machines/updates.ssh.test.ts repeats these with the real apt.
    others.push('finishUpdates', 'downloadUpdates', 'readUpdates', 'installUpdates', 'restartUpdated');
    // The journeys kill these.
    others.push(...Object.keys(UPGRADE_TIMEOUTS));
    // activities.peers.test.ts has these, and the journeys kill them.
    others.push(...Object.keys(PEERS_TIMEOUTS));
    // The journeys kill these.
    others.push(...Object.keys(REHEARSAL_TIMEOUTS), ...Object.keys(DRILL_TIMEOUTS), ...Object.keys(SCHEMA_TIMEOUTS));
    // The journeys kill these, and the simulation repeats and interrupts them.
    others.push('beginRowComparison', 'compareTables', 'narrowRowComparison', 'publishRowComparison', 'describeRowComparison');
    others.push('restoreRows', 'undoRowRestore', 'discardRowComparison');
    // The simulation repeats and interrupts these.
    others.push('reachMachines', 'rotateSshKeys', 'prepareLeaseKeys', 'switchLeaseKeys');
    others.push(...Object.keys(RELEASE_TIMEOUTS), 'prepareAuthority', 'discardAuthority', 'stageAuthority', 'certifyAll');
    others.push('preflightPasswords', 'addNextPasswords', 'withdrawNextPasswords', 'useNextPasswords', 'switchPoolPassword');
    others.push('refuseFormerPasswords', 'finishPasswordRotation');
    others.push('orderCertificate', 'showCertificate', ...Object.keys(STANDBY_TIMEOUTS));
    // test/clouds/firewall.contract.ts repeats and interrupts this.
    others.push('updateFirewall');
    expect([...new Set(ACTIVITIES.map(([name]) => name)), ...others].sort()).toEqual(Object.keys(activitiesOf()).sort());
  });

  /** Runs it undisturbed and answers what it recorded and what the world then is, without the scene's own ids. */
  const undisturbed = async (before: (scene: Scene) => Promise<void>, call: Call): Promise<{ recorded: string[]; world: unknown }> => {
    const scene = new Scene(store, keys);
    await before(scene);
    const known = (await scene.recorded()).length;
    await scene.run(call);
    return { recorded: (await scene.recorded()).slice(known), world: worldOf(scene) };
  };

  it.each(ACTIVITIES)('%s does the same twice as once', async (_, before, call, facts) => {
    const once = await undisturbed(before, call);
    expect(once.recorded).toEqual(facts);
    const scene = new Scene(store, keys);
    await before(scene);
    const known = (await scene.recorded()).length;
    const first = await scene.run(call);
    expect(await scene.run(call)).toEqual(first);
    expect((await scene.recorded()).slice(known)).toEqual(facts);
    expect(worldOf(scene)).toEqual(once.world);
  });

  const recording = ACTIVITIES.filter(([, , , facts]) => facts.length > 0);
  it.each(recording.flatMap((row) => (['before', 'after'] as const).map((moment) => [row[0], moment, row] as const)))(
    '%s whose fact breaks %s the write is whole after one more try',
    async (_, moment, [, before, call, facts]) => {
      const once = await undisturbed(before, call);
      const scene = new Scene(store, keys);
      await before(scene);
      const known = (await scene.recorded()).length;
      scene.breakNextWrite(moment);
      expect(await scene.failureOf(call)).toMatchObject({ type: 'event-store-unavailable', nonRetryable: false });
      await scene.run(call);
      expect((await scene.recorded()).slice(known)).toEqual(facts);
      expect(worldOf(scene)).toEqual(once.world);
    },
  );

  // An end that is recorded already is no second effect, and the journal is not the cluster.
  it.each(ACTIVITIES.filter(([name]) => name !== 'endOperation'))('%s does nothing for an operation that has ended', async (_, before, call) => {
    const scene = new Scene(store, keys);
    await before(scene);
    await scene.run((a, c) => a.endOperation(c, { type: 'OperationSucceeded', data: end(c) }));
    const [facts, world] = [await scene.recorded(), worldOf(scene)];
    expect(await scene.failureOf(call)).toMatchObject({ type: 'lock-not-held', nonRetryable: true });
    expect([await scene.recorded(), worldOf(scene)]).toEqual([facts, world]);
  });

  const writing: Call = (a, c) => a.appendJournal(c, [{ key: 'late', event: { type: 'UndoStarted', data: { operationId: c.operationId, clusterId: c.clusterId, step: c.step } } }]);
  const changeRunner = (scene: Scene): Promise<void> =>
    scene.run((a, c) => a.appendJournal(c, [{ key: 'runner', event: { type: 'RunnerChanged', data: { operationId: c.operationId, clusterId: c.clusterId, runner: 'watcher', cause: 'A test.' } } }]));

  it.each(ACTIVITIES)('%s does nothing for a run whose operation has another runner', async (_, before, call) => {
    const scene = new Scene(store, keys);
    await before(scene);
    await changeRunner(scene);
    const [facts, world] = [await scene.recorded(), worldOf(scene)];
    expect(await scene.failureOf(call)).toMatchObject({ type: 'lock-not-held', nonRetryable: true });
    expect([await scene.recorded(), worldOf(scene)]).toEqual([facts, world]);
  });

  it('appendJournal is refused when the runner changes between its read and its write', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    scene.beforeNextWrite(() => changeRunner(scene));
    expect(await scene.failureOf(writing)).toMatchObject({ type: 'lock-not-held' });
    expect((await scene.journal()).map(({ type }) => type)).toEqual(['RunnerChanged']);
  });

  const worldOf = (scene: Scene): unknown =>
    JSON.parse(
      JSON.stringify([scene.world.snapshot(), scene.backups.snapshot()])
        .replaceAll(scene.clusterId, 'CLUSTER')
        .replaceAll(/op-[0-9a-f-]{36}/g, 'OPERATION')
        .replaceAll(/(?<=base\/b-1\/)[0-9a-f]{32}/g, 'SIGNATURE')
        .replaceAll(/(?<=CLUSTER-)[0-9a-f]{8}|(?<=base\/b-|rotated-key\/)[0-9a-f]{12}(\/[0-9a-f]{8,})?/g, 'RANDOM'),
    );
  const activitiesOf = (): AllActivities => {
    let all: AllActivities | undefined;
    void new Scene(store, keys).run(async (activities) => void (all = activities));
    if (all === undefined) throw new Error('There are no activities.');
    return all;
  };
});

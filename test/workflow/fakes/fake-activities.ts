import { aboutAside, type ClusterEvent, type OperationEvent } from '@holdfast/domain';
import type { ChainJournalActivities, SignedAnswer, StepContext } from '@holdfast/workflows/contracts';
import { node } from '../../../domain/src/cluster/cluster.test-support.js';
import { chainActivities } from '../../../services/worker/src/main/operations/chained-steps.js';
import { BACKUP_TIMEOUTS, CLUSTER_TIMEOUTS, ENDPOINT_TIMEOUTS, ENGINE_TIMEOUTS, GROUP_TIMEOUTS, MACHINE_TIMEOUTS, MIGRATION_TIMEOUTS, SHARD_TIMEOUTS } from '../../../workflows/src/lib/timeouts.js';
import { DRILL_TIMEOUTS, PEERS_TIMEOUTS, REHEARSAL_TIMEOUTS, SCHEMA_TIMEOUTS, STANDBY_TIMEOUTS, UPGRADE_TIMEOUTS } from '../../../workflows/src/lib/timeouts.js';
import { journalOf, verifyFake, type FakeOperation } from './fake-world.js';

type Activity = (context: StepContext, ...args: never[]) => Promise<unknown>;

const EFFECTS = [PEERS_TIMEOUTS, UPGRADE_TIMEOUTS, REHEARSAL_TIMEOUTS, SCHEMA_TIMEOUTS, STANDBY_TIMEOUTS, DRILL_TIMEOUTS,
  BACKUP_TIMEOUTS, MIGRATION_TIMEOUTS, MACHINE_TIMEOUTS, ENGINE_TIMEOUTS, GROUP_TIMEOUTS, SHARD_TIMEOUTS, ENDPOINT_TIMEOUTS, CLUSTER_TIMEOUTS].flatMap((timeouts) => Object.keys(timeouts));

/** Where the primary's log ended; the candidate must be asked for just this. */
export const LOG_POSITION = '0/3000148';

/** What activities answer on which later steps depend. */
const ANSWERS: Readonly<Record<string, (args: readonly unknown[]) => unknown>> = {
  chooseNextPeer: ([nodeIds]) => (nodeIds as string[]).at(-1),
  takeBackup: () => ({ id: 'b-1' }),
  verifyBackup: () => ({ outcome: 'proven', durationMs: 9_000 }),
  awaitProbe: () => ({ probeId: 'probe' }),
  measureDrill: () => ({ durationMs: 400 }),
  makeRestorePoint: () => ({ restorePoint: '--backup b-1' }),
  openPool: () => ({ port: 6432 }),
  fencePrimary: () => ({ logPosition: LOG_POSITION }),
  findSuccessors: ([, replicaIds]) => ({ successorId: (replicaIds as string[])[0] }),
  promoteSuccessor: ([nodeId]) => ({ nodeId }),
  prepareTakeOver: () => ({ nodeId: node(1).nodeId }),
  recordTakeOver: () => ({}),
  finishReplay: () => ({}),
  attachFollowers: () => ({ leftOut: [] }),
  confirmByFollowers: () => ({ confirming: ['pg-1'] }),
  replaceShardPrimary: ([replicaIds]) => ({ nodeId: (replicaIds as string[])[0] }),
  mendReplicas: () => ({ leftOut: [] }),
  preflightCapture: ([wanted]) => ({ absent: wanted }),
  enableCapture: () => ({ reference: 'capture' }),
  prepareAuthority: () => ({ reference: 'next', subject: 'CN=next', fingerprint: '00', expiresAt: '2037-01-01T00:00:00.000Z' }),
  preflightRotation: () => undefined,
  addPassword: () => undefined,
  withdrawPassword: () => undefined,
  publishPassword: () => ({ formerValidUntil: '2027-01-01T00:00:00.000Z' }),
  removeFormerPassword: () => undefined,
  revokePasswords: () => ({}),
  destroyPasswords: () => undefined,
  compareReplicas: ([, replicaIds, depth]) => ({ differences: (replicaIds as string[]).map((nodeId) => ({ nodeId, problem: 'it differs', needsCopy: depth !== 'log' })), notice: 'All differ.' }),
  compareNodes: ([nodeIds, depth]) => ({ differences: (nodeIds as string[]).map((nodeId) => ({ nodeId, problem: 'it differs', needsCopy: depth !== 'log' })), notice: 'All differ.' }),
  expectMemberLost: () => ({ answeringIds: ['those-that-answer'] }),
  activatePasswords: () => undefined,
  stopForRevert: () => true,
  prepareUpgradeSwitch: ([reverse]) => ({ reverse, replicaIds: [] }),
  captureSource: ([source]) => source,
  applyExtensions: () => ({}),
  finishUpdates: () => false,
  readUpdates: () => ({ isPending: true, needsReboot: false }),
  installUpdates: () => ({ isPending: true, needsReboot: true }),
  applyTuning: () => ({ restartNeeded: ['shared_buffers'] }),
  certifyNode: ([, refuseClear]) => ({ issuedAt: '2027-01-01T00:00:00.000Z', expiresAt: '2027-04-01T00:00:00.000Z', names: ['127.0.0.1'], onlyEncrypted: refuseClear }),
  configureNode: () => ({ restartNeeded: ['max_connections'], changedPasswords: [] }),
};

/** All activities of all contracts. Each records its call in the world of its operation and does what the test says, else nothing. */
export const fakeActivities = (worldOf: (operationId: string) => FakeOperation): Record<string, Activity> => {
  const effect =
    (name: string): Activity =>
    async (context, ...args) => {
      const answer = await worldOf(context.operationId).call(context, name, args);
      if (name === 'recordFacts') worldOf(context.operationId).record((args[0] as unknown as ClusterEvent[]).map((event) => (context.aside ? aboutAside(event) : event)));
      if (name === 'switchWrites') worldOf(context.operationId).record(args[1] as unknown as ClusterEvent[]);
      return answer ?? ANSWERS[name]?.(args);
    };
  const journal: ChainJournalActivities = {
    continueJournal: async (context, afterKey, entries) => worldOf(context.operationId).appendAfter(afterKey, entries),
    readJournal: async (context) => journalOf(worldOf(context.operationId).log),
  };
  const activities = {
    ...journal,
    ...Object.fromEntries(EFFECTS.map((name) => [name, effect(name)])),
    placeCluster: async () => ({}),
    raiseFencingToken: async (context: StepContext, above: number) => worldOf(context.operationId).raiseFencingToken(context, above),
    lastWatched: async (context: StepContext) => worldOf(context.operationId).watched,
    appendJournal: async (context: StepContext, entries: { key: string; event: OperationEvent }[]) => worldOf(context.operationId).append(entries),
    endOperation: async (context: StepContext, event: ClusterEvent) => worldOf(context.operationId).record([event]),
    verifyAnswer: async (context: StepContext, answer: SignedAnswer) => verifyFake(context, answer),
  };
  // The chain is the real one.
  return { ...activities, ...chainActivities(activities) };
};

import { setTimeout as delay } from 'node:timers/promises';
import {
  allTold,
  CLUSTER_FOLD,
  clusterStream,
  findBackup,
  POOL_PORT,
  primaryOf,
  readBackups,
  RESTORE_SWAPS,
  type CaptureObjects,
  type ClusterPool,
  type EventStore,
  type ExistingCluster,
  type Told,
} from '@holdfast/domain';
import type { DataOrigin, InheritanceActivities, PoolActivities, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ATTEMPTS_MAX } from './lib/backups/backup-checks.js';
import { claimedNode, engineNode, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { partOf, replicated } from './lib/cluster/engine-drivers.js';
import { ConditionNotMet, problemOf } from './lib/calls/failures.js';
import { forAll } from './lib/calls/poll.js';
import { adoptCapture, adoptPasswords } from './lib/backups/restored-accounts.js';
import { discardInheritedRows } from './lib/backups/staged-rows.js';

/** Clients wait meanwhile, and the nodes may be broken. */
const RESPONSE_MS = 5_000;
const NAMES_MAX = 20;

/** Lets restored servers take the place of their source. */
export class InheritanceActivitiesOnDriver implements InheritanceActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly store: EventStore,
    private readonly pool: PoolActivities,
  ) {}

  async adoptAccounts(context: StepContext, origin: DataOrigin, capture?: CaptureObjects | null): Promise<{ refused?: string[]; notice?: string } | undefined> {
    const { clusters, store } = this;
    const { name } = await clusters.ledger.held(context);
    const source = (await store.readState(clusterStream(origin.clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
    const restored = { clusters, store, context, source, since: (await timeOfData(store, context, origin)) ?? '' };
    await adoptCapture(restored, capture ?? undefined);
    const aboutRows = await discardInheritedRows(clusters, store, context);
    if ((source.userPasswords ?? []).length === 0) return allTold(aboutRows);
    const { adopted, refused } = await adoptPasswords(restored);
    const { clusterId } = context;
    if (source.id !== clusterId) await clusters.ledger.record(context, [{ type: 'UserPasswordsChecked', data: { clusterId, adopted, refused } }]);
    const users = refused.slice(0, NAMES_MAX).join(', ') + (refused.length > NAMES_MAX ? ' and others' : '');
    const remedy = `Run ./holdfast users create ${name} USER, or users reset-password.`;
    const aboutUsers = refused.length > 0 ? `The data lacks these users, or has passwords that Holdfast does not know: ${users}. ${remedy}` : undefined;
    return { refused, ...allTold(aboutUsers, aboutRows) };
  }

  async inheritPool(context: StepContext, wanted: Pick<ClusterPool, 'mode'>): Promise<Told> {
    const { ledger } = this.clusters;
    const { id: clusterId, name, pool } = await ledger.held(context);
    // Recorded first, so that an undo closes it with the endpoint.
    if (pool === undefined) await ledger.record(context, [{ type: 'PoolOpened', data: { clusterId, port: POOL_PORT, ...wanted } }]);
    if (pool?.certificate !== undefined) return undefined;
    let told: Told;
    const problem = await problemOf(async () => {
      await this.pool.installPool(context);
      const { notice, ...opened } = await this.pool.openPool(context);
      await ledger.record(context, [{ type: 'PoolOpened', data: { clusterId, ...opened } }]);
      told = notice === undefined ? undefined : { notice };
    });
    if (problem === undefined) return told;
    if (Context.current().info.attempt < ATTEMPTS_MAX) throw new ConditionNotMet('pool-not-open', problem, undefined, false);
    const notClosed = await problemOf(() => this.pool.closePool(context));
    await ledger.record(context, [{ type: 'PoolClosed', data: { clusterId } }]);
    return allTold(`The pooled address is not open. To open it, run ./holdfast clusters enable-pool ${name}.`, problem, notClosed);
  }

  async stopDirectWrites(context: StepContext): Promise<Told> {
    if (context.aside !== true) await expectStandby(this.clusters, context);
    const { problems } = await admitClients(this.clusters, context, false);
    return problems === '' ? undefined : { notice: `Stop the clients that connect to these nodes directly, or their writes are lost. ${problems}` };
  }

  async resumeDirectWrites(context: StepContext): Promise<Told> {
    const { ledger } = this.clusters;
    const open = await this.clusters.open(context);
    const last = Object.values(open.cluster.operations).findLast(({ kind }) => RESTORE_SWAPS.includes(kind));
    if (last === undefined || last.outcome === 'succeeded') return undefined;
    const primary = primaryOf(open.cluster);
    // A repair keeps trying, since nothing else would notice. A failover can cancel it.
    if (last.outcome !== 'running' && primary !== undefined) {
      await partOf(open, 'backups').admitClients?.(await claimedNode(open, primary.id), await this.clusters.credentials(context), true);
      return undefined;
    }
    const { problems, missed } = await admitClients(this.clusters, context, true);
    if (problems === '') return undefined;
    // Waiting would keep a replica from taking over.
    if (last.outcome === 'running') await ledger.requestRepair(context, 'a server may still refuse clients after a restore was given up');
    else await ledger.repairAgainFor(context, open.cluster, missed);
    return { notice: `These nodes may refuse clients until the cluster is repaired or they restart. ${problems}` };
  }
}

const timeOfData = async (store: EventStore, { operationId }: StepContext, { clusterId, backupId, at, isPresent }: DataOrigin): Promise<string | undefined> => {
  if (isPresent) return (await store.readOperationBounds(operationId))[0]?.at;
  return at ?? findBackup(await readBackups(store, clusterId), backupId)?.startedAt;
};

/** The last check before a swap, which cannot be undone. */
const expectStandby = async (clusters: ClusterAccess, context: StepContext): Promise<void> => {
  if ((await clusters.ledger.held(context)).aside === undefined) return;
  const [open, credentials] = [await clusters.open({ ...context, aside: true }), await clusters.credentials(context)];
  const writers = open.cluster.nodes.filter(({ role }) => role !== 'replica');
  const answers = writers.map(async ({ id, name }) => {
    const node = await engineNode(open, id);
    const { engine } = open;
    const health = await (engine.topology === 'group' ? engine.server.memberHealth(node, credentials) : replicated(open).health(node, credentials));
    if (health.reachable && !('hasQuorum' in health && !health.hasQuorum)) return;
    throw new ConditionNotMet(
      'verification-failed',
      `${name} cannot take over: ${health.reachable ? 'its group has no majority.' : health.problem}`,
      name,
      false,
    );
  });
  await Promise.any(answers).catch(() => answers[0]);
};

/** On every node that takes writes. Returns what went wrong, and on which nodes. */
const admitClients = async (clusters: ClusterAccess, context: StepContext, areAdmitted: boolean): Promise<{ problems: string; missed: string[] }> => {
  const open = await clusters.open(context);
  const credentials = await clusters.credentials(context);
  const writers = open.cluster.nodes.filter(({ role, status }) => role !== 'replica' && status === 'active');
  const problems = await forAll(writers, async ({ id, name }) => {
    const attempt = (): Promise<string | undefined> =>
      problemOf(async () => partOf(open, 'backups').admitClients?.(await claimedNode(open, id), credentials, areAdmitted));
    const problem = await Promise.race([attempt().then((first) => first && attempt()), delay(RESPONSE_MS, 'It does not respond.', { ref: false })]);
    return problem === undefined ? [] : [{ name, text: problem.startsWith(`${name}: `) ? problem : `${name}: ${problem}` }];
  });
  const found = problems.flat();
  return { problems: found.map(({ text }) => text).join(' '), missed: found.map(({ name }) => name) };
};

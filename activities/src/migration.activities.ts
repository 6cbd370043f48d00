import {
  allTold, comparisonCheck, endpointMachineId, inputReference, isPinned, MachineUnreachable, migrationIdOf, nextStepOf, regressedChecks, SecretNotFound,
  servingPrimaryOf, StaleFencingToken, whyNotFit, SUCCESSOR_GONE, writerOf, type EngineCredentials, type ExistingCluster, type Machine, type Migration,
  type MigrationJob, type MigrationSource, type Migrator, type Precheck,
  type ReplicationReading, type Side, type Validation, type ClusterEvent, type EngineNode, type Told,
} from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { PRIMARY_LOST, type EndpointActivities, type MigrationActivities, type StepContext } from '@holdfast/workflows/contracts';
import { cancelMigration } from '@holdfast/workflows/operations';
import { Context } from '@temporalio/activity';
import { engineNode, hasServed, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { DRAIN_MS, openWithoutLock } from './lib/copies/both-sides.js';
import { ConditionNotMet, presentable, problemOf, Refused } from './lib/calls/failures.js';
import { whilePrimaryLives } from './lib/failover/lost-node.js';
import { judgeComparison, summarize, type Ending } from './lib/copies/migration-comparison.js';
import { listed, short, withProgress, type ProgressPorts } from './lib/copies/migration-reports.js';
import { cancellationSignal } from './lib/calls/poll.js';
import { disconnectPool } from './lib/endpoints/pool.js';
import { withClusterName } from './lib/copies/named-fixes.js';
import { reversePortOf } from './lib/copies/reverse-port.js';

export interface MigrationPorts extends ProgressPorts {
  /** Says why this installation does not let a source be at this IP address and port. */
  readonly whyNotSource: (address: string, port: number) => Promise<string | undefined>;
}

/** How long clients wait while an undo tries to restore replication: it begins tries for `retryMs`, and ends the last at `limitMs`. */
const TURN_BACK = { retryMs: 5_000, pauseMs: 250, limitMs: 20_000 };

export class MigrationActivitiesOnDriver implements MigrationActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: MigrationPorts,
    private readonly endpoint: Pick<EndpointActivities, 'routeEndpoint'>,
  ) {}

  async configureMigration(context: StepContext, order: Pick<Migration, 'source' | 'wanted'>): Promise<void> {
    const { clusterId, operationId: configuredBy } = context;
    const { migration } = await this.clusters.ledger.held(context);
    if (migration !== undefined && migration.configuredBy !== configuredBy) await this.clusters.secrets.destroy(inputReference(clusterId, migration.configuredBy, ''));
    await this.ports.migrations.reset(clusterId);
    await this.clusters.ledger.record(context, [{ type: 'MigrationConfigured', data: { clusterId, configuredBy, ...order } }]);
  }

  async validateMigration(context: StepContext, accepted: readonly string[] | 'all'): Promise<void> {
    const { migrator, job, migration, name } = await openMigration(this.clusters, this.ports, context);
    // A start keeps to the method that its plan was made for.
    const wanted = accepted === 'all' ? migration.wanted : job.method;
    const { address, check } = await lookUp(this.ports, job.target.machine, migration.source);
    const pinned = address !== undefined && isPinned(migration.source) && { address };
    const seen: Validation = check ? { method: wanted ?? 'live', checks: [check] } : await migrator.validate({ ...job, source: { ...job.source, ...pinned, databases: migration.source.databases } }, wanted);
    // Cleaning up after an earlier start needs these, also if the source cannot be asked now.
    const { address: known, databases } = migration.validation ?? {};
    const found = { ...(known !== undefined && { address: known }), ...(databases && { databases }), ...seen, ...pinned };
    const checks = withClusterName(found, name).checks.map(({ objects, fix, ...check }) =>
      ({ ...check, found: short(check.found), ...(objects && { objects: listed(objects) }), ...(fix !== undefined && { fix: short(fix) }) }));
    await this.clusters.ledger.record(context, [{ type: 'MigrationValidated', data: { clusterId: context.clusterId, ...found, checks } }]);
    const why = whyNotFit(checks, accepted);
    if (why !== undefined) throw new Refused({ code: 'source-not-fit', detail: `${why} For the fixes: ./holdfast migrations show ${name}` });
  }

  async recheckMigration(context: StepContext, accepted: readonly string[]): Promise<void> {
    const { migrator, job, migration, name } = await openMigration(this.clusters, this.ports, context);
    const { checks } = withClusterName(await migrator.validate(job, job.method), name);
    const worse = regressedChecks(migration, [...comparisonCheck(migration, this.ports.clock.now()), ...checks], accepted);
    if (worse.length === 0) return;
    const away = worse.find(({ id }) => id === 'connection');
    if (away !== undefined) throw new ConditionNotMet('source-unreachable', short(away.found), undefined, false);
    const found = worse.map(({ id, found, objects = [], fix = '' }) => `${id}: ${found} ${listed(objects).join(', ')}${objects.length > 0 ? '. ' : ''}${fix}`).join(' ');
    throw new Refused({ code: 'checks-regressed', detail: `These checks no longer pass. ${short(found)} To continue anyway:${worse.map(({ id }) => ` --accept ${id}`).join('')}` });
  }

  async describeMigration(context: StepContext): Promise<{ notice: string }> {
    return { notice: nextStepOf(await this.clusters.ledger.held(context)) };
  }

  async resolveSource(context: StepContext): Promise<string> {
    const { cluster, provider } = await this.clusters.openProvider(context);
    const { source, validation } = cluster.migration as Migration;
    if (validation?.address !== undefined) return validation.address;
    const { address, check } = await lookUp(this.ports, await provider.get(cluster.endpoint?.machineId ?? endpointMachineId(cluster.id)), source);
    if (check !== undefined) throw new Refused({ code: 'source-address-refused', detail: `${check.found} ${check.fix}` });
    return address;
  }

  async copyFromSource(context: StepContext): Promise<void> {
    const { migrator, job } = await openMigration(this.clusters, this.ports, context);
    // A replica that kept its former data could be promoted.
    const silent = job.method === 'fast' && (await this.clusters.ledger.held(context)).nodes.find(({ name }) => !hasNode(job, name));
    if (silent) throw new ConditionNotMet('machine-unreachable', `The machine of ${silent.name} is unreachable, and every node needs the copy. Bring it back, or cancel the operation.`, silent.name, false);
    await this.ports.migrations.setObserved(context.clusterId, true);
    await withProgress(this.ports, context, 'copy', (onTables) => migrator.copy(job, onTables));
  }

  async compareWithSource(context: StepContext, before?: Ending): Promise<{ notice: string }> {
    const cluster = await this.clusters.ledger.held(context);
    return judgeComparison(cluster, before, this.ports.clock.now(), async () => {
      const { migrator, job, migration } = await openMigration(this.clusters, this.ports, context);
      const writer = writerOf({ migration }) ?? 'source';
      if (job.method !== 'offline') await this.settleMigration(context);
      // A source that has lost data has also broken the replication, for which a live comparison would wait.
      const isBroken = before === 'cancel' && (await migrator.observe(job, writer)).problem !== undefined;
      const method = isBroken ? 'offline' : job.method;
      const found = await withProgress(this.ports, context, 'comparison', (onTables) => migrator.compare({ ...job, method }, writer, onTables));
      const { first, summary } = summarize(found);
      await this.ports.migrations.write(cluster.id, { differences: first });
      await this.clusters.ledger.record(context, [{ type: 'MigrationCompared', data: { clusterId: cluster.id, ...summary } }]);
      return found;
    });
  }

  async prepareHandOver(context: StepContext, from: Side, options: { readonly reverse: boolean }): Promise<void> {
    const { migrator, job } = await openMigration(this.clusters, this.ports, context);
    await migrator.prepare(job, from, options);
  }

  async handOver(context: StepContext, from: Side, { reverse }: { readonly reverse: boolean }): Promise<string> {
    const { migrator, job } = await openMigration(this.clusters, this.ports, context);
    try {
      await migrator.fence(job, from);
      const position = await migrator.drain(job, from, DRAIN_MS);
      await migrator.turn(job, from === 'source' ? 'target' : 'source', { replicate: reverse });
      return short(position);
    } catch (error) {
      if (job.signal.aborted || error instanceof StaleFencingToken) throw error;
      throw new Refused({ code: 'hand-over-failed', detail: `${messageOf(error)} Undoing this step lets the ${from} accept writes again.` });
    }
  }

  async takeBack(context: StepContext, from: Side): Promise<void> {
    const { clusterId, operationId } = context;
    // After an earlier call the side may have taken writes, which a replication that began now would leave out.
    const wasGivenUp = (await this.clusters.ledger.held(context)).migration?.doubtedBy === operationId;
    const reason = wasGivenUp ? undefined : await turnBack(this.clusters, this.ports, context, from);
    if (reason !== undefined) await this.clusters.ledger.record(context, [{ type: 'MigrationDoubted', data: { clusterId, doubtedBy: operationId, reason: short(reason) } }]);
    await this.openSide(context, from);
  }

  async settleMigration(context: StepContext): Promise<{ notice?: string }> {
    const problem = await problemOf(async () => {
      const { migrator, job, migration } = await openMigration(this.clusters, this.ports, context);
      await migrator.settle?.(job, writerOf({ migration }) ?? 'source');
    });
    if (problem === undefined) return {};
    const notice = `The leftovers of a handover were not removed; the next comparison removes them. ${short(problem)}`;
    await this.ports.migrations.log(context.clusterId, [{ at: this.ports.clock.now().toISOString(), side: 'target', level: 'warning', text: notice }]);
    return { notice };
  }

  async fenceSource(context: StepContext): Promise<void> {
    const { migrator, job } = await openMigration(this.clusters, this.ports, context);
    await migrator.fence(job, 'source');
  }

  async openSide(context: StepContext, side: Side): Promise<Told> {
    let told: Told;
    await onSide(this.clusters, this.ports, context, side, async ({ migrator, job, migration }) => {
      // A side is opened only after the fact that names it. So the other one is known to be closed without asking it.
      if (writerOf({ migration }) !== side) throw new Refused({ code: 'not-the-writer', detail: `The ${side} was not opened, because it is not the active side for writes.` });
      told = (await migrator.open(job, side)) ?? undefined;
    });
    return told;
  }

  async switchWrites(context: StepContext, to: Side, facts: readonly ClusterEvent[]): ReturnType<MigrationActivities['switchWrites']> {
    await this.clusters.ledger.record(context, facts);
    const open = await this.clusters.open(context);
    const note = (type: 'MigrationLeftClosed' | 'MigrationOpened'): Promise<void> =>
      this.clusters.ledger.record(context, [{ type, data: { clusterId: context.clusterId } }]);
    const isLeftClosed = open.cluster.migration?.isLeftClosed === true;
    const work = async (): ReturnType<MigrationActivities['switchWrites']> => {
      const route = async (opened: Told): Promise<Told> => allTold(opened, await this.endpoint.routeEndpoint(context));
      const told = await this.openSide(context, to).then(route).catch(async (error: unknown) => {
        // The step may be skipped now, and a primary that returns looks healthy.
        if (to === 'target' && !isLeftClosed && !(error instanceof StaleFencingToken)) await note('MigrationLeftClosed');
        throw error;
      });
      if (isLeftClosed) await note('MigrationOpened');
      // The copy was read-only by default, which the pool remembers and would set for all its clients.
      const [problem] = to === 'target' ? await disconnectPool(this.clusters, open) : [];
      return problem === undefined ? told : { notice: `${told?.notice ?? ''} ${problem}`.trim() };
    };
    // Without an automatic failover a person is needed anyway, who may rather bring the primary back and retry.
    if (to === 'source' || !open.cluster.autoFailover) return work();
    const primary = servingPrimaryOf(open.cluster);
    return whilePrimaryLives(open, primary.id, await this.clusters.credentials(context), work).catch((error: unknown) => {
      if (!(error instanceof ConditionNotMet) || error.code !== PRIMARY_LOST) throw error;
      throw new ConditionNotMet(PRIMARY_LOST, `${error.message} ${adviceWithoutPrimary(open.cluster.name)}`, primary.name, true);
    });
  }

  async cleanUpSide(context: StepContext, side: Side): Promise<void> {
    const cleanUp = (): Promise<void> => onSide(this.clusters, this.ports, context, side, ({ migrator, job }) => migrator.cleanUp(job, side));
    await endingWithoutPrimary(this.clusters, context, cleanUp);
  }

  requireSourceData(context: StepContext): Promise<void> {
    return endingWithoutPrimary(this.clusters, context, () => this.#requireSourceData(context));
  }

  async #requireSourceData(context: StepContext): Promise<void> {
    const { migrator, job, migration, name } = await openMigration(this.clusters, this.ports, context);
    const copied = await migrator.filledTables(job, 'target');
    if (copied.length === 0) return;
    const advice = `${name} may have the only copy, so it is not removed. To remove it anyway: ./holdfast migrations cancel ${name} --allow-data-loss`;
    let kept = new Set<string>();
    const problem = await problemOf(async () => (kept = new Set(await migrator.filledTables(job, 'source'))));
    if (problem !== undefined) throw new ConditionNotMet('only-copy', `The source's data cannot be checked. ${short(problem)} ${advice} --source-is-gone`, undefined, false);
    const lost = copied.filter((table) => !kept.has(table));
    if (lost.length === 0) return;
    // The undo of a start now waits for an answer. Meanwhile the source must not keep its log for a replication that has ended.
    if (migration.phase === 'copying') await migrator.cleanUp(job, 'source');
    throw new Refused({ code: 'only-copy', detail: `${counted(lost.length, 'table of the copy is', 'tables of the copy are')} empty or missing on the source: ${short(listed(lost).join(', '))}. ${advice}` });
  }

  eraseCopy(context: StepContext): Promise<void> {
    return endingWithoutPrimary(this.clusters, context, () => this.#eraseCopy(context));
  }

  async #eraseCopy(context: StepContext): Promise<void> {
    const { migrator, job, migration } = await openMigration(this.clusters, this.ports, context);
    if (writerOf({ migration }) !== 'source' && migration.phase !== 'configured') {
      throw new Refused({ code: 'not-a-copy', detail: 'The data was not removed, because it is not a copy of a source that accepts writes.' });
    }
    // A fenced node is left to its repair.
    const { nodes } = await this.clusters.ledger.held(context);
    const isActive = ({ name }: EngineNode): boolean => nodes.some((node) => node.name === name && node.status === 'active');
    if (job.method !== 'fast') return migrator.erase(job);
    // A replica that kept the copy would seem the most advanced one in a failover. A start that has copied nothing can be undone without it.
    const silent = nodes.find((node) => node.status === 'active' && !hasNode(job, node.name));
    if (silent && (migration.phase === 'replicating' || (await migrator.filledTables(job, 'target')).length > 0)) {
      throw new ConditionNotMet('machine-unreachable', `The machine of ${silent.name} is unreachable, and the copy must be removed from every node. Bring it back, or skip this step, which keeps the copy.`, silent.name, false);
    }
    await migrator.erase({ ...job, replicas: job.replicas.filter(isActive) });
  }

  async endMigration(context: StepContext, phase: 'finished' | 'cancelled'): Promise<Told> {
    const { clusterId } = context;
    const { migration, pool } = await this.clusters.ledger.held(context);
    // A switch that was skipped has left the read-write address holding its clients.
    let told = phase === 'finished' ? await this.endpoint.routeEndpoint(context) : undefined;
    if (pool !== undefined && (phase === 'cancelled' || migration?.isLeftClosed === true)) {
      // As after a switch. The migration must be able to end without the endpoint.
      told = allTold(told, ...(await disconnectPool(this.clusters, await this.clusters.open(context))));
    }
    await this.clusters.ledger.record(context, [{ type: 'MigrationEnded', data: { clusterId, phase } }]);
    await this.ports.migrations.setObserved(clusterId, false);
    if (migration !== undefined) await this.clusters.secrets.destroy(inputReference(clusterId, migration.configuredBy, ''));
    return told;
  }
}

/** Ends a cancellation whose primary is lost, also past its point of no return. The migration stays, so that the successor's copy can be removed. */
const endingWithoutPrimary = async (clusters: ClusterAccess, context: StepContext, work: () => Promise<void>): Promise<void> => {
  const open = await clusters.open(context);
  const { name, busyWith } = open.cluster;
  if (busyWith?.kind !== cancelMigration.name) return work();
  await whilePrimaryLives(open, servingPrimaryOf(open.cluster).id, await clusters.credentials(context), work).catch((error: unknown) => {
    if (!(error instanceof ConditionNotMet) || error.code !== PRIMARY_LOST) throw error;
    const advice = `Bring it back or run ./holdfast clusters fail-over ${name}, and then cancel the migration again.`;
    throw new ConditionNotMet(SUCCESSOR_GONE, `The primary ${error.node} is unreachable, so the copy was not removed. ${advice}`, error.node, true);
  });
};

const adviceWithoutPrimary = (name: string): string =>
  `The cut-over is recorded, and the failover opens the cluster. An asynchronous replica may lack the source's last writes, so keep the source. ` +
  `If the primary returns instead, open it with: ./holdfast migrations cut-over ${name}`;

/** Reads the state of the replication without a lock. What keeps it from being read is its `problem`. */
export const observeMigration = async (ports: Pick<ClusterAccess, 'secrets' | 'drivers'>, cluster: ExistingCluster, writer: Side, signal: AbortSignal): Promise<ReplicationReading> => {
  try {
    const { open, credentials } = await openWithoutLock(ports, cluster);
    const { migrator, job } = await migrationJobOf(open, ports, { credentials, signal, log: () => undefined });
    return await migrator.observe(job, writer);
  } catch (error) {
    return { problem: `The replication status cannot be read. ${messageOf(error)}`, messages: [] };
  }
};

/** A cluster's migration, ready for its driver. */
interface OpenMigration {
  readonly migrator: Migrator;
  readonly job: MigrationJob;
  readonly migration: Migration;
  /** Of the cluster. */
  readonly name: string;
}

/** @param nodeId the node from whose machine the source is reached; the primary when absent */
const migrationJobOf = async (
  open: OpenCluster,
  { secrets }: Pick<ClusterAccess, 'secrets'>,
  parts: Pick<MigrationJob, 'signal' | 'log'> & { readonly credentials: EngineCredentials },
  nodeId?: string,
): Promise<OpenMigration> => {
  const { cluster } = open;
  const { migrator } = open.engine;
  const { migration } = cluster;
  if (migration === undefined || migrator === undefined) throw new Refused({ code: 'no-migration', detail: `Cluster ${cluster.name} has no migration, or this worker has no driver for it.` });
  const referenceOf = (field: string): string => inputReference(cluster.id, migration.configuredBy, field);
  const targetId = nodeId ?? servingPrimaryOf(cluster).id;
  const others = cluster.nodes.filter((node) => node.id !== targetId && hasServed(node));
  const [password = '', authority, reversePassword, target, replicas] = await Promise.all([
    unless(SecretNotFound, secrets.get(referenceOf('password'))),
    unless(SecretNotFound, secrets.get(referenceOf('authority'))),
    secrets.ensure(referenceOf('reverse')),
    engineNode(open, targetId),
    Promise.all(others.map(({ id }) => unless(MachineUnreachable, engineNode(open, id)))),
  ]);
  const { method = 'live', databases = migration.source.databases, address } = migration.validation ?? {};
  const source = { ...migration.source, databases, password, ...(authority !== undefined && { authority }), ...(address !== undefined && { address }) };
  const reverse = { reversePassword, reversePort: reversePortOf(cluster), allowlist: cluster.allowlist };
  const job = { ...parts, ...open.fencing, id: migrationIdOf(migration), source, target, replicas: replicas.flatMap((node) => node ?? []), ...reverse, method };
  return { migrator, migration, name: cluster.name, job };
};

/** Records the attempt's fencing token on the node's machine, which ends and refuses the commands of earlier attempts. */
const openMigration = async (clusters: ClusterAccess, { migrations, clock }: MigrationPorts, context: StepContext, nodeId?: string): Promise<OpenMigration> => {
  const open = await clusters.open(context);
  const { log } = Context.current();
  const keep: MigrationJob['log'] = (message) =>
    void migrations.log(context.clusterId, [{ ...message, at: clock.now().toISOString() }]).catch((error: unknown) => void log.warn('A migration log message was not stored.', { err: error }));
  const opened = await migrationJobOf(open, clusters, { credentials: await clusters.credentials(context), signal: cancellationSignal(), log: keep }, nodeId);
  await opened.job.target.machine.assertFencingToken();
  return opened;
};

/** Looks the source up on a machine. Returns its address, or a red check if it has none, or one that is not allowed. */
const lookUp = async ({ whyNotSource }: MigrationPorts, machine: Machine, { host, port }: MigrationSource): Promise<{ address: string; check?: never } | { address?: never; check: Precheck }> => {
  const red = (found: string, fix: string): { check: Precheck } => ({ check: { id: 'address', level: 'red', found, fix } });
  const { stdout } = await machine.exec({ argv: ['getent', 'ahosts', '--', host], timeoutMs: 20_000 });
  // getent also prints an address that it is given, unless the machine has no interface of that family.
  const addresses = [...new Set(stdout.match(/^[0-9a-f:.]+(?=[\s%])/gm) ?? /^(?:[\d.]+|.*:.*)$/.exec(host) ?? [])];
  for (const address of addresses) {
    const why = await whyNotSource(address, port);
    if (why !== undefined) {
      return red(
        `The source address ${host}:${port} is not allowed. ${why}`,
        'Give the regular address of the source, or ask the administrator of this installation.',
      );
    }
  }
  const address = addresses.find((each) => !each.includes(':')) ?? addresses[0];
  return address === undefined ? red(`The machine ${machine.id} cannot resolve ${host}.`, "Correct the name, or the machine's DNS.") : { address };
};

/** Lets the other side replicate from `from` again, while both are fenced. Returns why that has failed. */
const turnBack = async (clusters: ClusterAccess, ports: MigrationPorts, context: StepContext, from: Side): Promise<string | undefined> => {
  const [lastTryAt, limit] = [performance.now() + TURN_BACK.retryMs, AbortSignal.timeout(TURN_BACK.limitMs)];
  for (; ; await Context.current().sleep(TURN_BACK.pauseMs)) {
    const problem = await problemOf(async () => {
      const { migrator, job } = await openMigration(clusters, ports, context);
      await migrator.turn({ ...job, signal: AbortSignal.any([job.signal, limit]) }, from, { replicate: true });
    });
    if (problem === undefined || performance.now() > lastTryAt) return problem;
  }
};

/** The source must not stay fenced because the primary's machine is lost, so it is then reached from another node. */
const onSide = async (clusters: ClusterAccess, ports: MigrationPorts, context: StepContext, side: Side, work: (opened: OpenMigration) => Promise<void>): Promise<void> => {
  const through = async (nodeId?: string): Promise<MachineUnreachable | undefined> => {
    try {
      return void (await work(await openMigration(clusters, ports, context, nodeId)));
    } catch (error) {
      if (side === 'target' || !(error instanceof MachineUnreachable)) throw error;
      return error;
    }
  };
  const unreachable = await through();
  if (unreachable === undefined) return;
  for (const node of (await clusters.ledger.held(context)).nodes) if (node.role === 'replica' && hasServed(node) && (await through(node.id)) === undefined) return;
  throw unreachable;
};

/** A job leaves out the replicas whose machines do not answer. */
const hasNode = ({ target, replicas }: MigrationJob, name: string): boolean => [target, ...replicas].some((node) => node.name === name);

/** Turns an error of this class into undefined. */
const unless = <T>(expected: abstract new (...args: never[]) => Error, result: Promise<T>): Promise<T | undefined> =>
  result.catch((error: unknown) => {
    if (error instanceof expected) return undefined;
    throw error;
  });

const messageOf = (error: unknown): string => short(presentable(error instanceof Error ? error.message : String(error)));

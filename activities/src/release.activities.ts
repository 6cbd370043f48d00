import { setTimeout as delay } from 'node:timers/promises';
import {
  allTold,
  backupSecretPrefix,
  dnsNameOf,
  inputReference,
  OWNER_FOLDER,
  primaryOf,
  RELEASE_NOTE,
  servingPrimaryOf,
  topologyOf,
  type BackupEvent,
  type EngineCredentials,
  type Provider,
  type Repository,
  type Told,
} from '@holdfast/domain';
import type { ReleaseActivities, StepContext } from '@holdfast/workflows/contracts';
import { BackupAccess, type BackupPorts } from './lib/backups/backup-access.js';
import { ConditionNotMet, problemOf, Refused } from './lib/calls/failures.js';
import { cancellationSignal, forAll, onEach } from './lib/calls/poll.js';
import { claimedNode, endpointMachine, engineNode, engineNodes, nodesInReach, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { partOf, replicated } from './lib/cluster/engine-drivers.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';
import { recordedOrder, recordRouting } from './lib/endpoints/routing.js';
import { releaseUnused } from './lib/nodes/reservations.js';
import { nodeSettingsFile, sharedOwnerFiles } from './lib/security/owner-files.js';

/** Short, since nothing fails over meanwhile. */
const NOTE_MS = 20_000;

export class ReleaseActivitiesOnHosts implements ReleaseActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: BackupPorts,
    private readonly watches: WatchRecord,
  ) {}

  async leaveOwnerFiles(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    const { cluster } = open;
    const backups = await backupsOf(this.ports, context).read();
    // A lagging replica gets no readers, and only the watcher would let them return.
    const fault = (await this.watches.kept(cluster.id)).find(({ condition }) => condition !== 'healthy' && condition !== 'unknown');
    if (fault !== undefined) throw notNow(`Cluster ${cluster.name} is not healthy. ${fault.evidence ?? ''} Release it when it is.`);
    if (backups.inspection !== undefined) throw notNow(`A backup is being inspected. First run ./holdfast backups end-inspection ${cluster.name}`);
    if ((await backupsOf(this.ports, context).claimed(backups)).length > 0) throw notNow('One of its backups is being restored. Wait for that to end.');
    const ours = await this.clusters.credentials(context);
    if (topologyOf(cluster).hasOnePrimary) await releaseUnused(this.clusters, open, idsOf(open), ours);
    const [shared, theirs] = [await sharedOwnerFiles(this.ports.secrets, cluster, backups), await ownersCredentials(this.clusters, context, 'ensure')];
    const poolPassword = cluster.pool && (await this.clusters.secrets.ensure(ownersPoolReference(context)));
    await onEach(await engineNodes(open, idsOf(open)), async (node) => {
      await node.machine.assertFencingToken();
      await hostsOf(open).leaveFiles(node.machine.id, { ...shared, ...nodeSettingsFile(open, node, ours, theirs, poolPassword) });
    });
  }

  async removeOwnerFiles(context: StepContext): Promise<Told> {
    const open = await this.clusters.open(context);
    const inReach = await nodesInReach(open, idsOf(open));
    await onEach(inReach, ({ machine }) => machine.assertFencingToken().then(() => hostsOf(open).leaveFiles(machine.id, {})));
    await this.ports.secrets.destroy(inputReference(context.clusterId, context.operationId, ''));
    const missed = open.cluster.nodes.flatMap(({ name }) => (inReach.some((node) => node.name === name) ? [] : name));
    return missed.length === 0 ? undefined : { notice: `${OWNER_FOLDER} may be left on ${missed.join(', ')}, with the cluster’s keys. Remove it there.` };
  }

  async endLeases(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    // A primary that is lost keeps its leases in the facts, since its failover needs them.
    await forAll(idsOf(open), (id) => claimedNode(open, id));
    const told = await recordRouting(this.clusters, context, open, recordedOrder(open), 'waived');
    if (told?.notice !== undefined) throw new ConditionNotMet('machine-unreachable', told.notice, primaryOf(open.cluster)?.name, false);
  }

  async forgetBackups(context: StepContext): Promise<Told> {
    await this.clusters.ledger.held(context);
    const backups = backupsOf(this.ports, context);
    const notices = await Promise.all((await backups.read()).repositories.map((repository) => leaveNote(backups, repository)));
    await backups.record(({ isDestroyed, repositories }) => {
      const forgotten = repositories.map(({ id }): BackupEvent => ({ type: 'RepositoryForgotten', data: { repositoryId: id } }));
      return isDestroyed === true ? [] : [...forgotten, { type: 'BackupKeysDestroyed', data: {} }];
    });
    await this.ports.secrets.destroy(backupSecretPrefix(context.clusterId));
    return allTold(...notices);
  }

  async handOverPool(context: StepContext): Promise<void> {
    const { drivers, secrets } = this.clusters;
    const open = await this.clusters.open(context);
    const password = await secrets.get(ownersPoolReference(context));
    // Both are reached first: between the two changes, the pool can look up users only over connections that it already has.
    const [primary, machine] = await Promise.all([claimedNode(open, servingPrimaryOf(open.cluster).id), endpointMachine(open)]);
    await partOf(open, 'handOver').setPoolPassword?.(primary, password, await this.clusters.credentials(context));
    await drivers.pool.setPassword(machine, password);
    await drivers.pool.verify(machine);
  }

  async handOverServers(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    const [ours, theirs] = [await this.clusters.credentials(context), await ownersCredentials(this.clusters, context, 'get')];
    const primary = primaryOf(open.cluster);
    const failures: unknown[] = [];
    // One at a time: a replica may reconnect, and synchronous commits then need another.
    for (const { id } of open.cluster.nodes.toSorted((one, other) => Number(other === primary) - Number(one === primary))) {
      try {
        const node = await claimedNode(open, id);
        await partOf(open, 'handOver').apply(node, ours, theirs);
        if (primary === undefined || id === primary.id || failures.length > 0) continue;
        await replicated(open).waitUntilCaughtUp(node, await engineNode(open, primary.id), theirs, cancellationSignal());
      } catch (error) {
        // Replicas with the new password could no longer connect to it.
        if (id === primary?.id) throw error;
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }

  async handOverMachines(context: StepContext, machineIds: readonly string[]): Promise<void> {
    const hosts = hostsOf(await this.clusters.openProvider(context));
    await forAll(machineIds, (id) => hosts.handOver(id));
  }

  async forgetMachines(context: StepContext, machineIds: readonly string[]): Promise<void> {
    const open = await this.clusters.openProvider(context);
    for (const id of machineIds) await hostsOf(open).forget(id);
    const name = dnsNameOf(open.cluster);
    if (name !== undefined) await this.clusters.drivers.dnsNames?.disown(name, context.clusterId);
  }
}

const idsOf = ({ cluster }: OpenCluster): string[] => cluster.nodes.map(({ id }) => id);

const notNow = (sentence: string): ConditionNotMet => new ConditionNotMet('not-releasable', sentence, undefined, true);

const backupsOf = (ports: BackupPorts, { clusterId, actor, operationId }: StepContext): BackupAccess =>
  new BackupAccess(ports, clusterId, { actor, correlationId: operationId });

/** Returns a notice if that fails. */
const leaveNote = async (backups: BackupAccess, repository: Repository): Promise<string | undefined> => {
  const write = async (): Promise<void> => (await backups.open(repository)).writeText(RELEASE_NOTE.name, 'These backups were released to their owner.\n');
  const problem = await Promise.race([problemOf(write), delay(NOTE_MS, 'It did not answer.', { ref: false })]);
  return problem && `${repository.location.url} was not marked as released, so move its backups out of Holdfast’s reach. ${problem}`;
};

type Hosts = Required<Pick<Provider, 'leaveFiles' | 'handOver' | 'forget'>>;

const hostsOf = ({ provider }: Pick<OpenCluster, 'provider'>): Hosts => {
  if (provider.handOver === undefined) throw new Refused({ code: 'provider-not-built', detail: `Machines of ${provider.name} cannot be handed over.` });
  return provider as Hosts;
};

const ownersPoolReference = ({ clusterId, operationId }: StepContext): string => inputReference(clusterId, operationId, 'pool');

/**
 * New passwords, so that those in earlier backups of Holdfast itself open nothing. They and the pool's are destroyed with the cluster's other
 * secrets when the release ends, so a backup taken during the release holds them.
 */
const ownersCredentials = async (clusters: ClusterAccess, context: StepContext, how: 'ensure' | 'get'): Promise<EngineCredentials> => {
  const ours = await clusters.credentials(context);
  const renewed = async (login: 'superuser' | 'replication'): Promise<EngineCredentials['superuser']> => ({
    user: ours[login].user,
    password: await clusters.secrets[how](inputReference(context.clusterId, context.operationId, login)),
  });
  return { ...ours, superuser: await renewed('superuser'), replication: await renewed('replication') };
};

// The program behind `holdfast recover`: recovery.js BACKUP_TIME CONFIRMATION. Compares restored facts with machines and servers,
// takes over if the confirmation is the code of the differences, and prints one JSON document.
import { randomUUID } from 'node:crypto';
import { userInfo } from 'node:os';
import { fileURLToPath } from 'node:url';
import { hasSwitchedUnrecorded, presentable } from '@holdfast/activities';
import {
  allNodesOf, CLUSTER_FOLD, CLUSTER_STREAM_PREFIX, clusterStream, CONTROL_PLANE_STREAM, ControlPlaneSuperseded, decideMaintenance, distrustExclusions, distrustLeases,
  eraOf, exchangeNodes, replicasOf, servingPrimaryOf, machineIdsOf, MAINTENANCE_MS_MAX, messageOf, StaleFencingToken, traitsOfProvider, watchedNodes,
  type ClusterEvent, type ClusterNode, type ControlPlaneRecovered, type ExistingCluster, type Provider, type RecoveryDifference,
} from '@holdfast/domain';
import { Sealer } from '@holdfast/infra/audit';
import { MasterKeys } from '@holdfast/infra/secrets';
import { readConfiguration } from '@holdfast/infra/configuration';
import { digestOf } from '@holdfast/infra/digest';
import { listAvailable, readEpoch, readStandings } from '@holdfast/infra/providers';
import { fencingTokenOf } from '@holdfast/workflows/operations';
import { probeNode } from './shared/node-probe.js';
import { readJournal } from './shared/dispatch-table.js';
import { wire, type Wiring } from './wiring.js';

/** How far a machine's epoch may be ahead of the backup's. Epochs are few, so one machine must not be able to use them up. */
const EPOCHS_AHEAD_MAX = 20;
const SWITCHED = 'switched-since-backup';

type Subject = Pick<RecoveryDifference, 'clusterId' | 'cluster' | 'subject'>;

/** A machine that answered, with the highest token that it has seen. */
interface SeenMachine {
  readonly about: Subject;
  readonly provider: Provider;
  readonly machineId: string;
  readonly epoch: number;
  readonly fencingToken: number;
}

class Recovery {
  private readonly clusters: ExistingCluster[] = [];
  private readonly machines: SeenMachine[] = [];
  private readonly differences: RecoveryDifference[] = [];
  private readonly healthyIds: string[] = [];
  private epoch = 0;

  constructor(
    private readonly wiring: Wiring,
    private readonly backupAt: string,
  ) {}

  /** Changes no cluster. */
  async compare(): Promise<{ differences: readonly RecoveryDifference[]; confirmation: string }> {
    const { storage, store, providers } = this.wiring;
    await storage.migrate();
    this.epoch = await readEpoch(store);
    for (const stream of await store.listStreams(CLUSTER_STREAM_PREFIX)) {
      const cluster = (await store.readState(stream, CLUSTER_FOLD))?.state;
      if (cluster !== undefined && cluster.status !== 'absent') this.clusters.push(cluster);
    }
    for (const cluster of this.clusters) await this.compareCluster(cluster);
    for (const provider of providers) await this.findUnknown(provider);
    // Exclude the details, whose wording may change between comparisons.
    const keyOf = ({ cluster, subject, kind }: RecoveryDifference): string => `${cluster} ${subject} ${kind}`;
    this.differences.sort((one, other) => keyOf(one).localeCompare(keyOf(other), 'en'));
    return { differences: this.differences, confirmation: digestOf([this.backupAt, this.differences.map(keyOf)]).slice(0, 8) };
  }

  /** After `compare`. An interrupted takeover is repeated with the next epoch. A machine that fails is added to the differences that `compare` returned. */
  async takeOver(): Promise<{ epoch: number; machines: number; inMaintenance: readonly string[] }> {
    const { backupAt, differences } = this;
    const epoch = Math.max(this.epoch, ...this.machines.map((machine) => machine.epoch)) + 1;
    let machines = 0;
    for (const { about, provider, machineId, fencingToken } of this.machines) {
      try {
        // Keep each machine's token, so that a later comparison can still tell when the machine was last changed.
        await (await provider.get(machineId, { epoch, fencingToken })).assertFencingToken();
        machines += 1;
      } catch (error) {
        this.note(about, 'not-taken-over', messageOf(error));
      }
    }
    const inMaintenance: string[] = [];
    for (const cluster of this.clusters.filter(({ id }) => differences.some(({ clusterId }) => clusterId === id))) {
      const maintenance = decideMaintenance(cluster, { forMs: MAINTENANCE_MS_MAX }, new Date());
      if (maintenance.accepted) {
        await this.record(clusterStream(cluster.id), maintenance.events);
        inMaintenance.push(cluster.name);
      }
      for (const event of [...distrustLeases(cluster, this.healthyIds), ...distrustExclusions(cluster)]) await this.record(clusterStream(cluster.id), [event]);
      const hasSwitched = differences.some(({ clusterId, kind }) => clusterId === cluster.id && kind === SWITCHED);
      if (hasSwitched) await this.record(clusterStream(cluster.id), switchOf(cluster));
      await this.endOperations(cluster);
    }
    await this.record(CONTROL_PLANE_STREAM, [{ type: 'ControlPlaneRecovered', data: { epoch, backupAt, differences } }]);
    return { epoch, machines, inMaintenance };
  }

  private async compareCluster(cluster: ExistingCluster): Promise<void> {
    const about = (subject: string): Subject => ({ clusterId: cluster.id, cluster: cluster.name, subject });
    for (const { operationId, kind } of openOperations(cluster)) this.note(about(operationId), 'open-operation', `${kind} was running. It will be recorded as failed, and neither continued nor undone.`);
    if (cluster.status === 'deleted') return;
    const provider = this.wiring.ports.drivers.providers[cluster.provider];
    if (provider === undefined || (cluster.workerHost ?? provider.workerHost) !== provider.workerHost) return this.note(about(cluster.provider), 'not-compared', 'Its machines are on another host.');
    const machineIds = machineIdsOf(cluster).filter((id) => allNodesOf(cluster).some((node) => node.id === id) || cluster.endpoint?.machineId === id);
    await Promise.all(machineIds.map((id) => this.askMachine(provider, id, about(allNodesOf(cluster).find((node) => node.id === id)?.name ?? 'endpoint'))));
    const hasSwitched = await hasSwitchedUnrecorded({ secrets: this.wiring.secrets, drivers: this.wiring.ports.drivers }, cluster);
    const serving = hasSwitched ? exchangeNodes(cluster) : cluster;
    if (hasSwitched) this.note(about(servingPrimaryOf(serving).name), SWITCHED, `Version ${serving.version} has the writes. That will be recorded.`);
    // Every server of a standby is a replica.
    const nodes = watchedNodes(serving).map((node) => (cluster.standby === undefined ? node : { ...node, role: 'replica' as const }));
    await Promise.all(nodes.map((node) => this.askServer(serving, node, about(node.name))));
  }

  /** Reads the machine's epoch and token by sending the lowest possible token: the refusal contains both. */
  private async askMachine(provider: Provider, machineId: string, about: Subject): Promise<void> {
    let seen = { epoch: 0, fencingToken: 0 };
    try {
      await (await provider.get(machineId, seen)).assertFencingToken();
    } catch (error) {
      if (!(error instanceof StaleFencingToken)) return this.note(about, 'machine-unreachable', messageOf(error));
      seen = { epoch: error instanceof ControlPlaneSuperseded ? error.epoch : 0, fencingToken: error.highestToken };
    }
    if (seen.epoch > this.epoch + EPOCHS_AHEAD_MAX) return this.note(about, 'implausible-epoch', `It reports epoch ${seen.epoch}, and the backup has ${this.epoch}. It will not be taken over.`);
    this.machines.push({ about, provider, machineId, ...seen });
    if (seen.epoch > this.epoch) this.note(about, 'later-epoch', `Another recovery has taken it over since the backup, with epoch ${seen.epoch}.`);
    if (seen.fencingToken > fencingTokenOf(Date.parse(this.backupAt), 0, 0)) this.note(about, 'changed-since-backup', 'An operation that began after the backup has worked on it.');
  }

  private async askServer(cluster: ExistingCluster, node: ClusterNode, about: Subject): Promise<void> {
    try {
      const server = await probeNode({ secrets: this.wiring.secrets, engines: this.wiring.ports.drivers.engines }, cluster, node, () => undefined);
      // Like the watcher, probe an unreachable server twice.
      const { condition, evidence } = await server.look(node).then((first) => (first.condition === 'unreachable' ? server.look(node) : first)).finally(() => server.close());
      if (condition === 'healthy') this.healthyIds.push(node.id);
      else this.note(about, condition, condition === 'wrong-role' && cluster.standby ? hasTakenOver(cluster) : evidence);
    } catch (error) {
      this.note(about, 'not-compared', messageOf(error));
    }
  }

  private async findUnknown(provider: Provider): Promise<void> {
    const { machines, gaps } = await listAvailable(provider);
    const isUnused = traitsOfProvider(provider.name).needsDaemon && !this.clusters.some((cluster) => cluster.provider === provider.name);
    if (!isUnused) for (const { subject, detail } of gaps) this.note({ clusterId: '', cluster: '', subject }, 'not-compared', detail);
    const standings = await readStandings(this.wiring.store, machines);
    for (const { machineId, clusterId, name, address, state } of machines) {
      const standing = standings.get(machineId);
      if (standing === 'in-use') continue;
      const about = { clusterId, cluster: this.clusters.find(({ id }) => id === clusterId)?.name ?? clusterId, subject: name };
      if (standing === 'unknown') this.note(about, 'unknown-machine', `No event mentions ${machineId} at ${address}. It will be left running.`);
      if (standing === 'released') {
        this.note(about, 'released-machine', `${machineId} at ${address} is recorded as abandoned. It will be removed after its quarantine.`);
      }
      if (state === 'present') await this.askMachine(provider, machineId, about);
    }
  }

  /** Fails the open operations. Their journals are out of date, so resuming or undoing them could destroy a node that is now the primary. */
  private async endOperations(cluster: ExistingCluster): Promise<void> {
    const problem = {
      code: 'control-plane-recovered',
      message:
        'It was running when the restored backup was taken, and how it ended is unknown. Nothing was undone. See docs/how-to/recover-from-a-disaster.md.',
    };
    for (const { operationId, kind } of openOperations(cluster)) {
      const step = (await readJournal(this.wiring.store, operationId)).journal.steps.at(-1)?.name ?? '';
      await this.record(clusterStream(cluster.id), [{ type: 'OperationFailed', data: { operationId, clusterId: cluster.id, kind, durationMs: 0, step, problem, undone: [] } }], operationId);
    }
  }

  private note(about: Subject, kind: string, detail: string): void {
    this.differences.push({ ...about, kind, detail: presentable(detail) });
  }

  private async record(stream: string, events: readonly (ClusterEvent | ControlPlaneRecovered)[], correlationId = CONTROL_PLANE_STREAM): Promise<void> {
    const meta = { actor: 'system:recovery', reason: `${process.env['SUDO_USER'] ?? userInfo().username} recovered the control plane from its backup of ${this.backupAt}.`, correlationId };
    await this.wiring.store.append(stream, 'any', events.map((event) => ({ id: randomUUID(), ...event, schemaVersion: 1, meta })));
  }
}

/** It is unknown whether the other nodes have followed since, so there is no way back to them. */
const switchOf = (cluster: ExistingCluster): ClusterEvent[] => {
  const [clusterId, serving] = [cluster.id, exchangeNodes(cluster)];
  const readOnlyNodeIds = replicasOf(serving).map(({ id }) => id);
  return [
    { type: 'NodesSwapped', data: { clusterId, era: eraOf(cluster) + 1, replacedIds: cluster.nodes.map(({ id }) => id) } },
    { type: 'UpgradeSwitched', data: { clusterId, version: serving.version, hasWayBack: false } },
    { type: 'EndpointRouted', data: { clusterId, readWriteNodeId: servingPrimaryOf(serving).id, readOnlyNodeIds } },
  ];
};

const hasTakenOver = ({ name }: ExistingCluster): string =>
  `It has taken over since the backup. Before you end the maintenance of ${name}, which would stop it, repeat that with ` +
  `./holdfast standbys switch ${name} --force, or ./holdfast standbys detach ${name}.`;

const openOperations = ({ busyWith, backupWork }: ExistingCluster): { operationId: string; kind: string }[] => [busyWith, backupWork].filter((operation) => operation !== undefined);

// The process is ended explicitly: connections to machines would keep it alive.
try {
  const [backupAt = '', confirmed] = process.argv.slice(2);
  const configuration = readConfiguration(process.env, fileURLToPath(new URL('../../..', import.meta.url)));
  const masterKeys = await MasterKeys.load(configuration);
  const wiring = wire(configuration, masterKeys);
  const recovery = new Recovery(wiring, backupAt);
  const compared = await recovery.compare();
  const takeover = compared.confirmation === confirmed ? await recovery.takeOver() : undefined;
  // A recovery must not fail because of the audit. Without the declaration, a verification reports a rollback.
  const declare = async (): Promise<void> => new Sealer(wiring.storage, configuration, masterKeys).declareRecovery(backupAt);
  const auditProblem = takeover && (await declare().catch(messageOf));
  process.stdout.write(JSON.stringify({ backupAt, ...compared, takeover, auditProblem }), () => process.exit(0));
} catch (error) {
  process.stderr.write(`${messageOf(error)}\nThe recovery is not complete. To continue: ./holdfast recover`, () => process.exit(1));
}

import { objectPrefix, replacedKeyMark, primaryOf, userPasswordReference, writerOf, type ExistingCluster } from '@holdfast/domain';
import type { Invariant } from '../../checks/violation.js';
import type { Simulation } from '../../simulation.js';
import { backupsOf } from '../backups/state.js';
import { CAPTURE_LOGIN, SLOT } from '../capture.js';
import { EXTENSIONS_FILE } from '../extensions.js';
import { activeServers } from '../servers.js';
import { USER } from '../sql.js';
import { MigratedApplication } from './migration.js';
import { RestoreChecks } from './restores.js';

type Findings = Generator<[Invariant, string]>;

/** The invariants of backups, migrations, upgrades and the catalogue. */
export class EngineChecks {
  readonly application: MigratedApplication;

  constructor(private readonly simulation: Simulation) {
    this.application = new MigratedApplication(simulation);
    const followers = [new RestoreChecks(simulation), this.application];
    simulation.store.listeners.add((fact) => {
      const cluster = simulation.clusters.get((fact.data as { clusterId: string }).clusterId);
      if (cluster !== undefined) for (const follower of followers) follower.follow(fact, cluster);
    });
  }

  /** What must no longer be so once all operations have ended. */
  *findings(cluster: ExistingCluster): Findings {
    yield* this.ofBackups(cluster);
    for (const text of this.application.findings(cluster)) yield ['left-behind', text];
    if (cluster.status !== 'running') return;
    yield* this.ofReplication(cluster);
    yield* this.ofCatalogue(cluster);
  }

  private *ofBackups({ id }: ExistingCluster): Findings {
    const { engines, world } = this.simulation;
    const { backups, inspection } = backupsOf(this.simulation, id);
    const folders = [...engines.backups.repositories.folders.values()].filter(({ access }) => access.clusterId.startsWith(id));
    const stored = folders.flatMap((folder) => folder.names('base/')).filter((name) => !name.startsWith(replacedKeyMark('')));
    for (const name of stored) if (!backups.some((backup) => name.startsWith(objectPrefix(backup.id)))) yield ['left-behind', `the object ${name}`];
    for (const { name } of backups.flatMap(({ parts }) => parts.flatMap(({ objects }) => objects))) {
      if (!stored.includes(name)) yield ['events-disagree', `the object ${name} is missing`];
    }
    for (const { request } of folders.flatMap(({ attached }) => [...attached])) {
      if (request.clusterId !== id && world.hosts.has(request.machineId)) yield ['left-behind', `another cluster's backup key on ${request.name}`];
    }
    for (const host of world.hostsOf(id)) {
      const copy = engines.backups.shown.get(host);
      const isShown = copy?.boots === host.boots && copy.until > Date.now();
      if (isShown && inspection?.nodeId !== host.id) yield ['left-behind', `an inspected backup on ${host.request.name}`];
    }
  }

  private *ofReplication(cluster: ExistingCluster): Findings {
    const { world, engines } = this.simulation;
    const { upgrade, aside } = cluster;
    if (upgrade === undefined && writerOf(cluster) === undefined) {
      for (const server of activeServers(world, cluster)) {
        for (const trace of server.takesWrites ? engines.links.tracesOn(server) : []) yield ['left-behind', `${trace} on ${server.name}`];
      }
    }
    if (upgrade?.phase !== 'following') return;
    const [serving, standby] = [cluster, aside].map((set) => world.hosts.get(set?.nodes.find(({ role }) => role === 'primary')?.id ?? '')?.server);
    if (serving === undefined || standby === undefined) return;
    if (standby.takesWrites) yield ['two-writers', `the standby ${standby.name} takes writes`];
    if (!engines.links.isLinked(serving, standby)) yield ['events-disagree', `the standby ${standby.name} does not follow`];
  }

  private *ofCatalogue(cluster: ExistingCluster): Findings {
    const { world, secrets } = this.simulation;
    const { id, changeCapture, extensions = [] } = cluster;
    const servers = activeServers(world, cluster);
    for (const { name, host } of servers) {
      if ((host.files.get(EXTENSIONS_FILE) ?? extensions.join()) !== extensions.join()) yield ['events-disagree', `${name} has other extensions`];
    }
    const data = (servers.find(({ name }) => name === primaryOf(cluster)?.name) ?? servers[0])?.data;
    if (data === undefined) return;
    if ((data.get(CAPTURE_LOGIN) === undefined) !== (changeCapture === undefined)) yield ['events-disagree', 'the login of capture differs'];
    const slots = (changeCapture?.slots ?? []).map(({ name }) => SLOT + name);
    if (data.keys(SLOT).sort().join() !== slots.sort().join()) yield ['events-disagree', 'the slots of capture differ'];
    for (const key of data.keys(USER)) {
      const shown = secrets.values.get(userPasswordReference(id, key.slice(USER.length)))?.current;
      if (shown !== undefined && shown !== data.get(key)) yield ['events-disagree', `the server refuses the stored password of ${key}`];
    }
  }
}

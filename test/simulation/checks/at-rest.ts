import { allNodesOf, DELETION, isNodeOwed, LOGINS, OWNER_FOLDER, secretPrefix, writerOf, type ExistingCluster } from '@holdfast/domain';
import type { Simulation } from '../simulation.js';
import { disagreements } from './agreement.js';
import { Violation, type Invariant } from './violation.js';

export interface Finding {
  readonly invariant: Invariant;
  readonly text: string;
  readonly cluster: ExistingCluster | undefined;
}

/** What must no longer be so, once the faults are over and all operations have ended. */
export const findingsAtRest = async (simulation: Simulation): Promise<Finding[]> => {
  const findings: Finding[] = [];
  const add = (invariant: Invariant, texts: Iterable<string>, cluster?: ExistingCluster): void => {
    for (const text of texts) findings.push({ invariant, text, cluster });
  };
  const clusters = [...simulation.clusters.values()];
  for (const cluster of clusters) {
    if (cluster.status !== 'deleted') add('events-disagree', disagreements(simulation, cluster), cluster);
    add('left-behind', leftovers(simulation, cluster), cluster);
    for (const [invariant, text] of simulation.engineChecks.findings(cluster)) add(invariant, [text], cluster);
    for (const [invariant, text] of simulation.sites.findings(cluster)) add(invariant, [text], cluster);
    const mustServe = cluster.status === 'running' && writerOf(cluster) !== 'source' && cluster.standby === undefined;
    if (mustServe && isNodeOwed(cluster)) add('left-behind', ['a borrowed server without a node'], cluster);
    if (mustServe && !simulation.client.write(cluster)) add('not-serving', [`${cluster.name} takes no writes`], cluster);
  }
  return findings;
};

/** @param ending if an operation is stuck, a row need not be where clients read, but on some server that still exists */
export const requireNoLostWrite = ({ clusters, client, world }: Simulation, ending: 'at-rest' | 'stuck' = 'at-rest'): void => {
  for (const cluster of clusters.values()) {
    // A deletion gives the rows up.
    if (!['running', 'stopped'].includes(cluster.status) || cluster.busyWith?.kind === DELETION) continue;
    // The site that takes the writes owes them.
    if (cluster.standby !== undefined) continue;
    const elsewhere = new Set(ending === 'stuck' ? world.serversOf(cluster.id).flatMap(({ data }) => data?.rows() ?? []) : []);
    const lost = client.lost(cluster).filter((row) => !elsewhere.has(row));
    if (lost.length > 0) throw new Violation('write-lost', `${cluster.name} lacks ${lost.length} acknowledged rows, the first being ${lost[0]}`);
  }
};

function* leftovers({ world, secrets }: Simulation, cluster: ExistingCluster): Generator<string> {
  const isDeleted = cluster.status === 'deleted';
  const recorded = isDeleted ? [] : [...allNodesOf(cluster).map(({ id }) => id), cluster.endpoint?.machineId];
  // The reaper destroys a machine some days after it has put it in quarantine.
  for (const host of world.hostsOf(cluster.id).filter(({ isQuarantined }) => !isQuarantined)) {
    const { name } = host.request;
    if (cluster.released?.some(({ id }) => id === host.id) === true) {
      const password = host.server?.logins.get(LOGINS.superuser.user)?.[0].password;
      if (password !== undefined && host.files.get(OWNER_FOLDER)?.includes(password) !== true) yield `a password on ${name} that its owner lacks`;
      continue;
    }
    if (!recorded.includes(host.id)) yield `the machine ${name}`;
    if (host.id !== cluster.endpoint?.machineId && (host.routing ?? host.pool ?? host.movingAddress) !== undefined) yield `a part of the endpoint on ${name}`;
    for (const thing of host.temporary) yield `${thing} on ${name}`;
  }
  const prefix = secretPrefix(cluster.id);
  for (const reference of isDeleted ? secrets.values.keys() : []) if (reference.startsWith(prefix)) yield `the secret ${reference.slice(prefix.length)}`;
}

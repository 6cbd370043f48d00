import { secretReference, type ExistingCluster } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { roundOn } from '../peers/password-rounds.js';
import { scenes } from './building.js';

const isDone = (cluster: ExistingCluster, simulation: Simulation): boolean => {
  const password = simulation.secrets.values.get(secretReference(cluster.id, 'replication'))?.current;
  const last = traitsOf(cluster.engine).peers?.passwordRestarts ?? 0;
  const servers = cluster.nodes.flatMap(({ id }) => simulation.world.hosts.get(id)?.server ?? []);
  return cluster.passwordRotation !== undefined && servers.every((server) => roundOn(server, password) >= last);
};

export const PEER_PASSWORD_SCENES: readonly Scene[] = [
  ...scenes('rotate-passwords', ['peers'], { isDone }),
  ...scenes('rotate-passwords', ['peers'], { suffix: 'single', cluster: { mode: 'single', nodes: 1 }, fields: { allowDowntime: true }, isDone }),
  ...scenes('rotate-passwords', ['peers'], { suffix: 'without-restarts', cluster: { engine: 'cassandra' }, isDone }),
];

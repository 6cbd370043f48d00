// Restores in place and live upgrades on the cluster's own servers.
import assert from 'node:assert/strict';
import { allNodesOf, isNodeOwed, type ExistingCluster } from '@holdfast/domain';
import type { Fields, Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { BACKED_UP, FLOATING, newestBackup, nextVersion, run, scenes, type Preparation } from './building.js';

const CONSENT = { allowSingleCopy: true };
const borrowing = (fields: (simulation: Simulation) => Fields) => (simulation: Simulation) => ({ ...fields(simulation), borrowServers: true, ...CONSENT });
const returned: Preparation = (simulation) => simulation.until(() => simulation.open.size === 0 && !isNodeOwed(simulation.cluster()));

const RESTORED = [...BACKED_UP, run('restore-in-place', borrowing(newestBackup)), returned];
const UPGRADED = [run('upgrade-cluster', borrowing(nextVersion)), returned];
const THREE = { suffix: 'borrowed', cluster: FLOATING };
const FIVE = { suffix: 'borrowed-five', cluster: { nodes: 5, replication: 'async' } };

/** The serving set has the larger half, unless a fault has made the operation say why not, or has cost a node. */
const hasSwapped =
  (count: number) =>
  (cluster: ExistingCluster, { store }: Simulation) => {
    const isExcused = store.all.some(({ type, data }) => type === 'StepSkipped' || /standby node is down|gaveUp|remove-node/.test(JSON.stringify(data)));
    return cluster.swaps?.length === count && (isExcused || 2 * cluster.nodes.length > allNodesOf(cluster).length);
  };
const isWhole = ({ aside, borrowing: left }: ExistingCluster): boolean => aside === undefined && left === undefined;

/** The invariants require that the nodes return. This adds that the operation never uses a further server. */
const withoutSpare = (scene: Scene): Scene => {
  let [before, most] = [0, 0];
  return {
    ...scene,
    prepare: (simulation) => {
      const count = (): number => simulation.world.hostsOf(simulation.cluster().id).length;
      before = most = count();
      simulation.store.listeners.add(() => {
        if (simulation.cluster().busyWith?.kind === scene.operation) most = Math.max(most, count());
      });
      return scene.prepare!(simulation);
    },
    check: (simulation, outcome) => {
      assert.equal(most, before, 'It used a spare server.');
      return scene.check!(simulation, outcome);
    },
  };
};

export const BORROWING_SCENES: readonly Scene[] = [
  ...scenes('restore-in-place', ['replicas', 'group'], { ...THREE, after: BACKED_UP, fields: borrowing(newestBackup), isDone: hasSwapped(1) }),
  ...scenes('revert-restore', ['replicas', 'group'], { ...THREE, after: RESTORED, fields: CONSENT, isDone: hasSwapped(2) }),
  ...scenes('accept-restore', ['replicas', 'group'], { ...THREE, after: RESTORED, isDone: isWhole }),
  ...[THREE, FIVE].flatMap((size) => scenes('upgrade-cluster', ['replicas'], { ...size, fields: borrowing(nextVersion), isDone: hasSwapped(1) })),
  ...scenes('roll-back-upgrade', ['replicas'], { ...THREE, after: UPGRADED, fields: CONSENT, isDone: hasSwapped(2) }),
  ...scenes('finish-upgrade', ['replicas'], { ...THREE, after: UPGRADED, isDone: isWhole }),
].map(withoutSpare);

import { specOf } from '@holdfast/engines/specs';
import type { ClusterMode } from '../catalogue/engine-traits.js';
import { defaultVersionOf } from '../catalogue/engines.js';
import type { DeployClusterInput } from './deployment.rules.js';

/** The shape of a cluster of peers, for `servingCluster` and its like. */
export const peersShape = (engine: string, nodes: number, mode: ClusterMode = nodes === 1 ? 'single' : 'multi-primary'): Partial<DeployClusterInput> => ({
  engine,
  version: defaultVersionOf(specOf(engine)),
  mode,
  nodes,
  plan: 'MEDIUM-2C-4G',
  preview: true,
});

import type { ClusterNode, ClusterShape, OperationAcceptedData, OperationPlan } from '@holdfast/domain';
import { findOperation, givenOf, isAboutNode, readRunbook } from '@holdfast/workflows/operations';
import type { PlanAnswer } from '../views/operation.view.js';

type Subjects = Pick<PlanAnswer['plan'], 'mode' | 'subjects'>;
type Planned = Pick<OperationAcceptedData, 'kind' | 'input' | 'cluster' | 'plan'>;

/** The API leaves a plan's `mode` out for clusters with one primary. */
const MODE_FIELD: Readonly<Record<ClusterShape['mode'], Pick<Subjects, 'mode'>>> = {
  single: {},
  'primary-replica': {},
  'multi-primary': { mode: 'multi-primary' },
  sharded: { mode: 'sharded' },
};

/**
 * Returns the plan with `mode` and `subjects`, which only clients read. They are not part of a plan's hash, since proposals were stored with hashes of
 * plans that lacked them. A stored plan that has them is returned as it is.
 */
export const withSubjects = ({ kind, input, cluster, plan }: Planned): OperationPlan & Subjects => {
  if ('subjects' in plan || cluster === undefined) return { subjects: [], ...plan };
  const targets = targetsOf(kind, cluster, input);
  const nodes = [...cluster.nodes, ...targets.filter(({ id }) => !cluster.nodes.some((node) => node.id === id))];
  const subjects = nodes
    .toSorted((a, b) => a.ordinal - b.ordinal)
    .map(({ id, name, ordinal, role, shard, plan: planId, cloud }) => {
      const size = cloud?.size ?? planId;
      return { nodeId: id, name, ordinal, role, ...(shard === undefined ? {} : { shard }), size, target: targets.some((target) => target.id === id) };
    });
  return { ...plan, ...MODE_FIELD[cluster.mode], subjects };
};

const targetsOf = (kind: string, cluster: ClusterShape, input: object): readonly ClusterNode[] => {
  const operation = findOperation(kind);
  // A newer API process may have accepted an operation that this one does not know.
  if (operation === undefined) return [];
  const given = givenOf(operation, cluster, input);
  const { makes = [], destroys = [] } = readRunbook(operation, given).summary;
  return [...makes, ...destroys, ...(isAboutNode(operation) ? [given.node] : [])];
};

// The one field that names nodes. Replacements get new names and inherit their priority, so an unknown name is only noted.
import { findNode, inheritedPriority, priorityOf } from '@holdfast/domain';
import { setPriority } from '../nodes/set-priority.js';
import { withEvents, type Aspect, type Finding, type Step } from './findings.js';

export const priorities: Aspect = (wanted, { cluster }) =>
  Object.entries(wanted.priorities ?? {}).flatMap(([name, to]): Finding[] => {
    const node = findNode(cluster, name);
    if (node === undefined) return [{ note: `The field priorities names ${name}, which is not a node of ${cluster.name}.` }];
    const data = { clusterId: cluster.id, nodeId: node.id, ...inheritedPriority({ priority: to }) };
    const step: Step = {
      ...{ key: `priority:${name}:${to}`, field: 'priorities', summary: `Set the priority of ${name} to ${to}.` },
      call: { operation: setPriority, nodeId: node.id, input: { to } },
      after: (state) => withEvents(state, [{ type: 'NodePriorityChanged', data }]),
    };
    return priorityOf(node) === to ? [] : [{ step }];
  });

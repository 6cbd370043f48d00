import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';

/** Removes the server that `inspect-node` created, even if a skipped undo left it unrecorded. */
export const endInspection = operation({
  name: 'end-inspection',
  summary: 'Removes the read-only server on a node’s preserved data. The preserved data is not deleted.',
  route: 'POST /v1/clusters/{cluster}/nodes/{node}/end-inspection',
  permission: 'node.end-inspection',
  command: 'nodes end-inspection <node>',
  examples: ['shop-2 --wait'],
  confirm: false,
  duringMigration: 'always',
  input: {},
  refuse: ({ node }) => (node.kept === undefined ? conflict('nothing-kept', `No data was preserved on ${node.name}, so it has no inspection.`) : undefined),
  runbook: ({ node, step, forwardStep }) => {
    step('remove-server', {
      title: `Remove the read-only server on ${node.name}, and its copy of the data.`,
      nodes: [node],
      deadline: '1m',
      do: ({ engine }) => engine.endInspection(node.id),
      noUndo: 'It removes only a copy.',
    });
    forwardStep('publish', { title: 'Record the end of the inspection.', deadline: '1m', do: ({ record }) => record({ type: 'InspectionEnded', nodeId: node.id }) });
    return { nodesTouched: [node], whenLate: 'undo', dataAtRisk: 'The copy, which is the last one if the preserved data has expired.', undo: `Inspect ${node.name} again, while its data is preserved.` };
  },
});

import { traitsOf } from '@holdfast/engines/specs';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { enforcementOf } from '../security/restrict-access.js';

/**
 * Shows what a former primary had before it became a replica: a second server on its machine, read-only, on a copy of the kept data. No address
 * of the cluster leads to that server, and no failover considers it.
 */
export const inspectNode = operation({
  name: 'inspect-node',
  summary: 'Starts a read-only server on a former primary’s preserved data, including writes that it never replicated.',
  route: 'POST /v1/clusters/{cluster}/nodes/{node}/inspect',
  permission: 'node.inspect',
  command: 'nodes inspect <node>',
  examples: ['shop-2 --wait'],
  confirm: false,
  input: {},
  refuse: ({ cluster, node: { name, role, status, kept, inspectionPort } }) => {
    if (inspectionPort !== undefined) return conflict('already-inspected', `An inspection of ${name} is running on port ${inspectionPort}. To end it: ./holdfast nodes end-inspection ${name}`);
    if (status === 'fenced') return conflict('not-rejoined', `The data of ${name} is only preserved once it becomes a replica again. First run ./holdfast clusters repair ${cluster.name}`);
    if (kept === undefined) return conflict('nothing-kept', `No data was preserved on ${name}.`);
    if (kept.contents === 'log') return conflict('only-log-kept', `Only the log of ${name} was preserved, and a server cannot start from that. The files are in ${kept.path} on its machine.`);
    if (traitsOf(cluster.engine).inspectionPort === undefined) return conflict('not-supported', `Holdfast cannot start a server on preserved data of ${cluster.engine}. The files are in ${kept.path} on the machine of ${name}.`);
    // A failover waits for an operation that works on the primary alone, and a copy may take hours. A standby has no failovers.
    const takesWrites = role === 'primary' && cluster.standby === undefined;
    return takesWrites ? conflict('node-is-primary', `${name} is the primary again, and a second server would compete with it. Promote another node first.`) : undefined;
  },
  runbook: ({ cluster, node, step, forwardStep }) => {
    const port = Number(traitsOf(cluster.engine).inspectionPort);
    step('start-server', {
      title: `Copy the preserved data of ${node.name}, and start a read-only server on port ${port}.`,
      nodes: [node],
      deadline: '2h',
      do: async ({ engine, machines }) => {
        if (cluster.restricted === true) await machines.enforceAllowlist();
        return engine.startInspection(node.id);
      },
      undo: { title: 'Remove the server and the copy.', do: ({ engine }) => engine.endInspection(node.id), skippable: true },
    });
    forwardStep('publish', { title: 'Record the inspection.', deadline: '1m', do: ({ record }) => record({ type: 'InspectionStarted', nodeId: node.id, port }) });
    return {
      nodesTouched: [node],
      dataAtRisk: 'Nothing: the server runs on a copy.',
      warnings: [`The server uses disk and memory on the machine of ${node.name} until the inspection is ended.`, ...(cluster.restricted === true ? enforcementOf(cluster) : [])],
      undo: `End the inspection of ${node.name}.`,
    };
  },
});

import { allTold, canExcludeReplicas, holderOf, isAddressAstray, topologyOf, traitsOfProvider } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { operation, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { paceOn } from '../../lib/cloud-pace.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { whatClientsDo } from '../shared/endpoint-steps.js';

const STAYS = 'Recovered parts keep running.';

/**
 * Starts automatically when the endpoint's machine is unreachable: see `Remedies` in the worker. Without the endpoint the primary gets no lease
 * and cannot serve, so the first step waives the lease. Direct connections to the primary then work again.
 */
export const replaceEndpoint = operation({
  name: 'replace-endpoint',
  summary: 'Moves the address and the leases off a lost node, or replaces the endpoint’s dedicated machine. Reachable machines are kept.',
  route: 'POST /v1/clusters/{cluster}/replace-endpoint',
  permission: 'endpoint.replace',
  command: 'clusters replace-endpoint <cluster>',
  examples: ['shop', 'shop --plan-only', 'shop --wait'],
  confirm: false,
  duringMigration: 'always',
  input: {},
  // A stopped cluster cannot be started without an endpoint.
  evenWhenStopped: true,
  refuse: ({ cluster }) =>
    topologyOf(cluster).hasEndpoint ? undefined : conflict('no-endpoint', `Cluster ${cluster.name} is ${cluster.mode}: clients connect to its nodes.`),
  runbook: ({ cluster, step, forwardStep }) => {
    if (holderOf(cluster) !== undefined) return replaceOnNodes({ cluster, step });
    step('waive-lease', {
      title: 'Run the primary without leases, if it uses them.',
      nodes: cluster.nodes.filter(({ role }) => role === 'primary'),
      deadline: '30s',
      do: ({ endpoint }) => endpoint.waiveLeases(),
      noUndo: STAYS,
    });
    const wait = traitsOfProvider(cluster.provider).hasHosts || cluster.cloud ? '5 minutes' : '20 seconds';
    step('replace-machine', {
      title: `Wait for the endpoint’s machine for ${wait}, then create a new one.`,
      deadline: cluster.cloud ? '1h' : '20m',
      do: async ({ machines }) => {
        const replaced = await machines.replaceEndpoint(...paceOn(cluster));
        // The nodes must admit the new machine, and the new machine needs the allowlist.
        return allTold(replaced, cluster.restricted === true ? await machines.enforceAllowlist() : undefined);
      },
      noUndo: STAYS,
    });
    const isStopped = cluster.status === 'stopped';
    forwardStep('open-endpoint', {
      title: isStopped ? 'Install the proxy there. Both addresses are opened when the cluster is started.' : 'Open the read-write and read-only addresses there.',
      deadline: '20m',
      do: async ({ endpoint }) => {
        await endpoint.installEndpoint();
        return isStopped ? {} : endpoint.openEndpoint();
      },
      // If the new machine is lost too, only another run replaces it.
      skippable: true,
    });
    return {
      nodesTouched: cluster.nodes,
      dataAtRisk: 'Nothing.',
      warnings: ['The new machine may have a different address: see ./holdfast clusters connect.'],
      undo: 'There is nothing to undo.',
    };
  },
});

/** It gives up when it is late, since a failover waits for it; the watcher begins another. */
const replaceOnNodes = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>): RunbookSummary => {
  if (cluster.status !== 'stopped') {
    step('take-over', {
      title: 'If the endpoint’s node is unreachable, move the endpoint. If the lease grantor is unreachable, run the primary without leases.',
      nodes: cluster.nodes,
      deadline: '90s',
      do: async ({ endpoint, each }) => allTold(...(await each([true, false], (isLease) => (isLease ? endpoint.waiveLeases() : endpoint.takeOverAddress({}))))),
      noUndo: STAYS,
    });
  }
  // A step of its own, and so with a higher fencing token: no late waiver can follow the new requirement.
  step('settle-endpoint', {
    title: 'Make a replica the lease grantor, open the pool, and close the endpoint on former holders that are reachable.',
    nodes: cluster.nodes,
    deadline: '3m',
    do: ({ endpoint }) => endpoint.moveEndpoint({}),
    noUndo: STAYS,
  });
  if (cluster.status !== 'stopped' && canExcludeReplicas(specOf(cluster.engine), cluster)) settleQuorum({ cluster, step });
  return {
    nodesTouched: cluster.nodes,
    whenLate: 'undo',
    dataAtRisk: 'Nothing.',
    warnings: [
      ...(isAddressAstray(cluster) ? [`The endpoint returns to the primary. ${whatClientsDo(cluster)}`] : []),
      ...(cluster.endpoint?.isMoving === true ? [] : ['No floating address: clients find the endpoint by trying all nodes, or by the DNS name.']),
    ],
    undo: 'There is nothing to undo.',
  };
};

/** Two steps, so that all attempts at the second make the same change, and a late one does no harm. */
const settleQuorum = ({ cluster: { nodes }, step }: Pick<RunbookGiven, 'cluster' | 'step'>): void => {
  const found = step('find-lost-replicas', {
    title: 'Find the replicas whose machines stay unreachable.',
    deadline: '30s',
    do: ({ engine }) => engine.findLostReplicas(),
    noUndo: ONLY_READS,
  });
  step('set-quorum', {
    title: 'Let only the other replicas acknowledge commits, so that a failover needs no lost one.',
    nodes,
    deadline: '30s',
    do: async ({ engine }) => found.result.lostIds && engine.setQuorum(found.result.lostIds),
    noUndo: 'Commits still wait for a replica, and the watcher finishes the change.',
  });
};

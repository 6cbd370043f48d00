import { topologyOf } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { updateAddresses } from '../shared/cloud-steps.js';
import { startServers } from '../failover/repair-cluster.js';
import { shardsOf } from '../shared/common-steps.js';

const INPUT = {
  withoutSilent: { type: 'flag', description: 'Do not wait for unreachable nodes. Data that exists only on them is lost.' },
} as const;

/** Brings a stopped cluster back: the servers first, then clients. Until `publish` it is stopped again when a step fails or is cancelled. */
export const startCluster = operation({
  name: 'start-cluster',
  summary: 'Starts a stopped cluster with all its data.',
  route: 'POST /v1/clusters/{cluster}/start',
  permission: 'cluster.start',
  command: 'clusters start <cluster>',
  examples: ['shop --wait', 'shop --plan-only', 'shop --without-silent'],
  confirm: false,
  input: INPUT,
  evenWhenStopped: true,
  refuse: ({ cluster }) => (cluster.status === 'stopped' ? undefined : conflict('not-stopped', `Cluster ${cluster.name} is not stopped. If some of its servers are down, repair it.`)),
  runbook: (given) => {
    const { cluster, input, step, forwardStep } = given;
    const { nodes } = cluster;
    const { hasEndpoint, hasShardPrimaries } = topologyOf(cluster);
    updateAddresses(given);
    // An endpoint on nodes needs no machine but theirs, and moves once the cluster runs if its holder is lost.
    if (hasEndpoint && cluster.endpointOnNodes === undefined) {
      step('check-endpoint', { title: 'Check that the endpoint’s machine is reachable.', deadline: '2m', do: ({ endpoint }) => endpoint.installEndpoint(), noUndo: 'It changes nothing.' });
    }
    startServers(given, {
      undo: {
        title: 'Stop the servers that were started.',
        do: async ({ engine }) => {
          // In the order in which they were stopped: the last member of a group has everything.
          for (const { id } of nodes) await engine.stopNode(id, 'unless-lost');
        },
      },
    });
    if (hasShardPrimaries) {
      forwardStep('verify', { title: 'Check that all slots are served.', nodes, deadline: '5m', do: ({ shards }) => shards.verifyShards(shardsOf(nodes)), skippable: true });
    }

    // Point of no return: the watcher resumes monitoring and automatic recovery.
    forwardStep('publish', { title: 'Mark the cluster as running.', deadline: '1m', do: ({ record }) => record({ type: 'ClusterStarted' }) });
    if (hasEndpoint) {
      forwardStep('open-endpoint', { title: 'Open the read-write and read-only addresses.', deadline: '5m', do: ({ endpoint }) => endpoint.openEndpoint(), skippable: true });
    }
    return {
      nodesTouched: nodes,
      writes: 'none',
      dataAtRisk: input.withoutSilent === true ? 'Data that exists only on unreachable nodes.' : 'Nothing: it starts from the newest data.',
      undo: `Stop ${cluster.name} again.`,
    };
  },
});

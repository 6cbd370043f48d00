import { allNodesOf, allTold, traitsOfProvider } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';

const NO_UNDO = 'Holdfast and the machines accept each other at every stage.';

/** Each key is accepted before it is used, and used before the former one goes. After a failure, mend the machine that it names, and run this again. */
export const rotateMachineKeys = operation({
  name: 'rotate-machine-keys',
  summary: 'Replaces the keys of the cluster’s leases and, on a cloud, its machines’ SSH keys and host keys. Writes do not pause.',
  route: 'POST /v1/clusters/{cluster}/rotate-keys',
  // For admins: Holdfast's earlier backups can no longer reach cloud machines.
  permission: 'keys.rotate',
  command: 'clusters rotate-keys <cluster>',
  examples: ['shop --wait'],
  confirm: false,
  duringMigration: 'always',
  input: {},
  refuse: ({ cluster: { name, provider, endpoint } }) => {
    if (traitsOfProvider(provider).isOnLoopback) return conflict('no-keys', `The machines of ${name} have neither SSH keys nor leases.`);
    if (endpoint?.isPending !== true) return undefined;
    return conflict('endpoint-pending', `The leases of ${name} are being changed. First run ./holdfast clusters replace-endpoint ${name}`);
  },
  runbook: ({ cluster, step, forwardStep }) => {
    const { name, provider, endpoint } = cluster;
    const { isCloud, hasHosts } = traitsOfProvider(provider);
    const nodes = allNodesOf(cluster);
    const common = { nodes, deadline: '5m', noUndo: NO_UNDO } as const;
    const isLeased = endpoint?.leasedNodeId !== undefined;
    step('reach-machines', { ...common, title: 'Check that every machine answers.', do: ({ machines }) => machines.reachMachines() });
    // First, or whoever has the former SSH key could read the new secrets of the leases.
    if (isCloud) {
      step('replace-ssh-keys', {
        ...common,
        title: 'Replace the login key and every host key, and check that the former ones are refused.',
        deadline: '15m',
        do: async ({ machines }) => allTold(await machines.rotateSshKeys(), `Back up Holdfast: its earlier backups cannot reach the machines of ${name}.`),
      });
    }
    // Three steps have three fencing tokens, so no late attempt can hand the primary a secret that is being retired.
    if (isLeased) {
      step('check-leases', { ...common, title: 'Check the leases, and finish any earlier rotation.', do: ({ machines }) => machines.switchLeaseKeys() });
    }
    step('prepare-lease-keys', { ...common, title: 'Give every lease server a new secret.', do: ({ machines }) => machines.prepareLeaseKeys() });
    if (isLeased) {
      step('switch-lease-keys', {
        ...common,
        title: 'Give the primary the new secrets, and refuse the former ones.',
        do: ({ machines }) => machines.switchLeaseKeys(),
      });
    }
    forwardStep('publish', { title: 'Record that the keys are replaced.', deadline: '1m', do: ({ record }) => record({ type: 'MachineKeysReplaced' }) });
    return {
      nodesTouched: nodes,
      // A node that is lost meanwhile must not block a failover.
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no database server is restarted, and writes do not pause.',
      warnings: hasHosts ? ['SSH keys belong to the hosts, and stay. Replace them first: ./holdfast hosts rotate-keys HOST'] : [],
      undo: 'There is nothing to undo.',
    };
  },
});

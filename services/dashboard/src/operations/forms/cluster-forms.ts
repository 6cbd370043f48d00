import { providerHas } from '../../clouds/providers.js';
import { describeEngine } from '../../clusters/engines.js';
import { BUCKET_KEY } from './bucket-fields.js';
import type { FieldDesign, Form, Situation } from './form.js';
import { ADDRESS, ADDRESS_ON, DNS_NAME, hasShardPrimaries, isOnCloud, peerOf, SWITCHOVER_LOSS, WITHOUT_UNREACHABLE } from './shared-fields.js';

const hasSlots = ({ engine }: Situation): boolean => engine.hasSlots;

const LOGIN: FieldDesign = {
  label: 'User',
  choices: ({ engine }) => ({ application: 'Application', administrator: 'Administrator', cdc: engine.hasTables && 'Change data capture' }),
  fallback: 'application',
};

const RESTART_PRIMARY: FieldDesign = {
  label: 'Restart the primary instead of switching over',
  hint: 'It stays the primary, but its clients are disconnected until it is back.',
  when: ({ mode }) => !mode.isSingleNode && !mode.allTakeWrites,
};

export const CLUSTER_FORMS: Readonly<Record<string, Form>> = {
  'clusters resync': {
    intro: (now) =>
      `Compares each ${peerOf(now)} with ${now.mode.agreesOnCommits ? 'the majority' : 'its primary'}, and rebuilds those that differ, one at a time.`,
    fields: {
      checkOnly: { label: 'Only report differences', hint: 'Nothing is rebuilt.' },
      rows: { label: 'Compare the data too', hint: 'Compares checksums, which reads all data on every node.' },
      copy: { label: 'Rebuild without comparing', hint: 'Replaces the data with a fresh copy.' },
      node: { label: 'Node', pick: 'replica', fallback: 'All' },
      allowNoReplica: {
        label: 'Also rebuild the last working replica',
        hint: 'Until it is back, no failover is possible and commits wait for no replica.',
        when: ({ mode }) => !mode.agreesOnCommits,
      },
    },
  },
  'clusters enable-pool': {
    intro: 'Runs PgBouncer on an additional read-write address.',
    fields: {
      mode: {
        label: 'Pool mode',
        hint: 'In transaction mode, clients stay connected during a switchover.',
        choices: { transaction: 'Transaction', session: 'Session' },
        fallback: 'Unchanged; transaction for a new pool',
      },
    },
  },
  'clusters disable-pool': { intro: 'Closes the pooled address and disconnects its clients.' },
  'clusters fail-over': {
    intro: 'Replaces a failed primary with the most up-to-date replica. If the primary still works, promote a replica instead.',
    fields: {
      shard: { label: 'Shard', hint: 'The number of the shard whose primary has failed.', when: hasShardPrimaries, isMain: true },
      primaryIsOff: {
        label: 'The primary is powered off',
        hint: 'Confirm this only if it is off, or cut off from every client. Otherwise two nodes may accept writes.',
      },
      allowDataLoss: { label: 'Accept data loss', hint: 'Fail over even if the reachable replicas are missing acknowledged writes.' },
    },
  },
  'clusters repair': {
    intro: 'Restarts nodes that are down, and reconnects those that have stopped replicating. A healthy cluster is not changed.',
    fields: {
      leaveOut: { label: 'Nodes to skip', hint: 'One name per line. Skip a node that you are working on.', when: ({ mode }) => !mode.isSingleNode },
      healthCheck: {
        label: 'Only secure the health check',
        hint: 'If the security check asks for it. Connections drop once.',
        when: ({ mode }) => !mode.peers,
      },
      // A repair of peers always passes over unreachable nodes, and they keep their data.
      withoutSilent: { ...WITHOUT_UNREACHABLE, when: ({ mode }) => !mode.isSingleNode && !mode.peers },
      rebalance: {
        label: 'Rebalance the data',
        hint: 'Spreads it over the nodes that are not drained.',
        when: ({ mode }) => mode.serversPlaceData && !mode.isSingleNode,
      },
      ...BUCKET_KEY,
      addressesOnly: { label: 'Only update changed addresses', when: ({ cluster }) => providerHas(cluster.provider, 'changesAddresses') },
    },
  },
  'clusters replace-endpoint': { intro: 'Moves the endpoint off a failed machine. Parts that still work are kept.' },
  'clusters move-endpoint': {
    intro: (now) => `Moves the endpoint to another node, or gives it ${isOnCloud(now) ? '' : 'a floating IP address or '}a DNS name.`,
    fields: {
      to: { label: 'Move to', pick: 'node', fallback: 'Automatic', isMain: true },
      address: { ...ADDRESS, hint: 'An unused address in the hosts’ network, or that of the endpoint’s own host to keep it.', isMain: true },
      addressOn: { ...ADDRESS_ON, isMain: true },
      dnsName: { ...DNS_NAME, isMain: true },
    },
  },
  'clusters configure': {
    intro: 'Applies server parameters to every node, and restores the privileges of Holdfast’s own users.',
    fields: {
      set: { label: 'Parameters to set', hint: 'One name=value per line.', example: ({ engine }) => engine.parameterExample },
      unset: { label: 'Parameters to reset', hint: 'One name per line. They return to Holdfast’s defaults.' },
      restart: {
        label: 'Restart if needed',
        hint: 'Some parameters take effect only after a restart, which disconnects clients.',
        when: ({ engine, mode }) => engine.hasRestartParameters || mode.peers !== undefined,
      },
      switchover: {
        label: 'Switch over if needed',
        hint: 'A restarted replica takes over instead, which is a shorter pause.',
        when: ({ engine, cluster }) => engine.hasRestartParameters && cluster.nodes.length > 1,
      },
      allowDataLoss: SWITCHOVER_LOSS,
      resetPassword: { label: 'Reset a password', choices: { application: 'Application', administrator: 'Administrator' }, fallback: 'None' },
    },
  },
  'clusters retune': {
    intro: 'Adjusts every server’s settings to the current memory, cores and disk of its host.',
    fields: { restart: RESTART_PRIMARY, allowDataLoss: SWITCHOVER_LOSS },
  },
  'clusters extensions add': {
    intro: 'Installs the extension on every node. One that must be preloaded needs a rolling restart.',
    fields: {
      extensions: { label: 'Extensions', hint: 'One name per line. NAME:preload also loads its library at each start.' },
      allowSuperuser: { label: 'Allow its users to become superusers', hint: 'Only an administrator can consent. It cannot be taken back.' },
      restart: RESTART_PRIMARY,
      allowDataLoss: SWITCHOVER_LOSS,
    },
  },
  'access allow': {
    intro: 'Changes which IP addresses can connect. With an empty allowlist, every address can.',
    fields: {
      allow: { label: 'Allowlist', hint: 'One address or range per line. Replaces the current list.' },
      add: { label: 'Addresses to add', hint: 'One address or range per line.' },
      remove: { label: 'Addresses to remove', hint: 'One address or range per line.' },
      allowLockout: { label: 'Apply even if this locks me out', hint: 'Needed if your own address is not on the list.' },
    },
  },
  'clusters renew-certificates': {
    intro: ({ cluster }) =>
      describeEngine(cluster.engine)?.peers?.renewalRestarts === true
        ? 'Issues a new TLS certificate, and restarts the server to load it.'
        : 'Issues a new TLS certificate to every server while the cluster keeps running.',
    fields: {
      refuseClear: { label: 'Refuse plaintext connections', hint: 'Clients on other hosts must use TLS from now on. New clusters already require it.' },
    },
  },
  'clusters rotate-keys': { intro: 'Replaces the keys of leases and, on a cloud, of SSH. Writes do not pause.', fields: {} },
  'clusters enable-acme': {
    intro: 'Gives the pooled address a public certificate for the cluster’s DNS name, and renews it from then on.',
    fields: { newKey: { label: 'Replace the key now', hint: 'Even if the certificate is not due for renewal.' } },
  },
  'clusters disable-acme': { intro: 'Gives the pooled address a certificate of the cluster’s CA again. Its clients then need the CA file.' },
  'clusters rotate-ca': {
    intro: 'Creates a new CA, or takes your own. Clients are given both CAs until you retire the old one.',
    fields: {
      certificate: { label: 'Your CA’s certificates', hint: 'In PEM format, with the chain up to the root.', fallback: 'Holdfast creates a CA' },
      key: { label: 'Your CA’s private key', hint: 'In PEM format, without a passphrase. It is stored encrypted, and never shown again.' },
      import: { label: 'Use your own CA', when: () => false },
      replaceNext: { label: 'Replace the CA of the unfinished rotation', when: ({ cluster }) => cluster.nextCa !== undefined },
    },
  },
  'clusters retire-ca': {
    intro: 'Switches every server to the next CA. Clients that do not trust it are refused when they reconnect.',
    fields: {
      allowDowntime: {
        label: 'Accept downtime',
        hint: 'Needed where a server must restart and no other can take over.',
        when: ({ mode }) => mode.peers !== undefined,
      },
    },
  },
  'clusters rotate-passwords': {
    intro: 'Replaces the passwords with which Holdfast, the replicas, the pool and the health check log in. Clients keep theirs.',
    fields: {
      finish: { label: 'Finish the interrupted rotation', when: () => false },
      allowDowntime: {
        label: 'Accept downtime',
        hint: 'The servers restart. With fewer than three nodes, or with shards, clients must wait.',
        when: ({ cluster }) => describeEngine(cluster.engine)?.peers?.passwordRestarts !== undefined,
      },
    },
  },
  'credentials rotate': {
    intro: 'Creates a new password. The old one keeps working during the grace period.',
    fields: {
      login: LOGIN,
      graceMs: { label: 'Grace period', hint: 'At most 30 days. After a leak, enter 0: that also ends the user’s sessions.', fallback: '24 hours' },
    },
  },
  'credentials retire': { intro: 'Ends the grace period: the old password stops working. Open connections are not closed.', fields: { login: LOGIN } },
  'clusters cdc enable': {
    intro: ({ engine }) => `Creates a user for capture tools such as Debezium${engine.hasSlots ? ', and the publications and slots that you name' : ''}.`,
    fields: {
      publications: { label: 'Publications', hint: 'One name per line. Each covers all tables of the database.', when: hasSlots },
      slots: { label: 'Replication slots', hint: 'One name per line. Each consumer needs its own slot.', when: hasSlots },
      database: { label: 'Database', fallback: 'app', when: hasSlots },
      plugin: { label: 'Output plugin', fallback: 'pgoutput', when: hasSlots },
    },
  },
  'clusters cdc disable': { intro: ({ engine }) => `Removes the capture user${engine.hasSlots ? ', its publications and all consumers’ slots' : ''}.` },
  'clusters cdc drop-slot': {
    intro: 'Drops the replication slot, so that the server stops retaining WAL for it.',
    fields: { slot: { label: 'Slot' }, force: { label: 'Drop it even if it is in use', hint: 'Its consumer is disconnected.' } },
  },
  'clusters stop': { intro: 'Shuts down all servers cleanly and keeps their data. Clients cannot connect until you start the cluster.' },
  'clusters start': { intro: 'Starts all servers with their data.', fields: { withoutSilent: WITHOUT_UNREACHABLE } },
  'clusters release': { intro: 'Hands the running cluster over to you. Holdfast gives up its keys, and never touches the servers or backups again.' },
  'clusters delete': {
    intro: 'Destroys all nodes. By default a final backup is taken, from which you can undelete the cluster for 15 days.',
    fields: {
      noBackup: { label: 'Also delete all backups', hint: 'No final backup is taken. The cluster can never be restored.' },
      skipLastBackup: { label: 'Skip the final backup', hint: 'For a broken or stopped cluster. Earlier backups are kept for 15 days.' },
      hostIsGone: {
        label: 'The host of its nodes is permanently lost',
        hint: 'Nothing is stopped or destroyed there. Refused while a worker still runs on that host.',
        when: ({ cluster }) => providerHas(cluster.provider, 'isOnWorkerHost'),
      },
    },
  },
};

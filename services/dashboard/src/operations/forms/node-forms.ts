import type { Form } from './form.js';
import { CLOUD_SIZE, hasShardPrimaries, HOSTS, isOnCloud, peerOf, REGION, SIZE, SWITCHOVER_LOSS } from './shared-fields.js';

const LOSS_OF_PEER = { label: 'Accept data loss', hint: 'Continue although some data is unavailable. Data that only the lost node has is given up.' };

const PRIORITY = { label: 'Priority', choices: { preferred: 'Preferred as primary', normal: 'Normal', never: 'Never promoted' } };

export const NODE_FORMS: Readonly<Record<string, Form>> = {
  'nodes add': {
    intro: (situation) => `Adds a ${hasShardPrimaries(situation) ? 'replica to a shard, or a new shard' : peerOf(situation)}. Running nodes are not restarted.`,
    fields: {
      priority: { ...PRIORITY, when: ({ mode }) => mode.hasOnePrimary },
      newShard: { label: 'Add a new shard', hint: 'A primary with its replicas. Keys are rebalanced onto it.', when: hasShardPrimaries, isMain: true },
      shard: {
        label: 'Shard',
        hint: 'The number of the shard that gets another replica.',
        when: (now) => hasShardPrimaries(now) && now.input['newShard'] !== true,
        isMain: true,
      },
      plan: SIZE,
      region: { ...REGION, fromCloud: 'near-region', hint: 'These regions share the cluster’s private network.' },
      ...CLOUD_SIZE,
      replace: {
        label: 'Replace a lost node',
        hint: 'It is removed once the new node is serving.',
        pick: 'replica',
        fallback: 'None',
        when: (now) => now.mode.replacesLostNodes || (isOnCloud(now) && !now.mode.isSingleNode && now.mode.hasOnePrimary),
      },
      allowDataLoss: { ...LOSS_OF_PEER, when: (now) => now.mode.serversPlaceData && Boolean(now.input['replace']) },
      ...HOSTS,
    },
  },
  'nodes promote': { intro: 'Switches over to this replica. No acknowledged write is lost.', fields: { allowDataLoss: SWITCHOVER_LOSS } },
  'nodes remove': {
    intro: ({ mode }) =>
      mode.serversPlaceData ? 'Removes the node. Refused if that would cost data or the quorum.' : 'Removes the node and deletes its data.',
    fields: {
      wholeShard: { label: 'Remove the whole shard', hint: 'Its keys move to the other shards first.', when: hasShardPrimaries, isMain: true },
      lost: { label: 'The machine is permanently lost', hint: 'Removes the node although it is unreachable.' },
      allowDataLoss: { ...LOSS_OF_PEER, when: (now) => now.mode.serversPlaceData && now.input['lost'] === true },
    },
  },
  'nodes set-priority': { intro: 'Decides whether this node is chosen when a new primary is needed. The present primary stays.', fields: { to: PRIORITY } },
  'nodes drain': {
    intro: ({ mode }) =>
      mode.serversPlaceData
        ? 'Moves this node’s data to the other nodes. It gets none until you undrain it.'
        : `Stops routing clients to this node until you undrain it.${mode.agreesOnCommits ? '' : ' A primary switches over to a replica first.'}`,
    fields: {
      graceMs: {
        label: 'Grace period',
        hint: 'Connections that are still open after this time are closed.',
        fallback: '1 minute',
        when: ({ mode }) => !mode.serversPlaceData,
      },
      allowDataLoss: SWITCHOVER_LOSS,
    },
  },
  'nodes undrain': { intro: ({ mode }) => (mode.serversPlaceData ? 'Lets this node hold data again.' : 'Routes clients to this node again.') },
  'nodes reboot': {
    intro: ({ mode }) => `Restarts the node’s machine.${mode.allTakeWrites || mode.isSingleNode ? '' : ' A primary switches over to a replica first.'}`,
    fields: {
      allowDowntime: { label: 'Accept downtime', hint: 'Reboot even if no other node can take over. Clients wait until it is back.' },
      allowDataLoss: SWITCHOVER_LOSS,
    },
  },
  'nodes inspect': { intro: 'Starts a read-only server on the preserved data of this former primary, including writes that were never replicated.' },
  'nodes end-inspection': { intro: 'Stops the read-only server. The preserved data stays.' },
};

import { setTimeout as delay } from 'node:timers/promises';
import type { ExistingCluster } from '@holdfast/domain';
import { PART_NAMES } from '../../services/cli/src/stack/part.js';
import type { SshContainers } from '../support/ssh-containers.js';
import type { TestStack } from '../support/test-stack.js';
import { isServerFault, type Round, type ServerFault } from './schedule.js';
import { nodeIn, type Subject } from './subject.js';

interface Place {
  readonly containers: SshContainers;
  readonly server: string;
  /** The other servers; `partition` uses the first. */
  readonly others: readonly string[];
}

interface Effect {
  begin(place: Place): Promise<void>;
  end(place: Place): Promise<void>;
}

const reconnect = ({ containers, server }: Place): Promise<void> => containers.reconnect(server);

export const EFFECTS: Readonly<Record<ServerFault, Effect>> = {
  kill: { begin: ({ containers, server }) => containers.kill(server), end: ({ containers, server }) => containers.boot(server) },
  'cut-off': { begin: ({ containers, server }) => containers.cutOff(server), end: reconnect },
  // Only clients still reach it: the case in which a former primary could go on taking writes.
  isolate: {
    begin: async ({ containers, server, others }) => {
      await containers.partitionFromControlPlane(server);
      for (const other of others) await containers.partition(server, other);
    },
    end: reconnect,
  },
  partition: { begin: ({ containers, server, others: [other = ''] }) => containers.partition(server, other), end: reconnect },
  'partition-from-control-plane': { begin: ({ containers, server }) => containers.partitionFromControlPlane(server), end: reconnect },
  // Its programs stand still, while its kernel answers.
  pause: { begin: ({ containers, server }) => containers.setPaused(server, true), end: ({ containers, server }) => containers.setPaused(server, false) },
  // Like a paused virtual machine, except that its clock runs on.
  suspend: {
    begin: async ({ containers, server }) => {
      await containers.cutOff(server);
      await containers.setPaused(server, true);
    },
    end: async ({ containers, server }) => {
      await containers.setPaused(server, false);
      await containers.reconnect(server);
    },
  },
};

const restartParts = async (stack: TestStack, { restart }: Round): Promise<void> => {
  if (restart === undefined) return;
  await delay(restart.afterMs);
  const parts = PART_NAMES.filter((part) => restart.parts.includes(part));
  for (const part of parts.toReversed()) await stack.kill(part);
  for (const part of parts) await stack.startPart(part);
};

/** Returns when the round's faults have ended. The cluster may not have healed yet. */
export const inflict = async (subject: Subject, cluster: ExistingCluster, round: Round, say: (line: string) => void): Promise<void> => {
  const { stack, containers } = subject.servers;
  const { name, address: server = '' } = nodeIn(cluster, round.target);
  if (round.fault === 'restart-control-plane') return restartParts(stack, round);
  if (!isServerFault(round.fault)) {
    const operationId = await (round.fault === 'reboot' ? subject.begin(`nodes/${name}/reboot`) : subject.begin(`nodes/${name}/promote`, { confirm: name }));
    say(`${round.fault} of ${server} has begun: ${operationId}`);
    await restartParts(stack, round);
    return subject.succeeded(operationId);
  }
  const others = cluster.nodes.map(({ address = '' }) => address).filter((address) => address !== server);
  const place = { containers, server, others: round.peer === 0 ? others : others.toReversed() };
  await EFFECTS[round.fault].begin(place);
  say(`${round.fault} of ${server}${round.fault === 'partition' ? ` and ${place.others[0]}` : ''} has begun`);
  try {
    await Promise.all([restartParts(stack, round), delay(round.holdMs)]);
    if (round.outlastsRecovery) await subject.writes();
  } finally {
    await EFFECTS[round.fault].end(place);
    say(`${round.fault} of ${server} has ended`);
  }
};

import { setTimeout as delay } from 'node:timers/promises';
import type { ExistingCluster } from '@holdfast/domain';
import { MEMBER_UNITS } from '@holdfast/infra/member';
import { readScript } from '@holdfast/infra/scripts';
import { allEnded } from '@holdfast/infra/waiting';
import { holdsSoon } from '../support/holds-soon.js';
import type { SshContainers } from '../support/ssh-containers.js';
import { isServerFault, type Round, type ServerFault } from './schedule.js';
import type { Site } from './site.js';
import { nodeIn, type Subject } from './subject.js';

const STALL_DISK = readScript(import.meta.url, 'scripts/stall-disk.sh');
const REBOOT_MS = 240_000;

interface Place {
  readonly containers: SshContainers;
  /** Whether Holdfast runs on the servers. This computer is then only a client. */
  readonly isShared?: boolean;
  readonly server: string;
  /** The other servers; `partition` and `kill-two` use the first. */
  readonly others: readonly string[];
}

interface Effect {
  begin(place: Place): Promise<void>;
  end(place: Place): Promise<void>;
}

/** The watchdog may be resetting the server. */
const onceBooted = (work: () => Promise<unknown>): Promise<void> => holdsSoon(async () => void (await work()), REBOOT_MS);

const reconnect = ({ containers, server }: Place): Promise<void> => onceBooted(() => containers.reconnect(server));

const powerCut = (count: number): Effect => {
  const each =
    (verb: 'kill' | 'boot') =>
    async ({ containers, server, others }: Place) =>
      void (await allEnded([server, ...others].slice(0, count).map((address) => containers[verb](address))));
  return { begin: each('kill'), end: each('boot') };
};

const commands = (begin: readonly string[], end: readonly string[]): Effect => ({
  begin: async ({ containers, server }) => void (await containers.inside(server, ...begin)),
  end: ({ containers, server }) => onceBooted(() => containers.inside(server, ...end)),
});

const signalPatroni = (signal: string): string[] => ['systemctl', 'kill', '--kill-who=main', `--signal=${signal}`, MEMBER_UNITS.store];
const stallEtcd = (verb: string): string[] => ['sh', '-c', STALL_DISK, 'sh', verb, MEMBER_UNITS.etcd];

const reboot = async (containers: SshContainers, address: string): Promise<void> => {
  const before = await containers.initOf(address);
  await containers.inside(address, 'systemd-run', 'systemctl', 'reboot');
  await onceBooted(async () => {
    if ([0, before].includes(await containers.initOf(address))) throw new Error(`${address} has not rebooted.`);
  });
};

export const EFFECTS: Readonly<Record<ServerFault, Effect>> = {
  kill: powerCut(1),
  'kill-two': powerCut(2),
  'kill-all': powerCut(3),
  // By their owner, without telling Holdfast.
  'reboot-all': {
    ...powerCut(3),
    begin: async ({ containers, server, others }) => void (await allEnded([server, ...others].map((address) => reboot(containers, address)))),
  },
  // Its PostgreSQL runs on.
  'freeze-patroni': commands(signalPatroni('STOP'), signalPatroni('CONT')),
  'stall-etcd': commands(stallEtcd('begin'), stallEtcd('end')),
  'cut-off': { begin: ({ containers, server }) => containers.cutOff(server), end: reconnect },
  // Only clients still reach it: the case in which a former primary could go on taking writes.
  isolate: {
    begin: async ({ containers, server, others, isShared }) => {
      if (!isShared) await containers.partitionFromControlPlane(server);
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
    end: async (place) => {
      await place.containers.setPaused(place.server, false);
      await reconnect(place);
    },
  },
};

const restartParts = async (site: Site, { restart }: Round): Promise<void> => {
  if (restart === undefined) return;
  await delay(restart.afterMs);
  await site.restart(restart.parts);
};

/** Returns when the round's faults have ended. The cluster may not have healed yet. */
export const inflict = async (subject: Subject, cluster: ExistingCluster, round: Round, say: (line: string) => void): Promise<void> => {
  const { servers: site } = subject;
  const node = round.target === 'active' ? cluster.nodes.find(({ address }) => address === site.leader) : nodeIn(cluster, round.target);
  if (node === undefined) throw new Error('No node is on the server on which Holdfast is active.');
  const { name, address: server = '' } = node;
  if (round.fault === 'restart-control-plane') return restartParts(site, round);
  if (!isServerFault(round.fault)) {
    const operationId = await (round.fault === 'reboot' ? subject.begin(`nodes/${name}/reboot`) : subject.begin(`nodes/${name}/promote`, { confirm: name }));
    say(`${round.fault} of ${server} has begun: ${operationId}`);
    await restartParts(site, round);
    return subject.succeeded(operationId);
  }
  const others = cluster.nodes.map(({ address = '' }) => address).filter((address) => address !== server);
  const place = { containers: site.containers, isShared: site.leader !== undefined, server, others: round.peer === 0 ? others : others.toReversed() };
  await EFFECTS[round.fault].begin(place);
  say(`${round.fault} of ${server}${['partition', 'kill-two'].includes(round.fault) ? ` and ${place.others[0]}` : ''} has begun`);
  try {
    await Promise.all([restartParts(site, round), delay(round.holdMs)]);
    if (round.outlastsRecovery) await subject.writes();
  } finally {
    await EFFECTS[round.fault].end(place);
    say(`${round.fault} of ${server} has ended`);
  }
};

import type { Cluster, ClusterNode } from '../api/client.js';
import type { OperationWish, WishCluster } from '../operations/declarations.js';
import { describeEngine } from './engines.js';
import { modeOf } from './modes.js';
import type { Standby } from './standby.js';

/** An operation as a control offers it, and why the control is disabled, if it is. The plan gives every other refusal. */
export interface Offer {
  readonly wish: OperationWish;
  readonly whyNot?: string | undefined;
  /** The engine has no such operation, so menus leave it out. */
  readonly isAbsent?: true;
}

/** What a row of the fleet knows of a cluster, too. */
type Subject = WishCluster & Pick<Cluster, 'status' | 'terminationProtection'>;

const whyNotServing = ({ status }: Subject): string | undefined => (status === 'stopped' || status === 'deleted' || status === 'deploying' ? `The cluster is ${status}.` : undefined);

/** The operations on a whole cluster, for its pages, the fleet and the palette. */
export const offersOf = (cluster: Subject) => {
  const { name, status } = cluster;
  const offer = (wish: Omit<OperationWish, 'cluster'>, whyNot = whyNotServing(cluster)): Offer => ({ wish: { ...wish, cluster }, whyNot });
  const { isSingleNode, hasOnePrimary, peers } = modeOf(cluster);
  const canHaveStandby = hasOnePrimary && describeEngine(cluster.engine)?.standby !== undefined && cluster.standby === undefined;
  const ofPeers = peers && ({ isAbsent: true, whyNot: 'The servers do this by themselves.' } as const);
  const whyAlone = whyNotServing(cluster) ?? (isSingleNode ? 'The cluster has no replica.' : undefined);
  const whyDeleted = status === 'deleted' ? whyNotServing(cluster) : undefined;
  const whyProtected = cluster.terminationProtection ? 'Termination protection is on. Turn it off under Settings first.' : undefined;
  return {
    addNode: offer({ command: 'nodes add', verb: 'Add node', title: `Add a node to ${name}` }, whyNotServing(cluster) ?? peers?.refusals?.add),
    backUp: offer({ command: 'backups create', verb: 'Back up now', title: `Back up ${name}` }),
    resize: { wish: { command: 'clusters resize', verb: 'Resize', cluster }, whyNot: whyDeleted },
    clone: { wish: { command: 'clusters clone', verb: 'Clone', cluster }, whyNot: whyDeleted ?? (cluster.standby && `Clone ${cluster.standby.source.name}.`) },
    resync: { ...offer({ command: 'clusters resync', verb: 'Resync', ask: ['checkOnly', 'rows'] }, whyAlone), ...ofPeers },
    repair: offer({ command: 'clusters repair', verb: 'Repair' }),
    failOver: { ...offer({ command: 'clusters fail-over', verb: 'Fail over' }, whyAlone), ...ofPeers },
    rotate: offer({ command: 'credentials rotate', verb: 'Rotate password', title: `Rotate a password of ${name}`, ask: ['login', 'graceMs'], typeName: true }),
    createStandby: {
      ...offer({ command: 'standbys create', verb: 'Create standby', title: `Create a standby of ${name}` }),
      ...(!canHaveStandby && ({ isAbsent: true, whyNot: 'This cluster can have no standby.' } as const)),
    },
    stopOrStart: status === 'stopped' ? { wish: { command: 'clusters start', verb: 'Start', cluster } } : offer({ command: 'clusters stop', verb: 'Stop' }),
    release: offer({ command: 'clusters release', verb: 'Release' }, whyNotServing(cluster) ?? whyProtected),
    delete: { wish: { command: 'clusters delete', verb: 'Delete', cluster, ask: ['noBackup'], destroys: true }, whyNot: whyDeleted ?? whyProtected },
  } satisfies Record<string, Offer>;
};

/** The operations that only a standby has. */
export const standbyOffersOf = (cluster: Subject, { delayMs, stopAt, isRejoining }: Standby) => {
  const { name } = cluster;
  const offer = (wish: Omit<OperationWish, 'cluster'>, whyNot?: string): Offer => ({ wish: { ...wish, cluster }, whyNot: whyNotServing(cluster) ?? whyNot });
  const whyBehind = (delayMs ?? stopAt) === undefined ? undefined : 'It is behind on purpose. First end its delay, and resume it if it is stopped.';
  const [switching, configuring] = [{ command: 'standbys switch' }, { command: 'standbys configure' }] as const;
  return {
    switchSites: offer({ ...switching, verb: 'Switch sites', title: `Switch to ${name}` }, isRejoining ? 'It does not follow its source yet.' : whyBehind),
    forceSwitch: offer({ ...switching, verb: 'Force switch', title: `Force a switch to ${name}`, input: { force: true }, destroys: true }),
    delay: offer({ ...configuring, verb: 'Change delay', title: `Change the delay of ${name}`, omit: ['stopAt'] }),
    stopOrResume:
      stopAt === undefined
        ? offer({ ...configuring, verb: 'Stop at a time', title: `Stop the replay of ${name}`, omit: ['delayMs'] })
        : offer({ ...configuring, verb: 'Resume', input: { resume: true }, omit: ['delayMs', 'stopAt'], typeName: true }),
    detach: offer({ command: 'standbys detach', verb: 'Detach' }),
  } satisfies Record<string, Offer>;
};

export const isPrimary = ({ role }: Pick<ClusterNode, 'role'>): boolean => role === 'primary' || role === 'shard-primary';
export const roleOf = ({ role, health }: ClusterNode): string => (health?.peer?.isLeader === true ? 'leader' : role);
export const isReplica = ({ role }: Pick<ClusterNode, 'role'>): boolean => role === 'replica' || role === 'shard-replica';

/** The operations on one node. Those that can never apply to it are absent. */
export const nodeOffersOf = (cluster: Cluster, node: ClusterNode): { promote: Offer | undefined; others: Offer[] } => {
  const offer = (wish: Omit<OperationWish, 'cluster'>, whyNot?: string): Offer => ({ wish: { cluster, node: node.name, ...wish }, whyNot: whyNotServing(cluster) ?? whyNot });
  const isLeading = node.role === 'primary';
  const { peers } = modeOf(cluster);
  const whyNeeded = peers && cluster.nodes.length === 1 ? 'It is the only node.' : undefined;
  const inspection = node.inspectionPort === undefined ? node.kept && offer({ command: 'nodes inspect', verb: 'Inspect preserved data' }) : offer({ command: 'nodes end-inspection', verb: 'End inspection' });
  const others = [
    node.drained
      ? offer({ command: 'nodes undrain', verb: 'Undrain' })
      : offer({ command: 'nodes drain', verb: 'Drain', typeName: isPrimary(node) }, whyNeeded ?? peers?.refusals?.drain),
    offer({ command: 'nodes reboot', verb: 'Reboot', typeName: isPrimary(node) }),
    isPrimary(node) || peers
      ? undefined
      : offer({
        command: 'clusters resync', verb: 'Resync', title: `Resync ${node.name}`, node: undefined, input: { node: node.name }, ask: ['checkOnly', 'copy'],
      }),
    isLeading || node.role === 'replica' ? offer({ command: 'nodes set-priority', verb: 'Set priority', title: `Priority of ${node.name}` }) : undefined,
    inspection,
    offer(
      { command: 'nodes remove', verb: 'Remove', destroys: true },
      isLeading ? 'It is the primary. Promote another node first, or delete the cluster.' : (whyNeeded ?? peers?.refusals?.remove),
    ),
  ];
  const whyUnfit = node.health?.condition === 'healthy' || node.health?.condition === 'unknown' ? undefined : node.health?.evidence;
  return { promote: isReplica(node) ? offer({ command: 'nodes promote', verb: 'Promote' }, whyUnfit) : undefined, others: others.filter((each) => each !== undefined) };
};

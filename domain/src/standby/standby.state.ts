// How events change a standby and its source.
import { withoutChangeCapture } from '../cluster/change-capture.js';
import type { ClusterNode, ClusterShape } from '../cluster/cluster.shape.js';
import type { LinkedStandby, Replay, Standby } from './standby.shape.js';

/** A standby's operation is stopping the source's primary. Only a failover or a repair can begin, and that ends the hold and the switch. */
export interface SiteHold {
  readonly operationId: string;
  /** From then on the watcher repairs the source. */
  readonly until: string;
}

/** What a standby takes from its source besides the log. */
export interface FollowedSettings extends Pick<ClusterShape, 'logins' | 'parameters' | 'extensions' | 'alternativeNames'> {
  readonly userPasswords?: readonly { readonly user: string; readonly setAt: string }[];
  readonly source: Pick<Standby, 'sourceId' | 'sourceName' | 'isSync' | 'sourceAddresses'>;
}

type Of<Data> = { clusterId: string } & Data;

/** In the stream of a source. The standby's operation appends them without the source's lock: see standby.decide.ts. */
export type SourceEvent =
  | { type: 'StandbyLinked'; data: Of<{ standby: LinkedStandby }> }
  | { type: 'StandbyUnlinked'; data: Of<{ standbyId: string }> }
  | { type: 'SiteHeld'; data: Of<SiteHold> }
  /** `isFenced`: its primary could not be made to serve again. */
  | { type: 'SiteReleased'; data: Of<{ isFenced?: true }> }
  /** This decides a switch of sites: the source is a standby from now on. `lostSince` is absent if nothing is lost. */
  | { type: 'SiteGivenUp'; data: Of<Pick<Standby, 'sourceId' | 'sourceName'> & { switchId: string; lostSince?: string }> }
  /** Comes after the other site has recorded the name, which is thus never removed from DNS. */
  | { type: 'SiteNameGivenUp'; data: Of<object> };

export type StandbyEvent =
  | SourceEvent
  | { type: 'SourceSettingsAdopted'; data: Of<FollowedSettings> }
  /** Every node that answers has the source's settings, and was pointed at its primary. */
  | { type: 'SourceFollowed'; data: Of<{ followed: string }> }
  | { type: 'StandbyReplayChanged'; data: Of<Replay & Pick<Standby, 'stoppedIds'>> }
  /** It is no longer a standby. After a switch of sites, it has these standbys, and its source's DNS name and protection. */
  | { type: 'StandbyPromoted'; data: Of<{ standbys: readonly LinkedStandby[]; dnsName?: string; terminationProtection?: true }> };

/** The part of a cluster's state that these events change. */
type Site = ClusterShape & { readonly heldBy?: SiteHold; readonly maintenance?: object };

const TYPES: readonly string[] = [
  ...['StandbyLinked', 'StandbyUnlinked', 'SiteHeld', 'SiteReleased', 'SiteGivenUp', 'SiteNameGivenUp'],
  ...['SourceSettingsAdopted', 'SourceFollowed', 'StandbyReplayChanged', 'StandbyPromoted'],
];

export const isStandbyEvent = (event: { readonly type: string }): event is StandbyEvent => TYPES.includes(event.type);

export const evolveStandby = <C extends Site>(cluster: C, event: StandbyEvent, at: string): C => evolveSite(cluster, event, at) as C;

const evolveSite = (cluster: Site, event: StandbyEvent, at: string): Site => {
  switch (event.type) {
    case 'StandbyLinked':
      return withStandbys(cluster, [...othersThan(cluster, event.data.standby.id), event.data.standby]);
    case 'StandbyUnlinked':
      return withStandbys(cluster, othersThan(cluster, event.data.standbyId));
    case 'SiteHeld':
      return { ...cluster, heldBy: { operationId: event.data.operationId, until: event.data.until } };
    case 'SiteReleased':
      return withoutHold(event.data.isFenced ? { ...cluster, nodes: cluster.nodes.map(fencedIfPrimary) } : cluster);
    case 'SiteGivenUp':
      return givenUp(cluster, event.data, at);
    case 'SiteNameGivenUp': {
      const { dnsName: _, ...endpointOnNodes } = { ...cluster.endpointOnNodes };
      return { ...cluster, endpointOnNodes };
    }
    default:
      return cluster.standby === undefined ? cluster : evolveOwn(cluster, cluster.standby, event);
  }
};

const evolveOwn = (cluster: Site, standby: Standby, event: Exclude<StandbyEvent, SourceEvent>): Site => {
  switch (event.type) {
    case 'SourceSettingsAdopted': {
      const [{ clusterId: _, source, ...settings }, { isSync: __, ...kept }] = [event.data, standby];
      return { ...withStandbys(cluster, []), ...settings, standby: { ...kept, ...source } };
    }
    case 'SourceFollowed':
      return { ...cluster, standby: { ...standby, followed: event.data.followed } };
    case 'StandbyReplayChanged': {
      const [{ clusterId: _, ...replay }, { delayMs: __, stopAt: ___, stoppedIds: ____, ...kept }] = [event.data, standby];
      return { ...cluster, standby: { ...kept, ...replay } };
    }
    case 'StandbyPromoted': {
      const [{ standby: _, ...own }, { standbys, dnsName, terminationProtection }] = [cluster, event.data];
      const isSync = standby.isSync === true && cluster.nodes.length > 1;
      return {
        ...withStandbys(own, standbys),
        ...(terminationProtection && { terminationProtection }),
        ...(isSync && { replication: 'sync', hasSoleCopy: true }),
        ...(dnsName !== undefined && { endpointOnNodes: { ...cluster.endpointOnNodes, dnsName } }),
      };
    }
  }
};

/** Maintenance ends, since it would keep the watcher from fencing the site. The site's backups and archived log end with their era. */
const givenUp = (cluster: Site, data: Extract<SourceEvent, { type: 'SiteGivenUp' }>['data'], at: string): Site => {
  const { maintenance: _, unconfirmed: __, hasSoleCopy: ___, ...rest } = withoutHold(withoutChangeCapture(cluster));
  const { sourceId, sourceName, switchId } = data;
  const [former] = cluster.nodes.filter(({ role }) => role === 'primary').map(({ id }) => ({ primaryId: id, until: at }));
  return {
    ...rest,
    replication: 'async',
    nodes: cluster.nodes.map(({ quorum: _quorum, returning: _returning, ...node }) => fencedIfPrimary(node)),
    swaps: [...(cluster.swaps ?? []), { at, replacedIds: [] }],
    standby: {
      sourceId,
      sourceName,
      switchId,
      unfollowedIds: cluster.nodes.map(({ id }) => id),
      ...(former && { former }),
      ...(cluster.replication === 'sync' && { isSync: true }),
    },
  };
};

const fencedIfPrimary = (node: ClusterNode): ClusterNode => (node.role === 'primary' ? { ...node, status: 'fenced' } : node);

const othersThan = ({ standbys = [] }: ClusterShape, id: string): LinkedStandby[] => standbys.filter((standby) => standby.id !== id);

const withStandbys = ({ standbys: _, ...cluster }: Site, standbys: readonly LinkedStandby[]): Site =>
  standbys.length === 0 ? cluster : { ...cluster, standbys };

export const withoutHold = <C extends Site>({ heldBy: _, ...cluster }: C): C => cluster as C;

/** Whether a switch of sites may have stopped the primary on purpose. */
export const isHeld = ({ heldBy }: Pick<Site, 'heldBy'>, now: Date): boolean => heldBy !== undefined && now.getTime() < Date.parse(heldBy.until);

/** For when a node of a former source has rejoined, or is removed. */
export const withoutFormerPrimary = <C extends ClusterShape>(cluster: C, nodeId: string): C => {
  if (cluster.standby === undefined) return cluster;
  const { former, unfollowedIds = [], ...standby } = cluster.standby;
  const left = unfollowedIds.filter((id) => id !== nodeId);
  return { ...cluster, standby: { ...standby, ...(former && former.primaryId !== nodeId && { former }), ...(left.length > 0 && { unfollowedIds: left }) } };
};

/** What a source or a standby admits besides its allowlist. */
export const otherSitesAddressesOf = ({ standbys = [], standby }: Pick<ClusterShape, 'standbys' | 'standby'>): string[] => [
  ...standbys.flatMap(({ addresses }) => addresses),
  ...(standby?.sourceAddresses ?? []),
];

export const replayOf = ({ delayMs, stopAt }: Replay): Replay => ({ ...(delayMs !== undefined && { delayMs }), ...(stopAt !== undefined && { stopAt }) });

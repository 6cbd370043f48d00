import { statusWord, type ExistingCluster } from '../cluster/cluster.state.js';
import type { ClusterReadings } from '../health/node-health.js';
import type { NodeReading } from '../health/node-reading.js';
import { standbyStatusOf, type LossNow } from '../health/standby-status.js';
import { adviceForStandby, isUnfenced } from '../standby/standby-health.js';
import type { Standby } from '../standby/standby.shape.js';
import { ruleIn, type AlertSettings } from './alert-settings.js';
import type { AlertDescription } from './alerts.state.js';

interface Subject {
  readonly cluster: ExistingCluster;
  readonly source?: ExistingCluster | undefined;
  readonly readings: ClusterReadings;
  readonly settings: Pick<AlertSettings, 'rules'>;
  readonly now: Date;
}

type Finding = AlertDescription & { readonly cause: string; readonly onlyHolds?: boolean };

export const standbyTroublesOf = (subject: Subject): Finding[] => {
  const { standby } = subject.cluster;
  return standby === undefined ? [] : [...unfencedOf(subject, standby), ...behindOf(subject, standby)];
};

const unfencedOf = ({ cluster, readings }: Subject, { sourceName }: Standby): Finding[] =>
  readings.nodes
    .filter((reading) => isUnfenced(cluster, [reading]))
    .map(({ evidence }) => ({
      ...{ cause: 'site-unfenced', rule: 'site-unfenced', title: `it still takes writes beside ${sourceName}`, evidence },
      advice: `These writes never reach ${sourceName}. Holdfast keeps trying to stop the server. Send its clients to ${sourceName}, or stop it by hand.`,
      command: `./holdfast clusters repair ${cluster.name}`,
      onlyHolds: readings.lostAt !== undefined,
    }));

/** A standby that was told to stop is behind on purpose. */
const behindOf = ({ cluster, source, readings, settings, now }: Subject, standby: Standby): Finding[] => {
  const { ms, detail } = standbyStatusOf(cluster, readings, now)?.loss as LossNow;
  const [limit, value] = [Number(ruleIn(settings, 'standby-behind').limit), ms === undefined ? undefined : Math.round(ms / 1000)];
  if (standby.stopAt !== undefined || (value ?? Infinity) <= limit) return [];
  const own = readings.nodes.filter((reading) => reading.standby !== undefined && reading.condition !== 'unreachable');
  const broken = own.find(({ condition }) => condition === 'replication-broken');
  const isSourceAtRest = source !== undefined && ['stopping', 'stopped', 'starting'].includes(statusWord(source));
  return [
    {
      ...{ cause: 'standby-behind', rule: 'standby-behind', title: `it is behind ${standby.sourceName}` },
      evidence: broken === undefined ? detail : `${detail} ${broken.evidence}`,
      ...(value !== undefined && { measure: { value, limit, unit: 's' } }),
      advice: broken === undefined ? adviceWhileLinked(standby) : adviceForStandby(cluster, standby),
      command: `./holdfast standbys list ${standby.sourceName}`,
      // A stopped source gets no writes. Nodes that are down or unwatched raise their own alert.
      onlyHolds: isSourceAtRest || readings.lostAt !== undefined || own.length === 0,
    },
  ];
};

const adviceWhileLinked = ({ delayMs }: Standby): string =>
  'Check the network between the sites, the standby’s disks, and for a burst of writes.' +
  (delayMs === undefined ? '' : ' After a break of its link, a delayed PostgreSQL receives again only once it has applied all that it has.');

/** Leaves to the rules above what is wrong with the site. A broken link is a node's own fault only while another node has one that works. */
export const withoutSiteTroubles = ({ standby }: Pick<ExistingCluster, 'standby'>, readings: readonly NodeReading[]): readonly NodeReading[] => {
  if (standby === undefined) return readings;
  const isLinked = readings.some((reading) => reading.standby !== undefined && reading.condition === 'healthy');
  const isOfSite = ({ condition }: NodeReading): boolean => condition === 'wrong-role' || (condition === 'replication-broken' && !isLinked);
  return readings.map((reading) => (isOfSite(reading) ? { ...reading, condition: 'healthy', evidence: '' } : reading));
};

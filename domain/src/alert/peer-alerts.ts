import type { ExistingCluster } from '../cluster/cluster.state.js';
import type { ClusterReadings } from '../health/node-health.js';
import type { NodeReading } from '../health/node-reading.js';
import { adviceForPeerData, peerDataFault, peerWarnings } from '../health/peer-health.js';
import type { AlertDescription } from './alerts.state.js';

type Finding = AlertDescription & { readonly cause: string; readonly onlyHolds: boolean };

/** Each is a cause of its own, so that unavailable data is news to those who have acknowledged a lost node. */
export const peerTroublesOf = ({ cluster, readings }: { readonly cluster: ExistingCluster; readonly readings: ClusterReadings }): Finding[] => {
  const [fault, warnings] = [peerDataFault(cluster, readings.nodes), peerWarnings(cluster, readings.nodes)];
  const found: Omit<AlertDescription, 'command'>[] = [];
  if (fault?.isUnavailable === true) {
    found.push({ rule: 'data-unavailable', title: 'some of its data is unavailable', evidence: fault.evidence, advice: adviceForPeerData(cluster) });
  }
  if (warnings.length > 0) {
    const advice = 'See the engine’s page in docs/reference/engines, and the nodes’ logs.';
    found.push({ rule: 'engine-warning', title: 'its servers report a problem', evidence: warnings.join(' '), advice });
  }
  return found.map((each) => ({ ...each, cause: each.rule, command: `./holdfast clusters show ${cluster.name}`, onlyHolds: readings.lostAt !== undefined }));
};

/** Leaves out what `peerTroublesOf` reports. A missing copy stays, as a part of the cluster's failure. */
export const withoutPeerTroubles = ({ peer, ...reading }: NodeReading): NodeReading =>
  peer === undefined || peer.data === 'unavailable' ? reading : { ...reading, peer: { ...peer, warnings: [] } };

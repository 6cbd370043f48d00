// Which requests for a standby are valid.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { traitsOfProvider } from '../catalogue/providers.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import { topologyOf } from '../cluster/topology.js';
import { DAY_MS } from '../grammar/quantities.js';
import type { Fault } from '../kernel/decision.js';

/** The delayed log lies on the standby's disks. */
export const DELAY_MS_MAX = 7 * DAY_MS;

export const delayFaults = ({ title, traits }: EngineSpec, delayMs: number): Fault[] => {
  const fault = (code: string, detail: string): Fault[] => [{ field: 'delayMs', code, detail }];
  if (delayMs !== 0 && traits.standby !== 'delayable') return fault('delay-not-built', `${title} cannot delay its replication. Leave out --delay.`);
  return delayMs >= 0 && delayMs <= DELAY_MS_MAX && delayMs % 1000 === 0 ? [] : fault('invalid-duration', 'A delay is whole seconds, and at most 7 days.');
};

/** What is wrong with a request for a standby of this source, besides what `deploymentFaults` finds. */
export const standbyFaults = (spec: EngineSpec, source: ClusterShape, input: DeployClusterInput): Fault[] => {
  const { name, version, mode } = source;
  const when = (isWrong: boolean, field: string, code: string, detail: string): Fault[] => (isWrong ? [{ field, code, detail }] : []);
  const hasNone = spec.traits.standby === undefined || !topologyOf(source).hasOnePrimary;
  if (hasNone) return when(true, 'name', 'standby-not-built', `${spec.title} has no standbys in mode ${mode}. Keep its backups at another site instead.`);
  const [ours, theirs] = [traitsOfProvider(input.provider), traitsOfProvider(source.provider)];
  const areApart = [ours, theirs].some(({ isOnWorkerHost }) => isOnWorkerHost) && !(ours.isOnLoopback && theirs.isOnLoopback);
  const isClear = !theirs.isOnLoopback && source.nodes.some(({ status, certificate }) => status === 'active' && certificate === undefined);
  return [
    ...when(input.name === name, 'name', 'standby-of-itself', `Cluster ${name} cannot be its own standby. Give the standby another name.`),
    ...when(input.version !== version, 'version', 'standby-of-another-version', `A standby has the version of its source, ${version}. Leave out --version.`),
    ...when(areApart, 'provider', 'source-out-of-reach', `Nodes on ${input.provider} cannot reach another cluster on ${source.provider}. Use ssh or a cloud.`),
    ...when(isClear, 'name', 'source-not-encrypted', `Cluster ${name} would send its data in clear. First run ./holdfast clusters renew-certificates ${name}`),
    ...when(
      source.endpointOnNodes?.dnsName !== undefined && input.endpoint !== 'nodes',
      'endpoint',
      'endpoint-not-on-nodes',
      `The DNS name of ${name} can move only to an endpoint on nodes. Leave out --endpoint.`,
    ),
    ...delayFaults(spec, input.standby?.delayMs ?? 0),
  ];
};

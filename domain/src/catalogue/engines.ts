import { topologyOf } from '../cluster/topology.js';
import { working, type CatalogueEngine, type ClusterMode, type EngineCapabilities, type EngineSpec, type Replication } from './engine-traits.js';

export const defaultVersionOf = (engine: CatalogueEngine): string => engine.defaultVersion ?? engine.versions[0];

/** Returns the capabilities of one version of the engine. */
export const capabilitiesOf = (engine: CatalogueEngine, version: string): EngineCapabilities => ({
  ...engine.capabilities,
  ...(engine.exceptions?.[version] ?? {}),
});

export const workingModes = (engine: CatalogueEngine, version: string): ClusterMode[] => working(capabilitiesOf(engine, version).modes);

export const workingReplication = (engine: CatalogueEngine, version: string): Replication[] => working(capabilitiesOf(engine, version).replication);

/** Returns a node's ports. All must be free on its machine, and the firewall protects all of them. */
export const portsOfNode = ({ traits: { serverPort, adminPort, peerPorts } }: EngineSpec, mode: ClusterMode): readonly number[] => [
  serverPort,
  ...(adminPort === undefined ? [] : [adminPort]),
  ...(peerPorts?.[mode] ?? []),
];

/** Returns the ports used by any machine of a cluster. */
export const portsOfCluster = (spec: EngineSpec, mode: ClusterMode): readonly number[] => {
  const { readWrite, readOnly } = spec.traits.endpointPorts;
  return [...portsOfNode(spec, mode), ...(topologyOf({ engine: spec.id, mode }).hasEndpoint ? [readWrite, readOnly] : [])];
};

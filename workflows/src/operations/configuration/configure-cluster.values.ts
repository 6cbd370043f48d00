import { primaryOf, tunedSettingsOf, type ClusterShape, type ServerParameters, type ValueChange } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';

/** The defaults that are known without asking a server. Where nodes differ in size, they are the primary's. */
export const knownDefaultsOf = (cluster: ClusterShape): ReadonlyMap<string, string> => {
  const [spec, node] = [specOf(cluster.engine), primaryOf(cluster) ?? cluster.nodes[0]];
  const values = { ...spec.traits.sharedLimits, ...(node && tunedSettingsOf(spec, cluster, node)) };
  return new Map(Object.entries(values).map(([name, value]) => [name, String(value)]));
};

export const parameterChanges = (cluster: ClusterShape, change: ServerParameters): ValueChange[] => {
  const [defaults, set] = [knownDefaultsOf(cluster), new Map(Object.entries(cluster.parameters ?? {}))];
  const inWords = (name: string, value: string | null | undefined): string => (value === '' ? "''" : (value ?? defaults.get(name) ?? 'default'));
  return Object.entries(change).map(([name, value]) => ({ name, from: inWords(name, set.get(name)), to: inWords(name, value) }));
};

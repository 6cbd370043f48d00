// Names of clusters, nodes and other objects, for completion.
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { readContexts } from '../login/contexts-file.js';
import { CliFailure } from '../problem.js';

/** A person is waiting at the prompt. */
const PATIENCE_MS = 1_000;

const clustersOf = async (api: HoldfastApi) => (await api.GET('/v1/clusters', { params: { query: { limit: '500' } } })).items;

const FROM_API: Readonly<Record<string, (api: HoldfastApi, cluster: string | undefined) => Promise<readonly string[]>>> = {
  cluster: async (api) => (await clustersOf(api)).map(({ name }) => name),
  node: async (api, cluster) =>
    (await clustersOf(api)).filter(({ id, name }) => [undefined, id, name].includes(cluster)).flatMap(({ nodes }) => nodes.map(({ name }) => name)),
  project: async (api) => (await api.GET('/v1/projects')).items.map(({ name }) => name),
  operation: async (api) => (await api.GET('/v1/operations', { params: { query: { limit: '20' } } })).items.map(({ id }) => id),
  engine: async (api) => (await api.GET('/v1/catalogue/engines')).items.map(({ id }) => id),
};

/** Returns no names if the API does not answer at once, or refuses: the command itself will say why. */
export const namesOf = async (context: CliContext, kind: string, cluster: string | undefined): Promise<readonly string[]> => {
  try {
    if (kind === 'context') return readContexts(context.env).contexts.map(({ name }) => name);
    return (await FROM_API[kind]?.(new HoldfastApi(context, PATIENCE_MS), cluster)) ?? [];
  } catch (failure) {
    if (failure instanceof CliFailure) return [];
    throw failure;
  }
};

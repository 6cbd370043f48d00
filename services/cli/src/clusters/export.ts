import { Option } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { Leaf } from '../leaf.js';
import { escapeLine, toSafeJson } from '../output/format.js';
import { malformed } from '../problem.js';

/** Reading a cluster's users and databases asks its servers. */
const READS_AT_ONCE = 8;

export const exportClusters: Leaf<{ all?: boolean }> = {
  usage: 'export [cluster...]',
  summary: 'Print clusters as a file for `holdfast apply`, in YAML or JSON',
  examples: ['./holdfast clusters export shop > shop.yaml', './holdfast clusters export --all --json > clusters.json'],
  options: [new Option('--all', 'every cluster of the project')],
  run: async (context, given, { all = false }) => {
    if (all === given.length > 0) {
      throw malformed('Give either names of clusters or --all.');
    }
    const api = new HoldfastApi(context);
    const read = (cluster: string) => api.GET('/v1/clusters/{cluster}/document', { params: { path: { cluster } } });
    const names = all ? await allNames(api) : given;
    const found = new Map<string, Awaited<ReturnType<typeof read>>>();
    for (let from = 0; from < names.length; from += READS_AT_ONCE) {
      for (const answer of await Promise.all(names.slice(from, from + READS_AT_ONCE).map(read))) found.set(answer.id, answer);
    }
    const file = { clusters: [...found.values()].map(({ document }) => document) };
    for (const { document, notes } of found.values()) for (const note of notes) context.say(escapeLine(`${document.name}: ${note}`));
    context.streams.out.write(context.options.json === true ? `${toSafeJson(file)}\n` : await toYaml(file));
  },
};

/** Sorted, so that two exports can be compared. */
const allNames = async (api: HoldfastApi): Promise<string[]> => {
  const names: string[] = [];
  for await (const { name, status } of api.list('/v1/clusters', { params: { query: { limit: '500' } } })) if (status !== 'deleting') names.push(name);
  return names.sort();
};

/** Also quotes what YAML 1.1 would not read as text, such as `on` and `02:00`. Loaded late: the other commands of `clusters` start faster without it. */
const toYaml = async (file: object): Promise<string> => (await import('yaml')).stringify(file, { compat: 'yaml-1.1', lineWidth: 0 });

export const showSchema: Leaf<object> = {
  usage: 'schema',
  summary: 'Print the JSON Schema of the files for `holdfast apply`',
  examples: ['./holdfast clusters schema > cluster-file.schema.json'],
  run: async (context) => {
    const api = new HoldfastApi(context);
    context.streams.out.write(`${toSafeJson(await api.GET('/v1/cluster-file-schema'))}\n`);
  },
};

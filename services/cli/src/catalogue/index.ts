import { ENGINE_CATEGORIES, searchEngines, type EngineSearch } from '@holdfast/domain/grammar';
import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { showBytes } from '../output/format.js';
import { accountOption, printCloudRegions, printCloudSizes } from './cloud-offers.js';

interface SearchOptions {
  readonly search?: string;
}

const searchOption = (): Option => new Option('--search <text>', 'only rows containing this text');

/** Rows that hold the text anywhere, in any case. */
const matching = <Row>(rows: readonly Row[], { search }: SearchOptions): readonly Row[] =>
  search === undefined ? rows : rows.filter((row) => JSON.stringify(row).toLowerCase().includes(search.toLowerCase()));

const leaf = (noun: string, summary: string, run: Leaf<SearchOptions>['run']): Leaf<SearchOptions> => ({
  usage: noun,
  summary,
  examples: [`./holdfast catalogue ${noun}`, `./holdfast catalogue ${noun} --search small --json`],
  options: [searchOption()],
  run,
});

/** Modes and features of the engine's default version that Holdfast does not support yet. */
const notBuilt = ({ capabilities, defaultVersion }: components['schemas']['EngineList']['items'][number]): string[] => {
  const row = capabilities[defaultVersion];
  if (row === undefined) return [];
  const { modes, replication, syncPromise: _, ...features } = row;
  return Object.entries({ ...modes, ...replication, ...features }).flatMap(([name, standing]) => (standing === 'not-built' ? [name] : []));
};

/** Such as `local: 18, 17; docker: 18`. */
const availableOf = ({ available }: components['schemas']['EngineList']['items'][number]): string =>
  Object.entries(available).flatMap(([provider, versions]) => (versions.length === 0 ? [] : [`${provider}: ${versions.join(', ')}`])).join('; ');

type EngineRow = components['schemas']['EngineList']['items'][number];

/** Such as `17: the connection pool; 16 (--preview for sync): synchronous replication`. */
const previewsOf = ({ versions, support = {} }: EngineRow): string =>
  versions
    .flatMap((version) => {
      const { untested = [], needsPreview = [] } = support[version] ?? {};
      const flag = needsPreview.length === 0 ? '' : ` (--preview for ${needsPreview.join(', ')})`;
      return untested.length === 0 ? [] : [`${version}${flag}: ${untested.join(', ')}`];
    })
    .join('; ');

/** Such as `8.0: use MySQL 8.4`. */
const unmaintainedOf = ({ support = {} }: EngineRow): string =>
  Object.entries(support).flatMap(([version, { unmaintained }]) => (unmaintained === undefined ? [] : [`${version}: use ${unmaintained.instead}`])).join('; ');

/** The API asks every free host, and a fresh one must first read its package lists. */
const ENGINES_MS = 90_000;

const printEngines: Leaf<SearchOptions & EngineSearch>['run'] = async (context, _args, options) => {
  const api = new HoldfastApi(context, ENGINES_MS);
  const { items } = await api.GET('/v1/catalogue/engines');
  const inOtherFields = searchEngines(matching(items, options), { category: options.category });
  context.rows([...new Set([...searchEngines(items, options), ...inOtherFields])], [
    { header: 'engine', cell: (row) => row.id },
    { header: 'title', cell: (row) => row.title },
    { header: 'available versions', cell: (row) => availableOf(row) },
    { header: 'modes', cell: (row) => row.modes.join(', ') },
    { header: 'commits', cell: (row) => row.replication.join(', ') },
    { header: 'not built yet', cell: (row) => notBuilt(row).join(', ') },
    { header: 'deployable', cell: (row) => row.notDeployable ?? 'yes', paint: (text, row) => context.paint(row.notDeployable === undefined ? 'green' : 'dim', text) },
    { header: 'no longer maintained', cell: unmaintainedOf },
    { header: 'preview, not tested', cell: previewsOf },
    { header: 'category', cell: (row) => row.category },
  ]);
};

const engines: Leaf<SearchOptions & EngineSearch> = {
  usage: 'engines',
  summary: 'What can be deployed, in which versions and modes',
  examples: ['./holdfast catalogue engines', './holdfast catalogue engines --category time-series', './holdfast catalogue engines --search sql --json'],
  options: [new Option('--category <category>', 'only engines of this category').choices(ENGINE_CATEGORIES), searchOption()],
  run: printEngines,
};

const plans = leaf('plans', 'Machine sizes', async (context, _args, options) => {
  const { items } = await new HoldfastApi(context).GET('/v1/catalogue/plans');
  context.rows(matching(items, options), [
    { header: 'plan', cell: (row) => row.id },
    { header: 'cpus', cell: (row) => row.cpuCount },
    { header: 'memory', cell: (row) => (context.atTerminal ? showBytes(row.memoryBytes) : row.memoryBytes) },
    { header: 'disk', cell: (row) => (context.atTerminal ? showBytes(row.diskBytes) : row.diskBytes) },
  ]);
});

const providers = leaf('providers', 'Machine providers', async (context, _args, options) => {
  const { items } = await new HoldfastApi(context).GET('/v1/catalogue/providers');
  context.rows(matching(items, options), [
    { header: 'provider', cell: (row) => row.id },
    { header: 'title', cell: (row) => row.title },
    { header: 'regions', cell: (row) => row.regions.join(', ') },
    { header: 'usable', cell: (row) => row.notDeployable ?? (row.preview === true ? 'preview' : 'yes') },
    { header: 'not tested', cell: (row) => row.untested ?? '' },
  ]);
});

const allRegions = leaf('regions', 'Regions of every provider', async (context, _args, options) => {
  const { items } = await new HoldfastApi(context).GET('/v1/catalogue/providers');
  const rows = items.flatMap((provider) => provider.regions.map((region) => ({ provider: provider.id, region, title: provider.title })));
  context.rows(matching(rows, options), [
    { header: 'region', cell: (row) => row.region },
    { header: 'provider', cell: (row) => row.provider },
    { header: 'title', cell: (row) => row.title },
  ]);
});

const regions: Leaf<SearchOptions & { account?: string }> = {
  ...allRegions,
  summary: 'Regions of every provider, or those that a cloud account can use',
  examples: ['./holdfast catalogue regions', './holdfast catalogue regions --account main'],
  options: [accountOption(), searchOption()],
  run: (context, args, options) =>
    options.account === undefined ? allRegions.run(context, args, options) : printCloudRegions(context, options.account, (rows) => matching(rows, options)),
};

const sizes: Leaf<SearchOptions & { account: string; region: string }> = {
  usage: 'sizes',
  summary: 'A cloud’s machine sizes and prices in one region',
  examples: ['./holdfast catalogue sizes --account main --region fsn1'],
  options: [accountOption().makeOptionMandatory(), new Option('--region <region>', 'one of the account’s regions').makeOptionMandatory(), searchOption()],
  run: (context, _args, { account, region, ...options }) => printCloudSizes(context, { account, region }, (rows) => matching(rows, options)),
};

export const addCatalogueCommands = (program: Command, running: Running): void => {
  const noun = program.command('catalogue').summary('What can be deployed, and where').description('What can be deployed, and where.');
  for (const verb of [engines, plans, providers, regions]) addLeaf(noun, running, verb);
  addLeaf(noun, running, sizes);
};

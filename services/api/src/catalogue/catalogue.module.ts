import {
  defaultPlanOf,
  choicesNeedingPreview, DEFAULT_PLAN, defaultVersionOf, PLANS, PROVIDERS, supportOf, workingModes, workingReplication, type CatalogueEngine,
} from '@holdfast/domain';
import { ENGINE_CATEGORIES, searchEngines } from '@holdfast/domain/grammar';
import { ENGINES } from '@holdfast/engines/specs';
import { Controller, Get, Inject, Module, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers } from '../http/requests.js';
import { Offers } from './offers.js';
import { versionSupport, viewSupport } from './version-support.js';

const mode = z.enum(['single', 'primary-replica', 'multi-primary', 'sharded']);
const replication = z.enum(['async', 'sync']);
const standing = z
  .enum(['works', 'preview', 'not-built', 'not-in-engine'])
  .meta({
    id: 'Standing',
    description:
      '`works`: tests have passed on a real server of this version. `preview`: built, but tested only in part. ' +
      '`not-built`: the engine supports it, Holdfast does not yet. `not-in-engine`: the engine lacks it.',
  });
const capabilities = z
  .object({
    modes: z.record(mode, standing),
    replication: z.record(replication, standing),
    syncPromise: z.string().optional().meta({ description: 'What `sync` guarantees with this engine.' }),
    encryption: z.record(mode, standing).meta({ description: 'By mode: client, replication and Holdfast connections are encrypted, and servers are authenticated.' }),
    sharding: standing.meta({ description: 'Shards can be added and removed while clients write.' }),
    pointInTimeRecovery: standing,
    onlineAdd: standing.meta({ description: 'A node can join while clients write.' }),
    allowlist: standing,
    pool: standing.meta({ description: 'Clients share connections to the servers.' }),
    extensions: standing,
    changeCapture: standing,
  })
  .meta({ id: 'EngineCapabilities' });
const engineList = z
  .object({
    items: z.array(
      z.object({
        id: z.string(),
        title: z.string(),
        description: z.string(),
        category: z.enum(ENGINE_CATEGORIES),
        aliases: z.array(z.string()).meta({ description: 'Other names for it.' }),
        versions: z.array(z.string()).meta({ description: 'Versions that the driver supports, newest first.' }),
        defaultVersion: z.string(),
        modes: z.array(mode).meta({ description: 'Modes of the default version that need no `preview`.' }),
        replication: z.array(replication).meta({ description: 'Replication settings of the default version that need no `preview`.' }),
        capabilities: z.record(z.string(), capabilities).meta({ description: 'By version.' }),
        support: z.record(z.string(), versionSupport).optional().meta({ description: 'By version. Absent if the engine cannot be deployed.' }),
        deployable: z.boolean(),
        notDeployable: z.string().optional().meta({ description: 'Why it cannot be deployed.' }),
        available: z.record(z.string(), z.array(z.string())).meta({ description: 'Versions available now, by provider.' }),
        whyNotAvailable: z.record(z.string(), z.string()).optional().meta({ description: 'By provider, for those in `available` that have no version.' }),
      }),
    ),
  })
  .meta({ id: 'EngineList' });

const planList = z
  .object({ items: z.array(z.object({ id: z.string(), cpuCount: z.int(), memoryBytes: z.int(), diskBytes: z.int(), default: z.boolean() })) })
  .meta({ id: 'PlanList' });

const price = z.object({ perHourMicroUsd: z.int(), perMonthMicroUsd: z.int() });
const providerList = z
  .object({
    items: z.array(
      z.object({
        id: z.string(),
        title: z.string(),
        regions: z.array(z.string()),
        deployable: z.boolean(),
        notDeployable: z.string().optional(),
        untested: z.string().optional().meta({ description: 'What is untested on this provider, for any engine.' }),
        cloud: z.literal(true).optional().meta({ description: 'It needs a cloud account, which lists all regions, sizes and prices.' }),
        preview: z.literal(true).optional().meta({ description: 'It has not been used with a real account.' }),
        defaultPlan: z.string().meta({ description: 'Used if a deployment specifies none. `HOST`: each server is tuned for its host.' }),
        prices: z.record(z.string(), price).meta({ description: 'By plan, in millionths of a US dollar; a month has 730 hours. Empty for a cloud.' }),
      }),
    ),
  })
  .meta({ id: 'ProviderList' });

const searchQuery = z.strictObject({ search: z.string().max(200).optional().meta({ description: 'Part of an id or title.' }) });
type Search = z.infer<typeof searchQuery>;
const engineQuery = z.strictObject({
  search: z.string().max(200).optional().meta({ description: 'Words that must all occur in the names, category or description. Matches by name come first.' }),
  category: z.enum(ENGINE_CATEGORIES).optional().meta({ description: 'Only engines of this category.' }),
});

@ApiTags('catalogue')
@Controller('v1/catalogue')
class CatalogueController {
  constructor(@Inject(Offers) private readonly offers: Offers) {}

  @Get('engines')
  @Answers(200, 'Lists engines, whether they can be deployed, and which versions are available here.', engineList)
  async engines(@Query({ schema: engineQuery }) query: z.infer<typeof engineQuery>): Promise<z.infer<typeof engineList>> {
    const items = searchEngines(ENGINES, query).map(async (engine) => ({
      ...{ id: engine.id, title: engine.title, description: engine.description, versions: [...engine.versions] },
      ...{ category: engine.category, aliases: [...(engine.aliases ?? [])] },
      ...abilitiesOf(engine),
      deployable: engine.notDeployable === undefined,
      ...(engine.notDeployable === undefined ? { support: viewSupport(engine) } : { notDeployable: engine.notDeployable }),
      ...(engine.notDeployable === undefined ? await this.available(engine.id, engine.versions) : { available: {} }),
    }));
    return { items: await Promise.all(items) };
  }

  @Get('plans')
  @Answers(200, 'Lists machine sizes.', planList)
  plans(@Query({ schema: searchQuery }) query: Search): z.infer<typeof planList> {
    return { items: PLANS.filter((plan) => found(query, plan.id)).map((plan) => ({ ...plan, default: plan.id === DEFAULT_PLAN })) };
  }

  @Get('providers')
  @Answers(200, 'Lists machine providers, with prices.', providerList)
  providers(@Query({ schema: searchQuery }) query: Search): z.infer<typeof providerList> {
    const items = PROVIDERS.filter((provider) => found(query, provider.id, provider.title)).map((provider) => {
      const notDeployable = this.offers.whyNotAllowed(provider.id);
      return {
        ...{ id: provider.id, title: provider.title, regions: [...provider.regions], deployable: notDeployable === undefined },
        ...(notDeployable === undefined ? {} : { notDeployable }),
        ...(provider.untested === undefined ? {} : { untested: provider.untested }),
        defaultPlan: defaultPlanOf(provider.id),
        ...{ cloud: provider.isCloud || undefined, preview: provider.isPreview },
        prices: provider.isCloud ? {} : Object.fromEntries(PLANS.map(({ id }) => [id, { perHourMicroUsd: 0, perMonthMicroUsd: 0 }])),
      };
    });
    return { items };
  }

  /** Available versions that the engine's driver supports. */
  private async available(engine: string, known: readonly string[]): Promise<Availability> {
    const offered = await this.offers.versionsByProvider(engine);
    const usable = Object.entries(offered).map(([provider, versions]) => [provider, known.filter((version) => versions.includes(version))] as const);
    const reasons = usable.flatMap(([provider, { length }]) => (length === 0 ? [[provider, this.offers.whyNone(provider, engine)] as const] : []));
    return { available: Object.fromEntries(usable), ...(reasons.length > 0 && { whyNotAvailable: Object.fromEntries(reasons) }) };
  }
}

type Availability = Pick<z.infer<typeof engineList>['items'][number], 'available' | 'whyNotAvailable'>;

const abilitiesOf = (engine: CatalogueEngine) => {
  const defaultVersion = defaultVersionOf(engine);
  const needsPreview: readonly string[] = choicesNeedingPreview(engine, defaultVersion);
  return {
    defaultVersion,
    modes: workingModes(engine, defaultVersion).filter((each) => !needsPreview.includes(each)),
    replication: workingReplication(engine, defaultVersion).filter((each) => !needsPreview.includes(each)),
    capabilities: Object.fromEntries(engine.versions.map((version) => [version, supportOf(engine, version)])),
  };
};

const found = ({ search }: Search, ...texts: string[]): boolean => search === undefined || texts.some((text) => text.toLowerCase().includes(search.toLowerCase()));

@Module({
  controllers: [CatalogueController],
  providers: [{ provide: Offers, inject: [API_DEPENDENCIES], useFactory: ({ versionSources, supplies, allowedProviders }: ApiDependencies) => new Offers(versionSources, supplies, undefined, allowedProviders) }],
  exports: [Offers],
})
export class CatalogueModule {}

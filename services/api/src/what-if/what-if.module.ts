import { DATA_LOSSES, HOLDFAST_LOSS, LOSS_KINDS, lossesOf, singlePointsOf, whatIf, WRITES_FORECASTS } from '@holdfast/domain';
import type { Fleet, Loss, LossForecast } from '@holdfast/domain';
import { Controller, Get, Inject, Module, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';
import { notFound, type Problem } from '../problems/problem.js';
import { readFleet } from './read-fleet.js';

const NAMES_SHOWN = 10;

const kind = z.enum(LOSS_KINDS).meta({ description: '`computer`: the one that has all machines of clusters of the providers local and docker.' });

const lossQuery = z
  .strictObject({
    kind,
    name: z.string().trim().min(1).max(1_000).optional().meta({
      description: 'A server by its node’s name, its host’s id or its address; a zone or a cloud’s region; a repository by its URL or id, or its bucket.',
    }),
  })
  .refine((loss) => (loss.kind === 'holdfast') === (loss.name === undefined), { path: ['name'], message: 'Every kind but holdfast needs a name.' });

const forecastView = z.object({
  id: z.string(),
  name: z.string(),
  writes: z.enum(WRITES_FORECASTS).meta({ description: '`depends`: on something that Holdfast does not know. `none`: the cluster takes no writes now.' }),
  pauseMs: z.number().optional().meta({ description: 'An estimate.' }),
  changesAddress: z.literal(true).optional().meta({ description: 'Clients that know only the present address would not find the cluster again.' }),
  dataLoss: z.enum(DATA_LOSSES).meta({ description: 'If nothing that is lost comes back. `backups`: the data is safe, but no backup of it is left.' }),
  restorableUntil: z.iso.datetime().optional().meta({ description: 'If the backups matter: the newest time that those which are left can restore.' }),
  needsPerson: z.boolean().meta({ description: 'Until somebody acts, writes stay stopped, or no backup is taken.' }),
  detail: z.string().meta({ description: 'Why, in sentences. Their wording may change.' }),
  advice: z.string().optional().meta({ description: 'How to survive this loss.' }),
});

const lossView = z
  .object({
    kind,
    name: z.string(),
    holdfast: z.enum(['runs', 'moves', 'stops']).meta({ description: 'What becomes of Holdfast’s own services, as far as their servers are known.' }),
    clusters: z.array(forecastView),
  })
  .meta({ id: 'LossForecast' });

const singlePointsView = z
  .object({
    items: z.array(lossView).meta({ description: 'Each with the clusters that would not survive it. The loss that concerns the most comes first.' }),
    clustersChecked: z.int(),
  })
  .meta({ id: 'SinglePoints' });

const viewLoss = ({ loss, holdfast, clusters }: LossForecast): z.infer<typeof lossView> => ({
  ...loss,
  holdfast,
  clusters: clusters.map(({ subject: { cluster }, ...forecast }) => ({ id: cluster.id, name: cluster.name, ...forecast })),
});

@ApiTags('clusters')
@Controller('v1')
class WhatIfController {
  constructor(@Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies) {}

  @Get('what-if')
  @Answers(200, 'Says what the loss of a server, a zone, a repository or Holdfast would mean for the project’s clusters. It changes nothing.', lossView)
  async foresee(@Context() context: RequestContext, @Query({ schema: lossQuery }) asked: z.output<typeof lossQuery>): Promise<z.infer<typeof lossView>> {
    const fleet = await this.fleetOf(context);
    const loss = { kind: asked.kind, name: asked.name ?? HOLDFAST_LOSS.name };
    const found = whatIf(fleet, loss);
    if (found === undefined) throw unknownLoss(fleet, loss);
    return viewLoss(found);
  }

  @Get('single-points')
  @Answers(200, 'Lists the servers, zones and repositories whose loss alone would stop a cluster, or cost it its data or all its backups.', singlePointsView)
  async list(@Context() context: RequestContext): Promise<z.infer<typeof singlePointsView>> {
    const fleet = await this.fleetOf(context);
    return { items: singlePointsOf(fleet).map(viewLoss), clustersChecked: fleet.clusters.size };
  }

  private async fleetOf({ project }: RequestContext): Promise<Fleet> {
    return readFleet(this.ports, (await this.ports.controlPlane?.look()) ?? [], project);
  }
}

const unknownLoss = ({ clusters }: Fleet, { kind: wanted, name }: Loss): Problem => {
  const known = [...new Set([...clusters.values()].flatMap(lossesOf).flatMap((loss) => (loss.kind === wanted ? loss.name : [])))];
  const more = known.length > NAMES_SHOWN ? ` and ${known.length - NAMES_SHOWN} more` : '';
  const instead = known.length === 0 ? `They have no ${wanted}.` : `They depend on: ${known.slice(0, NAMES_SHOWN).join(', ')}${more}.`;
  return notFound('unknown-loss', `No cluster of this project depends on the ${wanted} ${name}. ${instead}`);
};

@Module({ controllers: [WhatIfController] })
export class WhatIfModule {}

import { DAY_MS, reportAvailability, type EventStore } from '@holdfast/domain';
import { Controller, Get, Inject, Param, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { EVENT_STORE } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, instant, type RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { availabilityView, viewAvailability, type AvailabilityView } from '../views/availability.view.js';

export const DEFAULT_DAYS = 30;

const periodQuery = z.strictObject({
  since: instant.optional().meta({ description: `Default: ${DEFAULT_DAYS} days before \`until\`.` }),
  until: instant.optional().meta({ description: 'Exclusive. Default: now.' }),
});

@ApiTags('audit')
@Controller('v1/clusters/:cluster/availability')
export class AvailabilityController {
  constructor(
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
  ) {}

  @Get()
  @Answers(200, 'Reports when writes were unavailable in a period, and its restores and drills, each with its events.', availabilityView)
  async show(
    @Context() context: RequestContext,
    @Param('cluster') named: string,
    @Query({ schema: periodQuery }) { since, until }: z.infer<typeof periodQuery>,
  ): Promise<AvailabilityView> {
    const { cluster } = await this.locator.findOr404(context, named);
    const toMs = Math.min((await this.store.now()).getTime(), until?.getTime() ?? Infinity);
    const fromMs = since?.getTime() ?? toMs - DEFAULT_DAYS * DAY_MS;
    if (fromMs >= toMs) {
      const detail = `The period must begin before ${new Date(toMs).toISOString()}, when it ends. Choose an earlier start.`;
      throw new Problem(422, 'empty-period', detail, { errors: [{ field: 'since', code: 'empty-period', detail }] });
    }
    return viewAvailability(cluster, await reportAvailability(this.store, cluster.id, { fromMs, toMs }));
  }
}

import { chargesOfCluster, costOf, COSTS_FOLD, costsStream, sumOfPrices, type CostEvent, type EventStore, type ProjectCosts } from '@holdfast/domain';
import { Body, Controller, Delete, Get, Inject, Param, Put, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { EVENT_STORE } from '../api-dependencies.js';
import { Answers, Context, factOf, reason, reasonQuery, type RequestContext } from '../http/requests.js';
import { notFound } from '../problems/problem.js';
import { amountView, costView } from '../views/cost.view.js';
import { cloudClustersOf } from './monthly-limits.js';

const totalView = z.object({
  currency: z.string(),
  known: amountView.meta({ description: 'The sum of the known prices.' }),
  isComplete: z.boolean().meta({ description: 'False if any price is unknown: the cost is then higher.' }),
  limitMicros: z.int().optional().meta({ description: 'The monthly limit.' }),
});

const costsView = z
  .object({
    items: z
      .array(z.object({ id: z.string(), name: z.string(), provider: z.string(), cost: costView }))
      .meta({ description: 'The clusters on clouds, by name.' }),
    totals: z.array(totalView).meta({ description: 'One for each currency that has a cluster or a limit.' }),
  })
  .meta({ id: 'ProjectCosts' });
type CostsView = z.infer<typeof costsView>;

const limitBody = z.strictObject({ perMonthMicros: z.int().min(0).meta({ description: 'In millionths of the currency’s unit.' }), reason });

const currencyOf = (text: string): string => {
  const currency = text.trim().toUpperCase();
  if (Intl.supportedValuesOf('currency').includes(currency)) return currency;
  throw notFound('unknown-currency', `${JSON.stringify(text)} is not a currency code. Give the one in which the cloud bills, such as EUR or USD.`);
};

@ApiTags('costs')
@Controller('v1/costs')
export class CostsController {
  constructor(@Inject(EVENT_STORE) private readonly store: EventStore) {}

  @Get()
  @Answers(200, 'Shows what the project’s clusters on clouds cost, the sums by currency, and the monthly limits.', costsView)
  async show(@Context() { project }: RequestContext): Promise<CostsView> {
    const limits = await this.limitsOf(project);
    const items = (await cloudClustersOf(this.store, project)).flatMap((cluster) => {
      const cost = cluster.cloud && costOf(cluster.cloud.machine.charges[0], [...chargesOfCluster(cluster), ...cluster.inQuarantine]);
      return cost === undefined ? [] : [{ id: cluster.id, name: cluster.name, provider: cluster.provider, cost }];
    });
    const totals = [...new Set([...Object.keys(limits), ...items.map(({ cost }) => cost.currency)])].sort().map((currency) => {
      const billed = items.flatMap(({ cost }) => (cost.currency === currency ? cost.items : []));
      const prices = billed.flatMap(({ price }) => price ?? []);
      return { currency, known: sumOfPrices(prices), isComplete: prices.length === billed.length, limitMicros: limits[currency] };
    });
    return { items: items.sort((one, other) => one.name.localeCompare(other.name)), totals };
  }

  @Put('limits/:currency')
  @Answers(200, 'Sets the project’s monthly limit in a currency. Existing clusters keep running.', costsView)
  async setLimit(
    @Context() context: RequestContext,
    @Param('currency') code: string,
    @Body({ schema: limitBody }) body: z.infer<typeof limitBody>,
  ): Promise<CostsView> {
    return this.change(context, currencyOf(code), body.perMonthMicros, body.reason);
  }

  @Delete('limits/:currency')
  @Answers(200, 'Removes the project’s monthly limit in a currency.', costsView)
  async removeLimit(
    @Context() context: RequestContext,
    @Param('currency') code: string,
    @Query({ schema: reasonQuery }) query: z.infer<typeof reasonQuery>,
  ): Promise<CostsView> {
    return this.change(context, currencyOf(code), undefined, query.reason);
  }

  private async change(context: RequestContext, currency: string, perMonthMicros: number | undefined, because: string | undefined): Promise<CostsView> {
    const { project } = context;
    const event: CostEvent =
      perMonthMicros === undefined
        ? { type: 'MonthlyLimitRemoved', data: { project, currency } }
        : { type: 'MonthlyLimitSet', data: { project, currency, perMonthMicros } };
    if ((await this.limitsOf(project))[currency] !== perMonthMicros) await this.store.append(costsStream(project), 'any', [factOf(event, context, because)]);
    return this.show(context);
  }

  private async limitsOf(project: string): Promise<ProjectCosts['limits']> {
    return (await this.store.readState(costsStream(project), COSTS_FOLD))?.state.limits ?? {};
  }
}

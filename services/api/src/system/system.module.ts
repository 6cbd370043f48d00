import type { EventStore } from '@holdfast/domain';
import { Controller, Get, Inject, Module, Res } from '@nestjs/common';
import { ApiProduces, ApiTags } from '@nestjs/swagger';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { collectDefaultMetrics, Histogram, Registry } from 'prom-client';
import { z } from 'zod';
import { routeKey } from '../access/permissions.js';
import { EVENT_STORE, READ_MODELS, TEMPORAL_GATEWAY, type ReadModels } from '../api-dependencies.js';
import { Answers } from '../http/requests.js';
import type { TemporalGateway } from '../temporal/temporal-gateway.js';

/** A part that answers later than this counts as unavailable. */
const PROBE_MS = 2_000;

export interface PartHealth {
  readonly name: 'event-store' | 'read-models' | 'temporal';
  readonly ok: boolean;
  /** A sentence that says what is wrong. */
  readonly detail: string;
}

/** Checks each part that the API depends on. */
class HealthProbe {
  constructor(
    private readonly store: EventStore,
    private readonly readModels: ReadModels,
    private readonly temporal: TemporalGateway,
  ) {}

  async parts(): Promise<PartHealth[]> {
    return Promise.all([
      part('event-store', 'It answers.', async () => void (await this.store.head())),
      part('read-models', 'They have seen every fact.', () => this.checkLag()),
      part('temporal', 'It answers.', () => this.temporal.check()),
    ]);
  }

  private async checkLag(): Promise<void> {
    const failed = await this.readModels.failed();
    if (failed.length > 0) throw new Error(`Lists are no longer current. ${failed.map(({ name, problem }) => `${name} has stopped: ${problem}`).join(' ')}`);
    const head = await this.store.head();
    const seen = await this.readModels.position();
    if (seen < head) throw new Error(`Lists are behind: seen ${seen === '' ? 'nothing' : seen}, newest ${head}.`);
  }
}

const part = async (name: PartHealth['name'], fine: string, probe: () => Promise<void>): Promise<PartHealth> => {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`No answer within ${PROBE_MS} ms.`)), PROBE_MS);
  });
  try {
    await Promise.race([probe(), late]);
    return { name, ok: true, detail: fine };
  } catch (error) {
    return { name, ok: false, detail: error instanceof Error ? error.message : String(error) };
  } finally {
    clearTimeout(timer);
  }
};

/** Seconds; finest around 25 ms, the limit for accepting a command. */
const BUCKETS = [0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10];

/** Metrics of this process in Prometheus' format. */
export class Metrics {
  readonly registry = new Registry();
  private readonly durations = new Histogram({
    name: 'holdfast_http_request_duration_seconds',
    help: 'How long requests took, by route and status.',
    labelNames: ['route', 'status'] as const,
    buckets: BUCKETS,
    registers: [this.registry],
  });

  constructor() {
    collectDefaultMetrics({ register: this.registry });
  }

  /** Measures requests with a known route, so that unknown paths do not create labels. */
  observe(server: FastifyInstance): void {
    server.addHook('onResponse', async (request, reply) => {
      const url = request.routeOptions.url;
      if (url !== undefined) this.durations.observe({ route: routeKey(request.method, url), status: String(reply.statusCode) }, reply.elapsedTime / 1000);
    });
  }
}

const alive = z.object({ status: z.literal('alive') }).meta({ id: 'Alive' });
const readiness = z
  .object({
    ready: z.boolean().meta({ description: 'Commands are accepted; they are also while Temporal is away.' }),
    parts: z.array(z.object({ name: z.enum(['event-store', 'read-models', 'temporal']), ok: z.boolean(), detail: z.string() })),
  })
  .meta({ id: 'Readiness' });

@ApiTags('system')
@Controller()
class SystemController {
  constructor(
    @Inject(HealthProbe) private readonly probe: HealthProbe,
    @Inject(Metrics) private readonly numbers: Metrics,
  ) {}

  @Get('healthz')
  @Answers(200, 'The process answers.', alive)
  health(): z.infer<typeof alive> {
    return { status: 'alive' };
  }

  @Get('readyz')
  @Answers(200, 'Each part that the API depends on; 503 while commands cannot be accepted.', readiness)
  async ready(@Res({ passthrough: true }) reply: FastifyReply): Promise<z.infer<typeof readiness>> {
    const parts = await this.probe.parts();
    const ready = parts.every((part) => part.ok || part.name !== 'event-store');
    void reply.status(ready ? 200 : 503);
    return { ready, parts };
  }

  @Get('metrics')
  @ApiProduces('text/plain')
  @Answers(200, 'Numbers about this process in Prometheus’ format.')
  async metrics(@Res({ passthrough: true }) reply: FastifyReply): Promise<string> {
    void reply.type(this.numbers.registry.contentType);
    return this.numbers.registry.metrics();
  }
}

@Module({
  controllers: [SystemController],
  providers: [
    Metrics,
    {
      provide: HealthProbe,
      inject: [EVENT_STORE, READ_MODELS, TEMPORAL_GATEWAY],
      useFactory: (store: EventStore, readModels: ReadModels, temporal: TemporalGateway) => new HealthProbe(store, readModels, temporal),
    },
  ],
})
export class SystemModule {}

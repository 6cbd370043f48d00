import { setTimeout as delay } from 'node:timers/promises';
import 'reflect-metadata';
import cookie from '@fastify/cookie';
import cors from '@fastify/cors';
import helmet from '@fastify/helmet';
import rateLimit from '@fastify/rate-limit';
import { cleanName, isNestedTooDeeply, TOO_DEEP } from '@holdfast/domain/grammar';
import { ApiTokens, DeviceLogins, Members, RecordedResponses, Sessions } from '@holdfast/infra/access';
import { openStorage } from '@holdfast/infra/storage';
import { AuditTrail, PostgresReadModels } from '@holdfast/infra/read-models';
import { Global, Module, type DynamicModule, type LoggerService, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { FastifyAdapter, type NestFastifyApplication } from '@nestjs/platform-fastify';
import { DocumentBuilder, SwaggerModule, type OpenAPIObject } from '@nestjs/swagger';
import { LogController, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import { pino, type Logger } from 'pino';
import { z } from 'zod';
import { addAccessHook } from './access/access-hook.js';
import { assertRoutesAreListed, permissionOf, routeKey } from './access/permissions.js';
import { addReplayHook } from './access/replay-hook.js';
import { addVersionHeader } from './access/version-header.js';
import { AlertsModule } from './alerts/alerts.module.js';
import { API_DEPENDENCIES, EVENT_STORE, HOST_GATEWAY, READ_MODELS, SECRETS, TEMPORAL_GATEWAY, type ApiDependencies } from './api-dependencies.js';
import { AuditModule } from './audit/audit.module.js';
import { BackupsModule } from './backups/backups.module.js';
import { CatalogueModule } from './catalogue/catalogue.module.js';
import { CloudAccountsModule } from './cloud-accounts/cloud-accounts.module.js';
import { ClustersModule } from './clusters/clusters.module.js';
import { CONDITIONAL_ROUTES, IF_MATCH_PARAMETER } from './clusters/precondition.js';
import { ComparisonsModule } from './comparisons/comparisons.module.js';
import { EventFeed } from './facts/event-stream.js';
import { FactsModule } from './facts/facts.module.js';
import { ControlPlaneModule } from './system/control-plane.module.js';
import { HostsModule } from './hosts/hosts.module.js';
import { serveDashboard } from './http/dashboard.js';
import { CORRELATION_HEADER, correlationIdOf, ValidationPipe, type OwnCheck } from './http/requests.js';
import { MachinesModule } from './machines/machines.module.js';
import { NodesModule } from './nodes/nodes.module.js';
import { SqlModule } from './sql/sql.module.js';
import { Terminals } from './nodes/terminals.js';
import { OperationsModule } from './operations/operations.module.js';
import { PeopleModule } from './people/people.module.js';
import { malformed, problemDocument, ProblemFilter, sendProblem } from './problems/problem.js';
import { ProposalsModule } from './proposals/proposals.module.js';
import { ScheduleModule } from './schedule/schedule.module.js';
import { Metrics, SystemModule } from './system/system.module.js';
import { CodecModule } from './temporal/codec.module.js';
import { TokensModule } from './tokens/tokens.module.js';
import { WhatIfModule } from './what-if/what-if.module.js';
import { MigrationsModule } from './migrations/migrations.module.js';

/** Far above the largest valid body. */
export const BODY_LIMIT_BYTES = 1024 * 1024;
/** A comparison takes a thousand documents. */
const BODY_LIMITS_BYTES: Readonly<Record<string, number>> = { '/v1/comparisons': 8 * BODY_LIMIT_BYTES };

/**
 * Creates the API, ready for `listen` or `inject`. Throws if a served route has no permission.
 * @param more additional controllers, used to test that an unlisted route is refused
 */
export const createApi = async (dependencies: ApiDependencies, more: readonly Type[] = []): Promise<NestFastifyApplication> => {
  const adapter = new FastifyAdapter({
    loggerInstance: dependencies.logger,
    bodyLimit: BODY_LIMIT_BYTES,
    genReqId: correlationIdOf,
    trustProxy: dependencies.trustedProxies?.join(',') || false,
    // One line for each request, see logRequests.
    logController: new LogController({ disableRequestLogging: true }),
    // Errors before routing, such as a URL that cannot be decoded.
    frameworkErrors: (error: Error, request: FastifyRequest, reply: FastifyReply) => sendProblem(error, request, reply),
    // A HEAD route would need a permission of its own.
    exposeHeadRoutes: false,
    // Closes what is left after drainOnClose.
    forceCloseConnections: true,
  });
  const server = adapter.getInstance();
  server.removeContentTypeParser('text/plain');
  parseStorableJson(server);
  const routes = collectRoutes(server);
  server.addHook('onRoute', (route) => {
    route.bodyLimit ??= BODY_LIMITS_BYTES[route.url];
  });
  const app = await NestFactory.create<NestFastifyApplication>(ApiModule.with(dependencies, more), adapter, {
    logger: new PinoLogger(dependencies.logger),
    abortOnError: false,
    // Nest's parser would also accept forms.
    bodyParser: false,
  });
  await addHooks(app, server, dependencies);
  app.useGlobalPipes(new ValidationPipe());
  app.useGlobalFilters(new ProblemFilter());
  serveDocument(app, server);
  await serveDashboard(server);
  await app.init();
  await server.ready();
  assertRoutesAreListed(routes);
  return app;
};

/** Matches the JSON escapes of U+0000 and unpaired surrogates, which PostgreSQL's text type cannot store. */
const UNSTORABLE = /(?<!\\)(?:\\\\)*\\u(?:0000|d[89a-f])/;

/** Rejects bodies that are nested too deeply, before they are parsed, and those that cannot be stored in a fact. */
const parseStorableJson = (server: FastifyInstance): void => {
  const parse = server.getDefaultJsonParser('error', 'error');
  server.removeContentTypeParser('application/json');
  server.addContentTypeParser('application/json', { parseAs: 'string' }, (request, body, done) => {
    if (isNestedTooDeeply(String(body))) return done(malformed([{ field: '', code: 'too-deep', detail: TOO_DEEP }]));
    return parse(request, String(body), (error, value: unknown) => {
      const isStorable = error !== null || !String(body).includes('\\u') || !UNSTORABLE.test(JSON.stringify(value));
      if (isStorable) done(error, value);
      else done(malformed([{ field: '', code: 'wrong-format', detail: 'The body contains U+0000 or an unpaired surrogate, which is not allowed.' }]));
    });
  });
};

/** Parameters of paths and queries that hold a name or an id in lower case. */
const NAME_PARAMETERS = ['cluster', 'node', 'member', 'account', 'token', 'channel', 'rule', 'backup'];

const cleanNames = (parameters: unknown): void => {
  const values = (parameters ?? {}) as Record<string, unknown>;
  for (const name of NAME_PARAMETERS) {
    const value = values[name];
    if (typeof value === 'string') values[name] = cleanName(value);
  }
};

/** Collects every route of the server, also those of plugins. */
const collectRoutes = (server: FastifyInstance): Set<string> => {
  const routes = new Set<string>();
  server.addHook('onRoute', (route) => {
    for (const method of [route.method].flat()) routes.add(routeKey(method, route.url));
  });
  return routes;
};

const addHooks = async (app: NestFastifyApplication, server: FastifyInstance, dependencies: ApiDependencies): Promise<void> => {
  addVersionHeader(server);
  server.addHook('onRequest', async (request, reply) => {
    void reply.header(CORRELATION_HEADER, request.id);
    [request.params, request.query].forEach(cleanNames);
    if (/%00/.test(request.url)) throw malformed([{ field: '', code: 'wrong-format', detail: 'The URL contains the character %00, which is not allowed.' }]);
  });
  await app.get(Terminals).serveOn(server);
  await app.register(helmet, {
    contentSecurityPolicy: { directives: { defaultSrc: ["'self'"], styleSrc: ["'self'", "'unsafe-inline'"], imgSrc: ["'self'", 'data:'], upgradeInsecureRequests: null } },
    // Temporal's web UI calls the codec from another origin; CORS lists it.
    crossOriginResourcePolicy: { policy: 'cross-origin' },
  });
  await app.register(cors, {
    delegator: (request, decide) => {
      const ours = request.url?.startsWith('/v1/codec/') === true;
      decide(null, { origin: ours ? [...dependencies.codecOrigins] : false, methods: ['POST'], credentials: true, maxAge: 600 });
    },
  });
  await app.register(rateLimit, { global: false });
  await app.register(cookie);
  addAccessHook(server, dependencies);
  addReplayHook(server, dependencies);
  app.get(Metrics).observe(server);
  logRequests(server);
  drainOnClose(server, app.get(EventFeed));
};

/** How long requests in progress may take at shutdown. Only an event stream to a client that does not read needs all of it. */
const DRAIN_MS = 5_000;
const DRAIN_POLL_MS = 20;

/** At shutdown, ends the event streams and lets requests in progress finish. Fastify answers 503 to new ones meanwhile. */
const drainOnClose = (server: FastifyInstance, feed: EventFeed): void => {
  let inProgress = 0;
  server.server.on('request', (_, response) => {
    inProgress += 1;
    response.once('close', () => (inProgress -= 1));
  });
  server.addHook('preClose', async () => {
    const end = performance.now() + DRAIN_MS;
    await feed.close();
    while (inProgress > 0 && performance.now() < end) await delay(DRAIN_POLL_MS);
  });
};

/** Logs one line for each answered request, without headers and bodies, which may hold secrets. */
const logRequests = (server: FastifyInstance): void => {
  server.addHook('onResponse', async (request, reply) => {
    const { method, id, ip, token } = request;
    // The query of the OpenID provider's answer holds a secret.
    const url = request.url.replace(/(?<=^\/v1\/oidc\/callback)\?.*/, '');
    // Load balancers ask every second.
    if (reply.statusCode === 200 && (url === '/healthz' || url === '/readyz')) return;
    request.log.info({ method, url, status: reply.statusCode, durationMs: Math.round(reply.elapsedTime * 10) / 10, actor: token?.actor, ip, correlationId: id }, 'request');
  });
};

const serveDocument = (app: NestFastifyApplication, server: FastifyInstance): void => {
  let text: string | undefined;
  server.get('/v1/openapi.json', async (_, reply) => {
    text ??= JSON.stringify(buildDocument(app));
    return reply.type('application/json').send(text);
  });
  SwaggerModule.setup('docs', app, () => buildDocument(app), { raw: false, customSiteTitle: 'Holdfast API' });
};

/** One module for each feature. */
@Module({})
class ApiModule {
  /** @param more additional controllers, used to test that an unlisted route is refused */
  static with(dependencies: ApiDependencies, more: readonly Type[] = []): DynamicModule {
    return {
      module: ApiModule,
      imports: [
        DependenciesModule.with(dependencies),
        NodesModule,
        SqlModule,
        PeopleModule,
        AlertsModule,
        AuditModule,
        ProposalsModule,
        ScheduleModule,
        ComparisonsModule,
        CloudAccountsModule,
        ControlPlaneModule,
        WhatIfModule,
        ...[ClustersModule, OperationsModule, BackupsModule, MigrationsModule, HostsModule, MachinesModule, CatalogueModule, FactsModule, TokensModule, CodecModule, SystemModule],
      ],
      controllers: [...more],
    };
  }
}

/** Makes the adapters available for injection in every feature module. */
@Global()
@Module({})
class DependenciesModule {
  static with(given: ApiDependencies): DynamicModule {
    const providers = [
      { provide: API_DEPENDENCIES, useValue: given },
      { provide: EVENT_STORE, useValue: given.store },
      { provide: READ_MODELS, useValue: given.readModels },
      { provide: SECRETS, useValue: given.secrets },
      { provide: TEMPORAL_GATEWAY, useValue: given.temporal },
      { provide: HOST_GATEWAY, useValue: given.hosts },
      { provide: ApiTokens, useValue: given.tokens },
    ];
    return { module: DependenciesModule, providers, exports: providers };
  }
}

/** Writes Nest's messages to the process's log. Nest passes the context as the last argument. */
class PinoLogger implements LoggerService {
  constructor(private readonly logger: Logger) {}

  log(...given: unknown[]): void {
    this.write('info', given);
  }
  error(...given: unknown[]): void {
    this.write('error', given);
  }
  warn(...given: unknown[]): void {
    this.write('warn', given);
  }
  debug(...given: unknown[]): void {
    this.write('debug', given);
  }
  verbose(...given: unknown[]): void {
    this.write('trace', given);
  }
  fatal(...given: unknown[]): void {
    this.write('fatal', given);
  }

  private write(level: 'info' | 'error' | 'warn' | 'debug' | 'trace' | 'fatal', given: readonly unknown[]): void {
    const members: Record<string, unknown> = {};
    const sentences: string[] = [];
    for (const part of given) {
      if (part instanceof Error) members['err'] = part;
      else if (typeof part === 'object' && part !== null) Object.assign(members, part);
      else if (typeof part === 'string') sentences.push(part);
      else if (part !== undefined) sentences.push(JSON.stringify(part));
    }
    if (sentences.length > 1) members['context'] = sentences.pop();
    this.logger[level](members, sentences.join(' '));
  }
}

const CHANGING = new Set(['post', 'put', 'delete']);
const METHODS = ['get', 'post', 'put', 'delete'] as const;

/** The OpenAPI document. Its schemas are made from the zod schemas that validate the requests. */
const buildDocument = (app: NestFastifyApplication): OpenAPIObject => {
  const config = new DocumentBuilder()
    .setOpenAPIVersion('3.1.0')
    .setTitle('Holdfast')
    .setDescription('Control plane for database clusters. ' +
      'Requests that make changes return 202 with an operation; every error is application/problem+json with a stable `code`.')
    .setVersion('1')
    .addBearerAuth({ type: 'http', scheme: 'bearer', description: 'An API token, hf_pat_…' }, 'token')
    .build();
  const document = SwaggerModule.createDocument(app, config, {
    standardSchemaConverter: (schema, { schemaType }) => convert((schema as Partial<OwnCheck>).describedBy ?? (schema as z.ZodType), schemaType),
    operationIdFactory: (controller, method) => `${controller.replace(/Controller$/, '').toLowerCase()}.${method}`,
  });
  const problem = convert(problemDocument, 'output');
  Object.assign((document.components ??= {}).schemas ??= {}, problem.components);
  for (const [path, item] of Object.entries(document.paths)) {
    for (const method of METHODS) {
      const operation = item[method];
      if (operation === undefined) continue;
      const permission = permissionOf(`${method.toUpperCase()} ${path}`);
      Object.assign(operation, { 'x-permission': permission, security: permission === 'public' ? [] : [{ token: [] }] });
      operation.responses['default'] = { description: 'A problem.', content: { 'application/problem+json': { schema: problem.schema } } };
      if (CHANGING.has(method) && '202' in operation.responses && !path.startsWith('/v1/operations/')) {
        (operation.parameters ??= []).push({
          name: 'Idempotency-Key',
          in: 'header',
          required: false,
          description: 'Makes a retry of this request return the same response.',
          schema: { type: 'string', maxLength: 255 },
        });
      }
      if (CONDITIONAL_ROUTES.has(`${method.toUpperCase()} ${path}`)) (operation.parameters ??= []).push(IF_MATCH_PARAMETER);
    }
  }
  return document;
};

/** JSON schema of a zod schema; those with an id become named components. */
const convert = (schema: z.ZodType, io: 'input' | 'output'): { schema: Record<string, unknown>; components: Record<string, never> } => {
  const converted = JSON.stringify(z.toJSONSchema(schema, { unrepresentable: 'any', io, override: ({ jsonSchema }) => simplify(jsonSchema, io) })).replaceAll('"#/$defs/', '"#/components/schemas/');
  const { $defs, $schema: _, id, ...rest } = JSON.parse(converted) as Record<string, unknown>;
  const components: Record<string, unknown> = { ...($defs as object | undefined) };
  if (typeof id !== 'string') return { schema: rest, components: components as Record<string, never> };
  components[id] = rest;
  return { schema: { $ref: `#/components/schemas/${id}` }, components: components as Record<string, never> };
};

/** Removes redundant limits, and allows additional fields in responses. */
const simplify = (schema: Record<string, unknown>, io: 'input' | 'output'): void => {
  if (schema['format'] !== undefined) delete schema['pattern'];
  if (schema['maximum'] === Number.MAX_SAFE_INTEGER) delete schema['maximum'];
  if (schema['minimum'] === Number.MIN_SAFE_INTEGER) delete schema['minimum'];
  if (io === 'output' && schema['additionalProperties'] === false) delete schema['additionalProperties'];
};

/** The OpenAPI document, made without a database: adapters connect at their first call, and none is made. */
export const describeApi = async (): Promise<OpenAPIObject> => {
  const storage = openStorage({ eventStoreUrl: 'postgresql://127.0.0.1/nowhere', databaseUrl: 'postgresql://127.0.0.1/nowhere' });
  const nothing = (): Promise<never> => Promise.reject(new Error('This API instance only generates the OpenAPI description.'));
  const app = await createApi({
    checkDatabase: nothing,
    store: storage.store,
    audit: { trail: new AuditTrail(storage.pool), lastCheckpoint: nothing },
    readModels: new PostgresReadModels(storage.pool),
    tokens: new ApiTokens(storage),
    members: new Members(storage),
    sessions: new Sessions(storage),
    deviceLogins: new DeviceLogins(storage),
    responses: new RecordedResponses(storage),
    secrets: { get: nothing, put: nothing, ensure: nothing },
    alerts: {} as ApiDependencies['alerts'],
    load: {} as ApiDependencies['load'],
    migrations: {} as ApiDependencies['migrations'],
    backups: {} as ApiDependencies['backups'],
    nodes: {} as ApiDependencies['nodes'],
    clouds: {} as ApiDependencies['clouds'],
    cloudAccounts: {} as ApiDependencies['cloudAccounts'],
    versionSources: {},
    startWorkflow: nothing,
    temporal: { answer: nothing, check: nothing, runOf: nothing, decode: nothing, encode: nothing },
    hosts: { secrets: { put: nothing, destroy: nothing }, check: nothing },
    codecOrigins: [],
    logger: pino({ level: 'silent' }),
  });
  try {
    return buildDocument(app);
  } finally {
    await app.close();
    await storage.close();
  }
};

import {
  isReplicating, MIGRATION_METHODS, MIGRATION_PHASES, migrationIdOf, nextStepOf, remainingMsOf, SOURCE_TLS, writerOf,
  type ExistingCluster, type Migration, type MigrationReading,
} from '@holdfast/domain';
import { Controller, Get, Inject, Module, Param, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';

/** Workers observe every 2 s, and give up on a source after 30 s. */
const STALE_MS = 40_000;
const TABLES_MAX = 200;

const side = z.enum(['source', 'target']);
const texts = z.array(z.string()).readonly();
const amounts = { rows: z.number(), bytes: z.number(), totalRows: z.number(), totalBytes: z.number() };

const migrationView = z
  .object({
    next: z.string().meta({ description: 'What to do next, with the command.' }),
    migration: z
      .object({
        id: z.string().meta({ description: 'Part of the name of everything that is created on the source.' }),
        phase: z.enum(MIGRATION_PHASES),
        since: z.iso.datetime(),
        source: z.object({ host: z.string(), port: z.int(), user: z.string().optional(), tls: z.enum(SOURCE_TLS), databases: texts, excludedTables: texts }),
        writer: side.optional().meta({ description: 'The side that accepts writes. Present until the migration ends.' }),
        forwardsTo: z.string().optional().meta({ description: 'Where the read-write address routes to while the source accepts writes.' }),
        canRollBack: z.boolean(),
        interruption: z.string().optional(),
        accepted: texts.optional(),
        validation: z
          .object({
            ...{ at: z.iso.datetime(), method: z.enum(MIGRATION_METHODS), sourceVersion: z.string().optional(), databases: texts.optional(), sizeBytes: z.number().optional(), copyMs: z.number().optional() },
            address: z.string().optional().meta({ description: 'The IP address that is used for the source, unless its certificate is verified.' }),
            checks: z.array(z.object({ id: z.string(), level: z.enum(['green', 'amber', 'red']), found: z.string(), objects: texts.optional(), fix: z.string().optional() })).readonly(),
          })
          .optional(),
        progress: z
          .object({
            ...{ work: z.enum(['copy', 'comparison']), at: z.iso.datetime(), elapsedMs: z.int(), ...amounts, rowsPerSecond: z.number(), remainingMs: z.int().optional(), tablesDone: z.int(), tableCount: z.int() },
            tables: z.array(z.object({ name: z.string(), state: z.enum(['waiting', 'running', 'done']), ...amounts })).meta({ description: `At most ${TABLES_MAX}: running, waiting, done; the largest first.` }),
          })
          .optional(),
        replication: z
          .object({
            state: z.enum(['streaming', 'broken', 'unknown']),
            ...{ at: z.iso.datetime().optional(), problem: z.string().optional(), problemSince: z.iso.datetime().optional(), lagBytes: z.number().optional(), lagMs: z.number().optional() },
            retention: z.string().optional().meta({ description: 'How long the writing side keeps its log for the other; after a cut-over, how long a rollback is possible.' }),
          })
          .optional(),
        comparison: z
          .object({
            ...{ at: z.iso.datetime(), tables: z.int(), rows: z.number(), differingTables: z.int(), skipped: texts },
            differences: z.array(z.object({ table: z.string(), problem: z.string(), keys: z.array(z.object({ key: z.string(), is: z.enum(['missing', 'extra', 'different']) })).readonly().optional().meta({ description: 'Needs `migration.logs`.' }) })),
          })
          .optional(),
      })
      .optional(),
  })
  .meta({ id: 'Migration' });
type MigrationView = z.infer<typeof migrationView>;
type Details = NonNullable<MigrationView['migration']>;

const logsQuery = z.strictObject({ after: z.coerce.number().int().min(0).default(0).meta({ description: 'The `id` of the last message that you have.' }), limit: z.coerce.number().int().min(1).max(5_000).default(1_000) });
const logsView = z.object({ items: z.array(z.object({ id: z.int(), at: z.string(), side, level: z.enum(['info', 'warning', 'error']), text: z.string() })).readonly() }).meta({ id: 'MigrationLogs' });

/** A cluster has one migration at a time. Everything that changes it is an operation. */
@ApiTags('migrations')
@Controller('v1/clusters/:cluster/migrations/current')
class MigrationsController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  @Get()
  @Answers(200, 'Shows the newest migration into a cluster: checks, progress, lag, comparison, and what to do next.', migrationView)
  async show(@Context() context: RequestContext, @Param('cluster') name: string): Promise<MigrationView> {
    const { cluster } = await this.locator.findOr404(context, name);
    const next = nextStepOf(cluster);
    if (cluster.migration === undefined) return { next };
    const reading = await this.ports.migrations.read(cluster.id);
    return { next, migration: detailsOf(cluster, cluster.migration, allows(context.token, 'migration.logs') ? reading : withoutData(reading)) };
  }

  @Get('logs')
  @Answers(200, 'Lists the messages of the servers and programs of the newest migration, oldest first.', logsView)
  async logs(@Context() context: RequestContext, @Param('cluster') name: string, @Query({ schema: logsQuery }) { after, limit }: z.infer<typeof logsQuery>): Promise<z.infer<typeof logsView>> {
    const { clusterId } = await this.locator.findOr404(context, name);
    return { items: await this.ports.migrations.messages(clusterId, after, limit) };
  }
}

/** The replication's problem quotes the server, which names the values of the row that failed. */
const withoutData = ({ replication, ...reading }: MigrationReading): MigrationReading => ({
  ...reading,
  differences: [],
  ...(replication && {
    replication: replication.problem === undefined
      ? replication
      : { ...replication, problem: 'Changes are not reaching the other side. Seeing why needs the permission migration.logs.' },
  }),
});

const detailsOf = (cluster: ExistingCluster, migration: Migration, { progress, replication, differences }: MigrationReading): Details => {
  const { phase, since, source, forwardsTo, interruption, accepted, validation, comparison } = migration;
  const writer = writerOf(cluster);
  return {
    ...{ id: migrationIdOf(migration), phase, since, source, writer, forwardsTo, interruption, accepted, validation },
    canRollBack: phase === 'cut-over' && isReplicating(migration),
    progress: progress && phase !== 'configured' ? progressOf(progress) : undefined,
    replication: isReplicating(migration) ? replicationOf(replication?.writer === writer ? replication : undefined) : undefined,
    comparison: comparison && { ...comparison, differences: comparison.differences.map((found) => ({ ...found, keys: differences?.find(({ table }) => table === found.table)?.keys })) },
  };
};

const ORDER = ['running', 'waiting', 'done'];

const progressOf = ({ tables: reported, ...progress }: NonNullable<MigrationReading['progress']>): Details['progress'] => {
  // The totals are the source's estimates, which a copy can pass.
  const tables = reported.map((table) => ({ ...table, totalRows: Math.max(table.totalRows, table.rows), totalBytes: Math.max(table.totalBytes, table.bytes) }));
  const sum = (field: keyof typeof amounts): number => tables.reduce((total, table) => total + table[field], 0);
  const [rows, bytes, totalRows, totalBytes] = [sum('rows'), sum('bytes'), sum('totalRows'), sum('totalBytes')];
  const tablesDone = tables.filter(({ state }) => state === 'done').length;
  const share = bytes > 0 ? bytes / totalBytes : rows / totalRows;
  return {
    ...{ ...progress, rows, bytes, totalRows, totalBytes, tablesDone, tableCount: tables.length },
    rowsPerSecond: Math.round((1000 * rows) / Math.max(progress.elapsedMs, 1)),
    remainingMs: tablesDone < tables.length ? remainingMsOf(share, progress.elapsedMs) : undefined,
    tables: tables.toSorted((one, other) => ORDER.indexOf(one.state) - ORDER.indexOf(other.state) || other.totalBytes - one.totalBytes).slice(0, TABLES_MAX),
  };
};

/** An old lag is never shown as the present one. */
const replicationOf = (seen: MigrationReading['replication']): Details['replication'] => {
  if (seen === undefined || Date.now() - Date.parse(seen.at) > STALE_MS) return { state: 'unknown', at: seen?.at };
  const { writer: _, ...reading } = seen;
  return { ...reading, state: seen.problem === undefined ? 'streaming' : 'broken' };
};

@Module({ imports: [ClustersModule], controllers: [MigrationsController] })
export class MigrationsModule {}

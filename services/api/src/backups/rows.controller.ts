import {
  comparedRowsReference,
  type ComparisonDetails,
  expiryOfComparison,
  ROW_COMPARISON_STATES,
  ROW_KINDS,
  ROW_PROBLEMS,
  SecretNotFound,
  type Secrets,
} from '@holdfast/domain';
import { Controller, Get, Inject, Param } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows, SEE_ADMINISTRATOR, SEE_QUERY_TEXTS } from '../access/permissions.js';
import { SECRETS } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';

/** The tables may be any user's, so only who could read them all as the administrator sees their rows. */
const SEE_ROWS = [SEE_QUERY_TEXTS, SEE_ADMINISTRATOR];

const values = z.record(z.string(), z.string().nullable());
const rows = (description: string): z.ZodNumber => z.number().meta({ description });

const sampleView = z.object({
  kind: z.enum(ROW_KINDS),
  isRestored: z.boolean(),
  problem: z.enum(ROW_PROBLEMS).optional().meta({ description: 'Why the last restore or undo has skipped it.' }),
  key: values,
  past: values.meta({ description: 'With `present`, only the columns that differ. Long values are cut.' }),
  present: values.optional(),
});

const tableView = z.object({
  name: z.string(),
  isDropped: z.boolean(),
  added: rows('Rows that only today’s table has. They are kept.'),
  counts: z.object({
    missing: rows('No row has their key.'),
    changed: rows('Changed before `until`, and not since.'),
    conflict: rows('Today’s state may be a later write.'),
    later: rows('Changed or deleted only after `until`. They are kept.'),
    restored: rows('Of all these, those that are restored.'),
    skipped: rows('Those that the last restore or undo has skipped.'),
  }),
  notes: z.array(z.string()).readonly(),
  samples: z
    .array(sampleView)
    .readonly()
    .optional()
    .meta({ description: `Skipped rows first, then conflicts. Only with the permissions \`${SEE_ROWS.join('` and `')}\`.` }),
});

const rowsView = z
  .object({
    comparison: z
      .object({
        id: z.string(),
        state: z.enum(ROW_COMPARISON_STATES).meta({ description: '`restoring` also after a restore that has failed.' }),
        database: z.string(),
        at: z.iso.datetime().optional(),
        until: z.iso.datetime().optional(),
        node: z.string().optional().meta({ description: 'The former primary, in place of `at`.' }),
        changedAt: z.iso.datetime(),
        expiresAt: z.iso.datetime(),
        tables: z.array(tableView),
      })
      .optional(),
  })
  .meta({ id: 'ComparedRows' });

@ApiTags('backups')
@Controller('v1/clusters/:cluster/rows')
export class RowsController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(SECRETS) private readonly secrets: Secrets,
  ) {}

  @Get()
  @Answers(200, 'Shows the comparison of tables with their past, if there is one.', rowsView)
  async show(@Context() context: RequestContext, @Param('cluster') named: string): Promise<z.infer<typeof rowsView>> {
    const { cluster, backups } = await this.locator.findBackups(context, named);
    if (backups.rows === undefined || cluster.status === 'deleted') return {};
    const { past, tables, ...rest } = backups.rows;
    const details = SEE_ROWS.every((permission) => allows(context.token, permission)) ? await this.readDetails(cluster.id) : undefined;
    const samplesAt = (at: number): ComparisonDetails['tables'][number]['samples'] => (details?.id === rest.id ? details.tables[at]?.samples : undefined);
    return {
      comparison: { ...rest, ...past, expiresAt: expiryOfComparison(backups.rows), tables: tables.map((table, at) => ({ ...table, samples: samplesAt(at) })) },
    };
  }

  private async readDetails(clusterId: string): Promise<ComparisonDetails | undefined> {
    try {
      return JSON.parse(await this.secrets.get(comparedRowsReference(clusterId))) as ComparisonDetails;
    } catch (error) {
      if (!(error instanceof SecretNotFound)) throw error;
      return undefined;
    }
  }
}

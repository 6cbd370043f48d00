import { SQL_NAME_CHARACTERS_MAX, type NamePage } from '@holdfast/domain';
import { Controller, Get, Inject, Param, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { CredentialsService } from '../clusters/credentials.service.js';
import { Answers, Context, flag, listOf, pageFields, pageOf, type RequestContext } from '../http/requests.js';
import { SqlNodes } from './sql-nodes.js';
import { isSystem, markDatabase, markUser } from './system-objects.js';

const sqlName = z
  .string()
  .max(SQL_NAME_CHARACTERS_MAX)
  .regex(/^[^\0]*$/, 'Expected text.');
const pageQuery = z.strictObject({
  limit: pageFields.limit,
  cursor: pageFields.cursor,
  search: sqlName.optional().meta({ description: 'Only names that contain this text.' }),
});
const databasesQuery = pageQuery.extend({ sizes: flag.optional().meta({ description: 'Measures the databases too, for at most 2 seconds.' }) });
const userQuery = z.strictObject({ user: sqlName });

const isProtected = z.boolean().meta({ description: 'It belongs to the server or to Holdfast, and cannot be changed here.' });
const owner = z.string().optional().meta({ description: 'Absent in MySQL and MariaDB.' });
const sizeBytes = z.number().optional().meta({ description: 'Only with `sizes`, and if it was measured in time. An estimate in MySQL and MariaDB.' });
const databasesView = listOf('DatabaseList', z.object({ name: z.string(), owner, encoding: z.string(), sizeBytes, isProtected, isSystem }));
const usersView = listOf('UserList', z.object({ name: z.string(), isProtected, isSystem }));
const passwordView = z.object({ user: z.string(), password: z.string() }).meta({ id: 'UserPassword' });

@ApiTags('databases')
@Controller('v1/clusters/:cluster')
export class SqlObjectsController {
  constructor(
    @Inject(SqlNodes) private readonly nodes: SqlNodes,
    @Inject(CredentialsService) private readonly credentials: CredentialsService,
  ) {}

  @Get('databases')
  @Answers(200, 'Asks the primary for its databases, by name.', databasesView)
  async databases(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Query({ schema: databasesQuery }) { sizes: withSizes, ...query }: z.output<typeof databasesQuery>,
  ): Promise<z.infer<typeof databasesView>> {
    const cluster = await this.nodes.cluster(context, name);
    return paged(query, async (page) => (await this.nodes.askWriter(cluster, 'listDatabases', { page: { ...page, withSizes } }))[0].map(markDatabase));
  }

  @Get('users')
  @Answers(200, 'Asks the primary for the database users that can log in, by name.', usersView)
  async users(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Query({ schema: pageQuery }) query: z.output<typeof pageQuery>,
  ): Promise<z.infer<typeof usersView>> {
    const cluster = await this.nodes.cluster(context, name);
    return paged(query, async (page) => (await this.nodes.askWriter(cluster, 'listUsers', { page }))[0].map(markUser));
  }

  @Get('users/password')
  @Answers(200, 'Shows the password that Holdfast last gave a database user, and records who has seen it.', passwordView)
  async password(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Query({ schema: userQuery }) { user }: z.output<typeof userQuery>,
  ): Promise<z.infer<typeof passwordView>> {
    return { user, password: await this.credentials.revealPassword(context, await this.nodes.cluster(context, name), { user }) };
  }
}

/** The cursor is the last name of the page before. One more row is read, to know whether a page follows. */
const paged = async <Row extends { readonly name: string }>(
  query: z.output<typeof pageQuery>,
  read: (page: NamePage) => Promise<readonly Row[]>,
): Promise<{ items: Row[]; nextCursor?: string }> => {
  const { limit, cursor = '' } = pageOf(query);
  const rows = await read({ after: Buffer.from(cursor, 'base64url').toString().replaceAll('\0', ''), search: query.search, limit: limit + 1 });
  const items = rows.slice(0, limit);
  return { items, ...(rows.length > limit && { nextCursor: Buffer.from(items.at(-1)?.name ?? '').toString('base64url') }) };
};

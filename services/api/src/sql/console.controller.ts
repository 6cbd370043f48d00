import {
  approvesSettings,
  CONSOLE_LIMITS,
  credentialsStream,
  dropsDatabase,
  EXPLAIN_MODES,
  hasFourEyes,
  LOGINS,
  statementForAudit,
  whyNotReadOnly,
  type ClusterNode,
  type ConsoleStatement,
  type EventStore,
  type ExistingCluster,
  type Secrets,
  type SqlAccessEvent,
  type SqlSyntax,
  type StatementResult,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { Body, Controller, Inject, Param, Post } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { requirePermission, WRITE_IN_CONSOLE } from '../access/permissions.js';
import { EVENT_STORE, SECRETS } from '../api-dependencies.js';
import { databaseUserOf, nameOnServer, passwordOf, requirePasswordOf } from '../clusters/logins.js';
import { Answers, Context, factOf, reason, type RequestContext } from '../http/requests.js';
import { asDuration, asName } from '../http/values.js';
import { NodeGateway } from '../nodes/node-gateway.js';
import { Problem } from '../problems/problem.js';
import { readProposals } from '../proposals/proposal-stream.js';
import { SqlNodes } from './sql-nodes.js';

const { statementCharacters, rows, timeoutMs, valueCharacters } = CONSOLE_LIMITS;
/** For logging in, and for ending a statement at its limit. */
const AROUND_STATEMENT_MS = 15_000;
const TIME_RANGE = `The time limit must be between 1 second and ${timeoutMs.max / 60_000} minutes.`;

const statementBody = z
  .strictObject({
    statement: z
      .string()
      .max(statementCharacters, `A statement can have at most ${statementCharacters} characters. Run a longer one with ./holdfast psql.`)
      .refine((text) => text.trim() !== '', 'The statement is empty.')
      .refine((text) => !/[\0\p{Cs}]/u.test(text), 'Expected text without NUL.')
      .meta({ description: 'One statement. It gets a session of its own.', example: 'select count(*) from orders' }),
    user: nameOnServer.optional().meta({ description: 'Default: `app`, which needs `credentials.read`. Other users need `credentials.administrator`.' }),
    database: nameOnServer.optional().meta({ description: 'Default: `app`.' }),
    node: asName(z.string().max(100)).optional().meta({ description: 'Id or name. Default: the primary.' }),
    write: z
      .boolean()
      .optional()
      .meta({ description: `Lets the statement write, and commits it. Needs \`${WRITE_IN_CONSOLE}\`; refused under four eyes.` }),
    explain: z.enum(EXPLAIN_MODES).optional().meta({ description: 'Returns the plan. `analyze` also runs the statement, and measures it.' }),
    limit: z
      .int()
      .min(1)
      .max(rows.max)
      .optional()
      .meta({ description: `At most this many rows. Default: ${rows.usual}.` }),
    timeoutMs: asDuration(z.int().min(1_000, TIME_RANGE).max(timeoutMs.max, TIME_RANGE))
      .optional()
      .meta({ description: `Default: ${timeoutMs.usual}.` }),
    reason,
  })
  .meta({ id: 'StatementBody' });

const resultView = z
  .object({
    node: z.string(),
    columns: z.array(z.string()),
    rows: z.array(z.array(z.string().nullable())).meta({ description: 'Values as the server prints them.' }),
    cutAt: z.enum(['rows', 'bytes']).optional().meta({ description: 'Further rows are left out, because of `limit` or the limit of 1 MiB.' }),
    cutValues: z.int().meta({ description: `How many values end after ${valueCharacters} characters, with an ellipsis.` }),
    changedRows: z.number().optional(),
    notices: z.array(z.string()),
    durationMs: z.number(),
    error: z
      .object({ code: z.string().meta({ description: 'The server’s, or `time-limit`, `size-limit` or `connection-lost`.' }), message: z.string() })
      .optional()
      .meta({ description: 'Present if the statement has failed.' }),
  })
  .meta({ id: 'StatementResult' });

@ApiTags('databases')
@Controller('v1/clusters/:cluster')
export class ConsoleController {
  constructor(
    @Inject(SqlNodes) private readonly nodes: SqlNodes,
    @Inject(NodeGateway) private readonly gateway: NodeGateway,
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(SECRETS) private readonly secrets: Pick<Secrets, 'get'>,
  ) {}

  @Post('statements')
  @Answers(200, 'Runs one SQL statement as a database user, by default read-only. It is first recorded as an event, without its literals.', resultView)
  async run(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Body({ schema: statementBody }) body: z.output<typeof statementBody>,
  ): Promise<StatementResult & { node: string }> {
    const { statement: text, database = LOGINS.application.database, write: mayWrite = false, explain } = body;
    const cluster = await this.nodes.cluster(context, name);
    const who = databaseUserOf(cluster, body.user);
    requirePasswordOf(context.token, who);
    if (mayWrite) requirePermission(context.token, WRITE_IN_CONSOLE);
    const { syntax } = traitsOf(cluster.engine).client;
    if (syntax === undefined) throw new Problem(409, 'not-an-sql-engine', `The SQL console does not serve ${cluster.engine}.`);
    if (who.kind === 'cdc') throw new Problem(422, 'protected-user', `The user ${who.user} is only for capture tools. Choose another.`);
    if (mayWrite) await this.admitWrite(context, cluster, text, syntax);
    const whyNot = mayWrite ? undefined : whyNotReadOnly({ text, explain }, syntax);
    if (whyNot !== undefined) throw new Problem(422, 'not-read-only', `${whyNot} To run this one, allow writes (on the command line: --write).`);

    const password = await passwordOf(this.secrets, cluster, who);
    const node = await this.nodeOf(cluster, body.node);
    const runnerId = await this.nodes.ask(cluster, node, 'findStatementRunner', {});
    const about = { clusterId: cluster.id, nodeId: node.id, user: who.user, database, mayWrite, ...(explain && { explain }) };
    const submitted: SqlAccessEvent = { type: 'StatementSubmitted', data: { ...about, statement: statementForAudit(text, syntax) } };
    await this.store.append(credentialsStream(cluster.id), 'any', [factOf(submitted, context, body.reason)]);
    const limits = { rowsMax: body.limit ?? rows.usual, timeoutMs: body.timeoutMs ?? timeoutMs.usual };
    return { node: node.name, ...(await this.send(cluster, node, runnerId, { user: who.user, password, database, text, mayWrite, explain, ...limits })) };
  }

  private async admitWrite(context: RequestContext, cluster: ExistingCluster, text: string, syntax: SqlSyntax): Promise<void> {
    const { state, now } = await readProposals(this.store, context);
    if (hasFourEyes(state, now) || approvesSettings(state, now)) {
      const detail = `Project ${context.project} requires a second person, whom a write in the console would bypass. Statements that only read still run.`;
      throw new Problem(403, 'console-writes-disabled', detail);
    }
    if (cluster.terminationProtection && dropsDatabase(text, syntax)) {
      throw new Problem(
        409,
        'termination-protected',
        `Cluster ${cluster.name} is protected from deletion, and so are its databases. Turn off termination protection first.`,
      );
    }
  }

  /** Of a group, the first member that answers: the statement itself is never tried on a second one. */
  private async nodeOf(cluster: ExistingCluster, named: string | undefined): Promise<ClusterNode> {
    if (named !== undefined) return this.nodes.node(cluster, named);
    return (await this.nodes.askWriter(cluster, 'listUsers', { page: { limit: 1 } }))[1];
  }

  private async send(cluster: ExistingCluster, node: ClusterNode, runnerId: string, statement: ConsoleStatement): Promise<StatementResult> {
    const request = { clusterId: cluster.id, nodeId: node.id, runnerId, statement };
    const waitMs = statement.timeoutMs + AROUND_STATEMENT_MS;
    try {
      return await this.gateway.call({ cluster, node }, 'runStatement', request, waitMs);
    } catch (error) {
      if (!statement.mayWrite || (error instanceof Problem && error.status === 409)) throw error;
      // As a result, because clients repeat a request after status 503.
      const message = 'The worker that runs the statement has not answered. Check whether it has taken effect.';
      return { columns: [], rows: [], cutValues: 0, notices: [], durationMs: waitMs, error: { code: 'connection-lost', message } };
    }
  }
}

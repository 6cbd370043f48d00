import {
  AUTO_UPDATES,
  decideCancellation,
  decideExpiry,
  decideNoWindow,
  decideWindow,
  DELETE_AFTER_MS,
  DELETE_AFTER_RULE,
  DELETION,
  expiryOf,
  findScheduled,
  operationIdOf,
  REBOOT_WEEKS_MAX,
  REBOOT_WEEKS_RULE,
  rebootsOf,
  DRILL_KINDS,
  DRILL_OPERATIONS,
  DRILL_WEEKS_MAX,
  DRILL_WEEKS_RULE,
  drillsOf,
  scheduleOf,
  waitingOf,
  WINDOW_LENGTH_MS,
  withStarted,
  type Decision,
  type EventStore,
  type ExistingCluster,
  type MaintenanceWindow,
  type ScheduledOperation,
  type ScheduleEvent,
} from '@holdfast/domain';
import { HOUR_MS, readTimeOfDay, readTimeZone, readWeekday, WEEKDAYS, type Reading } from '@holdfast/domain/grammar';
import { rebootCluster, updateCluster } from '@holdfast/workflows/operations';
import { Body, Controller, Delete, Get, Inject, Module, Param, Post, Put, Query } from '@nestjs/common';
import { ApiBody, ApiTags } from '@nestjs/swagger';
import { v4 } from 'uuid';
import { z } from 'zod';
import { requirePermission } from '../access/permissions.js';
import { EVENT_STORE } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { requireUnchanged } from '../clusters/precondition.js';
import { Answers, Context, reason, type RequestContext } from '../http/requests.js';
import { asDuration, asName, readBy } from '../http/values.js';
import { OperationAcceptance } from '../operations/accept-operation.js';
import { OperationsModule } from '../operations/operations.module.js';
import { malformed } from '../problems/problem.js';
import { operationOf } from '../proposals/proposals.service.js';
import { scheduleView, viewSchedule, type ScheduleView } from '../views/schedule.view.js';
import { expiryInput, ScheduledStarts } from './scheduled-starts.js';
import { Scheduler } from './scheduler.js';
import { Schedules } from './schedules.service.js';

/** `24:00` would be a time of the next day. */
export const readLocalTime = (text: string): Reading<string> => {
  const time = readTimeOfDay(text);
  return time.problem === undefined && !/^\s*24|z|utc/i.test(text) ? time : { problem: 'Expected a time from 00:00 to 23:59, without a zone.' };
};

const LENGTH_RULE = 'A window lasts between 15 minutes and 24 hours.';
const windowBody = z
  .strictObject({
    day: readBy(readWeekday, z.enum(WEEKDAYS)).optional(),
    time: readBy(readLocalTime, z.string()).optional().meta({ description: 'When it opens, in its time zone.', example: '03:00' }),
    timeZone: readBy(readTimeZone, z.string()).optional().meta({ description: 'An IANA name. Default: UTC.', example: 'Europe/Berlin' }),
    lengthMs: asDuration(z.int().min(WINDOW_LENGTH_MS.min, LENGTH_RULE).max(WINDOW_LENGTH_MS.max, LENGTH_RULE))
      .optional()
      .meta({ description: 'Default: 2 hours.' }),
    autoUpdate: asName(z.enum(AUTO_UPDATES)).optional().meta({ description: 'Whether pending updates are installed in each window. Default: `off`.' }),
    autoReboot: asName(z.enum(AUTO_UPDATES)).optional().meta({ description: 'Whether all nodes are rebooted in turn, every `rebootWeeks`. Default: `off`.' }),
    rebootWeeks: z.int().min(1, REBOOT_WEEKS_RULE).max(REBOOT_WEEKS_MAX, REBOOT_WEEKS_RULE).optional().meta({ description: 'Default: 1.' }),
    drills: z
      .array(asName(z.enum(DRILL_KINDS)))
      .max(DRILL_KINDS.length)
      .optional()
      .meta({ description: 'The drills that run every `drillWeeks`. Default: none.' }),
    drillWeeks: z.int().min(1, DRILL_WEEKS_RULE).max(DRILL_WEEKS_MAX, DRILL_WEEKS_RULE).optional().meta({ description: 'Default: 4.' }),
    reason,
  })
  .meta({ id: 'WindowBody', description: 'Omitted fields are unchanged. A new window needs `day` and `time`.' });
type WindowBody = z.infer<typeof windowBody>;

const expiryBody = z
  .strictObject({
    deleteAfterMs: asDuration(z.int().min(DELETE_AFTER_MS.min, DELETE_AFTER_RULE).max(DELETE_AFTER_MS.max, DELETE_AFTER_RULE)).meta({
      description: 'From now.',
    }),
    reason,
  })
  .meta({ id: 'ExpiryBody' });
const onlyReason = z.strictObject({ reason });
type OnlyReason = z.infer<typeof onlyReason>;
type Decided = Decision<ScheduleEvent>;

const windowOf = (cluster: ExistingCluster, given: WindowBody): MaintenanceWindow => {
  const { day, time, timeZone = 'UTC', lengthMs = 2 * HOUR_MS, autoUpdate = 'off', ...rest } = { ...scheduleOf(cluster).window, ...given };
  if (day !== undefined && time !== undefined) return { day, time, timeZone, lengthMs, autoUpdate, ...rebootsOf(rest), ...drillsOf(rest) };
  throw malformed([{ field: day === undefined ? 'day' : 'time', code: 'required', detail: 'A new window needs a day and a time.' }]);
};

const requirePermissionsOf = ({ token }: RequestContext, entry: ScheduledOperation): void => {
  const { permission, furtherPermission } = operationOf(entry.kind);
  requirePermission(token, permission);
  const further = entry.origin === 'request' ? furtherPermission?.(entry.request.input as never) : undefined;
  if (further !== undefined) requirePermission(token, further);
};

@ApiTags('clusters')
@Controller('v1/clusters/:cluster')
class ScheduleController {
  constructor(
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(Schedules) private readonly schedules: Schedules,
    @Inject(OperationAcceptance) private readonly acceptance: OperationAcceptance,
  ) {}

  @Get('schedule')
  @Answers(200, 'Shows a cluster’s maintenance window and its scheduled operations.', scheduleView)
  async show(@Context() context: RequestContext, @Param('cluster') name: string): Promise<ScheduleView> {
    return viewSchedule((await this.locator.findOr404(context, name)).cluster, await this.store.now());
  }

  @Put('window')
  @Answers(200, 'Sets the weekly maintenance window. Needs the permissions of the operations that wait for it, since they move with it.', scheduleView)
  setWindow(@Context() context: RequestContext, @Param('cluster') name: string, @Body({ schema: windowBody }) body: WindowBody): Promise<ScheduleView> {
    return this.change(context, name, body, (cluster) => {
      const window = windowOf(cluster, body);
      for (const entry of waitingOf(cluster)) if (entry.origin === 'request') requirePermissionsOf(context, entry);
      if (window.autoUpdate !== 'off') requirePermission(context.token, updateCluster.permission);
      if (window.autoReboot !== 'off') requirePermission(context.token, rebootCluster.permission);
      for (const drill of drillsOf(window).drills) requirePermission(context.token, operationOf(DRILL_OPERATIONS[drill]).permission);
      return decideWindow(cluster, window);
    });
  }

  @Delete('window')
  @ApiBody({ required: false })
  @Answers(200, 'Removes the maintenance window. Refused while a requested operation waits for it.', scheduleView)
  removeWindow(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Query({ schema: onlyReason }) query: OnlyReason,
    @Body({ schema: onlyReason.optional() }) body: OnlyReason | undefined,
  ): Promise<ScheduleView> {
    return this.change(context, name, { ...query, ...body }, decideNoWindow);
  }

  @Post('schedule/:operation/cancel')
  @ApiBody({ required: false })
  @Answers(200, 'Cancels an operation that has not started. Needs the permissions that requesting it needs.', scheduleView)
  cancel(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Param('operation') id: string,
    @Body({ schema: onlyReason.optional() }) body: OnlyReason | undefined,
  ): Promise<ScheduleView> {
    return this.change(context, name, body ?? {}, async (cluster) => {
      const found = findScheduled(cluster, id);
      if (found !== undefined) requirePermissionsOf(context, found);
      // The start of a copy reaches its source's stream only afterwards.
      const [accepted] = found === undefined ? [] : await this.store.readOperationBounds(id);
      return decideCancellation(accepted === undefined ? cluster : withStarted(cluster, id, accepted.at), id);
    });
  }

  @Put('expiry')
  @Answers(200, 'Sets when a clone is deleted. Unless that is later than before, it needs what a deletion needs.', scheduleView)
  setExpiry(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Body({ schema: expiryBody }) body: z.infer<typeof expiryBody>,
  ): Promise<ScheduleView> {
    return this.change(context, name, body, async (cluster) => {
      const decision = decideExpiry(cluster, { id: operationIdOf(DELETION, cluster.name, v4()), afterMs: body.deleteAfterMs });
      const isLater = (await this.store.now()).getTime() + body.deleteAfterMs >= Date.parse(expiryOf(cluster) ?? '');
      if (!decision.accepted || isLater) return decision;
      requirePermission(context.token, operationOf(DELETION).permission);
      if (expiryInput(await this.locator.withBackups(cluster)).skipLastBackup) requirePermission(context.token, 'backup.destroy');
      await this.acceptance.requireApproval({ kind: DELETION, context, body: {} });
      return decision;
    });
  }

  @Delete('expiry')
  @Answers(200, 'Keeps a clone that was to be deleted.', scheduleView)
  removeExpiry(@Context() context: RequestContext, @Param('cluster') name: string, @Query({ schema: onlyReason }) query: OnlyReason): Promise<ScheduleView> {
    return this.change(context, name, query, (cluster) => decideExpiry(cluster));
  }

  private async change(
    context: RequestContext,
    name: string,
    given: OnlyReason,
    decide: (cluster: ExistingCluster) => Decided | Promise<Decided>,
  ): Promise<ScheduleView> {
    const { cluster } = await this.schedules.change(context, name, given.reason, async (history) => {
      await requireUnchanged(this.store, context, history.cluster);
      return decide(history.cluster);
    });
    return viewSchedule(cluster, await this.store.now());
  }
}

@Module({ imports: [ClustersModule, OperationsModule], controllers: [ScheduleController], providers: [ScheduledStarts, Scheduler] })
export class ScheduleModule {}

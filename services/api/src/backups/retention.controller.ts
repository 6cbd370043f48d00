import { Body, Controller, Delete, Inject, Param, Post, Put } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { decideBackupHold, decideRetention, planRetention, type BackupSubject, type RetentionPlan } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { z } from 'zod';
import { requirePermission } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { requireMatch } from '../clusters/precondition.js';
import { Answers, Context, reason, type RequestContext } from '../http/requests.js';
import { Problem, refused } from '../problems/problem.js';
import { requireSecondPerson } from '../proposals/second-person.js';
import { backupsView, viewBackups, type BackupsView } from '../views/backups.view.js';
import { RETENTION_FIELDS, retentionPlanView, viewRetentionPlan } from '../views/retention.view.js';
import { eventsOf, record, requireBackups } from './recording.js';

const wish = z.strictObject({ ...RETENTION_FIELDS, preset: z.literal(true).meta({ description: 'Lets the support level decide again.' }) }).partial();
const planBody = wish.meta({ id: 'BackupRetentionPlanBody' });
const losing = z.array(z.string().max(100)).max(10_000).optional().meta({ description: 'From the plan. Needs the permission `backup.destroy`.' });
const changeBody = wish.extend({ losing, reason }).meta({ id: 'BackupRetentionBody' });
const holdBody = z.strictObject({ reason }).default({}).meta({ id: 'BackupHoldBody' });

const planOf = (subject: BackupSubject, { preset, ...counts }: z.infer<typeof wish>): RetentionPlan => {
  const hasCounts = Object.keys(counts).length > 0;
  if (hasCounts === (preset === true))
    throw new Problem(422, 'contradicting-options', 'Give either preset, or some of days, daily, weekly, monthly and yearly.');
  const plan = planRetention(specOf(subject.cluster.engine), subject, hasCounts ? counts : 'preset');
  if ('refusal' in plan) throw refused(plan.refusal);
  return plan;
};

/** How long backups are kept. All of it works for deleted clusters too, whose long-term backups may stay for years. */
@ApiTags('backups')
@Controller('v1/clusters/:cluster')
export class RetentionController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  @Post('backup-retention/plan')
  @Answers(200, 'Names the backups and the log that a change of the retention would delete. Changes nothing.', retentionPlanView)
  async plan(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Body({ schema: planBody }) body: z.infer<typeof planBody>,
  ): Promise<z.infer<typeof retentionPlanView>> {
    const subject = await this.locator.findBackups(context, name);
    return viewRetentionPlan(subject, planOf(subject, body));
  }

  @Put('backup-retention')
  @Answers(200, 'Sets how long scheduled backups are kept, also existing ones. Omitted fields stay. Refused if it deletes more than `losing`.', backupsView)
  async change(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Body({ schema: changeBody }) { losing: agreedIds = [], reason: why, ...wanted }: z.infer<typeof changeBody>,
  ): Promise<BackupsView> {
    const subject = await this.locator.findBackups(context, name);
    const { cluster } = subject;
    if (cluster.status === 'deploying') throw new Problem(409, 'cluster-not-running', `Cluster ${cluster.name} is not deployed yet.`);
    const backups = await record(this.ports, context, cluster.id, why, async (state) => {
      requireMatch(context, { cluster, backups: state });
      const plan = planOf({ ...subject, backups: state }, wanted);
      const events = eventsOf(decideRetention(plan, agreedIds));
      if (events.length === 0) return [];
      const permissions = ['backup.configure', ...(plan.loss === undefined ? [] : ['backup.destroy'])];
      for (const permission of permissions) requirePermission(context.token, permission);
      await requireBackups(this.ports, context, { cluster, backups: state }, events, 'preset');
      const input = { ...(plan.policy ?? { preset: true }), losing: agreedIds };
      await requireSecondPerson(this.ports, context, { kind: 'set-backup-retention', cluster, input, permissions, reason: why });
      return events;
    });
    return viewBackups({ ...subject, backups });
  }

  @Put('backups/:backup/hold')
  @Answers(200, 'Keeps a backup until its hold is released, whatever the retention says, and also if the cluster is deleted.', backupsView)
  hold(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Param('backup') backupId: string,
    @Body({ schema: holdBody }) body: z.infer<typeof holdBody>,
  ): Promise<BackupsView> {
    return this.setHold(context, name, { backupId, isWanted: true, ...body });
  }

  @Delete('backups/:backup/hold')
  @Answers(200, 'Releases the hold on a backup, which is deleted at once if the retention does not keep it.', backupsView)
  release(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Param('backup') backupId: string,
    @Body({ schema: holdBody }) body: z.infer<typeof holdBody>,
  ): Promise<BackupsView> {
    return this.setHold(context, name, { backupId, isWanted: false, ...body });
  }

  private async setHold(
    context: RequestContext,
    name: string,
    { backupId, isWanted, reason: why }: z.infer<typeof holdBody> & { readonly backupId: string; readonly isWanted: boolean },
  ): Promise<BackupsView> {
    const subject = await this.locator.findBackups(context, name);
    const { cluster } = subject;
    const backups = await record(this.ports, context, cluster.id, why, async (state) => {
      const events = eventsOf(decideBackupHold({ ...subject, backups: state }, backupId, isWanted));
      const request = { kind: 'release-backup-hold', cluster, input: { backupId }, permissions: ['backup.destroy'], reason: why } as const;
      if (!isWanted && events.length > 0) await requireSecondPerson(this.ports, context, request);
      return events;
    });
    return viewBackups({ ...subject, backups });
  }
}

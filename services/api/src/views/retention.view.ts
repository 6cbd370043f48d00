import { lostIdsOf, POLICY_MAX, policyOf, retentionInWords, timeOf, type Backup, type BackupSubject, type RetentionPlan, type Tier } from '@holdfast/domain';
import { z } from 'zod';

const countOf = (tier: Tier, periods: string): z.ZodInt => {
  const limits = `${tier.charAt(0).toUpperCase()}${tier.slice(1)} backups can be kept for 0 to ${POLICY_MAX[tier]} ${periods}.`;
  const description = `The first scheduled backup of each of the last so many ${periods} is kept, without log. 0 keeps none.`;
  return z.int().min(0, limits).max(POLICY_MAX[tier], limits).meta({ description });
};

const DAYS_LIMITS = `Every backup and the log can be kept for 1 to ${POLICY_MAX.days} days. To keep older backups, set weekly, monthly or yearly.`;

export const RETENTION_FIELDS = {
  days: z.int().min(1, DAYS_LIMITS).max(POLICY_MAX.days, DAYS_LIMITS).meta({ description: 'For so many days, every scheduled backup and the log are kept.' }),
  daily: countOf('daily', 'days'),
  weekly: countOf('weekly', 'weeks'),
  monthly: countOf('monthly', 'months'),
  yearly: countOf('yearly', 'years'),
};

export const retentionView = z
  .object({ ...RETENTION_FIELDS, isPreset: z.boolean().meta({ description: 'Whether the support level decides.' }), words: z.string() })
  .meta({ id: 'BackupRetention' });

export const viewRetention = ({ cluster, backups }: Pick<BackupSubject, 'cluster' | 'backups'>): z.infer<typeof retentionView> => {
  const policy = policyOf(backups, cluster);
  return { ...policy, isPreset: backups.policy === undefined, words: retentionInWords(backups, cluster) };
};

const named = z.array(z.object({ id: z.string(), at: z.iso.datetime() }));

export const retentionPlanView = z
  .object({
    retention: retentionView,
    deletes: named.meta({ description: 'The backups that are deleted at once.' }),
    deletesSooner: named.meta({ description: 'These stay for now, but expire sooner than they would have.' }),
    deletesLogAfter: named.meta({ description: 'These stay, but can then be restored only to their own time.' }),
    losing: z.array(z.string()).meta({ description: 'The ids of all these, by which the change agrees to their loss.' }),
    warnings: z.array(z.string()),
  })
  .meta({ id: 'BackupRetentionPlan' });

export const viewRetentionPlan = ({ cluster, backups }: BackupSubject, plan: RetentionPlan): z.infer<typeof retentionPlanView> => {
  const name = (backup: Backup): { id: string; at: string } => ({ id: backup.id, at: timeOf(backup) });
  return {
    retention: viewRetention({ cluster, backups: { ...backups, policy: plan.policy } }),
    deletes: plan.deleted.map(name),
    deletesSooner: plan.shortened.map(name),
    deletesLogAfter: plan.withoutLog.map(name),
    losing: lostIdsOf(plan),
    warnings: [...plan.warnings],
  };
};

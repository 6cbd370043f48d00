import { nextUpgradeStep, servingSideOf, UPGRADE_PHASES, type ExistingCluster, type MigrationReading } from '@holdfast/domain';
import { newerVersionsOf } from '@holdfast/workflows/operations';
import { z } from 'zod';

/** Workers observe every 2 s, and give up on a server after 30 s. */
const READING_MS_MAX = 60_000;
const WITHHELD = 'Changes are not reaching the standby nodes. Seeing why needs the permission cluster.logs.';

export const upgradeView = z.object({
  from: z.string(),
  to: z.string(),
  phase: z.enum(UPGRADE_PHASES),
  since: z.iso.datetime(),
  cause: z.string().optional().meta({ description: 'Why it is `broken`.' }),
  canRollBack: z.boolean(),
  replication: z
    .object({
      at: z.iso.datetime(),
      lagBytes: z.number().optional(),
      lagMs: z.number().optional(),
      problem: z.string().optional(),
      retention: z.string().optional(),
    })
    .optional()
    .meta({ description: 'From the serving nodes to those in `aside`. Only while they follow, and if it was observed within the last minute.' }),
  next: z.string(),
});

export const newerVersionsField = z
  .array(z.object({ version: z.string(), whyNot: z.string().optional().meta({ description: 'Why the cluster cannot be upgraded to it directly.' }) }))
  .optional()
  .meta({ description: 'The engine’s newer major versions, newest first. Absent if there is none, and during an upgrade.' });

type Shown = { upgrade?: z.infer<typeof upgradeView>; newerVersions?: z.infer<typeof newerVersionsField> };

/** @param showsProblem a server's message may quote the row that failed */
export const viewUpgrade = (cluster: ExistingCluster, seen?: MigrationReading['upgrade'], showsProblem = false): Shown => {
  if (cluster.status === 'deleted') return {};
  if (cluster.upgrade === undefined) {
    const newerVersions = newerVersionsOf(cluster);
    return newerVersions.length === 0 ? {} : { newerVersions };
  }
  const { from, to, phase, since, cause } = cluster.upgrade;
  const isCurrent = phase === 'following' && seen !== undefined && Date.parse(seen.at) > Math.max(Date.parse(since), Date.now() - READING_MS_MAX);
  const replication = isCurrent ? { ...seen, ...(seen.problem !== undefined && !showsProblem && { problem: WITHHELD }) } : undefined;
  const canRollBack = phase === 'following' && servingSideOf(cluster) === 'new' && replication?.problem === undefined;
  const next = nextUpgradeStep(cluster, cluster.upgrade, replication?.problem !== undefined);
  return { upgrade: { from, to, phase, since, cause, canRollBack, replication, next } };
};

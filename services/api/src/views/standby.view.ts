import { CLUSTER_STATUS_WORDS, healthWithoutAdvice, standbyStatusOf, statusWord, type ClusterReadings, type ExistingCluster } from '@holdfast/domain';
import { z } from 'zod';

export const siteView = z.object({ id: z.string(), name: z.string() });

export const standbyView = z
  .object({
    source: siteView.meta({ description: 'The cluster that it follows.' }),
    delayMs: z.int().optional().meta({ description: 'It receives each commit at once, and applies it only after this time.' }),
    stopAt: z.iso.datetime().optional().meta({ description: 'It was told to apply every commit before this time, and no later one.' }),
    isStopped: z.boolean().optional().meta({ description: 'Whether a node has reached `stopAt`. Absent with `at`.' }),
    isRejoining: z.literal(true).optional().meta({ description: 'It was the source until a switch, and its former primary does not follow yet.' }),
    loss: z
      .object({
        state: z.enum(['nothing', 'since', 'unknown']).meta({ description: '`nothing`: it has all that the source wrote until a few seconds ago.' }),
        since: z.iso.datetime().optional().meta({ description: 'It has every write until this time.' }),
        ms: z.int().optional().meta({ description: 'How long ago that is, or 0. Absent if the loss is unknown.' }),
        detail: z.string(),
      })
      .optional()
      .meta({ description: 'What a forced switch would lose now. A delay adds nothing to it. Absent with `at`.' }),
  })
  .meta({ id: 'Standby', description: 'Only of a standby. It serves reads, takes no writes and no backups, and has no failover.' });

export const linkedStandbyView = siteView
  .extend({
    status: z.enum(CLUSTER_STATUS_WORDS).optional(),
    health: z.enum(['healthy', 'degraded', 'unknown']).optional(),
    provider: z.string().optional(),
    region: z.string().optional(),
    standby: standbyView.optional(),
  })
  .meta({ id: 'LinkedStandby', description: 'With `at`, it has only its id and name.' });
type LinkedStandby = z.infer<typeof linkedStandbyView>;

/** A former source still lists its standbys until it follows the new one. */
export const viewSites = (
  cluster: ExistingCluster,
  seen: ClusterReadings | undefined,
  now: Date,
): { standby?: z.infer<typeof standbyView>; standbys?: LinkedStandby[] } => {
  const standby = standbyStatusOf(cluster, seen, now);
  return standby ? { standby } : { ...(cluster.standbys && { standbys: cluster.standbys.map(({ id, name }) => ({ id, name })) }) };
};

export const viewLinkedStandby = (cluster: ExistingCluster, seen: ClusterReadings): LinkedStandby => {
  const { id, name, provider, region } = cluster;
  const standby = standbyStatusOf(cluster, seen, new Date());
  return { id, name, status: statusWord(cluster), health: healthWithoutAdvice(cluster, seen)?.state, provider, region, standby };
};

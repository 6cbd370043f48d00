import { GROWTH_STEPS_SECONDS, type DiskHistory } from '@holdfast/domain';
import type { Pool } from 'pg';
import { RESOLUTIONS } from './node-samples.js';

const [FINEST, BY_MINUTE] = RESOLUTIONS;
const STEPS_PER_WINDOW = 3;

/** Each mark is one look-up in the primary key. It may be older than asked for by half a step. */
const HISTORIES = `
  select cluster_id as "clusterId", node_id as "nodeId", disk_used_bytes as "usedBytes", disk_total_bytes as "totalBytes", (
    select coalesce(json_agg(marks), '[]') from (
      select json_agg(json_build_object('ageSeconds', extract(epoch from newest.at - mark.at), 'usedBytes', mark.disk_used_bytes) order by back) as marks
      from unnest($3::int[]) as step, generate_series(1, ${STEPS_PER_WINDOW}) as back, lateral (
        select at, disk_used_bytes from node_health.samples
        where node_id = newest.node_id and disk_used_bytes is not null
          and step_seconds = case when step * ${STEPS_PER_WINDOW + 1} <= ${FINEST.keptSeconds} then ${FINEST.stepSeconds} else ${BY_MINUTE.stepSeconds} end
          and at between newest.at - (back + 0.5) * step * interval '1 s' and newest.at - back * step * interval '1 s'
        order by at desc limit 1) as mark
      group by step having count(*) = ${STEPS_PER_WINDOW}) as complete) as windows
  from (
    select distinct on (node_id) * from node_health.samples
    where step_seconds = ${FINEST.stepSeconds} and at >= $1::timestamptz - interval '${3 * FINEST.stepSeconds} s'
      and disk_used_bytes is not null and disk_total_bytes is not null and ($2::text[] is null or cluster_id = any($2))
    order by node_id, at desc) as newest`;

/** How the disks of these clusters, by default of all, have grown. Leaves out nodes that have no recent sample. */
export const readDiskHistories = async (pool: Pick<Pool, 'query'>, now: Date, clusterIds?: readonly string[]): Promise<DiskHistory[]> =>
  (await pool.query<DiskHistory>(HISTORIES, [now, clusterIds ?? null, GROWTH_STEPS_SECONDS])).rows;

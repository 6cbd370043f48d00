import { createHash } from 'node:crypto';
import {
  acrossTime,
  amountOf,
  isSize,
  LOAD_RULES,
  loadLines,
  OTHER,
  topOf,
  type LoadKind,
  type LoadLine,
  type LoadMetric,
  type LoadStep,
  type LoadSubject,
} from '@holdfast/domain';
import type { Pool } from 'pg';
import { stepsOf, type SampleRange } from './node-samples.js';
import { LIVE_SCHEMA } from './read-models-postgres.js';

const DAY_SECONDS = 86_400;

/** The history is kept at these resolutions, the finest first: at most 2,232 steps of each kind for a node. Sizes begin with the second. */
export const LOAD_RESOLUTIONS = [
  { stepSeconds: 60, keptSeconds: DAY_SECONDS / 4 },
  { stepSeconds: 600, keptSeconds: 8 * DAY_SECONDS },
  { stepSeconds: 3600, keptSeconds: 30 * DAY_SECONDS },
] as const;
const COARSEST = LOAD_RESOLUTIONS[2];
const resolutionsOf = (kind: LoadKind): (typeof LOAD_RESOLUTIONS)[number][] => LOAD_RESOLUTIONS.slice(isSize(kind) ? 1 : 0);

/** Of each kind in a cluster. Those of the last ten minutes stay first, and then the heaviest. */
export const LOAD_SUBJECTS_MAX = 1_000;
/** An open writing transaction delays the readers of facts, so every statement here changes few rows. */
const DELETIONS_PER_STATEMENT = 2_000;

/** Stands for a node's id in the steps of all nodes together. */
export const WHOLE_CLUSTER = '';

/** The same on every node and after an upgrade. It would confirm a guess of the text, so it never leaves the control plane. */
export const subjectId = ({ name, database, user }: LoadSubject): string => {
  const digest = createHash('sha256')
    .update(JSON.stringify([name, database, user]))
    .digest();
  return String(digest.readBigInt64BE());
};

/** One collection of one kind. */
export interface CollectedLoad {
  readonly clusterId: string;
  readonly kind: LoadKind;
  readonly at: Date;
  /** By the node's id, or WHOLE_CLUSTER. */
  readonly steps: ReadonlyMap<string, LoadStep>;
  /** By the ids of the steps' entries. */
  readonly subjects: ReadonlyMap<string, LoadSubject>;
}

export interface LoadSeries {
  readonly stepSeconds: number;
  /** The beginning of each step. */
  readonly times: readonly Date[];
  /** The line for all others has no subject. */
  readonly lines: readonly (LoadLine & { readonly subject?: LoadSubject })[];
  /** Those of the range's last collection. */
  readonly notes: readonly string[];
}

interface StepRow {
  readonly node_id: string;
  readonly at: Date;
  readonly seconds: number;
  readonly ids: readonly string[];
  /** The amounts of all entries, one entry after the other. */
  readonly amounts: readonly number[];
  readonly notes: readonly string[];
}

const stepIn = ({ seconds, ids, amounts, notes }: StepRow): LoadStep => {
  const width = amounts.length / ids.length;
  return { seconds, notes, entries: ids.map((id, at) => ({ id, amounts: amounts.slice(at * width, (at + 1) * width) })) };
};

const stepsBy = <Key>(rows: readonly StepRow[], keyOf: (row: StepRow) => Key): Map<Key, LoadStep[]> => {
  const steps = new Map<Key, LoadStep[]>(rows.map((row) => [keyOf(row), []]));
  for (const row of rows) steps.get(keyOf(row))?.push(stepIn(row));
  return steps;
};

const beginningOf = (at: Date, stepSeconds: number): Date => new Date(at.getTime() - (at.getTime() % (stepSeconds * 1000)));

/** The history of clusters' load. Not derived from facts. It holds query texts, and is not part of the control plane's backup. */
export class LoadHistory {
  constructor(private readonly pool: Pick<Pool, 'query'>) {}

  /** Replaces an earlier collection of the same step, and brings the coarser resolutions up to date. */
  async save(collected: CollectedLoad): Promise<void> {
    const { clusterId, kind, at } = collected;
    await this.saveSubjects(collected);
    let finer: number | undefined;
    for (const { stepSeconds } of resolutionsOf(kind)) {
      const from = beginningOf(at, stepSeconds);
      const steps = finer === undefined ? collected.steps : await this.condensed(collected, finer, from, new Date(from.getTime() + stepSeconds * 1000));
      const rows = [...steps].map(([nodeId, { seconds, entries, notes }]) => ({
        ...{ node_id: nodeId, seconds, notes },
        ...{ ids: entries.map(({ id }) => id), amounts: entries.flatMap(({ amounts }) => amounts) },
      }));
      await this.pool.query(
        `insert into node_health.load_steps (cluster_id, kind, step_seconds, at, node_id, seconds, ids, amounts, notes)
         select $1, $2, $3, $4, node_id, seconds, ids, amounts, notes from jsonb_populate_recordset(null::node_health.load_steps, $5)
         on conflict (cluster_id, kind, node_id, step_seconds, at) do update
           set (seconds, ids, amounts, notes) = (excluded.seconds, excluded.ids, excluded.amounts, excluded.notes)`,
        [clusterId, kind, stepSeconds, from, JSON.stringify(rows)],
      );
      finer = stepSeconds;
    }
  }

  /** The `limit` largest subjects of a range, and the rest. Sizes exist only for WHOLE_CLUSTER. */
  async series(clusterId: string, nodeId: string, metric: LoadMetric, range: SampleRange & { readonly limit: number }, now = new Date()): Promise<LoadSeries> {
    const { kind } = LOAD_RULES[metric];
    const reaching = resolutionsOf(kind).filter(({ keptSeconds }) => now.getTime() - range.from.getTime() <= keptSeconds * 1000);
    // Growth needs the first size of the range, which a coarser step has lost.
    const wantedSeconds = isSize(kind) ? 0 : (range.to.getTime() - range.from.getTime()) / 1000 / range.points;
    // A coarser resolution has fewer rows to read, but its first step may begin long before the range.
    const stored = (reaching.findLast(({ stepSeconds }) => stepSeconds <= wantedSeconds) ?? reaching[0] ?? COARSEST).stepSeconds;
    const { stepSeconds, times } = stepsOf(range, stored);
    const rows = await this.read({ clusterId, kind }, [nodeId], stored, times[0] ?? range.to, range.to);
    const byTime = stepsBy(rows, ({ at }) => beginningOf(at, stepSeconds).getTime());
    const subjects = `from node_health.load_subjects where cluster_id = $1 and kind = $2`;
    const named = new Set((await this.pool.query<{ id: string }>(`select id ${subjects}`, [clusterId, kind])).rows.map(({ id }) => id));
    const steps = times.map((time) => byTime.get(time.getTime()) ?? []);
    const lines = loadLines(metric, steps, range.limit, (id) => named.has(id));
    const found = await this.pool.query<{ id: string; alias: string; subject: LoadSubject }>(`select id, alias, subject ${subjects} and id = any($3)`, [
      clusterId,
      kind,
      lines.map(({ id }) => id),
    ]);
    const shown = lines.flatMap((line) =>
      line.id === OTHER ? [line] : found.rows.filter(({ id }) => id === line.id).map(({ alias, subject }) => ({ ...line, id: alias, subject })),
    );
    return { stepSeconds, times, lines: shown, notes: rows.at(-1)?.notes ?? [] };
  }

  /** Removes what is older than its resolution is kept, and everything of deleted clusters, also their findings. */
  async expire(now = new Date()): Promise<void> {
    const before = (seconds: number): Date => new Date(now.getTime() - seconds * 1000);
    for (const { stepSeconds, keptSeconds } of LOAD_RESOLUTIONS) {
      await this.remove('load_steps', 'step_seconds = $1 and at < $2', [stepSeconds, before(keptSeconds + stepSeconds)]);
    }
    await this.remove('load_subjects', 'seen_at < $1', [before(COARSEST.keptSeconds + COARSEST.stepSeconds)]);
    for (const table of ['load_steps', 'load_subjects', 'checks']) {
      const { rows } = await this.pool.query<{ id: string }>(
        `select id from ${LIVE_SCHEMA}.clusters, lateral (select from node_health.${table} where cluster_id = clusters.id limit 1) as kept
         where status = 'deleted'`,
      );
      for (const { id } of rows) await this.remove(table, 'cluster_id = $1', [id]);
    }
  }

  private async saveSubjects({ clusterId, kind, at, steps, subjects }: CollectedLoad): Promise<void> {
    const weights = new Map<string, number>();
    for (const entry of [...steps.values()].flatMap(({ entries }) => entries)) weights.set(entry.id, Math.max(weights.get(entry.id) ?? 0, amountOf(entry, 0)));
    const rows = [...subjects].filter(([id]) => weights.has(id)).map(([id, subject]) => ({ id, subject, weight: weights.get(id) }));
    if (rows.length === 0) return;
    const saved = await this.pool.query<{ isNew: boolean }>(
      `insert into node_health.load_subjects as old (cluster_id, kind, seen_at, id, subject, weight)
       select $1, $2, $3, id, subject, weight from jsonb_populate_recordset(null::node_health.load_subjects, $4)
       on conflict (cluster_id, kind, id) do update set seen_at = excluded.seen_at, weight = greatest(old.weight, excluded.weight)
       returning xmax = 0 as "isNew"`,
      [clusterId, kind, at, JSON.stringify(rows)],
    );
    if (!saved.rows.some(({ isNew }) => isNew)) return;
    await this.pool.query(
      `delete from node_health.load_subjects where cluster_id = $1 and kind = $2 and id = any(array(
         select id from node_health.load_subjects where cluster_id = $1 and kind = $2
         order by seen_at > $3::timestamptz - interval '10 minutes' desc, weight desc offset ${LOAD_SUBJECTS_MAX}))`,
      [clusterId, kind, at],
    );
  }

  private async condensed(collected: CollectedLoad, finerSeconds: number, from: Date, to: Date): Promise<Map<string, LoadStep>> {
    const rows = await this.read(collected, [...collected.steps.keys()], finerSeconds, from, to);
    return new Map(
      [...stepsBy(rows, (row) => row.node_id)].map(([nodeId, own]) => {
        const step = acrossTime(collected.kind, own);
        return [nodeId, { ...step, entries: topOf(collected.kind, step.entries) }];
      }),
    );
  }

  /** Oldest first. */
  private async read(of: Pick<CollectedLoad, 'clusterId' | 'kind'>, nodeIds: readonly string[], stepSeconds: number, from: Date, to: Date): Promise<StepRow[]> {
    const { rows } = await this.pool.query<StepRow>(
      `select node_id, at, seconds, ids, amounts, notes from node_health.load_steps
       where cluster_id = $1 and kind = $2 and node_id = any($3) and step_seconds = $4 and at >= $5 and at < $6 order by at`,
      [of.clusterId, of.kind, nodeIds, stepSeconds, from, to],
    );
    return rows;
  }

  private async remove(table: string, condition: string, values: unknown[]): Promise<void> {
    const some = `select ctid from node_health.${table} where ${condition} limit ${DELETIONS_PER_STATEMENT} for update skip locked`;
    for (let removed = DELETIONS_PER_STATEMENT; removed === DELETIONS_PER_STATEMENT;) {
      removed = (await this.pool.query(`delete from node_health.${table} where ctid = any(array(${some}))`, values)).rowCount ?? 0;
    }
  }
}

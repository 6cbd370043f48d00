import { factId, findSource } from '@holdfast/activities';
import {
  ALERTS_FOLD, alertsStream, decideAlerts, evolveAlerts, forecastDisk, GAUGED_KINDS, messageOf, projectOfCluster, ruleIn, VersionConflict,
  type AlertRuleName, type AlertSubject, type AlertTimers, type Clock,
  type ClusterAlerts, type Secrets, versionsNearTheirEnd,
} from '@holdfast/domain';
import { ENGINES, specOf } from '@holdfast/engines/specs';
import {
  AlertFacts, AlertTables, NodeReadings, NodeSamples, PostgresMigrationReadings, READ_MODELS_VERSION, readDiskHistories, readModelsVersion, type AlertSource,
  CheckReports, UpdateReports,
} from '@holdfast/infra/read-models';
import { whileLocked, type Storage } from '@holdfast/infra/storage';
import type { Logger } from 'pino';
import { AuthorityWatch } from './authority-watch.js';
import { NewMachines } from './new-machines.js';
import { repeat } from '../../shared/repeat.js';

/** Advisory lock of the one worker that evaluates: "alrt" in ASCII. */
const EVALUATOR_LOCK = 0x616c7274;
const INTERVAL_MS = 5_000;
/** Values and certificates are looked for in all clusters at this interval. */
const SCAN_INTERVAL_MS = 30_000;
/** Evaluated between two queries, so that the watcher in the same process never waits for long. */
const CLUSTERS_AT_A_TIME = 100;
const DEFAULTS = { rules: {} };

/** What is remembered of a cluster for as long as it is evaluated. */
interface Known {
  readonly alerts: ClusterAlerts;
  /** Of its stream of alerts; -1 without one. */
  readonly version: number;
  readonly timers: AlertTimers;
}

/**
 * Evaluates the alert rules and records their facts. The database picks out the clusters that may need an alert; the others cost nothing here.
 * Each fact is appended at the version that it was decided on, so a second worker or a restart cannot repeat it.
 */
export class Alerting {
  private readonly tables: AlertTables;
  private readonly readings: NodeReadings;
  private readonly samples: NodeSamples;
  private readonly authorities: AuthorityWatch | undefined;
  private known = new Map<string, Known>();
  private scannedAtMs = -Infinity;
  /** By cluster id: why its last evaluation failed. */
  private failures = new Map<string, string>();
  private problem: string | undefined;

  constructor(
    private readonly storage: Pick<Storage, 'store' | 'pool'>,
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, 'warn'>,
    private readonly backsUpByDefault = false,
    secrets?: Pick<Secrets, 'get'>,
  ) {
    this.authorities = secrets && new AuthorityWatch(secrets, logger);
    this.tables = new AlertTables(storage.pool);
    this.readings = new NodeReadings(storage.pool);
    this.samples = new NodeSamples(storage.pool);
  }

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const rhythm = { name: 'Evaluating alerts', intervalMs: INTERVAL_MS, logger: this.logger };
    await repeat({ ...rhythm, signal }, async () => {
      // Nobody can tell what happened while this worker did not evaluate.
      this.known.clear();
      await whileLocked(this.storage.pool, EVALUATOR_LOCK, async (lost) => {
        const ended = AbortSignal.any([signal, lost]);
        const machines = new NewMachines(this.storage.store, this.backsUpByDefault);
        await Promise.all([
          repeat({ ...rhythm, signal: ended }, async () => void (await this.evaluate(ended))),
          repeat({ ...rhythm, intervalMs: SCAN_INTERVAL_MS, signal: ended }, () => machines.report(this.clock.now())),
        ]);
      });
      this.problem = undefined;
    });
  }

  /** Throws if this worker evaluates, and its last evaluation was incomplete. */
  check(): string {
    if (this.problem !== undefined) throw new Error(this.problem);
    return 'No evaluation has failed here.';
  }

  /** Evaluates once, and returns the number of clusters that it had to look at. */
  async evaluate(signal?: AbortSignal): Promise<number> {
    try {
      const isRebuilding = (await readModelsVersion(this.storage.pool)) !== READ_MODELS_VERSION;
      const count = await this.evaluateFrom(isRebuilding ? new AlertFacts(this.storage) : this.tables, signal);
      const rebuilding = isRebuilding ? 'The read models are of another version. Until the projector has rebuilt them, only node and metric alerts fire, and none resolves.' : undefined;
      this.problem = this.failures.size > 0 ? `The alerts of ${this.failures.size} of the clusters cannot be evaluated.` : rebuilding;
      return count;
    } catch (error) {
      this.problem = `Alerts cannot be evaluated: ${messageOf(error)}`;
      throw error;
    }
  }

  private async evaluateFrom(source: AlertSource, signal: AbortSignal | undefined): Promise<number> {
    const rules = await source.rules();
    const waiting = [...this.known].flatMap(([id, { timers, alerts }]) => (Object.keys(timers).length + alerts.open.length > 0 ? [id] : []));
    const migrations = new PostgresMigrationReadings(this.storage.pool);
    const migrating = await migrations.observed();
    const ids = [...new Set([...waiting, ...this.failures.keys(), ...migrating, ...(await source.troubled(this.clock.now())), ...(await this.scan(source, [DEFAULTS, ...rules.values()]))])];
    const [known, failures] = [new Map<string, Known>(), new Map<string, string>()];
    for (let at = 0; at < ids.length && signal?.aborted !== true; at += CLUSTERS_AT_A_TIME) {
      const some = ids.slice(at, at + CLUSTERS_AT_A_TIME);
      const now = this.clock.now();
      const [load, readings, samples] = [await source.load(some), await this.readings.of(some), await this.samples.latest(some, now)];
      const disks = await readDiskHistories(this.storage.pool, now, some);
      const updates = await new UpdateReports(this.storage.pool).of(some);
      const gauges = await new CheckReports(this.storage.pool).gaugesOf(some);
      for (const id of some) {
        try {
          const found = await load(id);
          if (found === undefined) continue;
          const { cluster, signals, version } = found;
          const project = projectOfCluster(cluster);
          const seen = { readings: readings.get(id) ?? { nodes: [] }, samples: samples.filter(({ clusterId }) => clusterId === id) };
          // The engine's message may quote users' data, which must reach no fact.
          const observed = migrating.includes(id) ? await migrations.read(id) : {};
          const subject = {
            project,
            settings: rules.get(project) ?? DEFAULTS,
            cluster,
            source: cluster.standby && (await findSource(this.storage.store, cluster)),
            spec: specOf(cluster.engine),
            signals,
            disks: disks.filter(({ clusterId }) => clusterId === id),
            updates: updates.filter(({ clusterId }) => clusterId === id),
            gauges: gauges.filter(({ clusterId }) => clusterId === id),
            isMigrationBroken: observed.replication?.problem !== undefined,
            isUpgradeStalled: observed.upgrade?.problem !== undefined,
            ...this.authorities?.of(id),
            now,
            ...seen,
          };
          known.set(id, await this.decide({ ...subject, expectsBackups: this.expectsBackups(source) }, version, source === this.tables));
        } catch (error) {
          failures.set(id, messageOf(error));
          if (this.failures.get(id) !== failures.get(id)) this.logger.warn({ err: error, clusterId: id }, 'The alerts of a cluster cannot be evaluated; retrying each round.');
          const before = this.known.get(id);
          // Its timers go on. Its stream is read again, since an append that has failed may have been stored.
          if (before !== undefined) known.set(id, { ...before, version: -Infinity });
        }
      }
    }
    [this.known, this.failures] = [known, failures];
    return ids.length;
  }

  private async scan(source: AlertSource, projects: readonly AlertSubject['settings'][]): Promise<string[]> {
    const now = this.clock.now();
    if (Math.abs(now.getTime() - this.scannedAtMs) < SCAN_INTERVAL_MS) return [];
    const limitsOf = (rule: AlertRuleName): number[] => projects.map((settings) => Number(ruleIn(settings, rule).limit));
    this.scannedAtMs = now.getTime();
    const unscheduled = this.expectsBackups(source) ? await this.tables.unscheduled() : [];
    const filling = (await readDiskHistories(this.storage.pool, now)).filter((history) => forecastDisk(history) !== undefined);
    const strained = await source.strained(now, (rule) => (rule === 'certificate' ? Math.max : Math.min)(...limitsOf(rule)));
    const ending = ENGINES.flatMap((engine) => versionsNearTheirEnd(engine, now).map((one) => `${engine.id} ${one}`));
    const outdated = [...(await new UpdateReports(this.storage.pool).withFindings()), ...(source === this.tables ? await this.tables.running(ending) : [])];
    const all = ENGINES.flatMap(({ id, versions }) => versions.map((one) => `${id} ${one}`));
    const unsound = source === this.tables && this.authorities ? await this.authorities.among(await this.tables.running(all), now) : [];
    const exhausted = await new CheckReports(this.storage.pool).fullerThan(Math.min(...GAUGED_KINDS.flatMap(limitsOf)));
    return [...unscheduled, ...unsound, ...exhausted, ...outdated, ...filling.map(({ clusterId }) => clusterId), ...strained];
  }

  /** Only the read models know which clusters have a schedule. */
  private expectsBackups(source: AlertSource): boolean {
    return this.backsUpByDefault && source === this.tables;
  }

  /**
   * @param seenVersion of the cluster's alerts in the read model, which shows that somebody has acknowledged or muted one
   * @param hasSignals without them, an alert on an operation or on backups would seem to be over
   */
  private async decide(subject: AlertSubject, seenVersion: number, hasSignals: boolean): Promise<Known> {
    const { id } = subject.cluster;
    const stream = alertsStream(id);
    const before = this.known.get(id);
    const { alerts, version } = before !== undefined && before.version >= seenVersion ? before : await this.read(stream);
    const { events: all, timers } = decideAlerts(subject, alerts, before?.timers ?? {});
    const events = all.filter(({ type }) => hasSignals || type !== 'AlertResolved');
    if (events.length === 0) return { alerts, version, timers };
    // After a restore of the store a version is used again, and receivers must not take its fact for a repeat.
    const facts = events.map((event, at) => ({ id: factId(stream, version + at, subject.now.getTime(), event.type), ...event, schemaVersion: 1, meta: { actor: 'system:alerts', correlationId: stream } }));
    try {
      const appended = await this.storage.store.append(stream, version < 0 ? 'no-stream' : version, facts);
      return { alerts: events.reduce(evolveAlerts, alerts), version: appended.version, timers };
    } catch (error) {
      if (!(error instanceof VersionConflict)) throw error;
      // The next evaluation decides again.
      return { ...(await this.read(stream)), timers };
    }
  }

  private async read(stream: string): Promise<Omit<Known, 'timers'>> {
    const found = await this.storage.store.readState(stream, ALERTS_FOLD);
    return { alerts: found?.state ?? ALERTS_FOLD.initial, version: found?.last.version ?? -1 };
  }
}

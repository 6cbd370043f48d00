import { createHash, randomUUID } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { GRPC, hasStatus, withinCallTimeout } from '@holdfast/infra/temporal';
import type { Client } from '@temporalio/client';
import type { Pool } from 'pg';
import type { Logger } from 'pino';
import { repeat } from '../../shared/repeat.js';

/** The name of Holdfast's Worker Deployment in Temporal. */
export const DEPLOYMENT = 'holdfast';

const INTERVAL_MS = 1_000;
/** A build counts as gone when none of its workers has reported for this long. */
const LEASE_MS = 10_000;
/** After an outage of the database or of Temporal, the other workers get this many rounds to report again. */
const ROUNDS_MIN = 4;
/** Temporal is asked at least this often, since it may have lost its database. */
const ASK_INTERVAL_MS = 10_000;

export interface VersionParts {
  readonly pool: Pool;
  readonly client: Client;
  /** Undefined if this worker does not use versioning. */
  readonly buildId: string | undefined;
  /** Whether this worker takes tasks from Temporal now. */
  readonly isWorking: () => boolean;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
}

/**
 * Sends new operations to the newest build that has a worker. Workers report in the database, because Temporal lists a dead worker for minutes.
 * Only a worker of that build makes it current, and all workers agree on which one it is, so builds never take turns. See decision 0088.
 */
export class WorkerVersions {
  private readonly worker = randomUUID();
  private living: ReadonlySet<string> = new Set();
  private rounds = 0;
  private readAt = -Infinity;
  /** The builds that were living when Temporal's current version was last found to be right. */
  private settled = { builds: '', at: -Infinity };
  private refusal: string | undefined;

  constructor(private readonly parts: VersionParts) {}

  /** Reports whether no worker of this build is left. False in case of doubt. */
  isGone(buildId: string): boolean {
    return this.isInformed && !this.living.has(buildId);
  }

  /** Throws if this build should be the current one, and Temporal refuses that. */
  check(): void {
    if (this.refusal !== undefined) throw new Error(this.refusal);
  }

  /** Runs until the signal is aborted. */
  run(signal: AbortSignal): Promise<void> {
    return repeat({ name: 'Choosing the current worker version', intervalMs: INTERVAL_MS, signal, logger: this.parts.logger }, () => this.round());
  }

  /** Lets the other workers take over this build's operations at once, if this was its last worker. */
  async leave(): Promise<void> {
    if (this.parts.buildId === undefined) return;
    // If the database is down, the report expires anyway.
    await this.parts.pool.query('update dispatcher.workers set until = now() where worker = $1', [this.worker]).catch(() => undefined);
  }

  private get isInformed(): boolean {
    return this.rounds >= ROUNDS_MIN && performance.now() - this.readAt < LEASE_MS / 2;
  }

  private async round(): Promise<void> {
    const { pool, buildId, isWorking } = this.parts;
    if (!isWorking()) return;
    if (buildId !== undefined) {
      await pool.query(
        `with forgotten as (delete from dispatcher.workers where until < now() - interval '1 day' and worker <> $1)
         insert into dispatcher.workers values ($1, $2, now() + $3 * interval '1 ms') on conflict (worker) do update set until = excluded.until`,
        [this.worker, buildId, LEASE_MS],
      );
    }
    const { rows } = await pool.query<{ build_id: string; lives: boolean }>('select distinct build_id, until > now() as lives from dispatcher.workers order by 1');
    this.living = new Set(rows.filter(({ lives }) => lives).map((row) => row.build_id));
    this.rounds = performance.now() - this.readAt < LEASE_MS / 2 ? this.rounds + 1 : 1;
    this.readAt = performance.now();
    // Without rows, versioning is not in use, and Temporal need not support it.
    if (rows.length === 0) return;
    const builds = [...this.living].join();
    if (builds === this.settled.builds && performance.now() - this.settled.at < ASK_INTERVAL_MS) return;
    if (!(await this.chooseCurrent())) return;
    this.settled = { builds, at: performance.now() };
    // Versioning was turned off, and Temporal sends tasks to workers without a version again.
    if (builds === '' && this.refusal === undefined) await pool.query('delete from dispatcher.workers where until <= now()');
  }

  /** Returns false if it is too early to decide. */
  private async chooseCurrent(): Promise<boolean> {
    const { client, buildId, logger } = this.parts;
    const { namespace, identity } = client.options;
    const { builds, current, conflictToken } = await describeDeployment(client);
    // Temporal learns of a build at its first poll.
    if (buildId !== undefined && !builds.includes(buildId)) return false;
    const wanted = builds.findLast((build) => this.living.has(build));
    if (wanted !== buildId || wanted === current) {
      this.refusal = undefined;
      return true;
    }
    const isGoingBack = current !== undefined && (wanted === undefined || builds.indexOf(wanted) < builds.indexOf(current));
    if (isGoingBack && !this.isInformed) return false;
    try {
      await withinCallTimeout(client, () => client.workflowService.setWorkerDeploymentCurrentVersion({ namespace, identity, deploymentName: DEPLOYMENT, buildId: buildId ?? '', conflictToken }));
      logger.info({ buildId, before: current }, 'New operations now run on the build of this worker.');
    } catch (error) {
      if (!hasStatus(error, GRPC.permissionDenied)) throw error;
      const refusal = `Temporal does not permit this worker to make its build current; run: temporal worker deployment set-current-version --namespace ${namespace} --deployment-name ${DEPLOYMENT} ${buildId === undefined ? '--unversioned' : `--build-id ${buildId}`}`;
      if (this.refusal !== refusal) logger.warn(refusal);
      this.refusal = refusal;
    }
    return true;
  }
}

/** The builds that Temporal knows, in the order of their first poll. */
const describeDeployment = async (client: Client): Promise<{ builds: string[]; current: string | undefined; conflictToken: Uint8Array | null }> => {
  try {
    const { workerDeploymentInfo: info, conflictToken } = await withinCallTimeout(client, () => client.workflowService.describeWorkerDeployment({ namespace: client.options.namespace, deploymentName: DEPLOYMENT }));
    const versions = (info?.versionSummaries ?? []).map(({ deploymentVersion, createTime }) => ({ build: deploymentVersion?.buildId ?? '', at: Number(createTime?.seconds ?? 0) + (createTime?.nanos ?? 0) / 1e9 }));
    return { builds: versions.sort((one, other) => one.at - other.at).map(({ build }) => build), current: info?.routingConfig?.currentDeploymentVersion?.buildId ?? undefined, conflictToken };
  } catch (error) {
    if (hasStatus(error, GRPC.notFound)) return { builds: [], current: undefined, conflictToken: null };
    throw error;
  }
};

/** What a worker runs. */
const PACKAGES = ['domain', 'workflows', 'activities', 'infra', 'engines', 'services/worker'];
const CODE = /\.(?:js|sh|pl|awk|lua|java)$/;

/** A digest of the compiled code, so that the same build has the same id on every computer. The source maps of the bundles hold paths, and are left out. */
export const buildIdOf = (repository: string): string => {
  const hash = createHash('sha256');
  for (const folder of PACKAGES.map((name) => join(repository, name, 'dist'))) {
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => CODE.test(file) && !/\.test(-support)?\.js$/.test(file));
    for (const file of files.sort()) hash.update(readFileSync(join(folder, file), 'utf8').replace(/^\/\/# sourceMappingURL=.*$/gm, ''));
  }
  return hash.digest('hex').slice(0, 12);
};

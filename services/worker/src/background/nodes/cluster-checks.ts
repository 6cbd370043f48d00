import {
  duplicateFinding,
  duplicatesAmong,
  FINDINGS_PER_KIND_MAX,
  indexesToWatch,
  messageOf,
  rememberUses,
  reportOf,
  unusedFinding,
  watchedNodes,
  type CheckedServer,
  type Checker,
  type CheckOutcome,
  type CheckReport,
  type Clock,
  type ClusterNode,
  type DatabaseChecker,
  type ExistingCluster,
  type FindingLimits,
  type IndexHistories,
  type Secrets,
  type SeenIndex,
  type SkippedCheck,
  type TroubleFinding,
  type UseMarks,
} from '@holdfast/domain';
import type { CheckReports } from '@holdfast/infra/read-models';
import { asEvidence, serverAndLogin } from '../../shared/node-probe.js';

/** These bound what is stored for a cluster. Its databases share the last two equally. */
const DATABASES_MAX = 1_000;
const WATCHED_INDEXES_MAX = 10_000;
const STORED_PER_KIND_MAX = 200;

export interface CheckParts {
  readonly reports: CheckReports;
  readonly secrets: Pick<Secrets, 'get'>;
  readonly clock: Clock;
  readonly limits: FindingLimits;
}

type Outcome = Omit<CheckOutcome, 'scope' | 'name' | 'at'> & Pick<CheckReport, 'databases'> & { readonly memory?: unknown };

/** Far above any name, query text or statement of a real server's findings. */
const TEXT_CHARACTERS_MAX = 10_000;
const COUNTER_MAX = 2n ** 65n;
const PLAIN_WORDS = /^[\w ./:=,-]*$/;

/** Nodes are not trusted. What they send is stored, becomes part of alerts, and is copied into people's shells. */
const isPlausible = (value: unknown, field = ''): boolean => {
  if (typeof value === 'string') return value.length <= TEXT_CHARACTERS_MAX && (field !== 'command' || PLAIN_WORDS.test(value));
  if (typeof value === 'bigint') return value > -COUNTER_MAX && value < COUNTER_MAX;
  return typeof value !== 'object' || value === null || Object.entries(value).every(([name, each]) => isPlausible(each, name));
};

const requirePlausible = (outcome: Outcome): Outcome => {
  if (isPlausible({ ...outcome, skipped: [] })) return outcome;
  throw new Error('The answer has a name or a number that no real server sends. Check what runs on the node.');
};

const isReplica = ({ role }: ClusterNode): boolean => role.endsWith('replica');

/** Runs the checks of one cluster, one connection at a time, and stores their reports. A check that fails is stored as skipped. */
export class ClusterChecks {
  constructor(
    private readonly parts: CheckParts,
    private readonly cluster: ExistingCluster,
    private readonly checker: Checker,
  ) {}

  async checkNodes(): Promise<void> {
    const nodes = watchedNodes(this.cluster);
    for (const node of nodes) await this.record('node', node.name, async (memory) => this.checker.checkServer(await this.reach(node), memory));
    const names = nodes.map(({ name }) => name);
    await this.parts.reports.keepOnly(this.cluster.id, 'node', names);
  }

  /** Returns the databases in the order in which they are due, or none if they cannot be listed. */
  async listDatabases(): Promise<string[]> {
    const { databases } = this.checker;
    if (databases === undefined) return [];
    let names: string[] | undefined;
    await this.record('databases', '', async () => {
      const isStandby = this.cluster.standby !== undefined;
      const all = isStandby ? [] : await this.onWriter((at) => databases.list(at, DATABASES_MAX + 1));
      names = all.slice(0, DATABASES_MAX);
      const skipped: SkippedCheck[] = [];
      if (isStandby) skipped.push({ kinds: [], reason: 'A standby has the tables and indexes of its source: see the findings of that cluster.' });
      if (all.length > names.length) skipped.push({ kinds: [], reason: `This concerns those after the first ${DATABASES_MAX} by name.` });
      return { observations: [], skipped, databases: names };
    });
    return names === undefined ? [] : this.parts.reports.keepOnly(this.cluster.id, 'database', names);
  }

  /** @param among how many databases the cluster has */
  async checkDatabase(database: string, among: number): Promise<void> {
    const { databases } = this.checker;
    if (databases === undefined) return;
    await this.record('database', database, async (before) => {
      const { observations, skipped, indexes } = await this.onWriter((at) => databases.check(at, database));
      const duplicates = duplicatesAmong(indexes);
      const wanted = indexesToWatch(indexes, duplicates, this.parts.limits);
      const watched = wanted.slice(0, Math.floor(WATCHED_INDEXES_MAX / among));
      const unwatched: SkippedCheck = { kinds: ['unused-index'], reason: `Only the ${watched.length} largest indexes are watched.` };
      // Without the list of indexes, their histories must stay as they are.
      const isListed = indexes.length > 0 || !skipped.some(({ kinds }) => kinds.includes('unused-index'));
      const unused = isListed ? await this.findUnused(databases, database, watched, before as IndexHistories | undefined) : undefined;
      const findings = [
        ...duplicates.map((each) => duplicateFinding(each, databases.dropping(database, each.index, 'duplicate'))),
        ...(unused?.findings ?? []),
      ];
      return {
        observations,
        skipped: [...skipped, ...(unused?.skipped ?? []), ...(wanted.length > watched.length ? [unwatched] : [])],
        findings: findings.map((finding) => ({ ...finding, database })),
        perKindMax: Math.min(FINDINGS_PER_KIND_MAX, Math.ceil(STORED_PER_KIND_MAX / among)),
        memory: unused?.memory,
      };
    });
  }

  private async findUnused(
    databases: DatabaseChecker,
    database: string,
    watched: readonly SeenIndex[],
    before: IndexHistories | undefined,
  ): Promise<{ findings: TroubleFinding[]; skipped: SkippedCheck[]; memory: IndexHistories }> {
    const [readings, ids] = [new Map<string, UseMarks | undefined>(), watched.map(({ id }) => id)];
    const skipped: SkippedCheck[] = [];
    for (const node of ids.length === 0 ? [] : watchedNodes(this.cluster)) {
      try {
        readings.set(node.name, await databases.uses(await this.reach(node), database, ids));
      } catch (error) {
        readings.set(node.name, undefined);
        if (skipped.length === 0) skipped.push({ kinds: ['unused-index'], reason: messageOf(error) });
      }
    }
    const memory = rememberUses(before, watched, readings, this.parts.clock.now());
    const findings = watched.flatMap((index, at) => {
      const history = memory.indexes[at];
      if (history === undefined || skipped.length > 0 || history.quietMs < this.parts.limits.unusedMs) return [];
      return [unusedFinding(index, history, readings.size, databases.dropping(database, index, 'unused'))];
    });
    return { findings, skipped, memory };
  }

  private async record(scope: CheckReport['scope'], name: string, check: (memory: unknown) => Promise<Outcome>): Promise<void> {
    const { reports, clock, limits } = this.parts;
    const before = await reports.last(this.cluster.id, { scope, name });
    const outcome = await check(before?.memory)
      .then(requirePlausible)
      .catch((error: unknown): Outcome => ({
        observations: [],
        skipped: [{ kinds: [], reason: messageOf(error) }],
        databases: before?.report.databases,
      }));
    const skipped = outcome.skipped.map((each) => ({ ...each, reason: asEvidence(each.reason) }));
    const report = reportOf({ ...outcome, skipped, scope, name, at: clock.now().toISOString() }, before?.report.gauges ?? [], limits);
    await reports.save(this.cluster.id, { ...report, databases: outcome.databases }, outcome.memory);
  }

  /** Asks the primary, or the first member of a group that answers. */
  private async onWriter<Answer>(ask: (at: CheckedServer) => Promise<Answer>): Promise<Answer> {
    let problem: unknown = new Error('The cluster has no running primary.');
    for (const node of watchedNodes(this.cluster).filter((each) => !isReplica(each) && each.status === 'active')) {
      try {
        return await ask(await this.reach(node));
      } catch (error) {
        problem = error;
      }
    }
    throw problem;
  }

  private async reach(node: ClusterNode): Promise<CheckedServer> {
    const [server, superuser] = await serverAndLogin(this.parts.secrets, this.cluster, node);
    return { server, superuser, clusterName: this.cluster.name, isReplica: isReplica(node) || this.cluster.standby !== undefined };
  }
}

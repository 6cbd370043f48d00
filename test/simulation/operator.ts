import { clusterStream, operationStream, type ExistingCluster, type OperationAcceptedData, type OperatorVerb } from '@holdfast/domain';
import { findingsAtRest, type Finding } from './checks/at-rest.js';
import { Violation } from './checks/violation.js';
import { orRefusal } from './control-plane/api.js';
import { advisedRequests } from './engines/advice.js';
import { DAMAGING_FAULTS, type Faults } from './faults.js';
import type { Fields } from './scenes/scene.js';
import type { Simulation } from './simulation.js';

const LOOK_MS = 500;
const LOOK_MS_MAX = 5_000;
/** How long the watcher and the retries get before each action of a person. */
const PATIENCE_MS = 20_000;
/** Longer than the watcher's first pause between two repairs, and than the reaper's. */
const REST_MS_MAX = 11 * 60_000;
const ACTIONS_MAX = 6;
/** For all operations together, so that a watcher that begins one after another is found too. */
const OPERATIONS_MS_MAX = 20 * 60_000;

/** The person on call. Waits for the faults to pass, answers stuck operations, and replaces what was destroyed. */
export class Operator {
  /** By operation and step. */
  private readonly answers = new Map<string, number>();
  private readonly begunAt = Date.now();
  private actedAt = Date.now();
  private actions = 0;

  constructor(
    private readonly simulation: Simulation,
    private readonly faults: Faults,
  ) {}

  /**
   * Throws a Violation unless everything comes to rest.
   * Returns `stuck` if an operation cannot go on without a machine that was destroyed, and says so.
   */
  async settle(): Promise<'at-rest' | 'stuck'> {
    const { simulation, faults } = this;
    for (let unrestMs = 0, lookMs = LOOK_MS; ; lookMs = Math.min(lookMs * 1.04, LOOK_MS_MAX)) {
      await simulation.pass(lookMs);
      if (faults.active > 0) {
        this.actedAt = Date.now();
      } else if (simulation.open.size > 0) {
        for (const operation of [...simulation.open.values()]) if (!(await this.attend(operation))) return 'stuck';
      } else {
        const findings = await findingsAtRest(simulation);
        if (findings[0] === undefined) return 'at-rest';
        unrestMs += lookMs;
        if (unrestMs > REST_MS_MAX) throw new Violation(findings[0].invariant, findings.map(({ text }) => text).join('; '));
        await this.mend(findings[0]);
      }
    }
  }

  /** Returns false if no answer helps. */
  private async attend({ operationId, kind, plan }: OperationAcceptedData): Promise<boolean> {
    const { simulation } = this;
    const { store } = simulation;
    const { stuck, steps, pointOfNoReturnPassed, undoing } = simulation.journalOf(operationId);
    const accepted = store.boundsOf(operationId)[0]!;
    const silentMs = Date.now() - Date.parse((store.factsOf(operationStream(operationId)).at(-1) ?? accepted).at);
    const deadlineMs = undoing ? Infinity : (plan.steps.find(({ name }) => name === steps.at(-1)?.name)?.deadlineMs ?? 0);
    const neverEnds = (how: string): Violation => new Violation('never-ends', `${kind} ${how}: ${simulation.explain(operationId)}`);
    if (stuck === undefined && silentMs > deadlineMs + 60_000) throw neverEnds('is past its deadline, and not stuck');
    const lacksMachine = this.faults.struck.includes('server-destroyed') && (stuck ?? steps.at(-1))?.problem !== undefined;
    if (Date.now() - this.begunAt > OPERATIONS_MS_MAX) {
      if (lacksMachine) return false;
      throw neverEnds('goes on and on');
    }
    const isFailing = steps.at(-1)?.problem !== undefined && silentMs > 3 * PATIENCE_MS && !pointOfNoReturnPassed && !undoing;
    if (stuck === undefined && !isFailing) return true;
    const key = `${operationId}/${stuck?.step}/${undoing}`;
    const given = this.answers.get(key) ?? 0;
    if (given > 0 && Date.now() - this.actedAt < PATIENCE_MS) return true;
    if (given >= ACTIONS_MAX && lacksMachine) return false;
    if (given >= ACTIONS_MAX) throw neverEnds('stays stuck although its faults are over');
    const wanted: OperatorVerb[] = given < 2 ? ['retry'] : ['cancel', 'abort', 'skip', 'retry'];
    this.answers.set(key, given + 1);
    this.actedAt = Date.now();
    await simulation.api.answer(operationId, wanted.find((verb) => stuck?.answers.includes(verb)) ?? 'cancel', stuck?.step);
    return true;
  }

  private async mend({ cluster, text }: Finding): Promise<void> {
    const isRepairOwed = cluster?.nodes.some(({ id }) => this.simulation.world.hosts.get(id)?.server?.hasCrashed) === true;
    // A known limit: the undo of `cdc disable` cannot see whether the login is gone, and tells the user to run it again.
    // Nor does Holdfast restart peers unasked to finish a rotation.
    const isRepeatOwed =
      cluster !== undefined && /login of capture|password of the superuser/.test(text) && advisedRequests(this.simulation, cluster, text) !== undefined;
    const isDamaged =
      isRepeatOwed ||
      isRepairOwed ||
      cluster?.nodes.some(({ id }) => !this.simulation.world.hosts.has(id)) === true ||
      DAMAGING_FAULTS.some((fault) => this.faults.struck.includes(fault));
    if (cluster === undefined || !isDamaged || this.actions >= ACTIONS_MAX || Date.now() - this.actedAt < PATIENCE_MS) return;
    const remedies = advisedRequests(this.simulation, cluster, text) ?? this.remediesFor(cluster);
    this.actedAt = Date.now();
    for (let tried = 0; tried < remedies.length; tried += 1) {
      const [kind, fields] = remedies[(this.actions + tried) % remedies.length]!;
      const answer = await orRefusal(this.simulation.api.request(kind, fields, cluster.id));
      this.simulation.trace.note(`OPERATOR requests ${kind}, since ${text}: ${String(answer)}`);
      if (typeof answer === 'string') break;
    }
    this.actions += 1;
  }

  /** Only after Holdfast has refused to replace a destroyed primary without it. Rows that every surviving server has must still be kept. */
  private consentToLoss(clusterId: string): Fields {
    const { store, world, client } = this.simulation;
    const last = store.factsOf(clusterStream(clusterId)).findLast(({ type }) => type === 'FailoverRefused' || type === 'NodePromoted');
    if ((last?.data as { code?: string } | undefined)?.code !== 'data-at-risk') return {};
    const copies = world.serversOf(clusterId).flatMap(({ data }) => (data === undefined ? [] : [new Set(data.rows())]));
    client.forget(clusterId, (row) => copies.some((rows) => !rows.has(row)));
    return { allowDataLoss: true };
  }

  /** Each time, another one is tried first. */
  private remediesFor({ id: clusterId, nodes, status, endpoint, operations, replication, standby }: ExistingCluster): (readonly [string, Fields])[] {
    const { hosts } = this.simulation.world;
    const gone = nodes.find(({ id }) => !hosts.has(id));
    const repair = ['repair-cluster', {}] as const;
    if (status === 'stopped')
      return [
        ['start-cluster', { withoutSilent: true }],
        ['start-cluster', {}],
        ['replace-endpoint', {}],
      ];
    if (gone?.role === 'primary' && standby !== undefined) return [nodes.some(({ id }) => hosts.has(id)) ? repair : ['delete-cluster', {}]];
    if (gone?.role === 'primary') return [['fail-over-cluster', { primaryIsOff: true, ...this.consentToLoss(clusterId) }]];
    // A change to asynchronous replication is not undone when it fails, but repeated.
    const last = Object.values(operations).findLast(({ kind }) => kind === 'set-replication');
    if (gone === undefined && last?.outcome === 'failed' && replication === 'async') return [['set-replication', { to: 'async' }], repair];
    if (gone === undefined) return endpoint === undefined || hosts.has(endpoint.machineId) ? [repair] : [['replace-endpoint', {}]];
    if (gone.role === 'replica' && nodes.length < 3) return [['add-node', {}], repair];
    return [['add-node', { replace: gone.name }], ['remove-node', { node: gone.name, lost: true }], ['repair-cluster', { leaveOut: [gone.name] }], repair];
  }
}

// Which replica takes over in a failover, or why none may.
import {
  confirmsCommits,
  followsPrimary,
  hasFullDisk,
  isStoppedByDisk,
  lostBeforePrimary,
  mayBePromoted,
  nonePromotedText,
  primaryOf,
  PROMOTION_LAG_BYTES_MAX,
  replicasBehind,
  SLOW_ANSWER_MS,
  whyLossNeedsConsent,
  whyNoSuccessor,
  type ClusterNode,
  type EngineCredentials,
  type EngineNode,
  type FailoverCandidate,
  type FailoverFindings,
  type FoundReplicas,
  type NodeHealth,
  type NodeReading,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { FailoverAllowances, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { isAnswering, lookAt, type Answering } from '../nodes/answering.js';
import { replicated } from '../cluster/engine-drivers.js';
import { expectNoRival } from './lost-node.js';
import { strayBesideSilent } from './stray-primary.js';
import { ConditionNotMet, presentable, problemOf } from '../calls/failures.js';
import { isGone, memberOf, type OpenCluster, type ClusterAccess } from '../cluster/cluster-access.js';

const SLOW_ANSWER_INTERVAL_MS = 500;
/** The holder of the address is promoted only if it is this much nearer to the end: apart from the primary, it survives the next failover. */
const HOLDER_BYTES = 16 * 1024 ** 2;

/** Such a replica needs consent to take over, but may alone have the last commits. */
const FLAWS: Partial<Record<FailoverCandidate['verdict'], string>> = { differs: 'whose data differs', 'stopped-following': 'which had stopped replicating' };

/** No replica may take over. */
export class NoSuccessor extends ConditionNotMet {
  constructor(
    { code, message, node, final }: ConditionNotMet,
    readonly candidates: readonly FailoverCandidate[],
  ) {
    super(code, message, node, final);
  }
}

/** A step that fails has no result, so its findings become a fact of their own. */
export const recordingRefusal = async <T>({ ledger }: ClusterAccess, context: StepContext, known: FailoverFindings, check: () => Promise<T>): Promise<T> => {
  try {
    return await check();
  } catch (error) {
    if (error instanceof ConditionNotMet && error.final) {
      const findings = { ...known, ...(error instanceof NoSuccessor && { candidates: error.candidates }) };
      await ledger.record(context, [{ type: 'FailoverRefused', data: { clusterId: context.clusterId, code: error.code, findings } }]);
    }
    throw error;
  }
};

interface Search {
  /** The primary to replace. */
  readonly primaryId: string;
  readonly replicaIds: readonly string[];
  readonly allowed: FailoverAllowances;
  /** Whether one eligible replica is enough, or slow replicas must be waited for. */
  readonly enough: 'one' | 'all';
}

interface Successors {
  /** Replicas that may take over: active ones, or with consent returning ones if no active one answers. */
  readonly fit: readonly Answering[];
  /** Replicas that are returning, differ or had stopped replicating, and may have confirmed commits. */
  readonly witnesses: readonly Answering[];
  readonly candidates: readonly FailoverCandidate[];
}

/** Ids of fenced replicas that may have confirmed commits, or may take over with consent. A half copy has confirmed none, nor has a server that is still a primary. */
const returningOf = async (open: OpenCluster, { dataLoss }: FailoverAllowances, credentials: EngineCredentials): Promise<string[]> => {
  const ids = new Set(confirmsCommits(open.cluster) || dataLoss ? open.cluster.nodes.filter(({ returning }) => returning).map(({ id }) => id) : []);
  for (const { node, health } of await lookAt(open, [...ids], credentials)) {
    const exclude = async (): Promise<void> => {
      if ((health.reachable && health.role === 'primary') || !(await replicated(open).hasCompleteData(node))) ids.delete(node.machine.id);
    };
    // A stopped node whose files cannot be read, as without its disk, stays: it may have confirmed commits.
    const problem = await (health.reachable ? exclude() : problemOf(exclude));
    if (problem !== undefined) Context.current().log.warn('The data of a returning replica cannot be read.', { nodeId: node.machine.id, problem });
  }
  return [...ids];
};

/** Throws if no replica is eligible, or if all eligible replicas may lack the last commits. */
export const successorsOf = async (
  open: OpenCluster,
  readings: readonly NodeReading[],
  { primaryId, replicaIds: activeIds, allowed, enough }: Search,
  credentials: EngineCredentials,
): Promise<Successors> => {
  const behind = allowed.dataLoss ? [] : replicasBehind(open.cluster, readings).filter((id) => activeIds.includes(id));
  const differs = ({ node }: Answering): boolean => memberOf(open.cluster, node.name).differs !== undefined;
  const deadline = performance.now() + SLOW_ANSWER_MS;
  for (;;) {
    const replicaIds = [...activeIds, ...(await returningOf(open, allowed, credentials))];
    const seen = await lookAt(open, replicaIds, credentials);
    const answering = seen.filter(isAnswering);
    const current = answering.filter(({ node, health }) => health.role === 'primary' || !behind.includes(node.machine.id));
    const active = current.filter(({ node }) => activeIds.includes(node.machine.id));
    const eligible = allowed.dataLoss && active.length === 0 ? current : active;
    const fit = allowed.dataLoss && eligible.every(differs) ? eligible : eligible.filter((each) => !differs(each));
    const witnesses = answering.filter((each) => !fit.includes(each) && each.health.role === 'replica' && confirmsCommits(open.cluster));
    const silentIds = replicaIds.filter((id) => !answering.some(({ node }) => node.machine.id === id));
    const problem =
      noSuccessor(open, primaryId, { answering: answering.length, fit: fit.length, silent: silentIds.map((id) => memberOf(open.cluster, id)) }, allowed) ??
      strayBesideSilent(open, readings, fit, allowed) ??
      unconfirmedLoss(open, readings, fit, allowed) ??
      (allowed.dataLoss ? undefined : await forgottenCommits(open, answering, credentials)) ??
      nonePromotable(open, fit) ??
      lackOfRoom(readings, primaryId, promotableAmong(open, fit));
    const isDown = (id: string): boolean => seen.some(({ node, health }) => node.machine.id === id && !health.reachable && health.because === 'down');
    // A replica that was lost earlier is not merely slow. It is waited for only if no other may take over.
    const lostIds = problem === undefined ? lostBeforePrimary(open.cluster, readings) : [];
    const isOver =
      (problem === undefined && enough === 'one') ||
      performance.now() >= deadline ||
      (await areGone(
        open,
        silentIds.filter((id) => !isDown(id) && !lostIds.includes(id)),
      ));
    const candidates = replicaIds.map((id) => candidateOf(memberOf(open.cluster, id), seen.find(({ node }) => node.machine.id === id)?.health, behind));
    if (isOver && problem !== undefined) throw new NoSuccessor(problem, candidates);
    if (isOver) return { fit, witnesses, candidates };
    await Context.current().sleep(SLOW_ANSWER_INTERVAL_MS);
  }
};

/** @param health undefined where the machine does not answer */
const candidateOf = ({ id: nodeId, differs }: ClusterNode, health: NodeHealth | undefined, behind: readonly string[]): FailoverCandidate => {
  if (health?.reachable !== true) return { nodeId, verdict: health === undefined ? 'machine-silent' : 'server-silent' };
  const { role, position, logBytes } = health;
  const verdict = differs !== undefined ? 'differs' : role === 'primary' ? 'already-primary' : behind.includes(nodeId) ? 'stopped-following' : 'answers';
  return { nodeId, verdict, position: presentable(position), ...(logBytes === undefined ? {} : { logBytes }) };
};

export interface Choice {
  /** The most advanced replica. */
  readonly successor: EngineNode;
  /** A replica with a higher priority, which lacks some of its log. See `applyPriorities`. */
  readonly wanted?: EngineNode | undefined;
  readonly candidates: readonly FailoverCandidate[];
  readonly notice?: string;
}

/** Changes nothing. */
export const chooseSuccessor = async (
  open: OpenCluster,
  readings: readonly NodeReading[],
  search: Omit<Search, 'enough'>,
  credentials: EngineCredentials,
): Promise<Choice> => {
  const { fit, witnesses, candidates } = await successorsOf(open, readings, { ...search, enough: 'all' }, credentials);
  const flawOf = ({ node }: Answering): string | undefined => FLAWS[candidates.find(({ nodeId }) => nodeId === node.machine.id)?.verdict ?? 'answers'];
  const flawed = witnesses.filter((each) => flawOf(each) !== undefined);
  const inOrder = bestFirst(open, readings, [...fit, ...witnesses.filter((each) => !flawed.includes(each))]);
  const most = await mostAdvanced(open, inOrder, credentials);
  const successor = most.node;
  if (candidates.some(({ verdict }) => verdict === 'already-primary')) return { successor, candidates };
  const wanted = inOrder.slice(0, inOrder.indexOf(most)).find((each) => fit.includes(each) && rankOf(open, each) < rankOf(open, most));
  const noRoom = lackOfRoom(readings, search.primaryId, promotableAmong(open, wanted === undefined ? [most] : [most, wanted]).slice(0, 1));
  if (noRoom !== undefined) throw new NoSuccessor(noRoom, candidates);
  for (const each of search.allowed.dataLoss ? [] : flawed) {
    const { name, differs } = memberOf(open.cluster, each.node.name);
    if (!(await replicated(open).hasMore(each.node, successor, credentials))) continue;
    const outcome = differs === undefined ? `${name} take over all the same` : `${successor.name} take over without them`;
    const sentence = `The last commits may exist only on ${name}, ${flawOf(each)}. Bring the primary back, or let ${outcome} (--allow-data-loss).`;
    throw new NoSuccessor(new ConditionNotMet('data-at-risk', sentence, name, true), candidates);
  }
  const others = [...fit, ...(search.allowed.dataLoss ? [] : witnesses)].map(({ node }) => node).filter((node) => node !== successor);
  const doubt = await expectNoRival(open, replicated(open), [successor, ...others], search.allowed.dataLoss, credentials).catch((error: unknown) => {
    throw error instanceof ConditionNotMet ? new NoSuccessor(error, candidates) : error;
  });
  return {
    successor,
    wanted: wanted?.node,
    ...doubt,
    candidates: candidates.map((found) =>
      found.verdict === 'answers' ? { ...found, verdict: found.nodeId === successor.machine.id ? 'most-advanced' : 'not-ahead' } : found,
    ),
  };
};

/** Users of a synchronous cluster expect no loss. If no replica was confirming commits, the watcher's loss limit also applies to manual failovers. */
const unconfirmedLoss = (
  { cluster }: OpenCluster,
  readings: readonly NodeReading[],
  fit: readonly Answering[],
  { dataLoss }: FailoverAllowances,
): ConditionNotMet | undefined => {
  if (dataLoss || cluster.replication !== 'sync' || fit.some(({ health }) => health.role === 'primary')) return undefined;
  const primary = primaryOf(cluster);
  const writtenBytes = Number(readings.find(({ nodeId }) => nodeId === primary?.id)?.logBytes);
  const bytesOf = ({ node, health }: Answering): number => Number(health.logBytes ?? readingOf(readings, node.machine.id)?.logBytes);
  const why = whyLossNeedsConsent(specOf(cluster.engine), cluster, writtenBytes - Math.max(...fit.map(bytesOf)));
  return why === undefined ? undefined : new ConditionNotMet('data-at-risk', why, primary?.name, true);
};

/** A replica that has lost log is no better than one that is unreachable. */
const forgottenCommits = async (open: OpenCluster, replicas: readonly Answering[], credentials: EngineCredentials): Promise<ConditionNotMet | undefined> => {
  if (!confirmsCommits(open.cluster) || replicas.some(({ health }) => health.role === 'primary')) return undefined;
  for (const { node } of replicas) {
    if ((await replicated(open).mayHaveLostLog?.(node, credentials)) !== true) continue;
    const sentence =
      `${node.name} has restarted since it last reached the primary, so it may have lost commits that only it had confirmed. ` +
      'Bring the primary back, or accept the loss (--allow-data-loss).';
    return new ConditionNotMet('data-at-risk', sentence, node.name, true);
  }
  return undefined;
};

const readingOf = (readings: readonly NodeReading[], id: string): NodeReading | undefined => readings.find(({ nodeId }) => nodeId === id);

/** A promotion on a full disk crashes the server, and cannot be undone. Uses the watcher's readings, since clients must not wait for new ones. */
const lackOfRoom = (readings: readonly NodeReading[], primaryId: string, successors: readonly Answering[]): ConditionNotMet | undefined => {
  const primary = readingOf(readings, primaryId);
  const isFull = ({ node, health }: Answering): boolean => health.role === 'replica' && hasFullDisk(readingOf(readings, node.machine.id));
  if (primary === undefined || !isStoppedByDisk(primary) || !successors.every(isFull)) return undefined;
  const names = successors.map(({ node }) => node.name);
  return new ConditionNotMet(
    'disk-full',
    `The disk is full on ${names.join(' and ')} too, so a failover would not help. Free disk space first.`,
    names[0],
    true,
  );
};

const areGone = async ({ provider }: OpenCluster, nodeIds: readonly string[]): Promise<boolean> => {
  for (const id of nodeIds) if (!(await isGone(provider, id))) return false;
  return true;
};

const noSuccessor = ({ cluster }: OpenCluster, primaryId: string, found: FoundReplicas, { dataLoss }: FailoverAllowances): ConditionNotMet | undefined => {
  const why = whyNoSuccessor(cluster, memberOf(cluster, primaryId), found, dataLoss);
  return why && new ConditionNotMet(why.code, why.detail, why.node, true);
};

/** One that is already promoted counts whatever its priority, since clients may have written there. */
const promotableAmong = ({ cluster }: OpenCluster, replicas: readonly Answering[]): Answering[] =>
  replicas.filter(({ node, health }) => health.role === 'primary' || mayBePromoted(memberOf(cluster, node.name)));

const nonePromotable = (open: OpenCluster, fit: readonly Answering[]): ConditionNotMet | undefined => {
  if (fit[0] === undefined || promotableAmong(open, fit).length > 0) return undefined;
  const { name } = fit[0].node;
  return new ConditionNotMet('never-promoted', nonePromotedText(name), name, true);
};

/** Lower is better. Clients do not wait for a preferred replica that has much left to apply. */
const rankOf = ({ cluster }: OpenCluster, { node, health }: Answering): number => {
  const member = memberOf(cluster, node.name);
  if (!mayBePromoted(member)) return 1;
  return member.priority === 'preferred' && health.replayLagBytes <= PROMOTION_LAG_BYTES_MAX ? -1 : 0;
};

/** Returns the replica that is already promoted, else the first of those with the most log. */
const mostAdvanced = async (open: OpenCluster, inOrder: readonly Answering[], credentials: EngineCredentials): Promise<Answering> => {
  const promoted = inOrder.find(({ health }) => health.role === 'primary');
  if (promoted !== undefined) return promoted;
  let [best] = inOrder as [Answering];
  for (const each of inOrder.slice(1)) if (await replicated(open).hasMore(each.node, best.node, credentials)) best = each;
  return best;
};

const bestFirst = (open: OpenCluster, readings: readonly NodeReading[], answering: readonly Answering[]): Answering[] => {
  // An address that follows the primary would otherwise move a second time.
  const ofHolder = followsPrimary(open.cluster) ? -HOLDER_BYTES : HOLDER_BYTES;
  // Of replicas with the same log, the one with the least left to apply takes over soonest.
  const costOf = ({ node, health }: Answering): number => health.replayLagBytes + (node.machine.id === open.cluster.endpoint?.machineId ? ofHolder : 0);
  // But room comes first. A disk that is only nearly full counts if the primary's has just run full.
  const primary = readingOf(readings, primaryOf(open.cluster)?.id ?? '');
  const tightnessOf = ({ node }: Answering): number => {
    const reading = readingOf(readings, node.machine.id);
    return Number(hasFullDisk(reading)) + Number(hasFullDisk(primary) && reading?.isDiskShort === true);
  };
  // Then the priority, and then size: the load of the primary may be too much for a host with clearly less memory.
  const memoryOf = ({ node }: Answering): number => memberOf(open.cluster, node.name).tunedFor?.memoryBytes ?? 0;
  const smallnessOf = (replica: Answering): number => Number(memoryOf(replica) < 0.9 * Math.max(...answering.map(memoryOf)));
  const rank = (replica: Answering): number => rankOf(open, replica);
  const criteria = [(replica: Answering): number => Number(rank(replica) > 0), tightnessOf, rank, smallnessOf, costOf];
  return answering.toSorted((a, b) => criteria.map((of) => of(a) - of(b)).find(Boolean) ?? 0);
};

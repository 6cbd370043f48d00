// The drivers of a standby and of its source. Through them, the operations on nodes work in both as in any other cluster.
import { primaryOf, type EngineCredentials, type EngineNode, type ModeDriver, type NodeHealth, type ReplicatedEngine } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { ConditionNotMet, problemOf } from '../calls/failures.js';
import { cancellationSignal, readUntil } from '../calls/poll.js';
import type { ClusterAccess, OpenCluster } from '../cluster/cluster-access.js';
import { partOf, replicated } from '../cluster/engine-drivers.js';
import { admitSource, linkToSource, openSource, primaryOfSource } from './source.js';

const RECEIVING = { timeoutMs: 60_000, intervalMs: 50 };

export const engineForSite = (clusters: ClusterAccess, context: StepContext, open: OpenCluster): ModeDriver => {
  const { cluster, engine } = open;
  if (engine.topology !== 'primary-replica' || (cluster.standby ?? cluster.standbys) === undefined) return engine;
  const overrides = cluster.standby === undefined ? asSource(open) : asStandby(clusters, context, open);
  const server = new Proxy(engine.server, {
    get: (target, key): unknown => {
      const member: unknown = Reflect.get(key in overrides ? overrides : target, key);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
  return { ...engine, server };
};

const asSource = (open: OpenCluster): Partial<ReplicatedEngine> => {
  const [engine, names] = [replicated(open), (open.cluster.standbys ?? []).flatMap(({ nodeNames }) => nodeNames)];
  return {
    // A standby's node neither confirms a commit nor takes over.
    health: async (...asked) => {
      const health = await engine.health(...asked);
      return health.reachable ? { ...health, replicas: health.replicas.filter(({ name }) => !names.includes(name)) } : health;
    },
    // The pause must not wait for a slow link. The standby reserves its log again on the new primary.
    prepareSwitchover: async (primary, candidate, credentials, others) => {
      for (const name of names) await engine.releaseReplica(primary, name, credentials);
      await engine.prepareSwitchover(primary, candidate, credentials, others);
    },
  };
};

const nothing = (): Promise<undefined> => Promise.resolve(undefined);

/** The source's primary takes the place of the standby's. That node is a replica like the others, so a switchover only changes the routing. */
const asStandby = (
  clusters: ClusterAccess,
  context: StepContext,
  open: OpenCluster,
): { [Name in keyof ReplicatedEngine]?: ReplicatedEngine[Name] | undefined } => {
  const [{ cluster }, engine] = [open, replicated(open)];
  const { stopAt, delayMs, former } = { ...cluster.standby };
  const source = async (): Promise<EngineNode> => primaryOfSource(await openSource(clusters, cluster));
  const isFirst = ({ name }: EngineNode): boolean => name === primaryOf(cluster)?.name;
  const isFormer = ({ machine }: EngineNode): boolean => machine.id === former?.primaryId;
  const start = async (node: EngineNode, credentials: EngineCredentials, signal?: AbortSignal): Promise<void> =>
    isFormer(node) ? undefined : engine.start(node, credentials, signal);
  // Whatever could cost a node its data is left to the repair that the watcher starts.
  const follow = async (node: EngineNode, credentials: EngineCredentials): Promise<void> => {
    if (isFormer(node)) throw new ConditionNotMet('site-not-rejoined', `${node.name} has not rejoined. Repair ${cluster.name} first.`, node.name, true);
    if (stopAt !== undefined) return start(node, credentials);
    await partOf(open, 'standby').follow({ node, source: await source(), credentials, signal: cancellationSignal() });
  };
  return {
    ...{ prepareSwitchover: nothing, waitForPosition: nothing, promote: nothing, setSyncPolicy: nothing, dismissPool: nothing },
    ...{ reopenPrimary: undefined, releaseIdle: undefined, setConfirming: undefined, tablesLostBySwitchover: undefined },
    ...{ start, unfence: start, fence: () => Promise.resolve('') },
    reserveReplica: async (upstream, name, credentials) =>
      isFirst(upstream) ? engine.reserveReplica(await primaryOfSource(await linkToSource(clusters, context, cluster)), name, credentials) : undefined,
    // A source that cannot be reached drops the log by its own limit.
    releaseReplica: async (upstream, name, credentials) =>
      void (isFirst(upstream) && (await problemOf(async () => engine.releaseReplica(await source(), name, credentials)))),
    cloneFrom: async (node, _, ...rest) => {
      const from = await openSource(clusters, cluster);
      await admitSource(clusters, context, from, node);
      return engine.cloneFrom(node, await primaryOfSource(from), ...rest);
    },
    followUpstream: (node, _, credentials) => follow(node, credentials),
    rejoinAsReplica: (node, _, credentials) => follow(node, credentials).then(() => ({ way: 'as-is' })),
    waitUntilCaughtUp: async (node, _, credentials, signal) =>
      (stopAt ?? delayMs) === undefined ? engine.waitUntilCaughtUp(node, await source(), credentials, signal) : awaitLink(open, node, credentials),
    admitPool: engine.admitPool && (async (_, ...rest) => engine.admitPool?.(await source(), ...rest)),
    health: async (node, ...rest): Promise<NodeHealth> => {
      const seen = await engine.health(node, ...rest);
      if (!seen.reachable) return seen;
      const own = (stopAt ?? delayMs) === undefined ? seen : { ...seen, streaming: true, replayLagBytes: 0 };
      const others = cluster.nodes.filter(({ name }) => name !== node.name);
      const replicas = others.map(({ name }) => ({ name, streaming: true, synchronous: false, replayLagBytes: 0 }));
      return isFirst(node) ? { ...own, role: 'primary', replicas } : own;
    },
  };
};

/** For a node that is behind on purpose. */
const awaitLink = async (open: OpenCluster, node: EngineNode, { superuser }: EngineCredentials): Promise<void> => {
  const probe = partOf(open, 'standby').probe(node, superuser);
  const isUp = async (): Promise<boolean> => probe.look().then((seen) => seen.reachable && seen.link !== 'broken');
  if (await readUntil(isUp, Boolean, RECEIVING).finally(() => probe.close())) return;
  throw new ConditionNotMet('replica-not-streaming', `${node.name} receives nothing from its source.`, node.name, false);
};

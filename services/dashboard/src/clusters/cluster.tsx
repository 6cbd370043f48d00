import type { UseQueryResult } from '@tanstack/react-query';
import { createContext, use, type ReactNode } from 'react';
import { answer, api, type Cluster, type ClusterNode, type Schemas } from '../api/client.js';
import { aboutCluster, queryClient, useLive } from '../api/live.js';
import { describeEngine } from './engines.js';
import { showBytes, State, type Look } from '../parts/format.js';

/** A cluster by its name or id, kept current; or as it was at an instant. */
export const useClusterQuery = (name: string, at?: string): UseQueryResult<Cluster> => {
  const key = ['cluster', name, at];
  const idOf = (): string | undefined => queryClient.getQueryData<Cluster>(key)?.id;
  // A source shows the state of its standbys.
  const shownIds = (): string[] => [idOf() ?? '', ...(queryClient.getQueryData<Cluster>(key)?.standbys ?? []).map(({ id }) => id)];
  const isShown = (fact: Parameters<ReturnType<typeof aboutCluster>>[0]): boolean => shownIds().some((id) => aboutCluster(id)(fact));
  return useLive({
    key,
    load: () => answer(api.GET('/v1/clusters/{cluster}', { params: { path: { cluster: name }, query: { at } } })),
    keepPrevious: at !== undefined,
    // Until the cluster is known, any fact may be about it. A new cluster may take the name of a deleted one.
    follows: (fact) => at === undefined && (idOf() === undefined || fact.data['name'] === name || (!fact.stream.startsWith('operation-') && isShown(fact))),
    followsEvent: ({ name: event, data }) => at === undefined && event === 'health' && (data as { clusterIds: string[] }).clusterIds.some((id) => shownIds().includes(id)),
  });
};

export const useAllowlist = ({ id }: Cluster, at: string | undefined): UseQueryResult<Schemas['Allowlist']> =>
  useLive({
    key: ['allowlist', id, at],
    load: () => answer(api.GET('/v1/clusters/{cluster}/allowlist', { params: { path: { cluster: id }, query: { at } } })),
    follows: (fact) => at === undefined && /^(?:Allowlist|EndpointProvisioned|EndpointMoved)/.test(fact.type) && aboutCluster(id)(fact),
  });

export const ClusterContext = createContext<Cluster | undefined>(undefined);

/** In a tab of a cluster: the cluster, now or at the time slider's instant. */
export const useCluster = (): Cluster => {
  const cluster = use(ClusterContext);
  if (cluster === undefined) throw new Error('A tab was shown outside a cluster.');
  return cluster;
};

type HealthWord = NonNullable<Cluster['health']>['state'];

/** The one word for a cluster. It is `running` only while nothing is known against that. */
export const stateOf = (status: Cluster['status'], health: HealthWord | undefined): Cluster['status'] | Exclude<HealthWord, 'healthy'> =>
  (status === 'running' || status === 'changing') && health !== undefined && health !== 'healthy' ? health : status;

const CLUSTER_LOOKS: Readonly<Record<string, Look>> = { running: 'good', degraded: 'warning', unknown: 'unknown', stopped: 'stopped', deleted: 'deleted' };

/** @param isStuck whether the operation that holds the cluster is stuck, which says more than any other word */
export const ClusterState = ({ status, health, isStuck }: { status: Cluster['status']; health: HealthWord | undefined; isStuck?: boolean }): ReactNode => {
  if (isStuck === true) return <State look="stuck">stuck</State>;
  const word = stateOf(status, health);
  return <State look={CLUSTER_LOOKS[word] ?? 'busy'}>{word}</State>;
};

/** A node's state: its health while it ought to serve, otherwise how far it has come. */
export const stateOfNode = ({ status, health, drained }: Pick<ClusterNode, 'status' | 'health' | 'drained'>): [Look, string] => {
  if (status === 'stopped') return ['stopped', status];
  if (health !== undefined && health.condition !== 'healthy') return [health.condition === 'unknown' ? 'unknown' : 'bad', health.condition];
  if (status !== 'active') return status === 'fenced' ? ['warning', status] : ['busy', status];
  if (drained) return ['warning', 'drained'];
  if (health === undefined) return ['pending', status];
  return health.evidence === undefined ? ['good', 'healthy'] : ['warning', 'warning'];
};

/** @param short abbreviates the longest word, where there is little room */
export const NodeState = ({ node, short = false }: { node: Parameters<typeof stateOfNode>[0]; short?: boolean }): ReactNode => {
  const [look, word] = stateOfNode(node);
  return <State look={look}>{short ? word.replace('replication-', '') : word}</State>;
};

export const engineTitle = ({ engine, version }: Pick<Cluster, 'engine' | 'version'>): string => `${describeEngine(engine)?.title ?? engine} ${version}`;

/** Valkey and Redis acknowledge a write before a replica has it, also with synchronous replication. */
export const canWaitForReplica = (engine: string): boolean => describeEngine(engine)?.syncCommitSurvivesFailover === true;

/** The sentence about the loss limit of automatic failover. */
export const lossLimitOf = (engine: string, maxLossBytes: number): string =>
  `Automatic failover skips ${canWaitForReplica(engine) ? 'asynchronous ' : ''}replicas more than ${showBytes(maxLossBytes)} behind.`;

export const useEngines = (): UseQueryResult<Schemas['EngineList']> => useLive({ key: ['engines'], load: () => answer(api.GET('/v1/catalogue/engines')), follows: ({ stream }) => stream.startsWith('host-') });

import { keepPreviousData, QueryClient, useMutation, useQuery, type Query, type UseMutationResult, type UseQueryResult } from '@tanstack/react-query';
import { useEffect, useEffectEvent, useSyncExternalStore } from 'react';
import { ApiProblem, sessionEvents, type Fact } from './client.js';
import { EventConnection, type ConnectionState, type FromTab, type ServerEvent, type ToTab, type Wishes } from './event-connection.js';

/** Data is loaded again when a fact concerns it, and never by a timer. */
export const queryClient = new QueryClient({
  defaultOptions: {
    queries: { staleTime: Infinity, networkMode: 'always', retry: (failures, error) => failures < 2 && error instanceof ApiProblem && error.status === 503 },
    mutations: { networkMode: 'always' },
  },
});

export interface LiveQuery<T> {
  /** Identifies the data: everything that `load` depends on. */
  readonly key: readonly unknown[];
  /** `minPosition` is the position of the newest fact that concerned the data. Pass it to lists, whose read models lag behind the facts. */
  readonly load: (given: { readonly minPosition: string | undefined; readonly signal: AbortSignal }) => Promise<T>;
  /** Whether this fact may have changed the data. Absent for data that no fact changes. */
  readonly follows?: (fact: Fact) => boolean;
  /** Whether an event that is not a fact, such as `health`, may have changed the data. */
  readonly followsEvent?: (event: ServerEvent) => boolean;
  readonly enabled?: boolean;
  /** Keeps showing the data of the previous key while the new data loads, as for a filter. */
  readonly keepPrevious?: boolean;
  /** The data also changes without events, so it is loaded again whenever its screen is opened or its tab gets the focus. */
  readonly isVolatile?: boolean;
}

/** Loads data and keeps it current. Show the result with `Loaded`. */
export const useLive = <T>({ key, load, follows, followsEvent, enabled = true, keepPrevious = false, isVolatile = false }: LiveQuery<T>): UseQueryResult<T> =>
  useQuery({
    queryKey: key,
    queryFn: ({ signal }) => load({ signal, minPosition: positions.get(queryClient.getQueryCache().find({ queryKey: key }) ?? {}) }),
    meta: { follows, followsEvent },
    enabled,
    ...(isVolatile && { staleTime: 0 }),
    ...(keepPrevious && { placeholderData: keepPreviousData }),
  });

/** A change that is not an operation. Afterwards the queries whose keys begin with `reloads` are loaded again; data that follows facts needs none. */
export const useChange = <Input = void, Output = unknown>(change: (input: Input) => Promise<Output>, reloads?: readonly unknown[]): UseMutationResult<Output, Error, Input> =>
  useMutation({ mutationFn: change, gcTime: 0, onSuccess: () => (reloads === undefined ? undefined : queryClient.invalidateQueries({ queryKey: reloads })) });

/** For `follows`: the facts about one cluster, its operations, backups and health. */
export const aboutCluster = (clusterId: string) => (fact: Fact): boolean => fact.data['clusterId'] === clusterId || fact.stream.endsWith(`-${clusterId}`);

/**
 * Calls `handle` with the data of each event of this name while the component is shown.
 * @param wish a query parameter of `GET /v1/events` without which the API does not send these events
 */
export const useServerEvents = <T>(name: string, handle: (data: T) => void, wish?: Wishes[number]): void => {
  const onEvent = useEffectEvent((event: ServerEvent) => event.name === name && handle(event.data as T));
  const [parameter, value] = wish ?? [];
  useEffect(() => {
    const listener = (event: ServerEvent): void => void onEvent(event);
    listeners.set(listener, parameter === undefined || value === undefined ? [] : [[parameter, value]]);
    tellWishes();
    return () => {
      listeners.delete(listener);
      tellWishes();
    };
  }, [parameter, value]);
};

export const useConnection = (): ConnectionState =>
  useSyncExternalStore(subscribeToState, () => state);

/** Counts the times that the connection came back. Facts may have been missed before each. */
export let reconnections = 0;

const positions = new WeakMap<object, string>();
const listeners = new Map<(event: ServerEvent) => void, Wishes>();
const stateListeners = new Set<() => void>();
let state: ConnectionState = { word: 'connecting' };
let port: MessagePort | undefined;

const subscribeToState = (listener: () => void): (() => void) => {
  stateListeners.add(listener);
  return () => stateListeners.delete(listener);
};

/**
 * Follows the API's events until the returned function is called.
 * @param isNewSession whether this tab has just signed in, so that a connection of other tabs has the former cookie
 */
export const connect = (isNewSession: boolean): (() => void) => {
  const isShared = typeof SharedWorker !== 'undefined';
  const own = isShared ? new SharedWorker(new URL('./events.worker.ts', import.meta.url), { type: 'module' }).port : connectionOfThisTab();
  own.onmessage = ({ data }: MessageEvent<ToTab>) => ('state' in data ? changeState(data.state) : data.events.forEach(receive));
  const join = (): void => {
    port = own;
    tellWishes();
  };
  const leave = (): void => {
    own.postMessage(null satisfies FromTab);
    port = undefined;
    if (state.word === 'live') state = { word: 'lost', since: Date.now(), attempts: 0 };
  };
  const listening = new AbortController();
  addEventListener('pagehide', leave, listening);
  addEventListener('pageshow', join, listening);
  // Without a SharedWorker, hidden tabs give up their connections.
  if (!isShared) document.addEventListener('visibilitychange', () => (document.hidden ? leave() : join()), listening);
  if (isNewSession) own.postMessage({ wishes: [], renew: true } satisfies FromTab);
  join();
  return () => {
    listening.abort();
    leave();
    own.close();
    state = { word: 'connecting' };
  };
};

const connectionOfThisTab = (): MessagePort => {
  const { port1, port2 } = new MessageChannel();
  new EventConnection().serve(port1);
  return port2;
};

/** Deferred, so that a page that replaces another with the same wishes causes no new connection. */
const tellWishes = (): void => queueMicrotask(() => port?.postMessage({ wishes: [['health', 'true'], ...[...listeners.values()].flat()] } satisfies FromTab));

const changeState = (next: ConnectionState): void => {
  if (next.word === 'connecting') return;
  if (next.word === 'signed-out') sessionEvents.dispatchEvent(new Event('unauthenticated'));
  if (next.word === 'live' && state.word !== 'live' && state.word !== 'connecting') {
    reconnections += 1;
    for (const query of queryClient.getQueryCache().getAll()) {
      positions.delete(query);
      if (query.meta?.['follows'] !== undefined || query.state.status === 'error') void reload(query);
    }
  }
  state = next;
  for (const listener of stateListeners) listener();
};

const receive = (event: ServerEvent): void => {
  const fact = event.kind === 'fact' ? event.data : undefined;
  for (const query of queryClient.getQueryCache().getAll()) {
    const { follows, followsEvent } = (query.meta ?? {}) as Pick<LiveQuery<unknown>, 'follows' | 'followsEvent'>;
    if ((fact === undefined ? followsEvent?.(event) : follows?.(fact)) !== true) continue;
    if (fact !== undefined) positions.set(query, fact.position);
    void reload(query);
  }
  for (const listener of listeners.keys()) listener(event);
};

const waiting = new WeakSet<Query>();

/** A request in flight may have missed the fact, but cancelling it would starve the screen while facts keep coming. So one more follows it. */
const reload = async (query: Query): Promise<void> => {
  if (waiting.has(query)) return;
  waiting.add(query);
  await Promise.allSettled([query.state.fetchStatus === 'fetching' && query.promise]);
  waiting.delete(query);
  await queryClient.invalidateQueries({ queryKey: query.queryKey, exact: true }, { cancelRefetch: false });
};

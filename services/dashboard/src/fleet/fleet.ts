import type { UseQueryResult } from '@tanstack/react-query';
import { answer, api, type Schemas } from '../api/client.js';
import { queryClient, reconnections, useLive } from '../api/live.js';

export type ClusterRow = Schemas['ClusterRow'];

export interface Fleet {
  /** By name, with the deleted clusters. */
  readonly rows: readonly ClusterRow[];
  /** False while further pages are being loaded. */
  readonly isWhole: boolean;
  /** The value of `reconnections` when the whole list was loaded. */
  readonly connection: number;
}

const KEY = ['fleet'];
const PAGE = '500';
/** More than a screen shows. The API sends it sooner than a whole page. */
const FIRST_PAGE = '50';
/** As many ids as the API takes in one request. */
export const IDS_MAX = 100;

/** The clusters that have changed since their rows were loaded. */
const changed = new Set<string>();

const noteChanged = (ids: readonly string[]): true => {
  for (const id of ids) changed.add(id);
  return true;
};

/** All clusters. They are loaded once, page by page; after that only the rows of clusters that change. */
export const useFleet = (): UseQueryResult<Fleet> =>
  useLive({
    key: KEY,
    load: async ({ minPosition }) => {
      const before = queryClient.getQueryData<Fleet>(KEY);
      const ids = [...changed];
      changed.clear();
      try {
        return before?.isWhole === true && before.connection === reconnections && ids.length <= IDS_MAX ? await loadChanged(before, ids, minPosition) : await loadAll(before, minPosition);
      } catch (error) {
        noteChanged(ids);
        throw error;
      }
    },
    follows: ({ stream }) => stream.startsWith('cluster-') && noteChanged([stream.slice('cluster-'.length)]),
    followsEvent: ({ name, data }) => name === 'health' && noteChanged((data as { clusterIds: string[] }).clusterIds),
  });

const loadAll = async (before: Fleet | undefined, minPosition: string | undefined): Promise<Fleet> => {
  const connection = reconnections;
  let rows: ClusterRow[] = [];
  for (let cursor: string | undefined; ; ) {
    const page = await answer(api.GET('/v1/clusters', { params: { query: { limit: cursor === undefined ? FIRST_PAGE : PAGE, deleted: 'true', cursor, minPosition } } }));
    rows = [...rows, ...page.items];
    cursor = page.nextCursor;
    if (cursor === undefined) return { rows, isWhole: true, connection };
    if (before?.isWhole !== true) queryClient.setQueryData<Fleet>(KEY, { rows, isWhole: false, connection });
  }
};

const loadChanged = async (before: Fleet, ids: readonly string[], minPosition: string | undefined): Promise<Fleet> => {
  if (ids.length === 0) return before;
  const { items } = await answer(api.GET('/v1/clusters', { params: { query: { limit: PAGE, deleted: 'true', ids: ids.join(','), minPosition } } }));
  const rows = [...before.rows.filter(({ id }) => !ids.includes(id)), ...items];
  return { ...before, rows: rows.sort((one, other) => (one.name < other.name ? -1 : Number(one.name > other.name))) };
};

export type Figures = Schemas['ClusterFigures'];

/** Lag, backups and cost of the few clusters that are in view. */
export const useFigures = (ids: readonly string[]): UseQueryResult<readonly Figures[]> =>
  useLive({
    key: ['fleet-figures', ids],
    load: async ({ signal }) => (await answer(api.GET('/v1/cluster-figures', { params: { query: { ids: ids.join(',') } }, signal }))).items,
    follows: ({ stream }) => ids.includes(stream.replace(/^(?:cluster|backups)-/, '')),
    followsEvent: ({ name, data }) => name === 'sampled' || (name === 'health' && (data as { clusterIds: string[] }).clusterIds.some((id) => ids.includes(id))),
    enabled: ids.length > 0,
    keepPrevious: true,
  });

/**
 * Reports whether each word of a text in lower case is part of the cluster's name, engine or labels, or of the name or address of one of its nodes.
 * A word such as `env=prod` must be a whole label, so that it does not find `env=preprod`.
 */
export const matches = ({ name, engine, nodes, labels = {} }: ClusterRow, text: string): boolean => {
  const pairs = Object.entries(labels).map((pair) => pair.join('=').toLowerCase());
  const has = (word: string) => (each: string | undefined): boolean => each?.includes(word) === true;
  return text.split(/[\s,]+/).every((word) =>
    /.=./.test(word) ? pairs.includes(word) : [name, engine, ...pairs].some(has(word)) || nodes.some((node) => [node.name, node.address].some(has(word))));
};

/** A deleted cluster is reached by its id, since another may have its name by now. */
export const pathOf = ({ id, name, status }: ClusterRow): string => `/clusters/${status === 'deleted' ? id : name}`;

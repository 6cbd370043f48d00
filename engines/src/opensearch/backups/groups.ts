// A backup has one snapshot for each group of indexes, so that no node needs room for a copy of everything.
import type { ServerBackup, StoredObject } from '@holdfast/domain';
import { bytesOf } from '../../kit/backup-workspace.js';
import type { Api } from '../api.js';
import { SECURITY_INDEX } from '../layout.js';

const GROUP_BYTES_MIN = 1024 ** 3;
/** Each group adds an object for each node to the backup's record, which must stay small. */
const GROUP_SHARE = 1 / 8;

/** A primary shard. `owner` is its index, or its data stream, which can only be restored whole. */
export interface Primary {
  readonly owner: string;
  /** Null if it is unassigned. */
  readonly node: string | null;
  readonly bytes: number;
}

export const primariesOn = async (api: Api): Promise<Primary[]> => {
  const rows = await api<{ index: string; prirep: string; store: string | null; node: string | null }[]>(
    'GET',
    '/_cat/shards?format=json&bytes=b&h=index,prirep,store,node',
  );
  const { data_streams: streams } = await api<{ data_streams: { name: string; indices: { index_name: string }[] }[] }>('GET', '/_data_stream');
  const owners = new Map(streams.flatMap(({ name, indices }) => indices.map(({ index_name }) => [index_name, name] as const)));
  return rows
    .filter(({ index, prirep }) => prirep === 'p' && index !== SECURITY_INDEX)
    .map(({ index, node, store }) => ({ owner: owners.get(index) ?? index, node: node?.replace(/ -> .*/, '') ?? null, bytes: Number(store) }));
};

/** There is always a first group, since its snapshot also holds the templates and pipelines. */
export const groupsOf = (primaries: readonly Primary[], bytesMin = GROUP_BYTES_MIN): string[][] => {
  const sizes = new Map<string, number>();
  for (const { owner, bytes } of primaries) sizes.set(owner, (sizes.get(owner) ?? 0) + bytes);
  const limit = Math.max(bytesMin, GROUP_SHARE * bytesOf(primaries), ...sizes.values());
  const groups = [{ owners: [] as string[], bytes: 0 }];
  for (const [owner, bytes] of [...sizes].sort(([one], [other]) => (one < other ? -1 : 1))) {
    const group = groups.find((each) => each.bytes + bytes <= limit);
    if (group === undefined) groups.push({ owners: [owner], bytes });
    else {
      group.owners.push(owner);
      group.bytes += bytes;
    }
  }
  return groups.map(({ owners }) => owners);
};

export const partName = (prefix: string, group: number, nodeNumber: number): string => `${prefix}group-${group}.node-${nodeNumber}.tar`;

/** By group: the archives that, unpacked into one folder, are a snapshot repository. */
export const partsOf = ({ objects, details }: ServerBackup): StoredObject[][] =>
  Array.from({ length: Number(details['groups']) }, (_, group) =>
    objects.filter(({ name }) => /group-(\d+)\.node-\d+\.tar$/.exec(name)?.[1] === String(group)),
  );

/** The most that a restore into so many nodes puts on each: one whole group, and its share of that group and the earlier ones. */
export const restoreBytesOf = (backup: ServerBackup, nodes: number): number =>
  Math.max(...partsOf(backup).map((parts, group, all) => bytesOf(parts) + bytesOf(all.slice(0, group + 1).flat()) / nodes));

// What a backup holds besides messages: all that defines a cluster.
import type { PeerWait, ServerParameters } from '@holdfast/domain';
import { usersOf } from './accounts.js';
import { withoutClosing } from './closing.js';
import type { Cluster } from './cluster.js';
import type { Settings } from './configuration.js';
import { isOwnQuota, notesOf, RATE, undoing } from './move-settings.js';
import { applyDynamic } from './parameters.js';
import { aclsOn, alterQuotas, replaceAcls } from './rights.js';
import { ALL_BROKERS, alterSettings, BROKER, brokerSettings, readSettings, SOURCES, TOPIC } from './settings.js';
import { byTopic, flattened, inWords, keyOf, movesOf, partitionsOf, topicsOf, type Partition, type PartitionName } from './view.js';
import * as wire from './wire/requests.js';
import { REQUEST_MS, type Session } from './wire/session.js';

interface Position extends PartitionName {
  readonly offset: number;
  /** What the consumer has committed with it. */
  readonly note?: string | null;
}

interface Group {
  readonly name: string;
  /** The offsets of a share group are those of its first messages that are not acknowledged. */
  readonly isShareGroup?: true;
  readonly offsets: readonly Position[];
}

interface Configured {
  readonly type: number;
  readonly name: string;
  readonly settings: Settings;
}

/** Stored as JSON, so later releases must still read it. */
export interface Definitions {
  readonly topics: readonly { readonly name: string; readonly partitions: number; readonly copies: number; readonly settings: Settings }[];
  readonly parameters: Settings;
  readonly acls: readonly wire.Acl[];
  readonly quotas: readonly wire.Quota[];
  readonly groups: readonly Group[];
  /** The settings of groups, and subscriptions to clients' metrics. Earlier releases saved none. */
  readonly configured?: readonly Configured[];
  /** Kafka does not give out their password hashes. */
  readonly users: readonly string[];
}

const GROUPS = { type: 32, source: 8 };
const CLIENT_METRICS = { type: 16, source: 7 };
/** A server of another size may refuse these. */
const SIZED = /threads|fetchers|buffer/;

const only = (values: ServerParameters, keeps: (name: string, value: string) => boolean = () => true): Settings =>
  Object.fromEntries(Object.entries(values).filter((entry): entry is [string, string] => entry[1] !== null && keeps(entry[0], entry[1])));

const configuredOn = async (session: Session): Promise<Configured[]> => {
  const found: Configured[] = [];
  for (const { type, source } of [GROUPS, CLIENT_METRICS]) {
    const names = (await session.ask(wire.LIST_CONFIGURED, { types: [type] })).resources.map(({ name }) => name);
    for (const [name, settings] of await readSettings(session, type, names, { source })) found.push({ type, name, settings });
  }
  return found;
};

const positionsOf = async (session: Session, { name, isShareGroup }: Omit<Group, 'offsets'>): Promise<Position[]> => {
  const { groupNotFound } = wire.CODES;
  if (!isShareGroup) return flattened((await session.ask(wire.FETCH_OFFSETS, { group: name, topics: null, onlyStable: false }, groupNotFound)).topics);
  return (await session.ask(wire.FETCH_SHARE_OFFSETS, { groups: [{ name, topics: null }] }, groupNotFound)).groups.flatMap(({ topics }) => flattened(topics));
};

/** Each group is known only to the leader of its partition of the offsets. */
const groupsOf = async (cluster: Cluster, partitions: readonly Partition[]): Promise<Group[]> => {
  const stores = partitions.filter(({ topic }) => topic === '__consumer_offsets');
  const offline = stores.filter(({ leader }) => leader < 0);
  if (offline.length > 0) throw (await cluster.any()).silence(`there is no leader for ${inWords(offline)}`);
  const [saved, groups] = [new Set(partitions.filter(({ isInternal }) => !isInternal).map(keyOf)), [] as Group[]];
  for (const id of new Set(stores.map(({ leader }) => leader))) {
    const session = await cluster.on(cluster.member(id));
    for (const { name, protocol } of (await session.ask(wire.LIST_GROUPS, { states: [] })).groups) {
      const group = { name, ...(protocol === 'share' && { isShareGroup: true as const }) };
      const all = (await positionsOf(session, group)).filter((each) => each.offset >= 0 && saved.has(keyOf(each)));
      const offsets = all.map(({ topic, index, offset, note }) => ({ topic, index, offset, ...(note ? { note } : {}) }));
      if (offsets.length > 0) groups.push({ ...group, offsets });
    }
  }
  const session = await cluster.any();
  const leaders = new Map((await partitionsOf(session, [])).map((partition) => [keyOf(partition), partition.leader]));
  if (stores.some((store) => leaders.get(keyOf(store)) !== store.leader)) throw session.silence('groups moved while they were read');
  return groups;
};

export const readDefinitions = async (cluster: Cluster): Promise<Definitions> => {
  const session = await cluster.any();
  const all = await partitionsOf(session, await movesOf(session));
  const own = all.filter(({ isInternal }) => !isInternal);
  const settings = await readSettings(session, TOPIC, topicsOf(own), { source: SOURCES.topic });
  for (const note of await notesOf(session)) {
    const now = settings.get(note.topic) ?? {};
    settings.set(note.topic, only({ ...now, ...undoing(note, now) }));
  }
  const { quotas } = await session.ask(wire.DESCRIBE_QUOTAS, { filters: [], isStrict: false });
  return {
    topics: byTopic(own).map(({ name, partitions }) => ({
      name,
      partitions: partitions.length,
      copies: Math.min(...partitions.map(({ replicas }) => replicas.length)),
      settings: settings.get(name) ?? {},
    })),
    parameters: only(await brokerSettings(session, ALL_BROKERS), (name, value) => !SIZED.test(name) && !(name === RATE.name && value === RATE.byDefault)),
    acls: withoutClosing(await aclsOn(session)),
    quotas: quotas.filter((quota) => !isOwnQuota(quota)),
    configured: await configuredOn(session),
    groups: await groupsOf(cluster, all),
    users: await usersOf(session),
  };
};

const createGroup = async (cluster: Cluster, session: Session, { name, isShareGroup, offsets }: Group): Promise<void> => {
  const topics = byTopic(offsets.map((each) => ({ ...each, epoch: -1, note: each.note ?? '' })));
  for (const { id } of (await session.ask(wire.FIND_COORDINATORS, { type: 0, keys: [name] })).coordinators) {
    const coordinator = await cluster.on(cluster.member(id));
    if (isShareGroup) await coordinator.ask(wire.SET_SHARE_OFFSETS, { group: name, topics });
    else await coordinator.ask(wire.COMMIT_OFFSETS, { group: name, generation: -1, member: '', instance: null, topics });
  }
};

const stepsOn =
  (cluster: Cluster, wait: PeerWait) =>
  (work: (session: Session) => Promise<unknown>): Promise<void> =>
    cluster.until(wait, async (session) => void (await work(session)));

/** Also sets the parameters, which are the topics' defaults. */
export const createTopics = async (cluster: Cluster, saved: Definitions, wait: PeerWait): Promise<void> => {
  const step = stepsOn(cluster, wait);
  await step((session) => alterSettings(session, BROKER, [[ALL_BROKERS, saved.parameters]]));
  await step((session) => applyDynamic(session, cluster.peers.parameters));
  // One by one, since the controller limits the partitions of a request.
  for (const topic of saved.topics) {
    const settings = Object.entries(topic.settings).map(([name, value]) => ({ name, value }));
    const topics = [{ ...topic, copies: Math.min(topic.copies, cluster.peers.members.length), assignments: [], settings }];
    await step((session) => session.ask(wire.CREATE_TOPICS, { topics, timeoutMs: REQUEST_MS, validateOnly: false }, wire.CODES.topicExists));
  }
  await step(async () => cluster.catchUp());
};

/** Applies all but what `createTopics` does. */
export const applyDefinitions = async (cluster: Cluster, saved: Definitions, wait: PeerWait): Promise<void> => {
  const step = stepsOn(cluster, wait);
  await step(async (session) => replaceAcls(session, await aclsOn(session), saved.acls));
  await step((session) => alterQuotas(session, saved.quotas, 'set'));
  for (const { type, name, settings } of saved.configured ?? []) await step((session) => alterSettings(session, type, [[name, settings]]));
  await step(async () => cluster.catchUp());
  for (const group of saved.groups) await step((session) => createGroup(cluster, session, group));
};

/** One line for each thing that a restore must give. Parameters are left out, since the new cluster's own take precedence. */
export const promisesOf = ({ topics, acls, quotas, groups, configured = [] }: Definitions): string[] => [
  ...configured.flatMap(({ name, settings }) => Object.entries(settings).map((setting) => `${setting.join('=')} of ${name}`)),
  ...topics.flatMap(({ name, partitions, settings }) => [
    `topic ${name} with ${partitions} partitions`,
    ...Object.entries(settings).map((setting) => `${setting.join('=')} of topic ${name}`),
  ]),
  ...acls.map((acl) => `ACL ${JSON.stringify(acl)}`),
  ...quotas.flatMap(({ entity, limits }) =>
    limits.map(
      ({ name, value }) =>
        `quota ${name}=${value} of ${entity
          .map((part) => `${part.type} ${part.name}`)
          .sort()
          .join(', ')}`,
    ),
  ),
  ...groups.flatMap(({ name, offsets }) => offsets.map((offset) => `group ${name} at offset ${offset.offset} of ${keyOf(offset)}`)),
];

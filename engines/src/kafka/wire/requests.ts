// The requests that the driver sends, each in one version. Fields are in the order of the wire.
import { bool, bytes, float64, int16, int32, int64, int8, list, nullable, rows, struct, text, uuid, type Codec, type Fields, type Struct } from './codec.js';

export interface Api<Request, Response> {
  /** Completes "Kafka refused to …". */
  readonly purpose: string;
  readonly key: number;
  readonly version: number;
  readonly isChange: boolean;
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
}

const define =
  (isChange: boolean) =>
  <In extends Fields, Out extends Fields>(purpose: string, [key, version]: [number, number], request: In, response: Out): Api<Struct<In>, Struct<Out>> => ({
    purpose,
    key,
    version,
    isChange,
    request: struct(request),
    response: struct(response),
  });
const [query, change] = [define(false), define(true)];

export const CODES = {
  unknownTopic: 3,
  topicExists: 36,
  invalidAssignment: 39,
  transactionEnding: 51,
  loginFailed: 58,
  groupNotFound: 69,
  preferredLeaderAway: 80,
  electionNotNeeded: 84,
  noReassignment: 85,
  brokerNotRegistered: 102,
  duplicateVoter: 126,
  voterNotFound: 127,
} as const;

/** A leader, coordinator or controller is changing or late. */
export const TRANSIENT_CODES: readonly number[] = [3, 5, 6, 7, 9, 14, 15, 16, 41, 78];

const optional = nullable(text);
const ids = list(int32);
const outcome = { error: int16, message: optional };
const head = { throttleMs: int32, ...outcome };
const broker = { id: int32, host: text, port: int32, rack: optional };
const byTopic = <F extends Fields>(fields: F) => rows({ name: text, partitions: rows({ index: int32, ...fields }) });
const selection = nullable(rows({ name: text, partitions: ids }));

export const AUTHENTICATE = query('accept the login', [36, 2], { token: bytes }, { ...outcome, token: bytes, lifetimeMs: int64 });

// A partition's `state` is an error code that only says that it has no leader.
const partition = { state: int16, index: int32, leader: int32, epoch: int32, replicas: ids, inSync: ids, offline: ids };
export const METADATA = query(
  'list topics',
  [3, 12],
  { topics: nullable(rows({ id: uuid, name: text })), create: bool, withOperations: bool },
  {
    throttleMs: int32,
    brokers: rows(broker),
    clusterId: optional,
    anyBroker: int32,
    topics: rows({ error: int16, name: text, id: uuid, isInternal: bool, partitions: rows(partition), operations: int32 }),
  },
);

export const DESCRIBE_CLUSTER = query(
  'list nodes',
  [60, 2],
  { withOperations: bool, endpointType: int8, withFenced: bool },
  { ...head, endpointType: int8, clusterId: text, controller: int32, nodes: rows({ ...broker, isFenced: bool }), operations: int32 },
);

const replicas = rows({ id: int32, directory: uuid, endOffset: int64, fetchedAt: int64, caughtUpAt: int64 });
const listeners = rows({ name: text, host: text, port: int16 });
export const DESCRIBE_QUORUM = query(
  'describe the quorum',
  [55, 2],
  { topics: byTopic({}) },
  {
    ...outcome,
    topics: byTopic({ ...outcome, leader: int32, epoch: int32, committed: int64, voters: replicas, observers: replicas }),
    nodes: rows({ id: int32, listeners }),
  },
);
export const ADD_VOTER = change('add a voter', [80, 0], { clusterId: text, timeoutMs: int32, id: int32, directory: uuid, listeners }, head);
export const REMOVE_VOTER = change('remove a voter', [81, 0], { clusterId: text, id: int32, directory: uuid }, head);
export const UNREGISTER_BROKER = change('unregister a broker', [64, 0], { id: int32 }, head);
export const UNREGISTER_CONTROLLER = change('unregister a controller', [94, 0], { id: int32 }, head);

const setting = { name: text, value: optional };
const described = { ...setting, isReadOnly: bool, source: int8, isSensitive: bool };
const shape = { partitions: int32, copies: int16 };
export const CREATE_TOPICS = change(
  'create a topic',
  [19, 5],
  { topics: rows({ name: text, ...shape, assignments: rows({ index: int32, replicas: ids }), settings: rows(setting) }), timeoutMs: int32, validateOnly: bool },
  { throttleMs: int32, topics: rows({ name: text, ...outcome, ...shape, settings: nullable(rows(described)) }) },
);

const resource = { type: int8, name: text };
export const DESCRIBE_CONFIGS = query(
  'read settings',
  [32, 4],
  { resources: rows({ ...resource, names: nullable(list(text)) }), withSynonyms: bool, withHelp: bool },
  {
    throttleMs: int32,
    results: rows({ ...outcome, ...resource, settings: rows({ ...described, synonyms: rows({ ...setting, source: int8 }), type: int8, help: optional }) }),
  },
);
export const LIST_CONFIGURED = query(
  'list what has settings',
  [74, 1],
  { types: list(int8) },
  { throttleMs: int32, error: int16, resources: rows({ name: text, type: int8 }) },
);
export const ALTER_CONFIGS = change(
  'change settings',
  [44, 1],
  { resources: rows({ ...resource, settings: rows({ name: text, remove: bool, value: optional }) }), validateOnly: bool },
  { throttleMs: int32, results: rows({ ...outcome, ...resource }) },
);

export const REASSIGN = change(
  'move a partition',
  [45, 0],
  { timeoutMs: int32, topics: byTopic({ replicas: nullable(ids) }) },
  { ...head, topics: byTopic(outcome) },
);
export const LIST_REASSIGNMENTS = query(
  'list moving partitions',
  [46, 0],
  { timeoutMs: int32, topics: selection },
  { ...head, topics: byTopic({ replicas: ids, adding: ids, removing: ids }) },
);
export const ELECT_LEADERS = change(
  'elect leaders',
  [43, 2],
  { isUnclean: bool, topics: selection, timeoutMs: int32 },
  { throttleMs: int32, error: int16, topics: byTopic(outcome) },
);
export const DESCRIBE_LOG_DIRS = query(
  'measure partitions',
  [35, 4],
  { topics: selection },
  {
    throttleMs: int32,
    error: int16,
    folders: rows({ error: int16, path: text, topics: byTopic({ bytes: int64, lag: int64, isFuture: bool }), totalBytes: int64, freeBytes: int64 }),
  },
);

const pattern = { ...resource, patternType: int8 };
const grant = { principal: text, host: text, operation: int8, permission: int8 };
export type Acl = Struct<typeof pattern & typeof grant>;
export const DESCRIBE_ACLS = query(
  'list ACLs',
  [29, 3],
  { ...pattern, ...grant, name: optional, principal: optional, host: optional },
  { ...head, resources: rows({ ...pattern, grants: rows(grant) }) },
);
export const DELETE_ACLS = change(
  'delete an ACL',
  [31, 3],
  { acls: rows({ ...pattern, ...grant }) },
  { throttleMs: int32, results: rows({ ...outcome, deleted: rows({ ...outcome, ...pattern, ...grant }) }) },
);
export const CREATE_ACLS = change('create an ACL', [30, 3], { acls: rows({ ...pattern, ...grant }) }, { throttleMs: int32, results: rows(outcome) });

/** Those that this broker coordinates. */
export const LIST_TRANSACTIONS = query(
  'list transactions',
  [66, 0],
  { states: list(text), producers: list(int64) },
  { throttleMs: int32, error: int16, unknownStates: list(text), transactions: rows({ name: text, producer: int64, state: text }) },
);
/** Takes over a transactional id, which aborts its open transaction. */
export const FENCE_PRODUCER = change(
  'abort a transaction',
  [22, 2],
  { name: text, timeoutMs: int32 },
  { throttleMs: int32, error: int16, producer: int64, epoch: int16 },
);

const user = { name: text, mechanism: int8 };
export const DESCRIBE_USERS = query(
  'list users',
  [50, 0],
  { users: nullable(rows({ name: text })) },
  { ...head, users: rows({ name: text, ...outcome, hashes: rows({ mechanism: int8, iterations: int32 }) }) },
);
export const ALTER_USERS = change(
  'change a user',
  [51, 0],
  { remove: rows(user), set: rows({ ...user, iterations: int32, salt: bytes, salted: bytes }) },
  { throttleMs: int32, results: rows({ name: text, ...outcome }) },
);

const limit = { name: text, value: float64 };
const quota = { entity: rows({ type: text, name: optional }), limits: rows(limit) };
export type Quota = Struct<typeof quota>;
export const DESCRIBE_QUOTAS = query(
  'list quotas',
  [48, 1],
  { filters: rows({ type: text, matchType: int8, name: optional }), isStrict: bool },
  { ...head, quotas: rows(quota) },
);
export const ALTER_QUOTAS = change(
  'set a quota',
  [49, 1],
  { quotas: rows({ ...quota, limits: rows({ ...limit, remove: bool }) }), validateOnly: bool },
  { throttleMs: int32, results: rows({ ...outcome, entity: quota.entity }) },
);

const position = { offset: int64, epoch: int32, note: optional };
export const FIND_COORDINATORS = query(
  'find a coordinator',
  [10, 6],
  { type: int8, keys: list(text) },
  { throttleMs: int32, coordinators: rows({ name: text, id: int32, host: text, port: int32, ...outcome }) },
);
export const LIST_GROUPS = query(
  'list groups',
  [16, 4],
  { states: list(text) },
  { throttleMs: int32, error: int16, groups: rows({ name: text, protocol: text, state: text }) },
);
export const FETCH_OFFSETS = query(
  'read a group’s offsets',
  [9, 7],
  { group: text, topics: selection, onlyStable: bool },
  { throttleMs: int32, topics: byTopic({ ...position, error: int16 }), error: int16 },
);
export const COMMIT_OFFSETS = change(
  'set a group’s offsets',
  [8, 8],
  { group: text, generation: int32, member: text, instance: optional, topics: byTopic(position) },
  { throttleMs: int32, topics: byTopic({ error: int16 }) },
);
export const FETCH_SHARE_OFFSETS = query(
  'read a share group’s offsets',
  [90, 0],
  { groups: rows({ name: text, topics: selection }) },
  {
    throttleMs: int32,
    groups: rows({
      name: text,
      topics: rows({ name: text, id: uuid, partitions: rows({ index: int32, offset: int64, epoch: int32, ...outcome }) }),
      ...outcome,
    }),
  },
);
export const SET_SHARE_OFFSETS = change(
  'set a share group’s offsets',
  [91, 0],
  { group: text, topics: byTopic({ offset: int64 }) },
  { ...head, topics: rows({ name: text, id: uuid, partitions: rows({ index: int32, ...outcome }) }) },
);
export const DELETE_RECORDS = change(
  'delete messages',
  [21, 2],
  { topics: byTopic({ offset: int64 }), timeoutMs: int32 },
  { throttleMs: int32, topics: byTopic({ first: int64, error: int16 }) },
);
export const LIST_OFFSETS = query(
  'read offsets',
  [2, 6],
  { replica: int32, onlyCommitted: bool, topics: byTopic({ epoch: int32, time: int64 }) },
  { throttleMs: int32, topics: byTopic({ error: int16, time: int64, offset: int64, epoch: int32 }) },
);

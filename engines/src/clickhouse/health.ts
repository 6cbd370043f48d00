import { PROBE_TIMEOUT_MS, type EngineMonitor, type NodeProbe, type PasswordLogin, type PeerHealth, type ServerAddress } from '@holdfast/domain';
import { keptConnections } from '@holdfast/infra/networks';
import { callHttp, HttpSession, type HttpAnswer, type HttpCall } from '../kit/http.js';
import { PROBE_CONNECT_MS, unreachable } from '../kit/kept-probe.js';
import { NodeNotAnswering } from '../kit/node-errors.js';
import { CONNECTIONS_MAX } from './configuration.js';
import { CLUSTER, SERVICE } from './layout.js';
import { callOf, rowsIn, StatementFailed } from './sql.js';

const SURVEY_EVERY_MS = 5_000;
const DELAY_SECONDS_MAX = 60;
/** From here on the server slows inserts down. */
const PARTS_MAX = 1_000;

const metric = (...names: string[]): string => `(SELECT sum(value) FROM system.metrics WHERE metric IN ('${names.join("', '")}'))`;
const gauge = (name: string): string => `(SELECT sum(value) FROM system.asynchronous_metrics WHERE metric = '${name}')`;

/** Reads only the server's memory. Other columns of system.replicas would ask Keeper. */
const OWN_STATE = `SELECT version() AS version, count() AS members, uniqExact(shard_num) AS shards,
  (SELECT [countIf(is_readonly), max(absolute_delay)] FROM system.replicas) AS replicas,
  ${gauge('KeeperIsLeader')} AS isLeader, ${gauge('MaxPartCountForPartition')} AS parts, ${metric('BrokenDistributedFilesToInsert')} AS unsent
  FROM system.clusters WHERE cluster = '${CLUSTER}'`;

export interface OwnState extends Readonly<Record<'members' | 'shards' | 'isLeader' | 'parts' | 'unsent', number>> {
  readonly version: string;
  readonly replicas: readonly [readOnly: number, delaySeconds: number];
}

const MEMBERS_UP = `SELECT count() AS up FROM clusterAllReplicas('${CLUSTER}', system.one) SETTINGS skip_unavailable_shards = 1,
  connections_with_failover_max_tries = 1, connect_timeout_with_failover_secure_ms = 2000, handshake_timeout_ms = 2000, receive_timeout = 2`;

const ACTIVITY = `SELECT version() AS version, ${metric('HTTPConnection', 'TCPConnection')} AS connections, ${metric('MemoryTracking')} AS memoryUsedBytes,
  (SELECT toUInt64(value) FROM system.server_settings WHERE name = 'max_server_memory_usage') AS memoryTotalBytes,
  (SELECT sum(value) FROM system.events WHERE event = 'MergeTreeDataWriterRows') AS writes,
  (SELECT maxOrNull(absolute_delay) FROM system.replicas) AS lagSeconds`;

interface Activity extends Readonly<Record<'connections' | 'memoryUsedBytes' | 'memoryTotalBytes' | 'writes', number>> {
  readonly version: string;
  readonly lagSeconds: number | null;
}

type Reachable = Extract<PeerHealth, { reachable: true }>;

/** @param up undefined if the question to the other members timed out */
const verdictOf = ({ members, shards, replicas: [readOnly, delay] }: OwnState, up: number | undefined): Pick<Reachable, 'data' | 'detail'> => {
  if (readOnly > 0) return { data: 'unavailable', detail: `${readOnly} replicated tables are read-only` };
  if (up === undefined) return { data: 'degraded', detail: 'a query to the other nodes fails or times out' };
  const detail = `${up} of ${members} ${shards === members ? 'shards' : 'replicas'} answer`;
  if (up < members) return { data: shards === members || up * 2 <= members ? 'unavailable' : 'degraded', detail };
  return delay > DELAY_SECONDS_MAX ? { data: 'degraded', detail: `replicated tables are over ${DELAY_SECONDS_MAX} s behind` } : { data: 'complete', detail };
};

export const healthOf = (state: OwnState, up: number | undefined): Reachable => ({
  reachable: true,
  isServing: true,
  ...verdictOf(state, up),
  membersUp: up ?? 1,
  isLeader: state.isLeader > 0,
  serverVersion: state.version,
  warnings: [
    ...(state.parts >= PARTS_MAX ? [`A partition has ${PARTS_MAX} parts or more, so inserts are delayed. Insert in larger batches.`] : []),
    ...(state.unsent > 0 ? ['Some background inserts could not be sent to their shard. See system.distribution_queue.'] : []),
  ],
});

type Ask = <Row>(statement: string, timeoutMs?: number) => Promise<Row>;

const probeWith = <Result>(
  node: ServerAddress,
  login: PasswordLogin,
  look: (ask: Ask) => Promise<Result>,
): NodeProbe<Result | Exclude<PeerHealth, Reachable>> => {
  const session = new HttpSession(node, login);
  // An activity's other statements have usually connected already. The watcher keeps a connection for each probe.
  const send = (call: HttpCall): Promise<HttpAnswer> => (keptConnections() === undefined ? session.call(call) : callHttp(node, login, call));
  let limitMs = PROBE_CONNECT_MS;
  const ask = async <Row>(statement: string, timeoutMs = limitMs): Promise<Row> => rowsIn(node, await send({ ...callOf(statement), timeoutMs }))[0] as Row;
  return {
    look: async () => {
      try {
        return await look(ask);
      } catch (error) {
        if (!(error instanceof NodeNotAnswering)) throw error;
        return { reachable: false, problem: error.message, ...(unreachable(error).because === 'down' && { because: 'down' }) };
      } finally {
        limitMs = 3 * PROBE_TIMEOUT_MS;
      }
    },
    close: () => session.close(),
  };
};

const countUp = async (ask: Ask): Promise<number | undefined> => {
  try {
    return (await ask<{ up: number }>(MEMBERS_UP, PROBE_CONNECT_MS)).up;
  } catch (error) {
    if (error instanceof NodeNotAnswering || error instanceof StatementFailed) return undefined;
    throw error;
  }
};

/** The other members are asked in the background, so that one which hangs does not make this one look slow. */
export const probe = (node: ServerAddress, login: PasswordLogin): NodeProbe<PeerHealth> => {
  let known: { members: number; up: Promise<number | undefined>; at: number } | undefined;
  return probeWith(node, login, async (ask) => {
    const state = await ask<OwnState>(OWN_STATE);
    if (state.members === 1) return healthOf(state, 1);
    if (known?.members !== state.members) known = { members: state.members, up: countUp(ask), at: performance.now() };
    else if (performance.now() - known.at > SURVEY_EVERY_MS) {
      const [survey, up] = [known, countUp(ask)];
      survey.at = performance.now();
      void Promise.allSettled([up]).then(() => void (survey.up = up));
    }
    return healthOf(state, await known.up);
  });
};

export const MONITOR: EngineMonitor = {
  service: SERVICE,
  probe: (node, login) =>
    probeWith(node, login, async (ask) => {
      const { memoryUsedBytes, memoryTotalBytes, lagSeconds, ...rest } = await ask<Activity>(ACTIVITY);
      return { ...rest, connectionsMax: CONNECTIONS_MAX, memory: { memoryUsedBytes, memoryTotalBytes }, ...(lagSeconds !== null && { lag: { lagSeconds } }) };
    }),
};

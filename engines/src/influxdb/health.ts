import { PROBE_TIMEOUT_MS, type EngineMonitor, type NodeProbe, type PasswordLogin, type PeerHealth, type ServerAddress } from '@holdfast/domain';
import { HttpSession } from '../kit/http.js';
import { KeptProbe, PROBE_CONNECT_MS } from '../kit/kept-probe.js';
import { SERVICE } from './layout.js';
import { callOf, rowsIn } from './session.js';

/** The server visits every shard to collect its statistics. */
const STATISTICS_EVERY_MS = 10_000;
const WARN_FOR_MS = 5 * 60_000;
const WRITES_FAIL = 'The server has failed to store points in the last five minutes. Its disk or its cache (cache-max-memory-size) may be full: see its log.';

const sessionsOf =
  (node: ServerAddress, superuser: PasswordLogin) =>
  async (work: (session: HttpSession) => Promise<void>): Promise<void> => {
    const session = new HttpSession(node, superuser);
    try {
      await session.call({ path: '/ping', timeoutMs: PROBE_CONNECT_MS });
      await work(session);
    } finally {
      session.close();
    }
  };

const ask = async (node: ServerAddress, session: HttpSession, statement: string): Promise<{ version: string; counter: (name: string) => number }> => {
  const answer = await session.call({ ...callOf(statement), timeoutMs: PROBE_TIMEOUT_MS });
  const [row] = rowsIn(node, answer);
  return { version: String(answer.headers['x-influxdb-version']), counter: (name) => Number(row?.[name]) };
};

const STATISTICS = "SHOW STATS FOR 'httpd'";

export const probeHealth = (node: ServerAddress, superuser: PasswordLogin): NodeProbe<PeerHealth> => {
  let [failures, countedAt, failedAt] = [Infinity, -Infinity, -Infinity];
  const look = async (session: HttpSession): Promise<PeerHealth> => {
    const now = performance.now();
    const isDue = now - countedAt >= STATISTICS_EVERY_MS;
    if (isDue) countedAt = now;
    const { version, counter } = await ask(node, session, isDue ? STATISTICS : 'SHOW DATABASES');
    if (isDue) {
      if (counter('pointsWrittenFail') > failures) failedAt = now;
      failures = counter('pointsWrittenFail');
    }
    const warnings = now - failedAt < WARN_FOR_MS ? [WRITES_FAIL] : [];
    return { reachable: true, isServing: true, data: 'complete', detail: 'answers queries', membersUp: 1, isLeader: false, warnings, serverVersion: version };
  };
  return new KeptProbe(sessionsOf(node, superuser), look, { server: node });
};

export const MONITOR: EngineMonitor = {
  service: SERVICE,
  probe: (node, superuser) =>
    new KeptProbe(sessionsOf(node, superuser), async (session) => {
      const { version, counter } = await ask(node, session, STATISTICS);
      // It counts requests in progress, and has no limit.
      return { version, connections: counter('reqActive'), connectionsMax: NaN, writes: counter('pointsWrittenOK') };
    }),
};

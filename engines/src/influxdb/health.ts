import { PROBE_TIMEOUT_MS, type EngineMonitor, type NodeProbe, type PasswordLogin, type PeerHealth, type ServerAddress } from '@holdfast/domain';
import { HttpSession } from '../kit/http.js';
import { KeptProbe, PROBE_CONNECT_MS } from '../kit/kept-probe.js';
import { NodeNotAnswering } from '../kit/node-errors.js';
import { SERVICE } from './layout.js';
import { callOf, rowsIn } from './session.js';
import { readStatistics, versionIn } from './statistics.js';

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

export const probeHealth = (node: ServerAddress, superuser: PasswordLogin): NodeProbe<PeerHealth> => {
  let [failures, countedAt, failedAt] = [Infinity, -Infinity, -Infinity];
  const look = async (session: HttpSession): Promise<PeerHealth> => {
    const answer = await session.call({ ...callOf('SHOW DATABASES'), timeoutMs: PROBE_TIMEOUT_MS });
    rowsIn(node, answer);
    const [now, version] = [performance.now(), versionIn(answer)];
    if (now - countedAt >= STATISTICS_EVERY_MS) {
      countedAt = now;
      const { pointsFailed } = await readStatistics(node, session, PROBE_TIMEOUT_MS).catch((error: unknown) => {
        // The server has just answered a query, so slow statistics are no outage.
        if (error instanceof NodeNotAnswering) return { pointsFailed: failures };
        throw error;
      });
      if (pointsFailed > failures) failedAt = now;
      failures = pointsFailed;
    }
    const warnings = now - failedAt < WARN_FOR_MS ? [WRITES_FAIL] : [];
    return { reachable: true, isServing: true, data: 'complete', detail: 'answers queries', membersUp: 1, isLeader: false, warnings, serverVersion: version };
  };
  // Without `refusals`, it never reports a server as full.
  return new KeptProbe(sessionsOf(node, superuser), look, { server: node }) as NodeProbe<PeerHealth>;
};

export const MONITOR: EngineMonitor = {
  service: SERVICE,
  probe: (node, superuser) =>
    new KeptProbe(sessionsOf(node, superuser), async (session) => {
      const { version, requests, pointsWritten } = await readStatistics(node, session, PROBE_CONNECT_MS);
      return { version, connections: requests, connectionsMax: NaN, writes: pointsWritten };
    }),
};

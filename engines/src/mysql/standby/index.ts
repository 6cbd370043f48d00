import type { EngineCredentials, EngineNode, SourceLink, StandbyDriver } from '@holdfast/domain';
import { KeptProbe } from '../../kit/kept-probe.js';
import type { Dialect, Session } from '../dialect.js';
import { endClients } from '../primary.js';
import { Server } from '../server.js';
import { withSession } from '../session.js';
import { PROBE_LIMITS, readState } from '../state.js';
import { type Applier, readApplier, SESSION_LIMITS } from './applier.js';
import { replayArchive } from './archive.js';
import { PAUSED_SECONDS, STOPPED_SECONDS } from './delay.js';
import { follow } from './follow.js';
import { finishReplay, setReplay } from './replay.js';

export const mysqlStandby = (dialect: Dialect): StandbyDriver => {
  const server = new Server(dialect);
  const on = async <T>(node: EngineNode, credentials: EngineCredentials, work: (session: Session) => Promise<T>): Promise<T> => {
    await server.start(node, credentials);
    return withSession(dialect, node, credentials.superuser, work, SESSION_LIMITS);
  };
  return {
    probe: (node, superuser) => new KeptProbe((work) => withSession(dialect, node, superuser, work, PROBE_LIMITS), readLink, { server: node }),
    follow: (job) => follow(server, job),
    replayArchive: (job) => replayArchive(server, job),
    setReplay: (node, credentials) => on(node, credentials, (session) => setReplay({ server, node, session }, { ...node.standby })),
    finishReplay: (node, credentials, signal) =>
      on(node, credentials, (session) => finishReplay({ server, node, session, signal, unblock: () => endClients(session, credentials) }, { ...node.standby })),
  };
};

/** MySQL fills this table also without the performance schema. */
const QUEUED = `SELECT GTID_SUBTRACT(CONCAT(@@global.gtid_executed, ',', RECEIVED_TRANSACTION_SET), '') AS received,
  UNIX_TIMESTAMP(LAST_QUEUED_TRANSACTION_ORIGINAL_COMMIT_TIMESTAMP) AS seconds FROM performance_schema.replication_connection_status WHERE CHANNEL_NAME = ''`;

const readLink = async (session: Session): Promise<SourceLink> => {
  const now = await readApplier(session);
  if (now === undefined)
    return { reachable: true, link: 'broken', upstreamHost: undefined, received: (await readState(session)).position, problem: 'it has no upstream' };
  const seen = { reachable: true, upstreamHost: now.host, ...judge(now) } as const;
  if (now.delaySeconds >= PAUSED_SECONDS || now.hasStop || now.applyError !== 0) return { ...seen, received: now.position };
  if (session.dialect.software === 'mariadb') return { ...seen, received: now.hasBacklog ? now.received : now.position };
  const [queued] = await session.query(QUEUED);
  const ms = Math.floor(Number(queued?.['seconds']) * 1000);
  return { ...seen, received: queued?.['received']?.replaceAll(/\s/g, '') ?? now.position, ...(ms > 0 && { hasAllUntil: new Date(ms).toISOString() }) };
};

/** Gives only the numbers of errors: their texts quote statements and rows. */
const judge = (now: Applier): Pick<SourceLink, 'link' | 'problem'> => {
  const broken = (problem: string): ReturnType<typeof judge> => ({ link: 'broken', problem });
  if (now.applyError !== 0) return broken(`its SQL thread has stopped with error ${now.applyError}`);
  if (now.delaySeconds === STOPPED_SECONDS || (now.hasStop && !now.applying)) return { link: 'stopped' };
  if (!now.applying) return broken('its SQL thread is stopped');
  if (now.delaySeconds === PAUSED_SECONDS && now.hasBacklog) return broken('its newest commits have not been compared with the time at which it stops');
  if (now.receiving) return { link: 'streaming' };
  if (now.hasStop || (now.isFromArchive && !now.isIdle)) return { link: 'waiting' };
  return broken(`its I/O thread is not connected${now.receiveError === 0 ? '' : ` (error ${now.receiveError})`}`);
};

import type { LagDiagnosis, LagGauge } from '@holdfast/domain';
import { parseInfo, parsePosition, stateIn } from './info.js';
import { withSession } from './session.js';

const LIMITS = { connectTimeoutMs: 2_000, commandTimeoutMs: 2_000 };

const diagnosisOf = (info: ReadonlyMap<string, string>): LagDiagnosis => {
  const { role, syncing, loading, linkUp, offset, receivedOffset } = stateIn(info);
  if (role !== 'replica') return {};
  if (syncing || loading) return { reason: 'it is loading a full copy' };
  if (!linkUp) return { reason: 'it is not connected to the primary' };
  // Only newer servers report a pause.
  if ((info.get('paused_actions') ?? 'none') !== 'none') return { reason: 'writes are paused on it (CLIENT PAUSE)' };
  return receivedOffset > offset ? { reason: 'it has received changes that it has not applied' } : {};
};

export const REDIS_LAG: LagGauge = {
  hasReached: (position, goal) => {
    const [histories, wanted] = [position.split(',').map(parsePosition), parsePosition(goal)];
    const own = histories.find(({ replid }) => replid === wanted.replid);
    // A standby lists both histories that it knows. It stays out of any other, whereas a replica copies it at once.
    return own === undefined ? histories.length === 1 : own.offset >= wanted.offset;
  },
  diagnose: (server, superuser) => withSession(server, superuser, async (session) => diagnosisOf(parseInfo(await session.text('INFO', 'default'))), LIMITS),
};

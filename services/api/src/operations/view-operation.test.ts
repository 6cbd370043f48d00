import { EMPTY_JOURNAL, type FailoverCandidate, type RecordedFact } from '@holdfast/domain';
import { reportFailover, type OperationHistory } from './view-operation.js';

const at = '2027-01-01T00:00:00.000Z';
const fact = (type: string, data: object, correlationId = 'op'): RecordedFact => ({ id: '', stream: '', version: 0, position: '', schemaVersion: 1, type, data, at, meta: { actor: 'system:watcher', correlationId } });
const nodes = ['a', 'b', 'c'].map((id) => ({ id, name: id, role: id === 'a' ? 'primary' : 'replica', status: 'active' }));

/** Node b took over with 700 of 1,000 bytes. @param other the verdict on node c; without one, nothing was recorded */
const reportOf = (cluster: object, other?: FailoverCandidate['verdict'], promotedBy = 'op') => {
  const findings = other && {
    readings: [{ nodeId: 'a', condition: 'unreachable', evidence: '', since: at, logBytes: 1_000 }],
    candidates: [{ nodeId: 'b', verdict: 'most-advanced', position: '0/2BC', logBytes: 700 }, { nodeId: 'c', verdict: other }],
  };
  const accepted = fact('OperationAccepted', { operationId: 'op', input: {}, plan: { steps: [] }, cluster: { engine: 'postgresql', replication: 'sync', nodes, ...cluster } });
  const history = { accepted, journal: EMPTY_JOURNAL, journalFacts: [fact('StepCompleted', { step: 'any', result: { findings } })] } as unknown as OperationHistory;
  return reportFailover(history, [fact('NodePromoted', { nodeId: 'b', demotedId: 'a' }, promotedBy)]);
};

describe('a failover report', () => {
  it('rules out a loss when commits were confirmed and all replicas were compared', () => {
    expect(reportOf({}, 'not-ahead').loss).toMatchObject({ possible: false, text: expect.stringContaining('unlogged tables') });
  });
  it.each([[{ replication: 'async' }, 'not-ahead'], [{ unconfirmed: true }, 'not-ahead'], [{ engine: 'valkey' }, 'not-ahead'], [{}, 'machine-silent']] as const)('gives the range of the loss for %j with a replica that is %s', (cluster, other) => {
    expect(reportOf(cluster, other).loss).toMatchObject({ possible: true, afterPosition: '0/2BC', bytesMin: 300 });
  });
  it('claims nothing that an earlier version did not record', () => {
    expect(reportOf({})).toMatchObject({ rule: { code: 'not-recorded' }, candidates: [{ chosen: true, code: 'not-recorded' }, { chosen: false }], fencing: undefined, loss: { possible: true, bytesMin: undefined } });
  });
  it('ignores the promotion of a later operation', () => {
    expect(reportOf({}, 'not-ahead', 'later')).toMatchObject({ newPrimary: undefined, loss: undefined });
  });
});

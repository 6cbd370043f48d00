import * as fc from 'fast-check';
import {
  compareLsn,
  type ControlData,
  formatLsn,
  historyFileOf,
  isAhead,
  isCleanlyStopped,
  lagBytes,
  type NodeLog,
  NotAnLsn,
  parseControlData,
  parseLsn,
  parseTimelineHistory,
  type ReceivedLog,
  relationOf,
  restPosition,
  segmentSuffix,
  UnreadableControlData,
  type UpstreamLog,
} from './log-position.js';

describe('a log sequence number', () => {
  it('is one 64 bit offset written in two halves', () => {
    expect(parseLsn('0/0')).toBe(0n);
    expect(parseLsn('1/0')).toBe(4_294_967_296n);
    expect(parseLsn('16/B374D848')).toBe(97_500_059_720n);
    expect(parseLsn('FFFFFFFF/FFFFFFFF')).toBe(18_446_744_073_709_551_615n);
  });

  it('survives being written and read again', async () => {
    await fc.assert(fc.property(fc.bigInt(0n, 2n ** 64n - 1n), (offset) => parseLsn(formatLsn(offset)) === offset));
  });

  it('is ordered by offset, not by text', () => {
    expect(compareLsn('9/FF', '10/0')).toBe(-1);
    expect(compareLsn('0/A000000', '0/9FFFFFF')).toBe(1);
    expect(compareLsn('0/a0', '0/A0')).toBe(0);
  });

  it('gives a lag in bytes that is never negative', () => {
    expect(lagBytes('1/10', '0/FFFFFFF0')).toBe(32);
    expect(lagBytes('0/1', '0/2')).toBe(0);
  });

  it.each(['', '0', '0/', 'x/1', '0/123456789', '0/1 ', '-1/0'])('refuses %p', (text) => {
    expect(() => parseLsn(text)).toThrow(NotAnLsn);
  });
});

describe('the file of a position', () => {
  const MIB = 1024n ** 2n;
  it.each([
    [0x5000028n, 16n * MIB, '0000000000000005'],
    [0x1_0000_0000n, 16n * MIB, '0000000100000000'],
    [0xffff_ffffn, 16n * MIB, '00000000000000FF'],
    [0x1_4000_0000n, 1024n * MIB, '0000000100000001'],
  ])('%p in segments of %p is %p', (offset, segment, name) => {
    expect(segmentSuffix(offset, segment)).toBe(name);
  });
});

// As pg_controldata prints it (the lines in between left out).
const PRIMARY = `pg_control version number:            1300
Catalog version number:               202209061
Database system identifier:           7443187034938453261
Database cluster state:               shut down
pg_control last modified:             Sat Nov 21 06:09:30 2026
Latest checkpoint location:           0/5000028
Latest checkpoint's REDO location:    0/5000028
Latest checkpoint's REDO WAL file:    000000010000000000000005
Latest checkpoint's TimeLineID:       1
Latest checkpoint's PrevTimeLineID:   1
Minimum recovery ending location:     0/0
Min recovery ending loc's timeline:   0
Backup start location:                0/0
Bytes per WAL segment:                16777216
`;
const REPLICA = PRIMARY.replace('shut down', 'shut down in recovery')
  .replace('Minimum recovery ending location:     0/0', 'Minimum recovery ending location:     0/50000A0')
  .replace('timeline:   0', 'timeline:   2');

describe('pg_control', () => {
  it('gives state, identity, timeline and positions', () => {
    expect(parseControlData(PRIMARY)).toEqual({
      state: 'shut down',
      systemIdentifier: '7443187034938453261',
      checkpoint: '0/5000028',
      timeline: 1,
      minRecoveryEnd: '0/0',
      minRecoveryTimeline: 0,
      segmentBytes: 16_777_216,
    });
  });

  it('ends at the shutdown checkpoint on a primary and at the recovery end on a replica', () => {
    expect(restPosition(parseControlData(PRIMARY))).toBe('0/5000028');
    expect(restPosition(parseControlData(REPLICA))).toBe('0/50000A0');
    expect(parseControlData(REPLICA).minRecoveryTimeline).toBe(2);
  });

  it('is clean only after a stop in good order', () => {
    expect(isCleanlyStopped(parseControlData(PRIMARY))).toBe(true);
    expect(isCleanlyStopped(parseControlData(REPLICA))).toBe(true);
    for (const state of ['in production', 'in archive recovery', 'in crash recovery', 'shutting down', 'starting up']) {
      expect(isCleanlyStopped(parseControlData(PRIMARY.replace('shut down', state)))).toBe(false);
    }
  });

  it('is not guessed: a missing or empty line is named', () => {
    expect(() => parseControlData('')).toThrow(new UnreadableControlData('Database cluster state'));
    expect(() => parseControlData(PRIMARY.replace('0/5000028\nLatest', '\nLatest'))).toThrow('Latest checkpoint location');
  });
});

const control = (over: Partial<ControlData> = {}): ControlData => ({
  state: 'shut down',
  systemIdentifier: '7',
  checkpoint: '0/5000028',
  timeline: 1,
  minRecoveryEnd: '0/0',
  minRecoveryTimeline: 0,
  segmentBytes: 16_777_216,
  ...over,
});
const upstream = (over: Partial<UpstreamLog> = {}): UpstreamLog => ({
  systemIdentifier: '7',
  timeline: 2,
  history: [{ timeline: 1, switchedAt: '0/50000A0' }],
  position: '0/6000000',
  ...over,
});
const relation = (over: Partial<ControlData>, history: NodeLog['history'] = [], to: Partial<UpstreamLog> = {}): string => {
  const found = relationOf({ control: control(over), history }, upstream(to));
  return found.kind === 'diverged' ? `diverged at ${found.forkedAt}` : found.kind;
};
const onSecond = [{ timeline: 1, switchedAt: '0/50000A0' }];

describe('a timeline history file', () => {
  it('is read whatever the reason says', () => {
    expect(parseTimelineHistory('1\t0/50000A0\tno recovery target specified\n\n# note\n2\t1/A\tbefore 2000-01-01 00:00:00\n')).toEqual([
      { timeline: 1, switchedAt: '0/50000A0' },
      { timeline: 2, switchedAt: '1/A' },
    ]);
  });
  it('is empty on the first timeline', () => expect(parseTimelineHistory('')).toEqual([]));
  it('is named after its timeline in hexadecimal', () => expect(historyFileOf(26)).toBe('0000001A.history'));
});

describe('the relation of a stopped node to its new upstream', () => {
  it('is a prefix when the shutdown checkpoint was replayed before the switch', () => {
    expect(relation({})).toBe('prefix');
  });
  it('is diverged when the upstream left exactly where the shutdown checkpoint starts: it lacks that record', () => {
    expect(relation({}, [], { history: [{ timeline: 1, switchedAt: '0/5000028' }] })).toBe('diverged at 0/5000028');
  });
  it('is diverged when the node wrote on after the switch', () => {
    expect(relation({ checkpoint: '0/5000100' })).toBe('diverged at 0/50000A0');
  });
  it('is diverged after a crash, whatever the last checkpoint was', () => {
    expect(relation({ state: 'in production', checkpoint: '0/1000028' })).toBe('diverged at 0/50000A0');
  });
  it('is diverged on a timeline the upstream never was on', () => {
    expect(relation({ timeline: 3 }, [...onSecond, { timeline: 2, switchedAt: '0/5800000' }])).toBe('diverged at 0/5800000');
    expect(relation({ timeline: 3 }, onSecond)).toBe('diverged at 0/50000A0');
  });
  it('is foreign when it is another database', () => {
    expect(relation({ systemIdentifier: '8' })).toBe('foreign');
  });
  it('looks at the recovery end of a replica, which may be the switch itself', () => {
    const replica = { state: 'shut down in recovery', minRecoveryEnd: '0/50000A0', minRecoveryTimeline: 1 };
    expect(relation(replica)).toBe('prefix');
    expect(relation({ ...replica, minRecoveryEnd: '0/50000A8' })).toBe('diverged at 0/50000A0');
  });
  it('compares with the upstream as it is on the same timeline', () => {
    expect(relation({ timeline: 2, checkpoint: '0/5FFFFF0' }, onSecond)).toBe('prefix');
    expect(relation({ timeline: 2, checkpoint: '0/6000028' }, onSecond)).toBe('diverged at 0/6000000');
  });
  it('is diverged on a timeline of the same number that began elsewhere', () => {
    expect(relation({ timeline: 2, checkpoint: '0/5FFFFF0' }, [{ timeline: 1, switchedAt: '0/4000000' }])).toBe('diverged at 0/4000000');
    expect(relation({ timeline: 2, checkpoint: '0/5FFFFF0' }, [{ timeline: 1, switchedAt: '0/5500000' }])).toBe('diverged at 0/50000A0');
  });
  it('is diverged when the history of its timeline is missing', () => {
    expect(relationOf({ control: control({ timeline: 2 }), history: undefined }, upstream())).toEqual({ kind: 'diverged', forkedAt: '0/0' });
  });
});

/** @param history positions at which the timelines before ended */
const received = (position: string, timeline = 1, history: Readonly<Record<number, string>> = {}, timelineKnownSince = timeline === 1 ? 0 : 100): ReceivedLog => ({
  position,
  timeline,
  history: Object.entries(history).map(([id, switchedAt]) => ({ timeline: Number(id), switchedAt })),
  timelineKnownSince,
});

describe('of two replicas, the one to be preferred', () => {
  it.each([
    ['has more of the same timeline', received('0/600'), received('0/500')],
    ['has more of the same timeline, later', received('0/600', 2, { 1: '0/300' }, 100), received('0/500', 2, { 1: '0/300' }, 200)],
    ['has gone on from where the other one ends', received('0/600', 2, { 1: '0/500' }), received('0/500')],
    ['is on the newer timeline, though the other one has a longer log', received('0/600', 2, { 1: '0/500' }), received('1/0')],
    ['is on the newest timeline', received('0/900', 3, { 1: '0/500', 2: '0/800' }), received('1/0', 2, { 1: '0/500' })],
    ['is on the timeline that came later, though both have one number', received('0/600', 2, { 1: '0/500' }, 200), received('1/0', 2, { 1: '0/550' }, 100)],
    ['is on the timeline that came later, though its number is lower', received('0/600', 2, { 1: '0/500' }, 200), received('1/0', 3, { 1: '0/550', 2: '0/700' }, 100)],
    ['has more, though the other one has begun to get the newer timeline from before the switch', received('0/600'), received('0/450', 2, { 1: '0/500' })],
  ])('%s', (_, one, other) => {
    expect([isAhead(one, other), isAhead(other, one)]).toEqual([true, false]);
  });
  it('is neither where both have the same', () => {
    expect(isAhead(received('0/500'), received('0/500'))).toBe(false);
    expect([isAhead(received('0/500'), received('0/500', 2, { 1: '0/500' })), isAhead(received('0/500', 2, { 1: '0/500' }), received('0/500'))]).toEqual([false, false]);
  });
});

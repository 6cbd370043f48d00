import { expect, it } from '@jest/globals';
import { openLogs, type LiveLog, type SavedLog } from './logs.js';

const NAME = { topic: 'orders', topicId: 'one', index: 0, isCompacted: false };
const [EARLY, LATE] = [50, 100].map((end) => ({ object: `up-to-${end}`, track: 0, messages: 40, bytes: 4000, end }));
const SAVED = { ...NAME, start: 10, end: 100, epoch: 3, largest: 100, pieces: [EARLY, LATE], state: 'read' } as SavedLog;

const opened = (live: Partial<LiveLog>, saved: Partial<SavedLog> = {}): unknown =>
  openLogs([{ ...NAME, start: 10, goal: 150, ...live }], [{ ...SAVED, ...saved }])[0];

it.each([
  ['has grown', {}, [EARLY, LATE]],
  ['has lost its oldest messages', { start: 50 }, [LATE]],
  ['has not changed', { goal: 100 }, [EARLY, LATE]],
])('continues a log that %s', (_, live, pieces) => expect(opened(live)).toMatchObject({ ...live, end: 100, epoch: 3, pieces, state: 'open' }));

it.each<[string, Partial<LiveLog>, Partial<SavedLog>]>([
  ['belongs to a new topic of the same name', { topicId: 'other' }, {}],
  ['was added', { index: 1 }, {}],
  ['has lost all that was saved', { start: 100 }, {}],
  ['has become shorter', { goal: 99 }, {}],
  ['begins earlier than before', { start: 0 }, {}],
])('saves all of a log that %s', (_, live, saved) =>
  expect(opened(live, saved)).toMatchObject({ end: live.start ?? 10, epoch: -1, pieces: [], state: 'open' }),
);

it('allows gaps only in a log that neither is nor was compacted', () => {
  const logs = [opened({}), opened({ isCompacted: true }), opened({}, { isCompacted: true })];
  expect(logs).toMatchObject([{ fearsGaps: false }, { fearsGaps: true }, { fearsGaps: true }]);
});

it('does not read an empty log', () => expect(opened({ start: 150 })).toMatchObject({ end: 150, pieces: [], state: 'read' }));

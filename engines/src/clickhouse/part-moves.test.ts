import { afterEach, describe, expect, it, jest } from '@jest/globals';
import type { PeerNode, Peers } from '@holdfast/domain';
import { movePartReporting, settleMove } from './part-moves.js';
import { Sql, StatementFailed } from './sql.js';

const { signal } = new AbortController();

/** Moves one part, calls `after` for each statement, and returns what was done to the part. */
const actionsOf = async (after: (statement: string, state: { isDetached: boolean; note: string }) => void): Promise<string[]> => {
  const [state, actions] = [{ isDetached: false, note: '' }, [] as string[]];
  const machine = {
    fileExists: async () => state.note !== '',
    readFile: async () => state.note,
    writeFile: async (_: string, text: string) => void (state.note = text),
    removePath: async () => void (state.note = ''),
    assertFencingToken: async () => undefined,
  };
  const [source, target] = [1, 2].map((number) => ({ name: `n${number}`, number, machine })) as unknown as [PeerNode, PeerNode];
  const peers = { members: [source, target], unreachable: [], credentials: {} } as unknown as Peers;
  jest.spyOn(Sql.prototype, 'run').mockResolvedValue([]);
  jest
    .spyOn(Sql.prototype, 'column')
    .mockImplementation(async (query) => (query.includes('detached_parts') ? [Number(!state.isDetached), Number(state.isDetached)] : ['id']));
  jest.spyOn(Sql.prototype, 'runLong').mockImplementation(async (_, statement) => {
    if (statement.includes('DETACH PART') && state.isDetached) throw new StatementFailed('n1', 'Code: 232');
    if (statement.includes('TACH PART')) state.isDetached = statement.includes('DETACH');
    actions.push(...(/\w+TACH PART|MOVE PARTITION|DROP DETACHED/.exec(statement) ?? []));
    after(statement, state);
  });
  const wait = { signal, onProgress: () => undefined, awaited: '' };
  await movePartReporting(source, target, { database: 'app', table: 'events', name: 'all_1_1_0' }, peers, wait).catch(async (error: unknown) => {
    if (!String(error).includes('crash')) throw error;
    await settleMove(source, peers, signal);
  });
  return actions;
};

afterEach(() => void jest.restoreAllMocks());

describe('the move of a part', () => {
  it('is completed after a crash that follows its own detaching', async () => {
    const actions = await actionsOf((statement) => {
      if (statement.includes('DETACH PART')) throw new Error('crash');
    });
    expect(actions).toEqual(['DETACH PART', 'MOVE PARTITION', 'DROP DETACHED']);
  });

  it.each([false, true])('keeps a part that another attempt detached during the copy (crash: %s)', async (crashes) => {
    const actions = await actionsOf((statement, state) => {
      if (!statement.startsWith('INSERT')) return;
      state.isDetached = true;
      if (crashes) throw new Error('crash');
    });
    expect(actions).toEqual(['ATTACH PART']);
  });

  it('stops once another attempt has taken over', async () => {
    const moving = actionsOf((_, state) => void (state.note = JSON.stringify({ staging: { table: 'another' } })));
    await expect(moving).rejects.toThrow('another attempt has taken over');
  });
});

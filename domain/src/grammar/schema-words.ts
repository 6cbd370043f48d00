import type { TableLock } from '../ports/schema-changer.js';
import type { RehearsedStatement } from '../schema/schema-change.js';

const EFFECTS: Readonly<Record<TableLock['blocks'], string>> = {
  nothing: 'blocks no client',
  briefly: 'blocks clients briefly',
  writes: 'blocks writes',
  'reads-and-writes': 'blocks reads and writes',
};

type Effects = Pick<RehearsedStatement, 'locks' | 'rewrites' | 'changedRows' | 'locksRows' | 'discardsData'>;

/** What a statement did on the copy, as phrases. */
export const effectsInWords = ({ locks, rewrites, changedRows, locksRows, discardsData }: Effects): string[] => [
  ...locks.filter(({ blocks }) => blocks !== 'nothing' || !locksRows).map(({ table, mode, blocks }) => `${mode} on ${table} (${EFFECTS[blocks]})`),
  ...rewrites.map((table) => `rewrites ${table}`),
  ...(changedRows === undefined ? [] : [`${locksRows ? 'locks and changes' : 'changes'} ${changedRows} ${changedRows === 1 ? 'row' : 'rows'}`]),
  ...(discardsData ? ['discards or overwrites data'] : []),
];

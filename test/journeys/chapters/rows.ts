import { expect } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { hasOnePrimary, isPostgresql, isSql, type Chapter } from '../chapter.js';
import type { Life } from '../life.js';
import { NAME, PATIENCE_MS } from '../operator.js';
import { timeBetweenWrites } from './backups.js';

export const ROWS: readonly Chapter[] = [
  {
    name: 'rows',
    operations: ['compare-rows', 'restore-rows', 'undo-row-restore', 'discard-rows'],
    isIn: (journey) => isSql(journey) && hasOnePrimary(journey),
    run: async (life) => {
      const { operator, application } = life;
      const notes = (): Promise<string> => ask(life, 'select note from lost order by id');
      await ask(life, `create table lost (id int primary key, note varchar(10)); insert into lost values (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd')`);
      const at = await timeBetweenWrites();
      await ask(life, 'delete from lost where id < 4');
      const until = await timeBetweenWrites();
      await ask(life, `insert into lost values (1, 'again'), (5, 'new'); delete from lost where id = 4`);
      await holdsSoon(async () => expect((await operator.get('/backups')).restorable.some(({ to }) => to > until)).toBe(true), PATIENCE_MS);

      // Clients write to the second table all the time, and none of their rows may differ.
      await operator.run('compare-rows', { tables: ['lost', application.table], at, until });
      expect((await operator.get('/rows')).comparison.tables.map(({ counts }) => counts)).toMatchObject([
        { missing: 2, changed: 0, conflict: 1, later: 1 },
        { missing: 0, changed: 0, conflict: 0, later: 0 },
      ]);
      await operator.run('restore-rows');
      expect(await notes()).toBe('again b c new');
      await operator.run('undo-row-restore');
      expect(await notes()).toBe('again new');
      await operator.run('discard-rows');
      await operator.run('end-backup-inspection');
      await ask(life, 'drop table lost');
    },
  },
];

const ask = async ({ stack, journey }: Life, sql: string): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli('psql', NAME, '--', isPostgresql(journey) ? '-Atc' : '-Ne', sql);
  if (exitCode !== 0) throw new Error(stderr);
  return stdout.trim().replaceAll('\n', ' ');
};

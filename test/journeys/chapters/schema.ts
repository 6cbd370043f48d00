import { expect } from '@jest/globals';
import { hasOnePrimary, isSql, type Chapter } from '../chapter.js';

const SQL = 'create table rehearsed (id int primary key, n int);\ninsert into rehearsed values (1, 0);\nupdate rehearsed set n = n + 1;';

export const SCHEMA: readonly Chapter[] = [
  {
    name: 'schema',
    operations: ['rehearse-schema-change', 'change-schema'],
    isIn: (journey) => isSql(journey) && hasOnePrimary(journey),
    run: async ({ operator }) => {
      await operator.run('rehearse-schema-change', { sql: SQL });
      expect(await operator.get('/schema/rehearsal')).toMatchObject({ state: 'rehearsed', statements: [{}, { changedRows: 1 }, { changedRows: 1 }] });
      await operator.run('change-schema');
      await operator.send('GET', '/users'); // Waits for the worker's background process, which may just have been killed.
      expect(await operator.send('POST', '/statements', { statement: 'select n from rehearsed' })).toMatchObject({ rows: [['1']] });
      expect(await operator.send('POST', '/statements', { statement: 'drop table rehearsed', write: true })).not.toHaveProperty('error');
    },
  },
];

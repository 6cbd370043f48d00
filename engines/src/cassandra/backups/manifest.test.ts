import { expect, it } from '@jest/globals';
import { settingGrace } from './manifest.js';

it('raises the grace period of tables, and sets it back', () => {
  const options = `WITH ID = 1\n    AND comment = ' AND gc_grace_seconds = 1'\n    AND gc_grace_seconds = 0\n    AND max_index_interval = 2048`;
  const definitions = ['CREATE TYPE shop.size (width int)', `CREATE TABLE shop."Items" (\n    id int PRIMARY KEY\n) ${options}`];
  expect(settingGrace({ definitions }, 99)).toEqual(['ALTER TABLE shop."Items" WITH gc_grace_seconds = 99']);
  expect(settingGrace({ definitions })).toEqual(['ALTER TABLE shop."Items" WITH gc_grace_seconds = 0']);
});

import { expect } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { ask } from '../engines/postgresql/engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS as credentials } from '../engines/postgresql/engine-postgresql.harness.js';
import { PATIENCE_MS } from '../engines/engine.harness.js';

export interface Instant {
  readonly at: string;
  readonly rows: readonly string[];
}

export const restoresDuringDrop = async ({ primary, engine, take, write, flush, restored, NEW, ROWS }) => {
  const invalid = 'select datname from pg_database where datconnlimit = -2 order by 1';
  for (const name of ['abandoned', 'busy']) await ask(primary, `create database ${name}`);
  await ask(primary, `update pg_database set datconnlimit = -2 where datname = 'abandoned'`);
  const backup = await take(primary);
  await ask(primary, 'create table kept as select 42', { ...credentials.superuser, database: 'busy' });
  // A drop waits for a checkpoint, while other clients commit.
  const checkpointer = Number(await ask(primary, `select pid from pg_stat_activity where backend_type = 'checkpointer'`));
  process.kill(checkpointer, 'SIGSTOP');
  const dropped = ask(primary, 'drop database busy');
  const instants = await holdsSoon(async () => expect(await ask(primary, invalid)).toEqual(['abandoned', 'busy']), PATIENCE_MS)
    .then(async () => [await write(), await write()])
    .finally(() => process.kill(checkpointer, 'SIGCONT'));
  await dropped;
  await ask(primary, 'drop database abandoned');
  await flush();
  for (const { at, rows } of instants) {
    const node = await restored([backup], at);
    expect(await ask(node, 'table kept', { ...NEW.superuser, database: 'busy' })).toEqual(['42']);
    expect([await ask(node, ROWS, NEW.application), await ask(node, invalid, NEW.superuser)]).toEqual([rows, ['abandoned']]);
    await engine.halt(node);
  }
};

import { expect } from '@jest/globals';
import { run } from '../../support/backups.js';
import { familyOf } from '../../support/family-of.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { hasOnePrimary, type Chapter } from '../chapter.js';
import { connected as toMysql } from '../inventory/mysql.js';
import { connected as toPostgresql } from '../inventory/postgresql.js';
import { connected as toRedis } from '../inventory/redis.js';
import { serversOf } from '../inventory/servers.js';
import type { Life } from '../life.js';
import { NAME, PATIENCE_MS } from '../operator.js';

/** The keys stay below the limit of their alert, which would outlast the chapter. */
const TROUBLES = {
  postgresql: {
    cause: `create table public.nearly_full (id serial); select setval('public.nearly_full_id_seq', 1200000000)`,
    end: 'drop table public.nearly_full',
  },
  mysql: { cause: 'CREATE TABLE nearly_full (id INT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 1200000000', end: 'DROP TABLE nearly_full' },
  redis: { cause: 'SETRANGE nearly_full 11000000 x', end: 'UNLINK nearly_full' },
};

/** Trouble that begins on one primary is reported from the next. test/contracts/monitoring has every kind of finding. */
export const FINDINGS: Chapter = {
  name: 'findings',
  operations: [],
  isIn: hasOnePrimary,
  run: async (life) => {
    const { cause, end } = TROUBLES[familyOf(life.journey.engine)];
    await onPrimary(life, cause);
    const since = new Date().toISOString();
    await life.operator.run('promote-node', {}, { node: (await life.replica()).name });
    const { name } = await life.primary();
    await holdsSoon(async () => {
      const items: { checkedAt: string; node?: string }[] = (await life.operator.get('/findings')).items;
      expect(JSON.stringify(items.filter(({ node, checkedAt }) => (node === undefined ? checkedAt >= since : node === name)))).toContain('nearly_full');
    }, PATIENCE_MS);
    expect(await run(life.stack, `clusters findings ${NAME}`)).toMatch(/Statement +(?:ALTER TABLE|MEMORY USAGE) \S*nearly_full/);
    await onPrimary(life, end);
  },
};

const onPrimary = async ({ stack, journey }: Life, text: string): Promise<unknown> => {
  const { writer, superuser } = await serversOf(stack, NAME);
  const [family, login] = [familyOf(journey.engine), { ...superuser, database: 'app' }];
  if (family === 'redis') return toRedis(writer, login, (ask) => ask(...text.split(' ')));
  return family === 'mysql' ? toMysql(writer, login, (query) => query(text)) : toPostgresql(writer, login, (client) => client.query(text));
};

import { expect } from '@jest/globals';
import { run } from '../../support/backups.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { isPostgresql, isSql, type Chapter } from '../chapter.js';
import { NAME, PATIENCE_MS } from '../operator.js';

/** Late in a cluster's life, the history is already there. */
export const LOAD: Chapter = {
  name: 'load',
  operations: [],
  run: async ({ operator, stack, journey }) => {
    const history = async (metric: string) => JSON.parse(await run(stack, `queries history ${NAME} --metric ${metric} --from 5h --limit 50 --json`));
    await holdsSoon(async () => {
      for (const { latest } of (await operator.get('/metrics')).nodes) expect(latest.diskWriteBytesPerSecond).toBeGreaterThanOrEqual(0);
    }, PATIENCE_MS);
    expect((await operator.get('/changes?from=2020-01-01T00:00:00Z')).items.at(-1)).toMatchObject({ operation: { kind: 'deploy-cluster' } });
    if (!isSql(journey)) return;
    await holdsSoon(async () => {
      const { items, notes } = await history('calls');
      // Small servers of MySQL and MariaDB have no performance schema.
      const hasNone = !isPostgresql(journey) && notes.some((note: string) => note.includes('performance_schema is off'));
      if (!hasNone) expect(items).toContainEqual(expect.objectContaining({ text: expect.stringMatching(/^insert/i) }));
      expect((await history('databases')).items).toContainEqual(expect.objectContaining({ name: 'app' }));
    }, PATIENCE_MS);
  },
};

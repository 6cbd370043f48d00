import { setTimeout as delay } from 'node:timers/promises';
import { expect } from '@jest/globals';
import { run } from '../../support/backups.js';
import { clientUrl } from '../../support/client-url.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { queryOnce } from '../../support/pooled-clients.js';
import { isPostgresql, type Chapter } from '../chapter.js';
import type { Life } from '../life.js';
import { PATIENCE_MS } from '../operator.js';
import { INCLUDED, OF_CLUSTER } from '../secrets/of-cluster.js';
import { OF_HOLDFAST } from '../secrets/of-holdfast.js';
import { notReplaced } from '../secrets/replacement.js';

const LOGIN_EVERY_MS = 300;
/** In the order of docs/how-to/replace-secrets.md, after the theft of a worker. */
const REPLACEMENTS = [...OF_HOLDFAST, ...OF_CLUSTER];

/** Replaces all that `holdfast secrets list` shows. Before any host is lost, since that would keep its keys. */
export const SECRETS: Chapter = {
  name: 'secrets',
  operations: [],
  includes: INCLUDED,
  isIn: (journey) => journey.provider === 'ssh' && isPostgresql(journey),
  run: async (life) => {
    const { stack, operator, application } = life;
    const sinceMs = Date.now();
    const { id: backup } = (await operator.get('/backups')).items.at(-1)!;
    const refusals: (() => Promise<void>)[] = [];
    await withoutErrors(life, async () => {
      for (const { replace } of REPLACEMENTS) refusals.push(await replace(life));
      for (const expectRefused of refusals) await expectRefused();
    });
    expect(notReplaced(JSON.parse(await run(stack, 'secrets list --json')).items, REPLACEMENTS, sinceMs)).toEqual([]);

    // The cluster's first backup, which was taken after its first write.
    await operator.run('restore-backup', { name: 'copy', nodes: 1, backup, noBackups: true });
    expect(await application.rows('copy')).toContain(application.acknowledged[0]);
    await operator.run('delete-cluster', { noBackup: true }, { cluster: 'copy' });
    const { rows } = await stack.store.pool.query('select count(*)::int from event_store.events');
    await holdsSoon(async () => {
      const { verdict, sealedFacts } = JSON.parse(await run(stack, 'audit verify --json'));
      expect([verdict, sealedFacts >= rows[0].count]).toEqual(['intact', true]);
    }, PATIENCE_MS);
  },
};

/** The writers keep their connections. Another client logs in at the pool again and again, with what Holdfast shows at that moment. */
const withoutErrors = async ({ operator, writers }: Life, work: () => Promise<void>): Promise<void> => {
  for (const writer of writers) await writer.nextWrite().then(() => writer.problems.splice(0));
  const [errors, done] = [[] as string[], new AbortController()];
  const logInAgain = async (): Promise<void> => {
    for (; !done.signal.aborted; await delay(LOGIN_EVERY_MS)) {
      await queryOnce(clientUrl(await operator.get('/credentials'), 'pooled'), 'select 1').catch((error: unknown) => errors.push(String(error)));
    }
  };
  await Promise.all([logInAgain(), work().finally(() => done.abort())]);
  for (const writer of writers) await writer.nextWrite();
  expect([...errors, ...writers.flatMap(({ table, problems }) => problems.map((problem) => `${table}: ${problem}`))]).toEqual([]);
};

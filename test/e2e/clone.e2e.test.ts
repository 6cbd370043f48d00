// A clone has every acknowledged write, also when it starts in a window and the worker dies, and is deleted after its period.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { WEEKDAYS } from '@holdfast/domain/grammar';
import type { RowConnection } from '../../services/cli/src/demo/write-gap.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { askerOf } from '../support/servers/index.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stepStarted } from '../support/truth.js';

/** Separated by commas. PostgreSQL and MariaDB are cloned from their log, and Valkey from a new backup. */
const ENGINES = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'valkey,postgresql,mariadb').split(',');
const LIMIT_MS = 400_000;
const SOON_MS = 180_000;

let stack: TestStack;
beforeAll(async () => void (stack = await TestStack.start({ HOLDFAST_DEFAULT_BACKUPS: 'yes' })), LIMIT_MS);
afterAll(() => stack?.stop(), LIMIT_MS);

const on = async <T>(cluster: string, work: (rows: RowConnection) => Promise<T>): Promise<T> => {
  const { body } = await stack.api.get(`/clusters/${cluster}/credentials`);
  const rows = await askerOf(String(body['engine'])).connect(clientUrl(body), 'cloned');
  return work(rows).finally(() => rows.close());
};

it.each(ENGINES)(
  'a clone of %s has the last write',
  async (engine) => {
    const [source, name] = [`cloned-${engine}`, `clone-${engine}`];
    const isFirst = engine === ENGINES[0];
    await stack.deploy(source, { engine, version: undefined, mode: 'single', nodes: 1 });
    await provenBackups(stack, source, 1);
    const now = new Date();
    await stack.api.request('PUT', `/clusters/${source}/window`, { day: WEEKDAYS[now.getUTCDay()], time: now.toISOString().slice(11, 16) });
    await on(source, (rows) => rows.prepare().then(() => rows.write(1)));
    const id = await stack.api.accepted('POST', `/clusters/${source}/clones`, {
      name,
      noBackups: true,
      ...(isFirst && { inWindow: true, deleteAfterMs: '1m' }),
    });
    if (isFirst) {
      await stepStarted(stack, id, 'capture-source', SOON_MS);
      await stack.kill('worker');
      await stack.startPart('worker');
    }
    await stack.succeeded(id);
    expect((await on(name, (rows) => rows.idsFrom(1))).map(Number)).toEqual([1]);
    expect((await backupsOf(stack, source)).items.filter(({ origin }) => origin === 'manual')).toHaveLength(['valkey', 'redis'].includes(engine) ? 1 : 0);
  },
  LIMIT_MS,
);

if (ENGINES.includes('postgresql')) {
  it(
    'a clone at a time has the writes before it, and none after it',
    async () => {
      const source = 'cloned-postgresql';
      const command = `clusters clone ${source} --name clone-earlier --no-backups --wait --at`;
      await on(source, (rows) => rows.write(2));
      const at = new Date(Date.now() + 1);
      await holdsSoon(async () => expect(Date.now()).toBeGreaterThan(at.getTime()));
      await on(source, (rows) => rows.write(3));
      const end = new Date().toISOString();
      await expect(run(stack, `${command} 2099-01-01T00:00:00Z`)).rejects.toThrow(/Nearest\s+restorable\s+time/);
      await holdsSoon(async () => expect((await backupsOf(stack, source)).restorable.some(({ to }) => to > end)).toBe(true), SOON_MS);
      await run(stack, `${command} ${at.toISOString()}`);
      expect((await on('clone-earlier', (rows) => rows.idsFrom(1))).map(Number).sort()).toEqual([1, 2]);
    },
    LIMIT_MS,
  );
}

it(
  'a clone is deleted after its period, and its source stays',
  async () => {
    await holdsSoon(async () => expect((await readCluster(stack, `clone-${ENGINES[0]}`)).status).toBe('deleted'), SOON_MS);
    expect(await run(stack, `clusters window show clone-${ENGINES[0]}`)).toMatch(/delete-cluster\S+\s+started/);
    expect((await readCluster(stack, `cloned-${ENGINES[0]}`)).status).toBe('running');
  },
  LIMIT_MS,
);

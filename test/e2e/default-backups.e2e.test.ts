// Backups by default, on an installation that has configured nothing.
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { eventually } from '../support/api-client.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { MigrationScene, startSource } from '../support/migration-scene.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

/** One engine, such as `postgresql`, `mariadb` or `valkey`. */
const ENGINE = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const [NAME, COPY] = [`by-default-${ENGINE}`, `by-default-copy-${ENGINE}`];
const LIMIT_MS = 600_000;

describe(`a new cluster of ${ENGINE}`, () => {
  let stack: TestStack;
  let folder: string;

  const foldersOf = async (name: string): Promise<string[]> => {
    const { id } = (await backupsOf(stack, name)).cluster;
    return readdirSync(stack.configuration.backupsDirectory).filter((each) => each.startsWith(id));
  };

  /** Sends the request while a backup or proof that Holdfast has begun runs, and expects that both end well. */
  const duringScheduledWork = async (name: string, method: 'POST' | 'DELETE', path: string, body: object): Promise<void> => {
    const scheduledId = await eventually(`a backup of ${name} begins`, 120_000, async () => (await backupsOf(stack, name)).operationId);
    await stack.succeeded(await stack.api.accepted(method, `/clusters/${name}${path}`, body));
    expect(['cancelled', 'succeeded']).toContain(await stack.ended(scheduledId, 120_000));
  };

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-default-backups-'));
    chmodSync(folder, 0o777);
    stack = await TestStack.start({ HOLDFAST_DEFAULT_BACKUPS: 'yes' });
  }, LIMIT_MS);
  afterAll(async () => {
    await stack.stop();
    rmSync(folder, { recursive: true, force: true });
  }, LIMIT_MS);

  it(
    'is scheduled although the worker dies after its deployment, and its first backup gives way to a new node',
    async () => {
      const plan = await run(stack, `clusters deploy ${NAME} --engine ${ENGINE} --plan-only`);
      expect(plan).toContain(`backups recovery-file ${NAME}`);
      await stack.deploy(NAME, { engine: ENGINE, version: undefined, mode: 'single', nodes: 1 });
      await stack.kill('worker');
      await stack.startPart('worker');
      await duringScheduledWork(NAME, 'POST', '/nodes', {});
      expect(await provenBackups(stack, NAME, 1)).toMatchObject({
        isScheduled: true,
        repositories: [{ kind: 'local', isDefault: true, schedule: { keeps: '7 days' } }],
        items: expect.arrayContaining([expect.objectContaining({ origin: 'scheduled' })]),
      });
      expect([(await backupsOf(stack, NAME)).problem, (await readCluster(stack, NAME)).nodes.length]).toEqual([undefined, 2]);
      expect(await foldersOf(NAME)).toHaveLength(1);
      expect(await run(stack, `clusters show ${NAME}`)).toContain(`backups recovery-file ${NAME}`);
    },
    LIMIT_MS,
  );

  it(
    'is backed up by default when it is restored under a new name, and takes a manual backup at once',
    async () => {
      await run(stack, `backups restore ${NAME} --name ${COPY} --nodes 1 --wait`);
      await duringScheduledWork(COPY, 'POST', '/backups', {});
      expect((await backupsOf(stack, COPY)).items.map(({ origin }) => origin)).toContain('manual');
    },
    LIMIT_MS,
  );

  it(
    'is deleted during the work on its backups, also just after an undeletion, and then leaves nothing',
    async () => {
      await duringScheduledWork(COPY, 'DELETE', '', { confirm: COPY });
      await run(stack, `clusters undelete ${COPY} --wait`);
      expect(await foldersOf(COPY)).toHaveLength(1);
      await duringScheduledWork(COPY, 'DELETE', '', { confirm: COPY, noBackup: true });
      expect(await foldersOf(COPY)).toEqual([]);
    },
    LIMIT_MS,
  );

  it(
    'goes on in a repository that replaces the default, and only that one is in its recovery file',
    async () => {
      await run(stack, `backups configure ${NAME} local ${folder}`);
      const { repositories } = await provenBackups(stack, NAME, (await backupsOf(stack, NAME)).items.length + 1);
      expect(repositories).toMatchObject([{ url: expect.stringContaining(folder), schedule: { keeps: '7 days' } }, { isRetired: true }]);
      await run(stack, `backups recovery-file ${NAME} ${folder}/recovery.json`);
      expect(JSON.parse(readFileSync(`${folder}/recovery.json`, 'utf8')).repositories).toMatchObject([{ location: { url: folder } }]);
    },
    LIMIT_MS,
  );

  it(
    'is the target of a live migration at once, and is backed up after it',
    async () => {
      const name = `${NAME}-moved`;
      const foreign = await startSource(ENGINE);
      try {
        await stack.deploy(name, { engine: ENGINE, version: undefined, mode: 'single', nodes: 1 });
        const scene = new MigrationScene(stack, name, foreign);
        await eventually('its first backup begins', 120_000, async () => (await backupsOf(stack, name)).operationId);
        await scene.configure();
        await scene.run('start', await scene.validate());
        for (const verb of ['compare', 'cut-over', 'finish']) await scene.run(verb);
        expect((await provenBackups(stack, name, 1)).problem).toBeUndefined();
      } finally {
        await foreign.destroy();
      }
    },
    LIMIT_MS,
  );

  it(
    'has its default set, shown and removed on the command line',
    async () => {
      expect(await run(stack, `backups set-default local ${folder} --installation`)).toContain(`on ssh: ${folder}`);
      expect(readdirSync(folder).filter((name) => name.startsWith('test-'))).toEqual([]);
      await run(stack, 'backups unset-default --installation');
      expect(await run(stack, 'backups defaults')).toContain(`on local: ${stack.configuration.backupsDirectory}`);
      expect(await run(stack, `clusters deploy ${COPY} --engine ${ENGINE} --no-backups --plan-only`)).toContain('No backups, as requested');
    },
    LIMIT_MS,
  );
});

// Each way to restore, from a second bucket alone.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import type { RowConnection } from '../../services/cli/src/demo/write-gap.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { askerOf } from '../support/servers/index.js';
import { TestStack } from '../support/test-stack.js';

const ENGINE = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const LIMIT_MS = 600_000;
const folder = mkdtempSync(join(tmpdir(), 'holdfast-second-'));
let stack: TestStack, first: S3Server, second: S3Server, at: string;

const connected = async <R>(name: string, work: (rows: RowConnection) => Promise<R>): Promise<R> => {
  const rows = await askerOf(ENGINE).connect(clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body), 'kept');
  return work(rows).finally(() => rows.close());
};
const write = (id: number): Promise<unknown> => connected('shop', (rows) => rows.prepare().then(() => rows.write(id)));
const rowsOf = async (name: string): Promise<number[]> => [...(await connected(name, (rows) => rows.idsFrom(1)))].map(Number).sort();
const send = async (method: string, path: string, body: object) => {
  const answer = await stack.api.request(method, path, body);
  expect(answer).toMatchObject({ status: 200 });
  return answer.body;
};

beforeAll(async () => {
  [stack, first, second] = await Promise.all([TestStack.start(), startS3(), startS3()]);
  await stack.deploy('shop', { engine: ENGINE, version: undefined, mode: 'single', nodes: 1 });
  await write(1);
  await send('PUT', '/clusters/shop/backup-repository', { ...first.location, login: first.login });
  await send('PUT', '/clusters/shop/second-repository', { ...second.location, login: second.login });
  await run(stack, `backups retention shop --yearly 10`);
  await provenBackups(stack, 'shop', 1);
  await write(2);
  at = new Date(Date.now() + 1_000).toISOString();
  await delay(2_000);
  await write(3);
}, LIMIT_MS);
afterAll(async () => {
  await Promise.all([stack.stop(), first.stop(), second.stop()]);
  rmSync(folder, { recursive: true });
}, LIMIT_MS);

it(
  'a deletion copies the last backup and the log; without the first repository, the cluster is undeleted, restored to a time, and imported',
  async () => {
    await holdsSoon(async () => expect((await backupsOf(stack, 'shop')).secondRepositories).toMatchObject([{ uncopiedCount: 0 }]), LIMIT_MS);
    await run(stack, `backups recovery-file shop ${join(folder, 'recovery.json')}`);
    await run(stack, 'clusters delete shop --confirm shop --wait');
    const { id } = (await backupsOf(stack, 'shop')).cluster;
    expect(await run(stack, 'backups list shop')).toMatch(/last.*\tyes\n.*scheduled.*\tyearly\tyes\n/);

    await first.whileAway(async () => {
      await run(stack, 'clusters undelete shop --from-second --wait');
      expect(await rowsOf('shop')).toEqual([1, 2, 3]);
      expect(await backupsOf(stack, 'shop')).toMatchObject({ retention: { yearly: 10 }, repositories: [], secondRepositories: [{ isRetired: false }] });

      const restore = `backups restore ${id} --name before --at ${at} --no-backups`;
      await holdsSoon(async () => expect(await run(stack, `${restore} --plan-only`)).toContain('The first repository is unreachable'), LIMIT_MS);
      await run(stack, `${restore} --wait`);
      expect(await rowsOf('before')).toEqual([1, 2]);

      const { secondRepositories, ...saved } = JSON.parse(readFileSync(join(folder, 'recovery.json'), 'utf8'));
      writeFileSync(join(folder, 'edited.json'), JSON.stringify({ ...saved, secondRepositories: [{ ...secondRepositories[0], login: second.login }] }));
      const imported = JSON.parse(await run(stack, `backups import ${join(folder, 'edited.json')} --from-second --json`)).cluster.id;
      await holdsSoon(async () => expect((await backupsOf(stack, imported)).restorable.some((range) => range.from < at && at < range.to)).toBe(true), LIMIT_MS);
      await run(stack, `backups restore ${imported} --name imported --at ${at} --no-backups --wait`);
      expect(await rowsOf('imported')).toEqual([1, 2]);
    });
  },
  LIMIT_MS,
);

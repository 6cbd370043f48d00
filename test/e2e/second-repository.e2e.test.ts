// Each way to restore, from a second bucket alone; and retention and copies across a switch of sites.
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
/** A new standby is busy until it has been measured. */
const SWITCH_MS = 60_000;
const folder = mkdtempSync(join(tmpdir(), 'holdfast-second-'));
let stack: TestStack, first: S3Server, second: S3Server, at: string;

const connected = async <R>(name: string, work: (rows: RowConnection) => Promise<R>): Promise<R> => {
  const rows = await askerOf(ENGINE).connect(clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body), 'kept');
  return work(rows).finally(() => rows.close());
};
const write = (id: number, name = 'shop'): Promise<unknown> => connected(name, (rows) => rows.prepare().then(() => rows.write(id)));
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

it(
  'a standby gets its source’s retention, and uses its own repositories once it takes over; the former source keeps and verifies its backups',
  async () => {
    const configure = async (name: string, own: S3Server, other: S3Server): Promise<void> => {
      await send('PUT', `/clusters/${name}/backup-repository`, { ...own.location, login: own.login });
      await send('PUT', `/clusters/${name}/second-repository`, { ...other.location, login: other.login });
    };
    const isCopied = (name: string): Promise<unknown> =>
      holdsSoon(async () => expect((await backupsOf(stack, name)).items).toMatchObject([{ keptAs: 'yearly', isCopied: true }]), LIMIT_MS);
    await stack.deploy('east', { engine: ENGINE, version: undefined, mode: 'single', nodes: 1 });
    await write(1, 'east');
    await configure('east', first, second);
    await run(stack, 'backups retention east --yearly 5');
    await provenBackups(stack, 'east', 1);

    await run(stack, 'standbys create east --name west --wait');
    await configure('west', second, first);
    expect(await run(stack, 'backups retention west --monthly 3')).toContain('Set it for east too.');
    await isCopied('east');
    expect(await backupsOf(stack, 'west')).toMatchObject({ retention: { monthly: 3, yearly: 5 }, items: [] });

    await write(2, 'east');
    await holdsSoon(() => run(stack, 'standbys switch west --confirm west --wait'), SWITCH_MS);
    await isCopied('west');
    await provenBackups(stack, 'west', 1);
    await run(stack, 'backups verify east --wait');
    await first.whileAway(() => run(stack, 'backups verify east --from-second --wait'));
    expect((await backupsOf(stack, 'east')).items).toMatchObject([{ copyProof: { outcome: 'proven' } }]);
    for (const name of ['east', 'west']) {
      await holdsSoon(async () => expect((await backupsOf(stack, name)).problem).toBeUndefined(), LIMIT_MS);
      const { items } = await backupsOf(stack, name);
      expect(items).toMatchObject([{ proof: { outcome: 'proven' } }]);
      await run(stack, `backups restore ${name} --name of-${name} --backup ${items[0]?.id} --from-second --no-backups --wait`);
    }
    expect([await rowsOf('of-east'), await rowsOf('of-west')]).toEqual([[1], [1, 2]]);
    await write(3, 'of-east');
  },
  LIMIT_MS,
);

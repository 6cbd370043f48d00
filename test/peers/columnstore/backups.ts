import { expect } from '@jest/globals';
import type { AttachedRepository, BackupJob } from '@holdfast/domain';
import { folderRepository } from '../../support/repositories.js';
import { expectWhole, type PeersContext } from '../peers.contract.js';
import { PeersScene } from '../peers.scene.js';
import { Writes } from '../writes.js';
import { ask, bash, connect } from './calls.js';

const withJob = async (scene: PeersScene, work: (job: BackupJob, store: Awaited<ReturnType<typeof folderRepository>>) => Promise<void>): Promise<void> => {
  const store = await folderRepository();
  await work(await scene.backupJob(store), store).finally(() => store.destroy());
};

export const backups = (context: PeersContext): void => {
  const { scene, check, change } = context;

  check('backs up what changes after the files were streamed, and no open transaction, while a client loads', () =>
    withJob(scene, async (job, store) => {
      const [loads, copy, open] = [new Writes('loads'), new PeersScene(scene.subject), await connect(scene)];
      await scene.connected((client) => Promise.all(['loads', 'dropped', 'pending'].map((name) => client.create(name, 1))));
      await ask(scene, "INSERT INTO dropped SELECT 1, 'a'", "INSERT INTO pending SELECT 1, 'a'");
      let beforeLock: number[] = [];
      const put: AttachedRepository['put'] = async (name, ...rest) => {
        const object = await job.repository.put(name, ...rest);
        if (!name.endsWith('columns.tar')) return object;
        await ask(scene, 'DROP TABLE dropped', 'CREATE TABLE late (id INT) ENGINE=ColumnStore', 'INSERT INTO late VALUES (7)');
        for (const statement of ['BEGIN', 'UPDATE pending SET id = 2']) await open.query(statement);
        beforeLock = [...loads.acknowledged];
        return object;
      };
      try {
        const taking = () => scene.part('backups').take({ ...job, repository: { ...job.repository, put }, prefix: 'base/own/' });
        let taken: ReturnType<typeof taking> | undefined;
        const { errors } = await scene.connected((client) => loads.during(client, () => (taken = loads.add(client).then(taking)), 0));
        expect(errors).toEqual([]);
        await copy.deploy(1);
        await copy.part('backups').restore({ ...(await copy.backupJob(store)), chain: [await taken!] });
        expect(await copy.connected((client) => loads.missing(client, beforeLock))).toEqual([]);
        expect(await ask(copy, 'SELECT id FROM late UNION ALL SELECT id FROM pending ORDER BY 1')).toEqual([[1], [7]]);
        await expect(ask(copy, 'SELECT * FROM dropped')).rejects.toThrow(/doesn't exist/);
        const again = ['CREATE TABLE dropped (id INT) ENGINE=ColumnStore', 'INSERT INTO dropped SELECT 3', 'UPDATE pending SET id = 4'];
        expect(await ask(copy, ...again, 'SELECT id FROM dropped UNION ALL SELECT id FROM pending ORDER BY 1')).toEqual([[3], [4]]);
      } finally {
        open.destroy();
        await copy.close();
      }
    }),
  );

  check('proves a backup with every type of column and with unusual names', () =>
    withJob(scene, async (job) => {
      const proof = async (prefix: string) => scene.part('backups').verify({ ...job, chain: [await scene.part('backups').take({ ...job, prefix })] });
      const counts = (said: string): number[] => (said.match(/\d+/g) ?? []).map(Number);
      const [tables = 0, rows = 0] = counts(await proof('base/before/'));
      const types = 'TINYINT,BIGINT UNSIGNED,DECIMAL(38;2),DOUBLE,DATE,TIME,DATETIME,TIMESTAMP NULL,CHAR(2),VARCHAR(300),TEXT,BLOB'.split(',');
      const columns = types.map((type, at) => `c${at} ${type.replace(';', ',')}`).join(', ');
      const odd = '`odd ``\\! name;ü`';
      await ask(scene, `CREATE TABLE types (${columns}) ENGINE=ColumnStore`, "INSERT INTO types (c0, c10) VALUES (1, 'text')");
      await ask(scene, `CREATE TABLE ${odd} (id INT) ENGINE=InnoDB`, `INSERT INTO ${odd} VALUES (1), (2)`);
      expect(counts(await proof('base/after/'))).toEqual([tables + 2, rows + 3]);
    }),
  );

  change('does not prove a backup of a damaged column', () =>
    withJob(scene, async (job) => {
      await ask(scene, 'CREATE TABLE damaged (id INT, note VARCHAR(40)) ENGINE=ColumnStore', "INSERT INTO damaged SELECT 1, 'a text that is hard to miss'");
      const file = (await bash(scene, "grep -rl --include='FILE*.cdf' 'hard to miss' data/columnstore")).trim();
      await bash(scene, `cp ${file} saved.cdf; head -c 64 /dev/zero | tr '\\0' x | dd of=${file} bs=1 seek=8192 conv=notrunc status=none`);
      const backup = await scene.part('backups').take({ ...job, prefix: 'base/damaged/' });
      await bash(scene, `cat saved.cdf > ${file}; rm saved.cdf`);
      await expect(scene.part('backups').verify({ ...job, chain: [backup] })).rejects.toMatchObject({ name: 'BackupDamaged' });
      await expectWhole(context);
    }),
  );
};

export const expectJoinRestored = async (copy: PeersScene): Promise<void> =>
  expect(await ask(copy, "SELECT SUM(amount) FROM facts JOIN kinds ON id = kind WHERE name = 'one'")).toEqual([[30]]);

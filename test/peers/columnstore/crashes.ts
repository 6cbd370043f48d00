// HOLDFAST_TEST_ROUNDS says how often each process is killed.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from '@jest/globals';
import { localHarness, localHarnessIn } from '../../contracts/machines/machine.local-harness.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { expectWhole, type PeersContext } from '../peers.contract.js';
import { PeersScene } from '../peers.scene.js';
import { Writes } from '../writes.js';
import { ask, bash, connect, pidOf } from './calls.js';

const ROUNDS = Number(process.env['HOLDFAST_TEST_ROUNDS'] ?? 1);
const PROGRAMS = ['workernode', 'controllernode', 'PrimProc', 'WriteEngineServer', 'ExeMgr', 'DMLProc', 'DDLProc', 'mariadbd', 'bwrap'];
const METADATA = 'data/columnstore/data1/systemFiles/dbrm';
const RESTARTED_MS = 180_000;

export const crashes = (context: PeersContext): void => {
  const { scene, writes, check, change } = context;
  const whileStopped = async (script: string): Promise<void> => {
    await scene.kill(scene.member());
    await bash(scene, `set -e; cd ${METADATA}; ${script}`);
  };

  /** From the next restart that the driver does not make. By default there is one after 100,000 changes. */
  const snapshotOften = () => bash(scene, "sed -i 's#^ *<SystemName>#<DBRMSnapshotInterval>1</DBRMSnapshotInterval>&#' Columnstore.xml");
  const killAndAwaitReturn = async (program: string): Promise<void> => {
    const server = pidOf(scene, 'mariadbd');
    process.kill(pidOf(scene, program) ?? NaN, 'SIGKILL');
    await holdsSoon(async () => expect(pidOf(scene, 'mariadbd')).not.toBe(server), RESTARTED_MS);
    await scene.settled();
  };

  // Not the contract's table, which must hold nothing unacknowledged: a load may commit just before a kill.
  const loads = new Writes('under_kills');
  for (const program of PROGRAMS) {
    change(`returns by itself with every acknowledged load when ${program} is killed`, async () => {
      await snapshotOften();
      await scene.connected((client) => client.create(loads.name, 1));
      for (let round = 0; round < ROUNDS; round += 1) {
        await scene.connected((client) => loads.during(client, () => delay(1_000 + Math.random() * 1_500).then(() => killAndAwaitReturn(program)), 0));
        expect(await scene.connected((client) => loads.add(client).then(() => loads.missing(client)))).toEqual([]);
        await expectWhole(context);
      }
    });
  }

  change('keeps a load whose snapshots of the extent map found no room', async () => {
    await snapshotOften();
    await killAndAwaitReturn('mariadbd');
    await bash(scene, `cd ${METADATA}; for prefix in A B; do ln -sf /dev/full BRM_saves$prefix"_em"; done`);
    await scene.connected((client) => writes.add(client));
    expect(await bash(scene, `cat ${METADATA}/BRM_saves_current`)).toMatch(/BRM_saves[AB]/);
    await scene.restart(scene.member());
    await expectWhole(context);
  });

  change('keeps no row of a load that MariaDB’s death has interrupted', async () => {
    await ask(scene, 'CREATE TABLE halted (id INT) ENGINE=ColumnStore');
    const [connection, file, server] = [await connect(scene), new PassThrough(), pidOf(scene, 'mariadbd')];
    connection.on('error', () => undefined);
    const loading = connection.query({ sql: "LOAD DATA LOCAL INFILE 'file' INTO TABLE halted", infileStreamFactory: () => file }).catch(() => 'ended');
    file.write('1234567\n'.repeat(200_000));
    await holdsSoon(async () => expect([pidOf(scene, 'cpimport.bin') !== undefined, file.writableLength]).toEqual([true, 0]));
    process.kill(server ?? NaN, 'SIGKILL');
    expect(await loading).toBe('ended');
    await scene.settled();
    expect(await ask(scene, 'INSERT INTO halted SELECT 1', 'SELECT COUNT(*) FROM halted')).toEqual([[1]]);
  });

  change('keeps committed rows and rolls back an open transaction after a kill', async () => {
    await ask(scene, 'CREATE TABLE changed (id INT) ENGINE=ColumnStore', 'INSERT INTO changed VALUES (1), (2)', 'UPDATE changed SET id = 3 WHERE id = 2');
    const open = ask(scene, 'BEGIN', 'UPDATE changed SET id = 9', 'DO SLEEP(600)').catch(() => 'ended');
    await holdsSoon(async () => expect((await ask(scene, 'SHOW PROCESSLIST')).join()).toContain('DO SLEEP'));
    await scene.kill(scene.member());
    expect(await open).toBe('ended');
    await scene.start(scene.member());
    expect(await ask(scene, 'INSERT INTO changed VALUES (4)', 'SELECT id FROM changed ORDER BY id')).toEqual([[1], [3], [4]]);
  });

  change('starts after a kill in a snapshot of the extent map, and in an entry of its journal', async () => {
    await scene.connected((client) => writes.add(client));
    await whileStopped(String.raw`case $(cat BRM_saves_current) in *A) next=B ;; *) next=A ;; esac
      : > BRM_saves_current; echo torn > BRM_saves$next"_em"; printf '\100\0\0\0torn' >> BRM_saves_journal`);
    await scene.start(scene.member());
    await ask(scene, 'INSERT INTO changed VALUES (5)');
    await whileStopped(':');
    await scene.start(scene.member());
    expect(await ask(scene, 'SELECT MAX(id) FROM changed')).toEqual([[5]]);
    await expectWhole(context);
  });

  change('does not start with empty tables when its extent map is lost, and says what to do', async () => {
    await whileStopped('mkdir saved; mv BRM_*_em saved');
    await expect(scene.start(scene.member())).rejects.toThrow(/extent map of ColumnStore is missing or damaged.* Restore a backup/);
    await whileStopped('mv saved/* .; rmdir saved');
    await scene.start(scene.member());
    await expectWhole(context);
  });

  check('keeps its tables over a restart after its disk was full', async () => {
    const [other, disk] = [new PeersScene(scene.subject), mkdtempSync(join(tmpdir(), 'small-disk-'))];
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1g,mode=755', 'holdfast-test', disk]);
    try {
      other.local = await localHarnessIn(disk);
      const node = await other.newMember();
      await other.driver.start(node, other.peers, 'bootstrap', other.wait());
      await other.driver.createAccounts(other.peers, other.wait());
      await ask(other, 'CREATE TABLE filled (id INT) ENGINE=ColumnStore', 'INSERT INTO filled VALUES (1)');
      const open = await connect(other);
      for (const statement of ['BEGIN', 'INSERT INTO filled VALUES (2)']) await open.query(statement);
      await bash(other, 'cat /dev/zero > filler 2> /dev/null; :');
      // If it fails, the next start repeats it.
      await open.query('ROLLBACK').catch(() => undefined);
      open.destroy();
      await bash(other, 'rm filler');
      await other.restart(node);
      expect(await ask(other, 'INSERT INTO filled VALUES (3)', 'SELECT id FROM filled ORDER BY id')).toEqual([[1], [3]]);
    } finally {
      await other.close();
      execFileSync('umount', ['--lazy', disk]);
      rmdirSync(disk);
    }
  });

  check('finishes a first start that was killed', async () => {
    const other = new PeersScene(scene.subject);
    other.local = await localHarness();
    try {
      const node = await other.newMember();
      await other.driver.start(node, other.peers, 'bootstrap', other.wait());
      await holdsSoon(async () => expect(await node.machine.fileExists('data/columnstore/data1/000.dir')).toBe(true));
      await other.kill(node);
      expect(await node.machine.fileExists('data/unfinished')).toBe(true);
      await other.driver.start(node, other.peers, 'bootstrap', other.wait());
      await other.driver.createAccounts(other.peers, other.wait());
      expect(await ask(other, 'CREATE TABLE first (id INT) ENGINE=ColumnStore', 'INSERT INTO first SELECT 1', 'SELECT * FROM first')).toEqual([[1]]);
    } finally {
      await other.close();
    }
  });
};

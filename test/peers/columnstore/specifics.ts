// What ColumnStore offers, and what its namespaces and guards keep out.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { connect as connectSocket } from 'node:net';
import { Readable } from 'node:stream';
import { runInNewContext } from 'node:vm';
import { expect } from '@jest/globals';
import mariadb, { type Connection } from 'mariadb';
import { traitsOf } from '@holdfast/engines/specs';
import { holdsSoon } from '../../support/holds-soon.js';
import { expectWhole, type PeersContext } from '../peers.contract.js';
import { seedsOf } from '../peers.scene.js';
import { ask, bash, connect, pidOf } from './calls.js';

export const queriesAndSettings = (context: PeersContext): void => {
  const { scene, check, change } = context;

  check('loads a file of the client, changes rows, and joins them with an InnoDB table', async () => {
    await ask(scene, 'CREATE TABLE facts (kind INT, amount INT) ENGINE=ColumnStore', 'CREATE TABLE kinds (id INT PRIMARY KEY, name VARCHAR(20)) ENGINE=InnoDB');
    const connection = await connect(scene);
    const infileStreamFactory = () => Readable.from([Buffer.from('1\t10\n1\t20\n2\t5\n3\t1\n')]);
    await connection.query({ sql: "LOAD DATA LOCAL INFILE 'facts.tsv' INTO TABLE facts", infileStreamFactory }).finally(() => connection.destroy());
    await ask(scene, "INSERT INTO kinds VALUES (1, 'one'), (2, 'twö'), (3, 'three')", 'INSERT INTO facts VALUES (2, 6)', 'DELETE FROM facts WHERE kind = 3');
    expect(await ask(scene, 'SELECT name, SUM(amount) FROM facts JOIN kinds ON id = kind GROUP BY name ORDER BY name')).toEqual([
      ['one', 30],
      ['twö', 11],
    ]);
    expect(await ask(scene, 'SELECT regr_count(kind, amount) FROM facts')).toEqual([[4]]);
  });

  check('serves the snippet and the terminal', async () => {
    const { authority } = scene.member();
    const snippet = traitsOf('columnstore').client.snippet?.text({ seeds: seedsOf(scene.members), ...scene.credentials.application, isEncrypted: true });
    const program = `(async () => { ${snippet?.replaceAll(/^import .*/gm, '')} return connection; })()`;
    (await (runInNewContext(program, { mariadb, readFileSync: () => authority }) as Promise<Connection>)).destroy();
    const startup = await scene.part('terminal')({ ...scene.member(), isReplica: false }, scene.credentials.superuser);
    expect(await bash(scene, `{\n${startup}\n} > /dev/null\nmariadb -Ne 'SHOW CREATE TABLE sales'`)).toContain('ENGINE=Columnstore');
  });

  check('keeps the ports without passwords inside its namespace', async () => {
    for (const port of [8601, 8612, 8614, 8616, 8620, 8630, 8700])
      await expect(once(connectSocket(port, scene.member().machine.address), 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
  });

  check('does not let a table’s name add a file of the node to a bulk load', async () => {
    const name = '`loaded note`';
    await ask(scene, 'CREATE TABLE loaded (line VARCHAR(80)) ENGINE=ColumnStore', `CREATE TABLE ${name} (line VARCHAR(80)) ENGINE=ColumnStore`);
    await bash(scene, 'echo private > data/mariadb/note');
    await expect(ask(scene, `INSERT INTO ${name} SELECT 'own'`)).rejects.toThrow();
    expect(await ask(scene, 'SELECT * FROM loaded')).toEqual([]);
    expect(await scene.logs()).toContain('a bulk load was refused');
    await bash(scene, 'rm data/mariadb/note');
    await expect(ask(scene, "SELECT caldroppartitions('kept', '0.0.1')")).rejects.toThrow(/does not exist/);
  });

  check('hides the passwords from the account of joins, and the keys of backups from the server', async () => {
    const password = /<Password>(.*)</.exec(await bash(scene, 'cat Columnstore.xml'))?.[1] ?? '';
    const join = await connect(scene, { user: 'holdfast_join', password });
    expect(await join.query('SELECT id FROM kinds')).toHaveLength(3);
    await expect(join.query('SELECT * FROM mysql.global_priv').finally(() => join.destroy())).rejects.toThrow(/denied/);
    const visible = readdirSync(`/proc/${pidOf(scene, 'mariadbd')}/root${scene.member().machine.dataDirectory}`);
    expect(['accounts.sql', 'data', 'parameters.cnf', 'run', 'scripts', 'server.cnf', 'tls']).toEqual(expect.arrayContaining(visible));
  });

  change('sets MariaDB’s variables at once, and its own at a restart', async () => {
    const parameters = { total_um_memory: '0.25 GiB', allow_disk_based_join: 'ON', innodb_buffer_pool_size: '128M', wait_timeout: '777' };
    const configure = async (changes: Record<string, string | null>) => {
      scene.parameters = { ...scene.parameters, ...changes };
      return (await scene.driver.configure(scene.member(), { parameters: changes }, scene.credentials)).restartNeeded.toSorted();
    };
    const inForce = () => ask(scene, 'SELECT @@global.wait_timeout, @@innodb_buffer_pool_size DIV 1048576');
    expect(await configure(parameters)).toEqual(['allow_disk_based_join', 'innodb_buffer_pool_size', 'total_um_memory']);
    expect(await inForce()).toEqual([[777, 96]]);
    await scene.restart(scene.member());
    expect(await inForce()).toEqual([[777, 128]]);
    expect(await bash(scene, 'cat run/etc/Columnstore.xml')).toMatch(/<TotalUmMemory>256M<[^]*<AllowDiskBasedJoin>Y</);
    const resized = await scene.part('tuning').apply({ ...scene.member(), memoryBytes: 4 * 1024 ** 3 }, scene.credentials);
    expect(resized).toEqual(['block_cache_size']);
    await configure(Object.fromEntries(Object.keys(parameters).map((name) => [name, null])));
    await scene.restart(scene.member());
    expect(await inForce()).toEqual([[28_800, 96]]);
  });

  change('reports a read-only engine, which a restart mends', async () => {
    const pid = pidOf(scene, 'controllernode');
    // Entering the namespaces needs root.
    execFileSync('xargs', ['-0', '-a', `/proc/${pid}/environ`, 'sh', '-c', `exec nsenter -t ${pid} -m -n env "$@" dbrmctl readonly`, 'sh']);
    const readOnly = { isServing: true, data: 'unavailable', warnings: [expect.stringContaining('clusters reboot')] };
    await holdsSoon(async () => expect(await scene.health(scene.member())).toMatchObject(readOnly));
    await scene.restart(scene.member());
    await scene.connected((client) => context.writes.add(client));
    await expectWhole(context);
  });
};

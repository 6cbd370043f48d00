import { once } from 'node:events';
import mariadb, { type ConnectionConfig } from 'mariadb';
import type { PeersSubject, PeersTarget } from '../peers-client.js';

export const optionsOf = ({ seeds: [seed], user, password, database, authority }: Omit<PeersTarget, 'mode'>): ConnectionConfig => ({
  ...seed,
  user,
  password,
  database,
  connectTimeout: 10_000,
  ...(authority !== undefined && { ssl: { ca: authority, host: seed?.host } as ConnectionConfig['ssl'] }),
});

export const SUBJECT: PeersSubject = {
  engine: 'columnstore',
  version: '10.11',
  mode: 'single',
  parameter: { name: 'group_concat_max_len', value: '4096' },
  encrypts: true,
  // In /var/log and /var/lib. The second could hold an owner's data, so nothing removes it.
  leftByPackages: ['mariadb', 'mysql'],

  async askForTls(socket) {
    await once(socket, 'data');
    // The header of packet 1, and the flags CLIENT_PROTOCOL_41 and CLIENT_SSL.
    socket.write(Buffer.concat([Buffer.from([32, 0, 0, 1, 0, 0x0a, 0, 0])], 36));
  },

  async connect(target) {
    // A pool would keep trying a refused login.
    await (await mariadb.createConnection(optionsOf(target))).end();
    const pool = mariadb.createPool({ ...optionsOf(target), connectionLimit: 2, acquireTimeout: 10_000, initializationTimeout: 9_000 });
    // It reports each attempt to reconnect. A query fails by itself.
    pool.on('error', () => undefined);
    return {
      create: (name) => pool.query(`CREATE TABLE IF NOT EXISTS ${name} (id INT, note VARCHAR(40)) ENGINE=ColumnStore`),
      drop: (name) => pool.query(`DROP TABLE ${name}`),
      // With SELECT it is a bulk load.
      write: (name, id) => pool.query(`INSERT INTO ${name} SELECT ?, ?`, [id, `the row with the id ${id}`]),
      async read(name) {
        const rows = await pool.query<{ id: number; note: string }[]>(`SELECT id, note FROM ${name}`);
        return rows.filter(({ id, note }) => note === `the row with the id ${id}`).map(({ id }) => id);
      },
      close: () => pool.end(),
    };
  },
};

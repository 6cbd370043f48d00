import type { Pool, PoolClient } from 'pg';

/** Runs the work in one transaction, on a connection of its own. `begin` is the SQL that opens it. */
export const inTransaction = async <T>(pool: Pick<Pool, 'connect'>, work: (client: PoolClient) => Promise<T>, begin = 'begin'): Promise<T> => {
  const client = await pool.connect();
  let hasFailed = true;
  try {
    await client.query(begin);
    const result = await work(client);
    await client.query('commit');
    hasFailed = false;
    return result;
  } finally {
    // A failed transaction ends with its connection.
    client.release(hasFailed);
  }
};

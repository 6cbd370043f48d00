import { readFileSync } from 'node:fs';
import mariadb, { type Connection } from 'mariadb';
import type { PasswordLogin } from '@holdfast/domain';
import { processesNaming } from '../../support/leftovers.js';
import { seedsOf, type PeersScene } from '../peers.scene.js';
import { optionsOf } from './client.js';

export const connect = (scene: PeersScene, login: PasswordLogin = scene.credentials.application): Promise<Connection> => {
  const options = optionsOf({ seeds: seedsOf(scene.members), database: 'app', ...login, authority: scene.member().authority });
  return mariadb.createConnection({ ...options, rowsAsArray: true, bigIntAsNumber: true, decimalAsNumber: true, permitLocalInfile: true });
};

/** Runs the statements as the application, and returns the rows of the last. */
export const ask = async (scene: PeersScene, ...statements: string[]): Promise<unknown[][]> => {
  const connection = await connect(scene);
  try {
    let rows: unknown[][] = [];
    for (const statement of statements) rows = await connection.query(statement);
    return Array.isArray(rows) ? Array.from(rows, (row) => [...row]) : [];
  } finally {
    connection.destroy();
  }
};

export const bash = async (scene: PeersScene, script: string): Promise<string> =>
  (await scene.member().machine.run({ argv: ['bash'], stdin: script, timeoutMs: 60_000 })).stdout;

/** The node's process with this name. Some leave their working directory, but have it in their environment or arguments. */
export const pidOf = (scene: PeersScene, program: string): number | undefined => {
  const isOurs = (pid: number): boolean => {
    try {
      const named = ['environ', 'cmdline'].map((file) => readFileSync(`/proc/${pid}/${file}`, 'utf8')).join();
      return readFileSync(`/proc/${pid}/comm`, 'utf8').trim() === program.slice(0, 15) && named.includes(`${scene.member().machine.dataDirectory}/`);
    } catch {
      return false; // It has ended.
    }
  };
  return processesNaming(program).map(parseFloat).find(isOurs);
};

import type { Client } from 'cassandra-driver';
import type { PasswordLogin } from '@holdfast/domain';
import { seedsOf, type PeersScene } from '../peers.scene.js';
import { connectTo } from './client.js';

export const adminOf = ({ credentials }: PeersScene): PasswordLogin => ({ user: 'admin', password: credentials.administrator?.password ?? '' });

export const clientOf = (scene: PeersScene, login: PasswordLogin): Promise<Client> =>
  connectTo({ ...login, seeds: seedsOf(scene.members), authority: scene.member().authority });

/** Returns the rows of the last statement. */
export const cql = async (scene: PeersScene, login: PasswordLogin, ...statements: string[]): Promise<Record<string, unknown>[]> => {
  const client = await clientOf(scene, login);
  try {
    let rows: Record<string, unknown>[] = [];
    for (const statement of statements) rows = [...(await client.execute(statement))].map((row) => ({ ...row }));
    return rows;
  } finally {
    await client.shutdown();
  }
};

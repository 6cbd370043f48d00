import { Client, errors } from '@opensearch-project/opensearch';
import type { PasswordLogin } from '@holdfast/domain';
import type { PeersScene } from '../peers.scene.js';

export type Rest = <Answer = Record<string, unknown>>(method: string, path: string, body?: object) => Promise<Answer>;

export const administratorOf = ({ credentials }: PeersScene): PasswordLogin => ({ user: 'admin', password: credentials.administrator?.password ?? '' });

/** Calls the oldest member, by default as the application. A refusal throws an error whose message begins with the status. */
export const restOf =
  (scene: PeersScene, login?: PasswordLogin): Rest =>
  async <Answer>(method: string, path: string, body?: object): Promise<Answer> => {
    const [{ machine, port, authority = '' }, { user, password }] = [scene.member(), login ?? scene.credentials.application];
    const client = new Client({
      node: `https://${machine.address}:${port}`,
      auth: { username: user, password },
      ssl: { ca: authority },
      requestTimeout: 120_000,
    });
    try {
      return (await client.transport.request({ method, path, ...(body && { body }) })).body as Answer;
    } catch (error) {
      throw error instanceof errors.ResponseError ? new Error(`${error.statusCode} for ${method} ${path}: ${JSON.stringify(error.body)}`) : error;
    } finally {
      await client.close();
    }
  };

export const nodesWithShards = async (scene: PeersScene, index: string): Promise<string[]> =>
  [...new Set((await restOf(scene)<{ node: string }[]>('GET', `/_cat/shards/${index}?format=json`)).map(({ node }) => node))].sort();

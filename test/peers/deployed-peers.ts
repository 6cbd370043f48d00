import type { TestStack } from '../support/test-stack.js';
import type { PeersClient, PeersSubject, PeersTarget } from './peers-client.js';
import { nodesOf } from './subjects.js';

export const deploymentOf = (subject: PeersSubject, name: string): object => {
  const { engine, version, mode } = subject;
  return { name, engine, version, mode, nodes: nodesOf(subject), provider: 'local' };
};

/** The application's credentials as the API gives them, with the newest node first. */
export const targetOf = async (stack: TestStack, { mode }: PeersSubject, name: string): Promise<PeersTarget> => {
  const { status, body } = await stack.api.get(`/clusters/${name}/credentials`);
  if (status !== 200) throw new Error(`No credentials for ${name}: ${JSON.stringify(body)}`);
  const { seeds, user, password, database, authority } = body as unknown as Omit<PeersTarget, 'seeds'> & { seeds: string[] };
  const places = seeds.map((seed) => new URL(`tcp://${seed}`)).map(({ hostname, port }) => ({ host: hostname, port: Number(port) }));
  return { mode, seeds: places.toReversed(), user, password, database: database || 'app', authority };
};

export const connectedTo = async <T>(stack: TestStack, subject: PeersSubject, name: string, work: (client: PeersClient) => Promise<T>): Promise<T> => {
  const client = await subject.connect(await targetOf(stack, subject, name));
  return work(client).finally(() => client.close());
};

// What the benchmarks of backups share.
import type { BackupJob, BackupRepository, EngineNode, Machine } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from '../contracts/engines/postgresql/engine-postgresql.harness.js';
import { never, type EngineHarness } from '../contracts/engines/engine.harness.js';
import { request } from '../contracts/machines/machine.harness.js';
import { localHarness } from '../contracts/machines/machine.local-harness.js';
import { installWithCertificate } from '../contracts/engines/node-identity.js';
import { using } from './benchmark.js';

export const engine = new PostgresqlEngine({ flavour: 'postgresql' });

export interface Nodes {
  readonly harness: EngineHarness;
  /** Runs the work on a node without data, and destroys that. */
  readonly onNewNode: <T>(work: (node: EngineNode) => Promise<T>) => Promise<T>;
}

export const withNodes = <T>(version: string, size: Partial<Pick<EngineNode, 'memoryBytes'>>, work: (nodes: Nodes) => Promise<T>): Promise<T> =>
  using(
    localHarness,
    (local) => local.destroy(),
    ({ provider, destroy }) => {
      const usual = postgresqlHarness(version, (name, port) => provider.create(request([port], name)), destroy);
      const harness: EngineHarness = { ...usual, createNode: async (name) => ({ ...(await usual.createNode(name)), ...size }) };
      const onNewNode: Nodes['onNewNode'] = async (use) => {
        const node = await harness.createNode('restored');
        await installWithCertificate(engine, node);
        return use(node).finally(() => provider.destroy(node.machine.id));
      };
      return work({ harness, onNewNode });
    },
  );

export const jobOn = async (node: EngineNode, repository: BackupRepository, machine: Machine = node.machine): Promise<BackupJob> => ({
  ...{ node, credentials, signal: never() },
  repository: await repository.attach(machine),
});

export const megabytesFrom = (variable: string, usual: number, least = 1): number => {
  const megabytes = Number(process.env[variable] ?? usual);
  if (!Number.isInteger(megabytes) || megabytes < least) throw new Error(`${variable} is a whole number from ${least}.`);
  return megabytes;
};

export const columnsOf =
  <Key extends string>(rounds: readonly Record<Key, number>[]) =>
  (key: Key): number[] =>
    rounds.map((round) => round[key]);

export const describeRound = (round: Record<string, number> = {}): string =>
  Object.entries(round)
    .map(([name, value]) => `${name} ${value.toFixed(1)}`)
    .join(', ');

/** Returns the first value of the last statement. */
export const execute = async (node: EngineNode, ...statements: string[]): Promise<unknown> => {
  const client = await connectTo(node, credentials.superuser);
  let value: unknown;
  try {
    for (const text of statements) value = (await client.query<unknown[]>({ text, rowMode: 'array' })).rows[0]?.[0];
    return value;
  } finally {
    await client.end();
  }
};

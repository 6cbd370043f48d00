import type { EngineNode, Machine, MemberCheck } from '@holdfast/domain';
import { MARIADB_REPLICA_CHECK, MYSQL_REPLICA_CHECK } from '@holdfast/engines/mysql';
import { REDIS_CHECK } from '@holdfast/engines/redis';
import { POSTGRESQL_CHECK } from '@holdfast/engines/postgresql';
import { HaproxyEndpoint } from '@holdfast/infra/endpoints/haproxy';
import { addressBehind, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { connectTo as connectToPostgresql, POSTGRESQL_CREDENTIALS, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { ask, REDIS_CREDENTIALS, clearRedisHarness } from '../engines/redis/engine-redis.harness.js';
import { deploy, type EngineHarness, PATIENCE_MS } from '../engines/engine.harness.js';
import { eventually, request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';

interface Case {
  readonly engine: string;
  readonly check: MemberCheck;
  makeHarness(local: LocalHarness): EngineHarness;
  /** The address of the server that answers there. */
  addressOf(node: EngineNode, from: string): Promise<string>;
}

const PORTS = { readWrite: 24_306, readOnly: 24_307 };
const LOOKS = 8;
const TEST_TIMEOUT_MS = 300_000;

const LOGIN = { password: POSTGRESQL_CREDENTIALS.checkPassword ?? '', provesPassword: true } as const;

const CASES: readonly Case[] = [
  {
    engine: 'Valkey',
    check: REDIS_CHECK,
    makeHarness: ({ provider, destroy }) => clearRedisHarness('valkey', '9', (name, port) => provider.create({ ...request([port], name) }), destroy),
    addressOf: async (node) => ((await ask(node, ['CONFIG', 'GET', 'bind'], REDIS_CREDENTIALS.superuser)) as string[])[1] ?? '',
  },
  {
    engine: 'MariaDB',
    check: { ...MARIADB_REPLICA_CHECK, ...LOGIN },
    makeHarness: ({ provider, destroy }) => mysqlHarness('mariadb', '10.11', (name, port) => provider.create({ ...request([port], name) }), destroy),
    addressOf: ({ machine, port }, from) => addressBehind(machine.address, port, from),
  },
  {
    engine: 'MySQL',
    check: { ...MYSQL_REPLICA_CHECK, ...LOGIN },
    makeHarness: ({ provider, destroy }) => mysqlHarness('mysql', '9.7', (name, port) => provider.create({ ...request([port], name) }), destroy),
    addressOf: ({ machine, port }, from) => addressBehind(machine.address, port, from),
  },
  {
    engine: 'PostgreSQL',
    check: { ...POSTGRESQL_CHECK, ...LOGIN },
    makeHarness: ({ provider, destroy }) => postgresqlHarness('18', (name, port) => provider.create({ ...request([port], name) }), destroy),
    addressOf: async (node) => {
      const client = await connectToPostgresql(node, POSTGRESQL_CREDENTIALS.superuser);
      try {
        return (await client.query<{ address: string }>('select host(inet_server_addr()) as address')).rows[0]?.address ?? '';
      } finally {
        await client.end();
      }
    },
  },
];

let readers = 0;

/** Where some new readers get to, one after the other. With MySQL and MariaDB each needs another address, since an address keeps its server. */
const readFrom = async ({ addressOf }: Case, endpoint: Machine, like: EngineNode): Promise<string[]> => {
  const seen = new Set<string>();
  for (let look = 0; look < LOOKS; look += 1) {
    readers += 1;
    const from = `127.0.${1 + (readers >> 7)}.${1 + (readers & 127)}`;
    seen.add(await addressOf({ ...like, name: 'endpoint', machine: endpoint, port: PORTS.readOnly }, from).catch(String));
  }
  return [...seen].sort();
};

describe.each(CASES)('readers of $engine behind the endpoint', (each) => {
  it(
    'are led to replicas that follow the primary, else to the primary, else to any replica that answers',
    async () => {
      const local = await localHarness();
      const harness = each.makeHarness(local);
      const { engine, credentials } = harness;
      try {
        const { primary, replicas } = await deploy(harness, 'read', 2);
        const [first, second] = replicas as [EngineNode, EngineNode];
        const endpoint = await local.provider.create(request(Object.values(PORTS)));
        const driver = new HaproxyEndpoint();
        const backend = ({ name, machine, port }: EngineNode): { name: string; host: string; port: number } => ({ name, host: machine.address, port });
        const routing = { readWrite: backend(primary), readOnly: replicas.map(backend), check: each.check };
        await driver.open(endpoint, PORTS, routing);
        expect(await driver.inspect(endpoint)).toEqual({ running: true, routing });
        const areLedTo = (...nodes: readonly EngineNode[]): Promise<void> => {
          const wanted = nodes.map(({ machine }) => machine.address).sort().join();
          return eventually(`readers are led to ${nodes.map(({ name }) => name).join()}`, async () => (await readFrom(each, endpoint, primary)).join() === wanted, PATIENCE_MS);
        };
        await areLedTo(first, second);

        // Its upstream lets it in no more: it answers, and falls behind.
        await engine.releaseReplica(primary, first.name, credentials);
        await areLedTo(second);
        await engine.releaseReplica(primary, second.name, credentials);
        await areLedTo(primary);
        await engine.stop(primary, credentials, PATIENCE_MS);
        await areLedTo(first, second);
        await engine.start(primary, credentials);
        await areLedTo(primary);
        await engine.reserveReplica(primary, second.name, credentials);
        await areLedTo(second);
      } finally {
        await local.destroy();
      }
    },
    TEST_TIMEOUT_MS,
  );
});

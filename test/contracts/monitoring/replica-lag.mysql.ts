import { expect, it } from '@jest/globals';
import { portsOfNode, type EngineNode } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { GaleraEngine, GroupReplicationEngine } from '@holdfast/engines/mysql';
import {
  addressBehind,
  ask,
  connectTo,
  inOneSession,
  MYSQL_CREDENTIALS,
  mysqlHarness,
  PORT,
  rowsOf,
  type Client,
} from '../engines/mysql/engine-mysql.harness.js';
import { deploy, never, readRows } from '../engines/engine.harness.js';
import { eventually, request } from '../machines/machine.harness.js';
import type { LocalHarness } from '../machines/machine.local-harness.js';
import { PORTS, type LagScene, type Servers } from './replica-lag.scene.js';

const VERSIONS = { mariadb: '10.11', mysql: '9.7' } as const;
type Software = keyof typeof VERSIONS;

const writerOn =
  (node: EngineNode) =>
  async (id: number): Promise<void> => {
    const client = rowsOf(await connectTo(node.machine.address, node.port));
    await client.write(id).finally(() => client.close());
  };

const harnessOf = (software: Software, local: LocalHarness): ReturnType<typeof mysqlHarness> =>
  mysqlHarness(software, VERSIONS[software], (name, port) => local.provider.create(request([port], name)), local.destroy);

export const startReplicated = async (software: Software, local: LocalHarness): Promise<Servers> => {
  const harness = harnessOf(software, local);
  const { primary, replicas } = await deploy(harness, 'lag', 2);
  const nodes = [primary, ...(replicas as [EngineNode, EngineNode])] as const;
  return {
    engine: software,
    mode: 'primary-replica',
    credentials: MYSQL_CREDENTIALS,
    nodes,
    write: writerOn(primary),
    addressBehind,
  };
};

export const startGroup = async (software: Software, local: LocalHarness): Promise<Servers> => {
  const engine = software === 'mariadb' ? new GaleraEngine() : new GroupReplicationEngine();
  const create = async (name: string): Promise<EngineNode> => {
    const machine = await local.provider.create(request(portsOfNode(specOf(software), 'multi-primary'), name));
    return { machine, name, port: PORT, engineVersion: VERSIONS[software], memoryBytes: 128 * 1024 ** 2 };
  };
  const nodes = [await create('lag-1'), await create('lag-2'), await create('lag-3')] as const;
  const [first, ...others] = nodes;
  for (const node of nodes) await engine.install(node);
  await engine.bootstrapGroup(first, nodes, MYSQL_CREDENTIALS);
  const client = rowsOf(await connectTo(first.machine.address, first.port));
  await client.prepare().finally(() => client.close());
  for (const node of others) await engine.joinGroup(node, nodes, MYSQL_CREDENTIALS, never());
  return { engine: software, mode: 'multi-primary', credentials: MYSQL_CREDENTIALS, nodes, write: writerOn(first), addressBehind };
};

const holding = async ({ machine, port }: EngineNode, statement: string, login?: Parameters<typeof connectTo>[2]): Promise<Client> => {
  const client = await connectTo(machine.address, port, login);
  await client.query(statement);
  return client;
};

const waitsOn = (node: EngineNode): Promise<unknown> =>
  Promise.all(['SELECT STATE FROM information_schema.PROCESSLIST', 'SELECT trx_state FROM information_schema.INNODB_TRX'].map((sql) => ask(node, sql)));

export const mysqlCases = (sceneOf: () => LagScene): void => {
  it('delivers KILL QUERY to the server of the session, and keeps an address on its server between connections', async () => {
    const { address } = sceneOf().endpoint;
    const servers = new Set<string>();
    for (const from of ['127.0.0.31', '127.0.0.32']) {
      const first = await addressBehind(address, PORTS.readOnly, from);
      for (let again = 0; again < 4; again += 1) expect(await addressBehind(address, PORTS.readOnly, from)).toBe(first);
      servers.add(first);
      const victim = await connectTo(address, PORTS.readOnly, undefined, from);
      const killer = await connectTo(address, PORTS.readOnly, undefined, from);
      const id = Number((await victim.query('SELECT CONNECTION_ID() AS id'))[0]?.['id']);
      const outcome = victim.query('SELECT 1 FROM DUAL WHERE SLEEP(60)').then(() => 'it ran to its end', String);
      await eventually('the killer sees the query', async () =>
        (await killer.query('SHOW PROCESSLIST')).some((row) => row['Id'] === id && row['State'] === 'User sleep'),
      );
      await killer.query(`KILL QUERY ${id}`);
      expect(await outcome).toContain('interrupted');
      for (const client of [victim, killer]) client.close();
    }
    expect(servers.size).toBe(2);
  });

  it('withholds a node on which a lock keeps changes from being applied, and takes it back', async () => {
    const scene = sceneOf();
    const [, blocked, other] = scene.servers.nodes;
    // Galera's appliers abort the holders of other locks.
    const isGalera = scene.servers.engine === 'mariadb' && scene.servers.mode === 'multi-primary';
    const holder = await (isGalera
      ? holding(blocked, 'FLUSH TABLES WITH READ LOCK', MYSQL_CREDENTIALS.superuser)
      : holding(blocked, 'LOCK TABLES row_written READ'));
    await scene.write();
    await scene.isReported(/^lag-2: it is more than 3 s behind .*lock/);
    await scene.readersGoTo(other);
    holder.close();
    await scene.readersGoTo(blocked, other);
    await scene.watched.isWhole();
  });
};

export const replicatedCases = (software: Software, sceneOf: () => LagScene, localOf: () => LocalHarness): void => {
  it('says that the SQL thread is stopped', async () => {
    const [, , stopped] = sceneOf().servers.nodes;
    await ask(stopped, 'STOP REPLICA SQL_THREAD');
    await sceneOf().isReported(/^lag-3: .*Cause: its SQL thread is stopped/);
    await ask(stopped, 'START REPLICA SQL_THREAD');
    await sceneOf().watched.isWhole();
  });

  it("promotes a replica that lags behind a reader's lock, with all that it has received", async () => {
    const scene = sceneOf();
    const [primary, blocked] = scene.servers.nodes;
    const harness = harnessOf(software, localOf());
    await holding(blocked, 'LOCK TABLES row_written READ');
    await scene.write();
    await scene.watched.seen(blocked, 'lagging');
    await scene.close();
    await harness.engine.promote(blocked, MYSQL_CREDENTIALS);
    expect(await readRows(harness, blocked)).toEqual(await readRows(harness, primary));
  });

  it("promotes a replica whose applier meets a reader's row lock only during the promotion", async () => {
    const scene = sceneOf();
    const [primary, , blocked] = scene.servers.nodes;
    const harness = harnessOf(software, localOf());
    await scene.close();
    await harness.engine.waitUntilCaughtUp(blocked, primary, MYSQL_CREDENTIALS, never());
    const delay = software === 'mariadb' ? 'CHANGE MASTER TO MASTER_DELAY = 4' : 'CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 4';
    await inOneSession(blocked, ['STOP REPLICA', delay, 'START REPLICA']);
    const reader = await holding(blocked, 'BEGIN');
    await reader.query('SELECT * FROM row_written LOCK IN SHARE MODE');
    await scene.write();
    await eventually('the write has arrived', async () => /_DELAY seconds|LOCK WAIT/.test(JSON.stringify(await waitsOn(blocked))));
    await harness.engine.promote(blocked, MYSQL_CREDENTIALS);
    expect(await readRows(harness, blocked)).toEqual(await readRows(harness, primary));
  });
};

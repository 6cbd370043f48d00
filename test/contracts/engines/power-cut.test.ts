// Real servers on local machines, with the pid files that a power cut leaves. HOLDFAST_TEST_ENGINES: postgresql (default), mysql.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { Machine } from '@holdfast/domain';
import { mysqlHarness } from './mysql/engine-mysql.harness.js';
import { postgresqlHarness } from './postgresql/engine-postgresql.harness.js';
import { credentialsOf, deploy, never, readRows, writeRows } from './engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { pidFiles, type LockedServer } from './power-cut.contract.js';

jest.setTimeout(240_000);

type Machines = readonly [(name: string, port: number) => Promise<Machine>, () => Promise<void>];

const ENGINES = [
  {
    service: 'postgresql',
    pidFile: 'pgdata/postmaster.pid',
    make: (machines: Machines) => ({ ...postgresqlHarness('18', ...machines), credentials: credentialsOf() }),
  },
  { service: 'mysql', pidFile: 'data/server.sock.lock', make: (machines: Machines) => mysqlHarness('mysql', '9.7', ...machines) },
];
const chosen = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split(',');

describe.each(ENGINES.filter(({ service }) => chosen.includes(service)))('$service after a power cut', ({ service, pidFile, make }) => {
  let server: LockedServer;
  beforeAll(async () => {
    const local = await localHarness();
    const harness = make([(name, port) => local.provider.create(request([port], name)), local.destroy]);
    server = { harness, node: (await deploy(harness, 'cut', 0)).primary, service, pidFile };
  });
  afterAll(() => server?.harness.destroy());

  pidFiles(() => server);

  // A rewind begins with crash recovery, which runs as a command and not as a service.
  if (service !== 'postgresql') return;
  it('rewinds a former primary when another process has its old pid', async () => {
    const { harness } = server;
    const { engine, credentials } = harness;
    const { primary, replicas } = await deploy(harness, 'former', 1);
    const [successor = primary] = replicas;
    await engine.reserveReplica(successor, primary.name, credentials);
    await engine.promote(successor, credentials);
    await writeRows(harness, primary, [4]);
    const { machine } = primary;
    await machine.stopService(service, { signal: 'SIGQUIT', timeoutMs: 60_000, killAfterTimeout: true });
    await machine.ensureService({ name: 'other', argv: ['sleep', 'infinity'], stopSignal: 'SIGTERM' });
    await machine.writeFile(pidFile, `${(await machine.serviceStatus('other')).pid}\n`);
    expect(await engine.rejoinAsReplica(primary, successor, credentials, never())).toMatchObject({ way: 'rewind' });
    expect(await readRows(harness, primary)).toEqual([1, 2, 3]);
  });
});

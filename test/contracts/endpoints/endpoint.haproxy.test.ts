import { expect, it } from '@jest/globals';
import type { Backend } from '@holdfast/domain';
import { HaproxyEndpoint } from '@holdfast/infra/endpoints/haproxy';
import { endpointContract } from './endpoint.contract.js';
import { Client, PORTS } from './endpoint.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { eventually, pidLives, request } from '../machines/machine.harness.js';

/** A name so long that no Unix socket could have the path of a file in the machine. */
const LONG = `endpoint-${'x'.repeat(100)}`;

endpointContract('haproxy on local machines', async () => {
  const local = await localHarness();
  const servers = await local.provider.create(request([]));
  const network = servers.address.split('.').slice(0, 3).join('.');
  return {
    driver: new HaproxyEndpoint(),
    createMachine: (ports) => local.provider.create(request(ports, LONG)),
    backendHost: (index) => `${network}.${100 + index}`,
    crash: async (machine) => {
      const { pid } = await machine.serviceStatus('haproxy');
      if (pid === undefined) throw new Error('It does not run.');
      await machine.run({ argv: ['kill', '-9', String(pid)], timeoutMs: 20_000 });
      await eventually('it is dead', () => !pidLives(pid));
    },
    destroy: local.destroy,
  };
});

it('an endpoint of an earlier version compares its clients with a list once it gets one', async () => {
  const { provider, destroy } = await localHarness();
  const driver = new HaproxyEndpoint();
  try {
    const machine = await provider.create(request([PORTS.readWrite, PORTS.readOnly]));
    await driver.open(machine, PORTS, { readOnly: [] });
    const config = await machine.readFile('haproxy.cfg');
    await machine.writeFile('haproxy.cfg', config.replace(',"checksClients":true', '').replaceAll(/.*clients[.]lst.*\n/g, ''));
    await machine.removePath('clients.lst');
    const { pid } = await machine.serviceStatus('haproxy');
    await machine.run({ argv: ['kill', '-9', String(pid)], timeoutMs: 20_000 });
    await eventually('it runs anew', async () => (await driver.inspect(machine)).running);
    await driver.route(machine, { readOnly: [] });
    await driver.admit(machine, ['127.0.0.21']);
    const refused = new Client(machine.address, PORTS.readWrite, { from: '127.0.0.22' });
    await eventually('it is refused at once, and does not wait for a server', () => refused.closedAt !== undefined, 5_000);
  } finally {
    await destroy();
  }
}, 60_000);

it('an endpoint that runs with earlier rules is routed without a restart, and gets the present rules when it is opened', async () => {
  const { provider, destroy } = await localHarness();
  const driver = new HaproxyEndpoint();
  try {
    const machine = await provider.create(request([PORTS.readWrite, PORTS.readOnly]));
    const pidNow = async (): Promise<number | undefined> => (await machine.serviceStatus('haproxy')).pid;
    const [writer, reader] = [1, 2].map((at) => ({ name: `db-${at}`, host: `127.0.7.${at}`, port: 9 })) as [Backend, Backend];
    await driver.open(machine, PORTS, { readOnly: [], allTakeWrites: true });
    await machine.writeFile('haproxy.cfg', (await machine.readFile('haproxy.cfg')).replaceAll(/^ .*(?:description|reader| backup).*\n/gm, ''));
    await machine.removePath('choose-reader.lua');
    const killed = await pidNow();
    await machine.run({ argv: ['kill', '-9', String(killed)], timeoutMs: 20_000 });
    await eventually('it runs anew', async () => !pidLives(Number(killed)) && (await driver.inspect(machine)).running);
    const earlier = await pidNow();
    const routing = { readWrite: writer, readOnly: [reader], allTakeWrites: true } as const;
    await driver.route(machine, routing);
    await driver.withhold(machine, [reader]);
    expect([await pidNow(), await driver.inspect(machine), await machine.fileExists('choose-reader.lua')]).toEqual([earlier, { running: true, routing }, true]);
    await driver.open(machine, PORTS, routing);
    expect(await pidNow()).not.toBe(earlier);
  } finally {
    await destroy();
  }
}, 60_000);

it('a proxy that hangs is restarted by the next routing', async () => {
  const { provider, destroy } = await localHarness();
  const driver = new HaproxyEndpoint();
  try {
    const machine = await provider.create(request([PORTS.readWrite, PORTS.readOnly]));
    await driver.open(machine, PORTS, { readOnly: [] });
    await machine.run({ argv: ['kill', '-STOP', String((await machine.serviceStatus('haproxy')).pid)], timeoutMs: 20_000 });
    const routing = { readWrite: { name: 'db-2', host: '127.0.7.2', port: 9 }, readOnly: [] };
    await driver.route(machine, routing);
    expect(await driver.inspect(machine)).toEqual({ running: true, routing });
  } finally {
    await destroy();
  }
}, 60_000);

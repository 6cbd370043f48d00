import { expect, it } from '@jest/globals';
import type { Routing } from '@holdfast/domain';
import { TestServer, type Client, type World } from './endpoint.harness.js';
import { eventually } from '../machines/machine.harness.js';

const serversOf = (clients: readonly Client[]): string[] => [...new Set(clients.map(({ server }) => server))].sort();

/** Connections that one address opens at the same moment, as a pool does. */
const together = (world: World, from: string): Promise<Client[]> => Promise.all(Array.from({ length: 8 }, () => world.served('readOnly', from)));

const areClosed = (clients: readonly Client[]): Promise<void> => eventually('they are closed', () => clients.every(({ closedAt }) => closedAt !== undefined));

/** Which server the connections of one client get, and replicas that are withheld. */
export const keepingReaders = (world: World): void => {
  const route = (routing: Routing): Promise<void> => world.harness().driver.route(world.machine(), routing);
  const withhold = (...indexes: number[]): Promise<void> => world.harness().driver.withhold(world.machine(), indexes.map(world.backend));

  it('keeps the connections of one address on one replica, also when another joins, and spreads the addresses', async () => {
    const [one, two] = [await together(world, '127.0.8.1'), await together(world, '127.0.8.2')];
    expect([...serversOf(one), ...serversOf(two)].sort()).toEqual(['db-1', 'db-2']);
    await route({ readWrite: world.backend(0), readOnly: [1, 2, 3].map(world.backend) });
    expect(serversOf(await together(world, '127.0.8.1'))).toEqual(serversOf(one));
    expect(serversOf(await together(world, '127.0.8.3'))).toEqual(['db-3']);
  });

  it('keeps them together when their replica dies and returns', async () => {
    const dying = await new TestServer('db-7', world.harness().backendHost(7)).listen();
    await route({ readWrite: world.backend(0), readOnly: [dying.backend] });
    expect(serversOf(await together(world, '127.0.8.4'))).toEqual(['db-7']);
    await route({ readWrite: world.backend(0), readOnly: [dying.backend, ...[1, 2, 3].map(world.backend)] });
    await dying.close();
    const moved = serversOf(await together(world, '127.0.8.4'));
    expect(moved).toEqual([expect.stringMatching(/^db-[123]$/)]);
    await dying.listen();
    await eventually('it has readers again', async () => (await world.served('readOnly')).server === 'db-7');
    expect(serversOf(await together(world, '127.0.8.4'))).toEqual(moved);
    await dying.close();
  }, 60_000);

  it('takes readers from a withheld replica, uses the primary when none is left, and moves them back', async () => {
    const readers = [...(await together(world, '127.0.8.5')), ...(await together(world, '127.0.8.6'))];
    await withhold(1);
    await route({ readWrite: world.backend(0), readOnly: [1, 2].map(world.backend) });
    await areClosed(readers.filter(({ server }) => server === 'db-1'));
    expect(serversOf(readers.filter(({ closedAt }) => closedAt === undefined))).toEqual(['db-2']);
    expect(serversOf([...(await together(world, '127.0.8.5')), ...(await together(world, '127.0.8.6'))])).toEqual(['db-2']);
    await withhold(1, 2);
    const [onPrimary, writer] = [await together(world, '127.0.8.5'), await world.served('readWrite')];
    expect(serversOf(onPrimary)).toEqual(['db-0']);
    await withhold(2);
    await areClosed(onPrimary);
    expect([serversOf(await together(world, '127.0.8.5')), writer.closedAt]).toEqual([['db-1'], undefined]);
    // The slot of db-2 goes to another server.
    await route({ readWrite: world.backend(0), readOnly: [1, 3].map(world.backend) });
    expect(serversOf(await together(world, '127.0.8.7'))).toEqual(['db-3']);
  });

  it('where all take writes, closes the connections to a substitute when the writer returns, and lets a withheld member take writes', async () => {
    const away = new TestServer('db-6', world.harness().backendHost(6));
    await route({ readWrite: away.backend, readOnly: [1, 2].map(world.backend), allTakeWrites: true });
    await eventually('a substitute takes writes', async () => (await world.served('readWrite')).server !== '', 30_000);
    const writer = await world.served('readWrite');
    const [substitute, other] = writer.server === 'db-1' ? [1, 2] : [2, 1];
    await withhold(substitute);
    const reader = await world.served('readOnly');
    expect([(await world.served('readWrite')).server, writer.closedAt]).toEqual([`db-${substitute}`, undefined]);
    await away.listen();
    await areClosed([writer]);
    expect([(await world.served('readWrite')).server, reader.server, reader.closedAt]).toEqual(['db-6', `db-${other}`, undefined]);
    await away.close();
  }, 60_000);
};

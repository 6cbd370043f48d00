import { createServer, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { EngineNode, Identity } from '@holdfast/domain';
import { allNodes, type Context, TEST_TIMEOUT_MS } from './engine.contract-context.js';
import { never, PATIENCE_MS } from './engine.harness.js';
import { identityFor } from './node-identity.js';

const LIFE_MS = 4_000;

/** Listens in a stopped server's place while `work` runs; answers all that was said to it. */
export const withImpostor = async ({ machine, port }: EngineNode, greet: (socket: Socket) => Promise<void>, identity: Identity | undefined, work: () => Promise<void>): Promise<string> => {
  const heard: Buffer[] = [];
  const listen = (socket: Socket): Socket => socket.on('data', (piece: Buffer) => heard.push(piece)).on('error', () => undefined);
  const server = createServer((socket) => {
    listen(socket);
    void greet(socket).then(() => {
      if (identity === undefined) return;
      socket.removeAllListeners('data');
      listen(new TLSSocket(socket, { isServer: true, key: identity.key, cert: identity.certificate }));
    });
  });
  await new Promise<void>((resolve) => server.listen(port, machine.address, resolve));
  try {
    await work();
  } finally {
    server.close();
  }
  return Buffer.concat(heard).toString('latin1');
};

export const encryption = (context: Context): void => {
  const hasIt = ({ authority }: EngineNode): boolean => authority !== undefined;

  it('encrypts replication and every connection of the driver', async () => {
    const { harness, cluster } = context;
    if (!hasIt(cluster.primary)) return;
    const probe = harness.engine.probe(cluster.primary, harness.credentials.superuser);
    expect(await probe.look()).toMatchObject({ reachable: true });
    for (const node of allNodes(context)) expect(await harness.connectedInClear?.(node)).toEqual([]);
    probe.close();
  });

  it(
    'takes a new certificate while it serves, and is not believed with one that has expired or that another authority has signed',
    async () => {
      const { harness, cluster } = context;
      const { engine, credentials } = harness;
      if (!hasIt(cluster.primary)) return;
      const client = await harness.connect(cluster.primary);
      const rows = await client.read();
      const expiresAt = new Date(Date.now() + LIFE_MS);
      expect(await engine.certify?.(cluster.primary, await identityFor(cluster.primary, { expiresAt }), credentials)).toBe(true);
      expect(await engine.health(cluster.primary, credentials)).toMatchObject({ reachable: true });
      await new Promise((resolve) => setTimeout(resolve, expiresAt.getTime() - Date.now() + 1_000));
      await expect(engine.health(cluster.primary, credentials)).rejects.toMatchObject({ name: 'ServerNotProven', message: expect.stringContaining('has expired') });

      const foreign = await identityFor(cluster.primary, { isForeign: true });
      expect(await engine.certify?.(cluster.primary, foreign, credentials)).toBe(true);
      await expect(engine.health(cluster.primary, credentials)).rejects.toMatchObject({ name: 'ServerNotProven' });

      expect(await engine.certify?.(cluster.primary, await identityFor(cluster.primary), credentials)).toBe(true);
      expect(await engine.health(cluster.primary, credentials)).toMatchObject({ reachable: true, role: 'primary' });
      // It was never restarted.
      expect(await client.read()).toEqual(rows);
      await client.close();
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'tells no password to a program that listens in the place of a stopped server',
    async () => {
      const { harness, cluster } = context;
      const { engine, credentials, greetAs } = harness;
      const [replica] = cluster.replicas as [EngineNode];
      // Nobody takes the place of a server in a container but from within.
      if (!hasIt(replica) || !replica.machine.address.startsWith('127.')) return;
      await engine.stop(replica, credentials, PATIENCE_MS);
      const ask = async (): Promise<void> => {
        await expect(engine.health(replica, credentials)).rejects.toMatchObject({ name: 'ServerNotProven', nodeName: replica.name });
        const probe = engine.probe(replica, credentials.superuser);
        await expect(probe.look()).rejects.toMatchObject({ name: 'ServerNotProven' });
        probe.close();
      };
      for (const identity of [undefined, await identityFor(replica, { isForeign: true })]) {
        const heard = await withImpostor(replica, async (socket) => greetAs?.(socket, identity !== undefined), identity, ask);
        expect(heard).not.toContain(credentials.superuser.user);
        expect(heard).not.toContain(credentials.superuser.password);
      }
      await engine.start(replica, credentials);
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
    },
    TEST_TIMEOUT_MS,
  );
};

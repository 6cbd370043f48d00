import { expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { ask, clearRedisHarness, connectTo, REDIS_CREDENTIALS } from '../engines/redis/engine-redis.harness.js';
import { deploy, writeRows } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import type { LocalHarness } from '../machines/machine.local-harness.js';
import { PORTS, type LagScene, type Servers } from './replica-lag.scene.js';

export const startValkey = async (local: LocalHarness): Promise<Servers> => {
  const harness = clearRedisHarness('valkey', '9', (name, port) => local.provider.create(request([port], name)), local.destroy);
  const { primary, replicas } = await deploy(harness, 'lag', 2);
  return {
    ...{ engine: 'valkey', mode: 'primary-replica', credentials: harness.credentials },
    nodes: [primary, ...(replicas as [EngineNode, EngineNode])],
    write: (id) => writeRows(harness, primary, [id]),
    addressBehind: async (host, port) => {
      const connection = await connectTo({ host, port }, REDIS_CREDENTIALS.superuser);
      return String(((await connection.ask('CONFIG', 'GET', 'bind').finally(() => connection.close())) as string[])[1]);
    },
  };
};

export const redisCases = (sceneOf: () => LagScene): void => {
  it("gives a client's second connection the server of its first, and lets no application end sessions", async () => {
    const address = { host: sceneOf().endpoint.address, port: PORTS.readOnly };
    const [first, second] = [await connectTo(address, REDIS_CREDENTIALS.application), await connectTo(address, REDIS_CREDENTIALS.application)];
    const [one, other] = await Promise.all([first, second].map(async ({ ask: on }) => /run_id:(\w+)/.exec(String(await on('INFO', 'server')))?.[1]));
    expect([one?.length, other]).toEqual([40, one]);
    const id = String(await first.ask('CLIENT', 'ID'));
    await expect(second.ask('CLIENT', 'KILL', 'ID', id)).rejects.toThrow('NOPERM');
    expect(await second.ask('CLIENT', 'UNBLOCK', id)).toBe(0);
    for (const connection of [first, second]) connection.close();
  });

  it('withholds a replica that is paused, and takes it back', async () => {
    const scene = sceneOf();
    const [, paused, other] = scene.servers.nodes;
    await ask(paused, ['CLIENT', 'PAUSE', '600000', 'WRITE']);
    await scene.write();
    await scene.isReported(/^lag-2: .* 3 s behind.*writes are paused/);
    await scene.readersGoTo(other);
    await ask(paused, ['CLIENT', 'UNPAUSE']);
    await scene.readersGoTo(paused, other);
    await scene.watched.isWhole();
  });
};

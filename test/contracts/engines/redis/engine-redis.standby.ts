import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import type { EngineNode, KeptData, SourceLink } from '@holdfast/domain';
import { REDIS_LAG, type RedisEngine } from '@holdfast/engines/redis';
import { holdsSoon } from '../../../support/holds-soon.js';
import { deploy, join, type MakeEngineHarness, never, PATIENCE_MS, readRows, switchOver, writeRows } from '../engine.harness.js';
import { identityFor } from '../node-identity.js';
import { standbyContract, type StandbyHarness } from '../standby.contract.js';
import { ask, powerCut, REDIS_CREDENTIALS, SERVICE, setUser } from './engine-redis.harness.js';

const ONE_WAY_MS = 25;

/** The public address of a server at a distant site. */
const distantLink = async (host: string, port: number, target: () => EngineNode) => {
  const sockets = new Set<Socket>();
  const link = { isCut: false, carried: '', stallsAfterBytes: Infinity };
  const pass = (from: Socket, to: Socket): void => {
    sockets.add(from);
    from.on('error', () => to.destroy()).on('close', () => setTimeout(() => to.destroy(), ONE_WAY_MS));
    from.on('data', (bytes) => {
      link.carried += bytes.toString('latin1');
      if (link.carried.length <= link.stallsAfterBytes) setTimeout(() => to.write(bytes), ONE_WAY_MS);
    });
  };
  const server = createServer((near) => {
    if (link.isCut) return void near.destroy();
    const far = connect(target().port, target().machine.address);
    pass(near, far);
    pass(far, near);
  });
  await once(server.listen(port, host), 'listening');
  const cut = (): void => {
    link.isCut = true;
    for (const socket of sockets) socket.destroy();
  };
  return Object.assign(link, { cut, close: () => (cut(), server.close()) });
};

const CHANGES = ['writeFile', 'upload', 'removePath', 'ensureService', 'stopService'];

/** A node as another cluster sees it: at that address, and with a machine that it must not change. */
const seenFromAfar = (node: EngineNode, peers: string): EngineNode => ({
  ...node,
  machine: new Proxy(node.machine, {
    get: (machine, name) => {
      if (CHANGES.includes(String(name))) throw new Error(`${String(name)} was called on the source's machine.`);
      const value: unknown = name === 'addresses' ? { ...machine.addresses, peers } : Reflect.get(machine, name);
      return typeof value === 'function' ? value.bind(machine) : value;
    },
  }),
});

export const redisStandbys = (title: string, make: MakeEngineHarness): void => {
  const makeHarness = async (): Promise<StandbyHarness> => {
    const harness = await make();
    return { ...harness, standby: (harness.engine as RedisEngine).standby, lag: REDIS_LAG };
  };
  describe(`a standby of ${title}`, () => standbyContract(makeHarness, { canDelay: false }));

  // The tests build on each other.
  describe(`a standby of ${title} at a distant site`, () => {
    let harness: StandbyHarness, link: Awaited<ReturnType<typeof distantLink>>, publicAddress: string;
    let source: EngineNode, replica: EngineNode, node: EngineNode, sibling: EngineNode;
    let credentials = REDIS_CREDENTIALS;

    const afar = (): EngineNode => seenFromAfar(source, publicAddress);
    const follow = (each = node) => harness.standby.follow({ node: each, source: afar(), credentials, signal: never() });
    const rejoin = (each = node) => harness.engine.rejoinAsReplica(each, afar(), credentials, never());
    const look = async (): Promise<SourceLink> => {
      const probe = harness.standby.probe(node, credentials.superuser);
      return (await probe.look().finally(() => probe.close())) as SourceLink;
    };
    const countOf = async (server: EngineNode, name: string) => Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(String(await ask(server, ['INFO'])))?.[1]);
    const hasRow = (each: EngineNode, row: number) => holdsSoon(async () => expect(await readRows(harness, each)).toContain(row));
    const claimsAll = async (): Promise<boolean> => {
      const health = await harness.engine.health(source, credentials);
      return health.reachable && REDIS_LAG.hasReached((await look()).received, health.position);
    };
    const isShutOut = () => holdsSoon(async () => expect(JSON.stringify(await ask(source, ['ACL', 'LOG']))).toContain(node.name));
    const holds = async ({ machine }: EngineNode, kept: KeptData | undefined, text: string): Promise<boolean> =>
      kept !== undefined && (await machine.exec({ argv: ['grep', '-rqa', text, kept.path], timeoutMs: PATIENCE_MS })).exitCode === 0;
    /** Swaps the sites' roles, after `node` was promoted. */
    const turnAround = (): void => {
      const [{ standby: _, ...primary }, { standby: __, ...second }] = [node, sibling];
      [source, replica, node, sibling] = [primary, second, { ...source, standby: {} }, { ...replica, standby: {} }];
    };

    beforeAll(async () => {
      harness = await makeHarness();
      const cluster = await deploy(harness, 'near', 1);
      [source, replica] = [cluster.primary, cluster.replicas[0] as EngineNode];
      publicAddress = (await harness.createNode('public')).machine.address;
      link = await distantLink(publicAddress, source.port, () => source);
      [node, sibling] = [
        { ...(await harness.createNode('far-1')), standby: {} },
        { ...(await harness.createNode('far-2')), standby: {} },
      ];
      await Promise.all([node, sibling].map((each) => join(harness, each, afar())));
    });
    afterAll(async () => {
      link.close();
      await harness.destroy();
    });

    it('receives only encrypted data, and gets users, parameters and the replication password with follow', async () => {
      const person = { user: 'reports', password: 'of the reports' };
      for (const each of [source, replica]) await setUser(each, person, ['~*', '+get']);
      await ask(source, ['SET', 'secret', 'readable-words']);
      await harness.engine.configure(source, { parameters: { [harness.parameter.name]: harness.parameter.value } }, credentials);
      credentials = { ...credentials, replication: { ...credentials.replication, password: 'the next password' } };
      for (const each of [node, sibling]) expect(await follow(each)).toBe('follows');
      await holdsSoon(async () => expect(await ask(node, ['GET', 'secret'], person)).toBe('readable-words'));
      expect(await harness.parameter.read(node)).toBe(harness.parameter.value);
      expect(await ask(node, ['CONFIG', 'GET', 'masterauth'])).toContain('the next password');
      expect(link.carried).not.toMatch(/readable-words|PSYNC/);
      credentials = REDIS_CREDENTIALS;
      for (const each of [node, sibling]) await follow(each);
    });

    it('refuses a server with a certificate of another authority', async () => {
      const [genuine, other] = [source, await harness.createNode('other')];
      const identity = await identityFor(other, { isForeign: true });
      await harness.engine.certify?.(other, identity);
      source = { ...other, authority: identity.authority };
      await harness.engine.startAsPrimary(source, credentials);
      link.cut();
      link.isCut = false;
      await holdsSoon(async () => expect((await node.machine.serviceLog(SERVICE, 20)).join()).toContain('certificate verify failed'));
      source = genuine;
      for (const each of [node, sibling]) await follow(each);
    });

    it('is no synchronous replica to Holdfast, although WAIT counts it', async () => {
      await harness.engine.setSyncPolicy(source, { required: 1, among: [replica.name] }, credentials);
      const health = await harness.engine.health(source, credentials);
      const views = health.reachable ? health.replicas.map(({ name, synchronous }) => [name, synchronous]) : [];
      expect(Object.fromEntries(views)).toEqual({ 'near-2': true, 'far-1': false, 'far-2': false });
      expect(await ask(source, ['WAIT', '3', '5000'])).toBe(3);
      await harness.engine.setSyncPolicy(source, { required: 0, among: [] }, credentials);
    });

    it('says what it lacks while the link is cut, and goes on by itself without a copy', async () => {
      const copies = await countOf(source, 'sync_full');
      link.cut();
      const cutAt = Date.now();
      await writeRows(harness, source, [4]);
      await holdsSoon(async () => expect((await look()).link).toBe('broken'));
      const behindMs = cutAt - Date.parse((await look()).hasAllUntil ?? '');
      expect([behindMs > 0, behindMs < 65_000, await claimsAll()]).toEqual([true, true, false]);
      link.isCut = false;
      await hasRow(node, 4);
      expect(await countOf(source, 'sync_full')).toBe(copies);
    });

    it('does not hold up a switchover of its source, and follows it without a copy', async () => {
      const thaw = await harness.freeze(node);
      await switchOver(harness, source, replica, []).finally(thaw);
      [source, replica] = [replica, source];
      await writeRows(harness, source, [5]);
      expect(await claimsAll()).toBe(false);
      const reader = await harness.connect(node);
      for (const each of [node, sibling]) expect(await follow(each)).toBe('follows');
      await holdsSoon(async () => expect(await reader.read()).toContain(5)).finally(() => reader.close());
      await holdsSoon(async () => expect(await claimsAll()).toBe(true));
      expect(await countOf(source, 'sync_full')).toBe(0);
    });

    it('changes places with its source without a copy', async () => {
      const { engine } = harness;
      const copies = await countOf(node, 'sync_full');
      await engine.prepareSwitchover(source, node, credentials, [replica, sibling]);
      await engine.waitForPosition(node, await engine.fence(source, credentials, PATIENCE_MS, [node, replica, sibling]), credentials, PATIENCE_MS);
      turnAround();
      await engine.promote(source, credentials);
      await engine.followUpstream(replica, source, credentials);
      await writeRows(harness, source, [6]);
      expect(await rejoin()).toEqual({ way: 'as-is' });
      expect(await follow(sibling)).toBe('follows');
      for (const each of [replica, node, sibling]) await hasRow(each, 6);
      expect(await countOf(source, 'sync_full')).toBe(copies);
    });

    it('preserves what only the old site had after a forced switch, also on its replica', async () => {
      const { engine } = harness;
      link.cut();
      await ask(source, ['SET', 'late', 'only-the-old-site']);
      await holdsSoon(async () => expect(await ask(replica, ['GET', 'late'])).toBe('only-the-old-site'));
      await engine.catchUpFrom(node, sibling, credentials, PATIENCE_MS);
      turnAround();
      await engine.promote(source, credentials);
      await engine.followUpstream(replica, source, credentials);
      await engine.halt(node);
      link.isCut = false;
      await writeRows(harness, source, [7]);
      for (const each of [node, sibling]) {
        expect(await follow(each)).toBe('diverged');
        if (each === sibling) expect(await ask(each, ['GET', 'late'])).toBe('only-the-old-site');
        const { way, kept } = await rejoin(each);
        expect([way, await holds(each, kept, 'only-the-old-site'), await ask(each, ['GET', 'late'])]).toEqual(['clone', true, null]);
        expect((await rejoin(each)).kept).toEqual(kept);
        await hasRow(each, 7);
      }
    });

    it('follows a source that was restarted with all of its data', async () => {
      for (const each of [replica, sibling]) await harness.engine.halt(each);
      await ask(source, ['SET', 'long', Array.from({ length: 200 }, (_, at) => at).join()]);
      await holdsSoon(async () => expect(await claimsAll()).toBe(true));
      await ask(source, ['ACL', 'SAVE']);
      await harness.engine.halt(source);
      await harness.engine.start(source, credentials);
      await isShutOut();
      expect(await follow()).toBe('follows');
    });

    it('copies no closed source, and preserves the writes that a reopened one has lost', async () => {
      await powerCut(source, async () => {
        await ask(source, ['SET', 'last', 'lost-in-the-power-cut']);
        await holdsSoon(async () => expect(await claimsAll()).toBe(true));
      });
      await expect(follow()).rejects.toThrow('not an open primary');
      await harness.engine.reopenPrimary?.(source, [], credentials, { signal: never(), withoutSilent: false });
      await isShutOut();
      expect([await follow(), await ask(node, ['GET', 'last'])]).toEqual(['diverged', 'lost-in-the-power-cut']);
      expect(await holds(node, (await rejoin()).kept, 'lost-in-the-power-cut')).toBe(true);
    });

    it('keeps its data when the source has lost all of its own', async () => {
      await harness.engine.reserveReplica(source, replica.name, credentials);
      // The start script of an earlier release does not remove the user.
      expect(await source.machine.readFile('users.acl')).toMatch(new RegExp(`standby-${node.name} off`));
      await harness.engine.halt(source);
      await source.machine.removePath('data/appendonlydir');
      await harness.engine.start(source, credentials);
      await writeRows(harness, source, [99]);
      await isShutOut();
      for (const attempt of [follow, rejoin]) await expect(attempt()).rejects.toThrow('seems to have lost its data');
      expect([await readRows(harness, node), await claimsAll()]).toEqual([[1, 2, 3, 4, 5, 6, 7], false]);
    });

    it('takes over with its former data when the source is lost during a full copy', async () => {
      const { engine, standby } = harness;
      await ask(source, ['MSET', 'large', randomBytes(300_000).toString('hex'), 'a', '1', 'b', '2', 'c', '3']);
      link.stallsAfterBytes = link.carried.length + 100_000;
      const stop = new AbortController();
      const copying = expect(engine.rejoinAsReplica(node, afar(), credentials, stop.signal)).rejects.toThrow();
      await holdsSoon(async () => expect(await countOf(node, 'master_sync_read_bytes')).toBeGreaterThan(0));
      stop.abort();
      await copying;
      await standby.finishReplay?.(node, credentials, never());
      await engine.promote(node, credentials);
      await writeRows(harness, node, [8]);
      expect(await readRows(harness, node)).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
    });
  });
};

// The manual's DNS hook against a real DNS server, driven by facts in a real event store.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DnsNames, pointName } from '@holdfast/activities';
import { dnsStream, type DnsHook, type ExistingCluster } from '@holdfast/domain';
import { ProgramDnsHook } from '@holdfast/infra/dns';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { pino } from 'pino';
import { DnsKeeper } from '../../../services/worker/src/main/dns-keeper.js';
import { startDnsServer, ZONE, type DnsServer } from '../../support/dns-server.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { AlertScene } from '../monitoring/alerts.scene.js';
import { ApiHarness } from '../api/api.harness.js';
import { ClusterOnNodes } from './endpoint-on-nodes.scene.js';

const EXAMPLE = new URL('../../../docs/dns-hook.sh', import.meta.url).pathname;

let folder: string;
let dns: DnsServer;
let api: ApiHarness;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'dns-'));
  [dns, api] = await Promise.all([startDnsServer(folder), ApiHarness.open()]);
  api.project();
}, 300_000);

afterAll(async () => {
  await Promise.all([dns?.stop(), api?.close()]);
  await rm(folder, { recursive: true });
});

const example = (env: object = {}): DnsHook => new ProgramDnsHook({ program: EXAMPLE, env: { PATH: process.env['PATH'], ...dns.env, ...env } });
const resolvesTo = (name: string, ...addresses: string[]): Promise<void> => holdsSoon(async () => expect(await dns.addressesOf(name)).toEqual(addresses));
const typesOf = async (name: string): Promise<string[]> => (await api.store.readStream(dnsStream(name))).map(({ type }) => type);
const deleted = (cluster: ClusterOnNodes): Promise<void> => cluster.append({ type: 'ClusterDeleted', data: { clusterId: cluster.id } });

const deploy = async (label: string): Promise<[ClusterOnNodes, string]> => {
  const dnsName = `${label}.${ZONE}`;
  return [await ClusterOnNodes.deploy(api, label, { dnsName }), dnsName];
};

/** Runs a worker's keeper during the work, which says what that worker watches. */
const keeping = async (hook: DnsHook, work: (watched: ExistingCluster[]) => Promise<void>, refreshMs = 600_000): Promise<void> => {
  const [watched, ending] = [[] as ExistingCluster[], new AbortController()];
  const parts = { names: new DnsNames(api.store, hook), store: api.store, clusters: () => watched, logger: pino({ level: 'silent' }) };
  const running = new DnsKeeper(parts, { lookMs: 20, retryMsMax: 100, refreshMs }).run(ending.signal);
  try {
    await work(watched);
  } finally {
    ending.abort();
    await running;
  }
};

/** Holds its first call back until it is told to go on, as a worker does that is paused. */
const pausedHook = (): { hook: DnsHook; called: Promise<void>; goOn: () => void } => {
  let [onCall, goOn] = [(): void => undefined, (): void => undefined];
  const [called, gate] = [new Promise<void>((resolve) => (onCall = resolve)), new Promise<void>((resolve) => (goOn = resolve))];
  const apply: DnsHook['apply'] = async (change) => {
    onCall();
    await gate;
    return example().apply(change);
  };
  return { hook: { apply }, called, goOn };
};

describe('a DNS name', () => {
  it('follows the holder, is replaced by another name, and is removed with its cluster', async () => {
    const [cluster, name] = await deploy('shop');
    expect(await pointName({ dnsNames: new DnsNames(api.store, example()) }, { cluster: await cluster.state() }, 30_000)).toBeUndefined();
    expect(await dns.addressesOf(name)).toEqual(['127.77.0.2']);
    await keeping(example(), async (watched) => {
      await cluster.moveTo(3);
      watched[0] = await cluster.state();
      await resolvesTo(name, '127.77.0.3');
      await holdsSoon(async () => expect(await typesOf(name)).toHaveLength(2));
      await cluster.append({ type: 'EndpointChosen', data: { clusterId: cluster.id, onNodes: { dnsName: `store.${ZONE}` } } });
      watched[0] = await cluster.state();
      await Promise.all([resolvesTo(name), resolvesTo(`store.${ZONE}`, '127.77.0.3')]);
      await deleted(cluster);
      watched.pop();
      await resolvesTo(`store.${ZONE}`);
      await holdsSoon(async () => expect(await typesOf(name)).toEqual(['DnsNamePointed', 'DnsNamePointed', 'DnsNameRemoved']));
    });
  });

  it('is corrected after the late call of a paused worker, which a failover does not wait for', async () => {
    const [cluster, name] = await deploy('late');
    const { hook, called, goOn } = pausedHook();
    const dnsNames = new DnsNames(api.store, hook);
    const notice = await pointName({ dnsNames }, { cluster: await cluster.state() }, 10);
    expect(notice).toMatch(new RegExp(`not pointed ${name}.*retried`));
    await called;
    await cluster.moveTo(3);
    expect(await new DnsNames(api.store, example()).settle(name, cluster.id)).toBeUndefined();
    goOn();
    expect(await dnsNames.settle(name, cluster.id)).toBeUndefined();
    expect(await dns.addressesOf(name)).toEqual(['127.77.0.3']);
  });

  it('stays with its first cluster, and survives a late removal once another has it', async () => {
    const [first, name] = await deploy('shared');
    const second = await ClusterOnNodes.deploy(api, 'second', { dnsName: name, address: '127.77.0.50' });
    const names = new DnsNames(api.store, example());
    await names.settle(name, first.id);
    expect(await names.settle(name, second.id)).toMatch(new RegExp(`${name}.*another cluster`));
    await deleted(first);
    const { hook, called, goOn } = pausedHook();
    const removal = new DnsNames(api.store, hook).settle(name);
    await called;
    await names.settle(name, second.id);
    goOn();
    await removal;
    expect(await dns.addressesOf(name)).toEqual(['127.77.0.50']);
  });

  it('is restored after a change that no worker knows of, and removed if its cluster was deleted while nobody watched', async () => {
    const [[kept, name], [gone, goneName]] = [await deploy('kept'), await deploy('gone')];
    const names = new DnsNames(api.store, example());
    await Promise.all([names.settle(name, kept.id), names.settle(goneName, gone.id)]);
    await Promise.all([example().apply({ action: 'point', name, address: '127.77.0.99' }), deleted(gone)]);
    const work = async (watched: ExistingCluster[]): Promise<void> => {
      watched.push(await kept.state());
      await Promise.all([resolvesTo(name, '127.77.0.2'), resolvesTo(goneName)]);
    };
    await keeping(example(), work, 500);
    expect(await typesOf(name)).toEqual(['DnsNamePointed']);
  });

  it('raises an alert while its hook fails, and is tried until it succeeds', async () => {
    const [cluster, name] = await deploy('failing');
    const keyFile = join(folder, 'wrong-key');
    await writeFile(keyFile, `hmac-sha256:holdfast:${Buffer.alloc(32).toString('base64')}\n`);
    const hook = example({ DNS_KEY_FILE: keyFile });
    const failure = new RegExp(`${name} could not be pointed.* 127.77.0.2: [a-z ]+ exit code 1\\.`);
    expect(await pointName({ dnsNames: new DnsNames(api.store, hook) }, { cluster: await cluster.state() }, 30_000)).toMatch(failure);
    const scene = new AlertScene(api);
    const alerts = async (): Promise<object[]> =>
      (await api.get('/alerts?cluster=failing')).body.items.filter(({ rule }: { rule: string }) => rule === 'dns-name');
    await keeping(hook, async (watched) => {
      watched.push(await cluster.state());
      await scene.pass(1);
      expect(await alerts()).toMatchObject([{ state: 'firing', evidence: expect.stringMatching(failure) }]);
      await writeFile(keyFile, await readFile(String(dns.env['DNS_KEY_FILE'])));
      await holdsSoon(async () => expect(await typesOf(name)).toEqual(['DnsHookFailed', 'DnsNamePointed']));
    });
    expect(await dns.addressesOf(name)).toEqual(['127.77.0.2']);
    await scene.pass(2);
    expect(await alerts()).toEqual([]);
  });
});

describe('the program of a hook', () => {
  const change = { action: 'point', name: `a.${ZONE}`, address: '127.77.0.2' } as const;
  const script = async (name: string, text: string): Promise<string> => {
    await writeFile(join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    return join(folder, name);
  };

  it('gets no variable of Holdfast, and what it prints goes only to the log', async () => {
    const logged: object[] = [];
    const program = await script('tells', 'echo "$* $OWN $HOLDFAST_DATABASE_URL$TEMPORAL_API_KEY." >&2; exit 3');
    const env = { OWN: 'token', HOLDFAST_DATABASE_URL: 'secret', TEMPORAL_API_KEY: 'secret' };
    expect(await new ProgramDnsHook({ program, env, logger: { warn: (details) => logged.push(details) } }).apply(change)).toMatch(/^[a-z ]+ exit code 3\.$/);
    expect(logged).toEqual([{ change, output: `point a.${ZONE} 127.77.0.2 token .\n` }]);
  });

  it('is ended at its time limit, with what it has started', async () => {
    const program = await script('hangs', `sleep 600 & echo $! > ${folder}/pid; wait`);
    expect(await new ProgramDnsHook({ program, limitMs: 3_000 }).apply(change)).toMatch(/not finish.* 3 s/);
    const pid = (await readFile(join(folder, 'pid'), 'utf8')).trim();
    await holdsSoon(async () => expect(await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')).toBe(''));
  });

  it('fails with the cause if it is missing', async () => {
    expect(await new ProgramDnsHook({ program: join(folder, 'missing') }).apply(change)).toMatch(/not be started.*ENOENT/);
    expect(await new ProgramDnsHook({ program: undefined }).apply(change)).toContain('HOLDFAST_DNS_HOOK is not set');
  });
});

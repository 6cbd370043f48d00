import { execFileSync } from 'node:child_process';
import { expect } from '@jest/globals';
import { traitsOf } from '@holdfast/engines/specs';
import { holdsSoon } from '../../support/holds-soon.js';
import { expectWhole, type PeersContext } from '../peers.contract.js';
import { newPassword, seedsOf } from '../peers.scene.js';
import { backupSpecifics } from './backups.specifics.js';
import { expectFilled, fill, SECURITY } from './contents.js';
import { administratorOf, nodesWithShards, restOf } from './rest.js';

const accounts = ({ scene, check }: PeersContext): void => {
  check('keeps Holdfast’s user from the administrator, and users and cluster settings from the application', async () => {
    const [app, admin] = [restOf(scene), restOf(scene, administratorOf(scene))];
    await expect(admin('PUT', `${SECURITY}/internalusers/holdfast`, { password: newPassword() })).rejects.toThrow(/^403/);
    await expect(admin('DELETE', `${SECURITY}/rolesmapping/holdfast_superuser`)).rejects.toThrow(/^403/);
    await expect(admin('DELETE', '/.opendistro_security')).rejects.toThrow(/^403/);
    await expect(admin('PUT', '/_all/_settings', { refresh_interval: '2s' })).rejects.toThrow(/^403/);
    await expect(app('GET', `${SECURITY}/internalusers`)).rejects.toThrow(/^403/);
    await expect(app('PUT', '/_cluster/settings', { persistent: { 'search.max_buckets': 1 } })).rejects.toThrow(/^403/);
    await expect(restOf(scene, { user: 'admin', password: 'admin' })('GET', '/')).rejects.toThrow(/^401/);
    expect(JSON.stringify([await admin('GET', '/_nodes'), await admin('GET', '/_cluster/settings?include_defaults=true'), await scene.logs(5000)])).not.toMatch(
      /holdfast-[\da-f]{40}/,
    );
  });

  check('stays healthy when the administrator changes its password, reports that, and resets it', async () => {
    const [login, node] = [administratorOf(scene), scene.member()];
    await restOf(scene, login)('PUT', `${SECURITY}/account`, { current_password: login.password, password: newPassword() });
    expect(await scene.driver.configure(node, {}, scene.credentials)).toMatchObject({ changedPasswords: ['administrator'] });
    await holdsSoon(async () => expect(await scene.health(node)).toMatchObject({ isServing: true }));
    await Promise.all(scene.members.map((each) => scene.driver.configure(each, { resetPasswords: ['administrator'] }, scene.credentials)));
    expect(await scene.driver.configure(node, {}, scene.credentials)).toMatchObject({ changedPasswords: [] });
  });

  check('accepts two logins during a grace period', async () => {
    const [passwords, { application }, next] = [scene.part('passwords'), scene.credentials, { user: 'app_alt', password: newPassword() }];
    await passwords.set(scene.member(), 'app', [next, application], scene.credentials);
    expect(await restOf(scene, next)('GET', '/books/_count')).toMatchObject({ count: 1 });
    expect(await passwords.compare(scene.member(1), 'app', [application], scene.credentials)).toEqual({ hasAll: true, hasOthers: true });
    await passwords.set(scene.member(), 'app', [application], scene.credentials);
    await passwords.endSessions(scene.member(), 'app', scene.credentials);
    await expect(restOf(scene, next)('GET', '/')).rejects.toThrow(/^401/);
  });
};

const SAMPLES = {
  'action.auto_create_index': '+logs-*,-*',
  'action.destructive_requires_name': 'true',
  'cluster.default_number_of_replicas': '2',
  'cluster.max_shards_per_node': '2000',
  'cluster.routing.allocation.cluster_concurrent_rebalance': '4',
  'cluster.routing.allocation.node_concurrent_recoveries': '4',
  'indices.breaker.fielddata.limit': '30%',
  'indices.breaker.request.limit': '50%',
  'indices.query.bool.max_clause_count': '2048',
  'indices.recovery.max_bytes_per_sec': '100mb',
  'search.allow_expensive_queries': 'false',
  'search.default_allow_partial_results': 'false',
  'search.default_search_timeout': '30s',
  'search.max_open_scroll_context': '100',
};

const settings = ({ scene, check }: PeersContext): void => {
  check('sets and resets every parameter, and refuses a bad value', async () => {
    const configure = (parameters: Record<string, string | null>): Promise<unknown> =>
      scene.driver.configure(scene.member(), { parameters }, scene.credentials);
    await configure(SAMPLES);
    expect(await restOf(scene)('GET', '/_cluster/settings?flat_settings=true')).toMatchObject({ persistent: SAMPLES });
    await configure(Object.fromEntries(Object.keys(SAMPLES).map((name) => [name, null])));
    await expect(configure({ 'search.max_buckets': 'many' })).rejects.toMatchObject({ name: 'ParameterRefused' });
  });

  check('says that another heap needs a restart, and does not restart by itself', async () => {
    const node = scene.member();
    const [larger, before] = [{ ...node, memoryBytes: 2 * node.memoryBytes }, await node.machine.serviceStatus(scene.service)];
    expect(await scene.part('tuning').apply(larger, scene.credentials)).toEqual(['heap']);
    await scene.driver.start(larger, scene.peers, 'restart', scene.wait());
    expect(await scene.part('tuning').apply(node, scene.credentials)).toEqual([]);
    expect(await node.machine.serviceStatus(scene.service)).toEqual(before);
  });

  check('logs in from a terminal', async () => {
    const startup = await scene.part('terminal')({ ...scene.member(), isReplica: false }, scene.credentials.superuser);
    const { stdout } = await scene.member().machine.run({ argv: ['bash'], stdin: `${startup}\nopensearch _cat/nodes\n`, timeoutMs: 60_000 });
    expect(stdout).toContain(scene.member(1).name);
  });
};

/** The server checks the three against each other. */
const watermarks = (low: string | null): object => ({
  'cluster.routing.allocation.disk.watermark.low': low,
  'cluster.routing.allocation.disk.watermark.high': low && '750mb',
  'cluster.routing.allocation.disk.watermark.flood_stage': low && '500mb',
});

export const specifics = (context: PeersContext): void => {
  const { scene, check } = context;
  check('lets the application use analyzers, scripts, pipelines, data streams and reindexing', () => fill(scene).then(() => expectFilled(scene)));
  accounts(context);
  settings(context);

  check('leaves no node able to found a second cluster', async () => {
    for (const { machine } of scene.members) expect(await machine.readFile('config/opensearch.yml')).not.toContain('initial_cluster_manager_nodes');
  });

  check('warns while an interrupted restart has left allocation off, and turns it on again', async () => {
    await scene.driver.prepareStop?.(scene.member(), scene.peers, scene.wait());
    await holdsSoon(async () => expect(await scene.health(scene.member())).toMatchObject({ warnings: [expect.stringContaining('primaries')] }));
    await scene.settled();
    await holdsSoon(async () => expect(await scene.health(scene.member())).toMatchObject({ warnings: [] }));
  });

  check('settles although a replica has nowhere to go, and refuses to stop the node with the last copy', async () => {
    await restOf(scene)('PUT', '/pinned', { settings: { 'routing.allocation.require._name': scene.member().name } });
    await scene.settled();
    expect(await scene.driver.whyUnsafeToStop(scene.member(), scene.peers)).toContain('last copy of 1 shard of pinned');
    await restOf(scene)('DELETE', '/pinned');
  });

  check('settles although disks are too full for a replica, and reports read-only indexes', async () => {
    const admin = restOf(scene, administratorOf(scene));
    const setWatermark = (free: string | null): Promise<unknown> => admin('PUT', '/_cluster/settings', { persistent: watermarks(free) });
    await setWatermark('1pb');
    try {
      await admin('PUT', '/crowded');
      await scene.settled();
      await holdsSoon(async () => expect(await scene.health(scene.member())).toMatchObject({ data: 'degraded' }));
      await holdsSoon(async () => {
        await admin('PUT', '/crowded/_settings', { 'index.blocks.read_only_allow_delete': true });
        expect(await scene.health(scene.member())).toMatchObject({ data: 'unavailable', hasAllData: true });
      });
    } finally {
      await setWatermark(null);
      await admin('DELETE', '/crowded');
    }
  });

  check('gives a snippet that connects', async () => {
    const { machine, authority = '' } = scene.member();
    await machine.writeFile('ca.pem', authority);
    const snippet = traitsOf('opensearch').client.snippet?.text({ ...scene.credentials.application, seeds: seedsOf(scene.members), isEncrypted: true });
    const input = `process.chdir(${JSON.stringify(machine.dataDirectory)});\n${snippet}\nconsole.log((await client.info()).body.version.distribution);`;
    expect(execFileSync(process.execPath, ['--input-type=module'], { input, encoding: 'utf8' })).toBe('opensearch\n');
  });
  backupSpecifics(context);
};

export const afterAdding = (context: PeersContext): void => {
  const { scene, change } = context;
  change('has moved shards to the new node, keeps it empty while it is drained, and fills it again', async () => {
    const node = scene.member(-1);
    expect(await nodesWithShards(scene, 'kept')).toContain(node.name);
    await scene.driver.drain?.(node, scene.peers, scene.wait());
    const drained = { ...scene.peers, members: scene.members.with(-1, { ...node, isDrained: true }) };
    await scene.driver.resume?.(drained, scene.wait());
    await scene.driver.rebalance?.(drained, scene.wait());
    expect(await nodesWithShards(scene, 'kept')).not.toContain(node.name);
    await scene.driver.resume?.(scene.peers, scene.wait());
    await scene.driver.rebalance?.(scene.peers, scene.wait());
    expect(await nodesWithShards(scene, 'kept')).toContain(node.name);
    await expectWhole(context);
  });
};

export const afterReplacing = ({ scene, check }: PeersContext): void => {
  check('keeps both former members from voting', async () => {
    const state = await restOf(scene)('GET', '/_cluster/state/metadata?filter_path=metadata.cluster_coordination');
    expect(state).toHaveProperty('metadata.cluster_coordination.voting_config_exclusions.length', 2);
    expect(state).toHaveProperty('metadata.cluster_coordination.last_committed_config.length', 3);
  });
};

import { clusterToPlan, type ClusterEvent, type DeployClusterInput } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import type { StepTools } from '../../lib/operation.js';
import { givenOf, readRunbook } from '../../lib/plan-operation.js';
import { addExtensions } from './add-extensions.js';
import { operationNamed, planOperation } from '../index.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } };
const HAS_CRON: ClusterEvent = { type: 'ExtensionsChanged', data: { clusterId: CLUSTER_ID, extensions: ['pg_cron'] } };

const plan = (input: object, shape: Partial<DeployClusterInput> = { nodes: 2 }, kind = addExtensions.name, ...more: ClusterEvent[]) =>
  planOperation(existing(...servingCluster(shape), ...more), { kind, input }, CONTEXT);
const steps = (...given: Parameters<typeof plan>): string[] => {
  const result = plan(...given);
  return result.planned ? result.plan.steps.map(({ name }) => name) : [];
};

/** Runs some steps, or their undos, on a primary and a replica, and returns the calls. */
const calls = async (input: object, names: readonly string[], part: 'do' | 'undo' = 'do'): Promise<string[]> => {
  const cluster = clusterToPlan(existing(...servingCluster({ nodes: 2 })), { kind: addExtensions.name, input }, CONTEXT);
  const made: string[] = [];
  const noting = (name: string) => async (id: string) => {
    made.push(`${name} ${cluster.nodes.find((node) => node.id === id)?.role}`);
    return {};
  };
  const tools = {
    engine: new Proxy({}, { get: (_, name: string) => (['verifyReplication', 'expectHealthy'].includes(name) ? async () => undefined : noting(name)) }),
    patched: () => true,
    endpoint: { routeEndpoint: async (routing?: object) => void made.push(routing === undefined ? 'open' : 'hold') },
    record: async ({ extensions }: { extensions: string[] }) => void made.push(`record ${extensions.join()}`),
    each: <T>(items: T[], work: (item: T) => Promise<unknown>) => Promise.all(items.map(work)),
  } as unknown as StepTools;
  for (const step of readRunbook(addExtensions, givenOf(addExtensions, cluster, input), new Map()).steps) {
    if (names.length === 0 || names.includes(step.planned.name)) await (part === 'do' ? step.do(tools) : step.undo?.do(tools));
  }
  return made;
};

describe('add-extensions', () => {
  it.each([
    ['no-extension-named', [], {}],
    ['unknown-extension', ['vector', 'pg_squeeze'], {}],
    ['unknown-extension', ['hypopg:preload'], {}],
    ['superuser-consent-required', ['vector', 'plpython3u'], {}],
    ['no-extensions', ['vector'], { engine: 'mariadb', version: '10.11' }],
  ])('refuses with %s', (code, extensions, shape) => {
    expect(JSON.stringify(plan({ extensions }, shape))).toContain(`"${code}"`);
  });

  it.each(['citext', 'pg_stat_statements', 'a b', 'a-', 'a.*', '../a', 'a=1', 'a/sid', 'cron_dbgsym', 'a:b', ':preload', 'a'.repeat(64)])(
    'refuses the name %j even with consent',
    (name) => expect(JSON.stringify(plan({ extensions: [name], allowSuperuser: true }))).toContain('There is no extension'),
  );

  it('records a preloaded library before the extension that it requires', async () => {
    const input = { extensions: ['pg_squeeze:preload', 'pg_partman_bgw'], allowSuperuser: true };
    expect((await calls(input, ['preload-extensions', 'publish'])).filter((call) => call.startsWith('record'))).toEqual([
      'record pg_partman_bgw,pg_squeeze:preload',
      'record pg_partman,pg_partman_bgw,pg_squeeze,pg_squeeze:preload',
    ]);
  });

  it('adds nothing new while a restore in place can be reverted, since the nodes aside would lack it', () => {
    const restored = existing(...clusterFor('revert-restore'), HAS_CRON);
    const add = (name: string) => planOperation(restored, { kind: addExtensions.name, input: { extensions: [name] } }, CONTEXT);
    expect(add('pgvector')).toMatchObject({ refusal: { code: 'restore-not-accepted', detail: expect.stringContaining('backups accept') } });
    expect(add('pg_cron')).toMatchObject({ planned: true });
  });

  it('downloads on every node before it installs on any, and offers on the primary last', async () => {
    expect(await calls({ extensions: ['pgvector'] }, [])).toEqual([
      ...['downloadExtensions primary', 'downloadExtensions replica', 'installExtensions primary', 'installExtensions replica'],
      ...['record vector', 'applyExtensions replica', 'applyExtensions primary'],
    ]);
  });

  it('records only what is preloaded before the switchover, and takes that back', async () => {
    const input = { extensions: ['vector', 'pg_cron'] };
    const applied = ['applyExtensions primary', 'applyExtensions replica'];
    const restarted = ['startNode replica', 'restartReplica replica', 'bringBackNode replica'];
    expect(await calls(input, ['preload-extensions', 'publish'])).toEqual(['record pg_cron', ...applied, ...restarted, 'record pg_cron,vector']);
    expect(await calls(input, ['preload-extensions'], 'undo')).toEqual(['record ', ...applied, 'restartReplica replica']);
    expect(steps(input)).toEqual(expect.arrayContaining(['promote', 'rejoin-old-primary']));
  });

  it('restarts the primary on request or without a replica, and nothing for what is there', async () => {
    const extensions = ['pg_cron'];
    const restart = ['prepare-restart', 'restart-primary', 'open-endpoint'];
    expect(await calls({ extensions, restart: true }, restart)).toEqual(['prepareRestart primary', 'hold', 'stopNode primary', 'startNode primary', 'open']);
    expect(steps({ extensions }, { nodes: 1, mode: 'single' })).toEqual(expect.arrayContaining(restart));
    expect(steps({ extensions }, { nodes: 2 }, addExtensions.name, HAS_CRON)).toEqual(steps({ extensions: ['postgis'] }));
  });

  it('opens the parameters of an extension, except those that give privileges', () => {
    const configure = (name: string, ...more: ClusterEvent[]): string => JSON.stringify(plan({ set: { [name]: 'on' } }, {}, 'configure-cluster', ...more));
    expect(configure('cron.log_run')).toContain('clusters extensions add CLUSTER pg_cron');
    expect(configure('cron.log_run', HAS_CRON)).toContain('"planned":true');
    expect(configure('cron.enable_superuser_jobs', HAS_CRON)).toContain('parameter-refused');
    expect(configure('postgis.enable_outdb_rasters')).toContain('parameter-refused');
  });

  it('can be named at deployment', () => {
    const request = { name: 'shop', engine: 'postgresql', extensions: ['pgvector'] };
    expect(operationNamed('deploy-cluster').complete?.(request)).toMatchObject({ extensions: ['vector'] });
  });
});

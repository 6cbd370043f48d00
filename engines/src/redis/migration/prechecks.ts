import { type MigrationMethod, MigrationRefused, type Precheck, type Validation } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { shown } from './compare.js';
import { differenceChecks, green } from './differences.js';
import { bufferFix, evictionFix, grant, readFix, renumberFix } from './fixes.js';
import { relayFor } from './links.js';
import {
  ask, canLoad, type Command, errorIn, fieldsIn, type Job, keyCountOf, librariesOf, listIn, mebibytes, type Reply, type SideState, SourceFailed, stateOf, textIn, tryOnSource,
} from './sides.js';

/** EVAL_RO and PEXPIRETIME came with this version. Before it, a replica was also sent scripts in place of their writes. */
const OLDEST_RELEASE = 7000;
/** Fitted to one measurement on a busy machine; see docs/reference/engines/valkey-migration.md. The offline rates include the comparison. */
const RATES = { live: { bytesPerSecond: 20e6, keysPerSecond: 100_000 }, offline: { bytesPerSecond: 20e6, keysPerSecond: 10_000 } };
const OBJECTS_MAX = 10;
const GRANTS = 'See docs/reference/engines/valkey-migration.md for the grants.';

/** Commands with an argument that is invalid, and the error of a server that would otherwise have run them. */
const PROBES = {
  psync: [['PSYNC', '?', 'precheck'], /not an integer/],
  replicaof: [['REPLICAOF', 'holdfast', 'precheck'], /Invalid (?:master|primary) port|not an integer/],
  'config|set': [['CONFIG', 'SET', 'holdfast-precheck', ''], /Unknown option/],
} as const;

/** Commands that the copy and the comparison need. They read nothing but this key. */
const KEY = 'holdfast-precheck';
const READS: readonly Command[] = [['SCAN', 0, 'COUNT', 1], ['TYPE', KEY], ['PEXPIRETIME', KEY], ['DUMP', KEY], ['MEMORY', 'USAGE', KEY], ['EVAL_RO', 'return 1', 1, KEY]];
const SETTINGS = ['client-output-buffer-limit', 'replica-read-only', 'repl-diskless-sync', 'masteruser'];

const isAllowed = (probe: keyof typeof PROBES, reply: Reply | undefined): boolean => PROBES[probe][1].test(errorIn(reply) ?? '');

/** Reports whether the source lets its user run REPLICAOF. Changes nothing. */
export const mayFence = async (job: Job): Promise<boolean> => isAllowed('replicaof', (await tryOnSource(job, [PROBES.replicaof[0]]))[0]);

const check = (id: string, level: Precheck['level'], found: string, fix: string, objects: readonly string[] = []): Precheck =>
  level === 'green' ? green(id, found) : { id, level, found, fix, ...(objects.length === 0 ? {} : { objects: objects.slice(0, OBJECTS_MAX).map(shown) }) };
const redIf = (isBad: boolean): Precheck['level'] => (isBad ? 'red' : 'green');
const amberIf = (isBad: boolean): Precheck['level'] => (isBad ? 'amber' : 'green');

/** What the two sides have answered. */
interface Facts {
  readonly job: Job;
  readonly source: SideState;
  readonly target: SideState;
  readonly may: Readonly<Record<keyof typeof PROBES, boolean>>;
  readonly refusedReads: readonly string[];
  /** Empty if the source does not show its settings. */
  readonly settings: ReadonlyMap<string, Reply | undefined>;
  readonly users: Reply | undefined;
  readonly functions: Reply | undefined;
  readonly modules: readonly string[];
  readonly hasSentinel: boolean;
  readonly targetDatabases: number;
  readonly targetLibraries: number;
  readonly diskFreeBytes: number;
}

/** Runs the prechecks. Changes nothing on either side. */
export const validate = async (job: Job, wanted: MigrationMethod | undefined): Promise<Validation> => {
  const target = await stateOf(job, 'target');
  try {
    const source = await stateOf(job, 'source');
    const first = [green('connection', `${job.target.name} logged in to the source.`), ...serverChecks(source, target)];
    // The probes are not harmless on older versions.
    if (first.some(({ level }) => level === 'red')) return { method: wanted ?? 'live', checks: first, sourceVersion: source.title };
    const facts = await gather(job, source, target);
    const whyNotLive = whyNotReplicating(facts);
    const method = wanted === 'offline' || (wanted === undefined && whyNotLive !== undefined) ? 'offline' : 'live';
    const sizeBytes = source.number('used_memory_dataset');
    const copyMs = Math.ceil(1000 * (sizeBytes / RATES[method].bytesPerSecond + keyCountOf(source) / RATES[method].keysPerSecond));
    const replication = check('replication', whyNotLive === undefined || wanted === 'offline' ? 'green' : method === 'live' ? 'red' : 'amber',
      whyNotLive ?? 'The cluster can replicate from the source.', `Fix that, or accept the offline method, with a write pause of about ${Math.ceil(copyMs / 1000)} s. ${GRANTS}`);
    const contents = [...contentChecks(facts), ...(await differenceChecks(job, source, target))];
    const checks = [...first, replication, fenceCheck(facts, method), ...roomChecks(facts), ...contents, ...(method === 'live' ? liveChecks(facts, copyMs) : [])];
    return { method, checks, sourceVersion: source.title, databases: [], sizeBytes, copyMs };
  } catch (error) {
    if (!(error instanceof SourceFailed || error instanceof MigrationRefused)) throw error;
    const fix = `Check the address, the TLS mode, the user and the password, and that the source accepts connections from ${job.target.machine.address}. ${GRANTS}`;
    return { method: wanted ?? 'live', checks: [check('connection', 'red', error.message, fix)] };
  }
};

const serverChecks = (source: SideState, target: SideState): Precheck[] => {
  const isCluster = source.info.get('cluster_enabled') === '1';
  const isSentinel = (source.info.get('redis_mode') ?? source.info.get('server_mode')) === 'sentinel';
  const role = source.info.get('run_id') === target.info.get('run_id') ? "the cluster's own primary" : isSentinel ? 'a Sentinel' : `a ${source.role}`;
  return [
    check('version', redIf(source.release < OLDEST_RELEASE), `The source is ${source.title}, and the cluster ${target.title}.`, 'Upgrade the source to Redis 7.0 or later.'),
    check('cluster-mode', redIf(isCluster), `The source ${isCluster ? 'runs' : 'does not run'} in cluster mode.`, 'Holdfast migrates only from a server that has all keys. Use RedisShake for a sharded source.'),
    check('source-role', redIf(role !== 'a primary'), `The source is ${role}.`, 'Use the address of the primary that has the data.'),
  ];
};

const gather = async (job: Job, source: SideState, target: SideState): Promise<Facts> => {
  const questions: Command[] = [['CONFIG', 'GET', ...SETTINGS], ['ACL', 'USERS'], ['FUNCTION', 'LIST'], ['INFO', 'modules'], ['PUBSUB', 'NUMSUB', '__sentinel__:hello']];
  const [[psync, replicaof, configSet, settings, users, functions, modules, sentinel, ...reads], [databases, ownModules], libraries, { diskFreeBytes }] = await Promise.all([
    tryOnSource(job, [...Object.values(PROBES).map(([command]) => command), ...questions, ...READS]),
    ask(job, 'target', [['CONFIG', 'GET', 'databases'], ['INFO', 'modules']]),
    librariesOf(job, 'target'),
    job.target.machine.metrics(),
  ]);
  const namesIn = (reply: Reply | undefined): string[] => [...textIn(reply).matchAll(/^module:name=([^,]*)/gm)].map(([, name = '']) => name);
  return {
    job, source, target, users, functions, diskFreeBytes,
    may: { psync: isAllowed('psync', psync), replicaof: isAllowed('replicaof', replicaof), 'config|set': isAllowed('config|set', configSet) },
    refusedReads: READS.filter((_, at) => errorIn(reads[at]) !== undefined).map(([name]) => String(name)),
    settings: fieldsIn(settings),
    // Valkey 9 lists its scripting engine as a module.
    modules: namesIn(modules).filter((name) => name !== 'lua' && !namesIn(ownModules).includes(name)),
    hasSentinel: Number(textIn(listIn(sentinel)[1])) > 0,
    targetDatabases: Number(textIn(listIn(databases)[1])),
    targetLibraries: libraries.size,
  };
};

const whyNotReplicating = ({ source, target, may }: Facts): string | undefined =>
  !canLoad(target, source) ? `${target.title} cannot load a full copy from ${source.title}.`
  : !may.psync ? 'The source refuses PSYNC.'
  : !may.replicaof ? 'The source refuses REPLICAOF, without which it cannot be fenced.'
  : undefined;

const fenceCheck = ({ source, may, settings, hasSentinel }: Facts, method: MigrationMethod): Precheck => {
  if (!may.replicaof) {
    const found = 'The source refuses REPLICAOF, so Holdfast cannot stop its clients from writing. Their writes during or after the cut-over are lost.';
    return check('fence', method === 'live' ? 'red' : 'amber', found, 'Stop all clients of the source before the cut-over.');
  }
  if (settings.get('replica-read-only') === 'no') {
    return check('fence', 'red', 'The source would accept writes as a replica.', 'CONFIG SET replica-read-only yes');
  }
  if (hasSentinel) return check('fence', 'amber', 'Sentinel watches the source, and would promote a replica when the source is fenced.', 'Before the cut-over, use SENTINEL REMOVE on each Sentinel.');
  const isKept = (source.info.get('config_file') ?? '') !== '';
  const found = isKept ? 'The source can be fenced, and can save the fence in its config file.' : 'The source has no configuration file, so a restart would remove the fence.';
  return check('fence', amberIf(!isKept), found, 'Do not restart the source between the cut-over and the end of the migration.');
};

const roomChecks = ({ source, target, diskFreeBytes, targetLibraries }: Facts): Precheck[] => {
  const [used, limit] = [source.number('used_memory') - source.number('mem_clients_normal') - source.number('mem_total_replication_buffers'), target.number('maxmemory')];
  const disk = 2 * source.number('used_memory_dataset');
  const keys = keyCountOf(target);
  const larger = 'Migrate to a cluster on larger machines.';
  return [
    check('target-empty', redIf(keys + targetLibraries > 0), `The cluster has ${keys} keys and ${targetLibraries} function libraries.`, 'Use a new cluster, or empty this one: FLUSHALL, then FUNCTION FLUSH.'),
    check('memory', used > limit ? 'red' : amberIf(used > 0.8 * limit), `The source uses ${mebibytes(used)}, and the cluster may use ${mebibytes(limit)}.`, larger),
    check('disk', redIf(disk > diskFreeBytes), `The copy and the append-only file need up to ${mebibytes(disk)}, and ${mebibytes(diskFreeBytes)} are free.`, larger),
  ];
};

const contentChecks = ({ job, source, target, refusedReads, users, functions, modules, targetDatabases }: Facts): Precheck[] => {
  const [theirs, ours] = [source, target].map(({ info }) => shown(info.get('maxmemory_policy') ?? 'noeviction'));
  const beyond = [...source.keys.keys()].filter((database) => database >= targetDatabases).map((database) => `db${database}`);
  const isSelected = job.source.databases.length + job.source.excludedTables.length > 0;
  const others = listIn(users).map(textIn).filter((name) => name === 'default' || name !== job.source.user);
  const tls = job.source.tls === 'disable' && job.target.authority !== undefined ? ', and have them connect with TLS' : '';
  const volatile = [...source.keys.keys()].reduce((sum, database) => sum + Number(/(?:subexpiry|keys_with_volatile_items)=(\d+)/.exec(source.info.get(`db${database}`) ?? '')?.[1] ?? 0), 0);
  return [
    check('privileges', redIf(refusedReads.length > 0), `The source refuses ${refusedReads.length} of the ${READS.length} commands that read keys.`,
      readFix(job.source.user), refusedReads),
    isSelected
      ? check('databases', 'red', 'A migration of Valkey or Redis copies all databases and keys.', 'Configure it without databases and excluded tables.')
      : check('databases', redIf(beyond.length > 0),
        `The source has keys in ${counted(source.keys.size, 'database')}, of which ${counted(beyond.length, 'is', 'are')} beyond the cluster's ${targetDatabases}.`,
        renumberFix([...source.keys.keys()], targetDatabases), beyond),
    check('eviction-policy', amberIf(theirs !== ours), `The source's eviction policy is ${theirs}, and the cluster's ${ours}.`, evictionFix(theirs ?? '')),
    check('acl-users', amberIf(others.length > 0 || errorIn(users) !== undefined),
      `Users, their passwords and their rules are not carried over. ${errorIn(users) === undefined ? `The source has ${others.length} besides the migration's.` : 'The source does not list its own.'}`,
      `Give clients the credentials of the cluster's app user${tls}. For those that send only a password, set the cluster's parameter default-user=yes.`,
        others),
    check('functions', amberIf(errorIn(functions) !== undefined),
      errorIn(functions) === undefined ? `${listIn(functions).length} function libraries are carried over.` : 'The source does not list its functions, so they are neither compared nor copied offline.',
      grant(job.source.user, '+function|list')),
    check('modules', amberIf(modules.length > 0), `The source has ${counted(modules.length, 'module')} that the cluster lacks.`, 'Make sure that no key belongs to one of them: such a key stops the copy.', modules),
    check('field-expiry', redIf(volatile > 0 && !canLoad(target, source)), `${volatile} hashes have fields that expire.`, `Only the same engine can load them. Migrate to a cluster of ${source.title} or later.`),
  ];
};

const liveChecks = ({ job, source, target, may, settings }: Facts, copyMs: number): Precheck[] => {
  const limits = /(?:slave|replica) (\d+) (\d+)/.exec(textIn(settings.get('client-output-buffer-limit')))?.slice(1).map(Number) ?? [];
  const limit = Math.min(...limits.filter((bytes) => bytes > 0));
  const written = Math.ceil((source.number('instantaneous_input_kbps') * 1024 * copyMs) / 1000);
  const file = settings.get('repl-diskless-sync') === 'yes' ? '' : ` It may write a snapshot of up to ${mebibytes(source.number('used_memory_dataset'))} to its disk.`;
  const buffered = `During the copy the source forks, and holds up to ${mebibytes(written)} of writes in memory; ${limit === Infinity ? 'no limit is known' : `its limit is ${mebibytes(limit)}`}.${file}`;
  const { host, port } = relayFor(job, 'source');
  const trust = job.source.tls === 'disable' ? '' : ", and have the cluster's CA certificate in its tls-ca-cert-file";
  const needs = `For reverse replication, the source must reach port ${port} of ${host}${trust}.`;
  const fragile = `${source.title} cannot load a full copy from ${target.title}. Reverse replication stops if either side restarts, ` +
    `or if more than ${mebibytes(target.number('repl_backlog_size'))} are written during an interruption.`;
  return [
    check('backlog', amberIf(written > limit), buffered, bufferFix(written, limits[0] ?? 0)),
    may['config|set'] && settings.has('masteruser')
      ? check('way-back', amberIf(!canLoad(source, target)), canLoad(source, target) ? needs : `${fragile} ${needs}`, 'Accept that, or migrate to a cluster of the same engine and version.')
      : check('way-back', 'amber', 'The source refuses CONFIG, so it cannot replicate from the cluster after the cut-over.',
        `Allow CONFIG, or cut over without reverse replication. ${GRANTS}`),
  ];
};

/** The prechecks that name what clients will find different after the cut-over, although all keys are carried over. */
import { type Precheck } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { shown } from './compare.js';
import { configure, grant } from './fixes.js';
import { ask, errorIn, fieldsIn, formatOf, type Job, listIn, type Reply, type SideState, textIn, tryOnSource } from './sides.js';
import { whyClosed } from '../spec/parameters.js';

type Differs = (source: string, cluster: string) => boolean;

const isOther: Differs = (source, cluster) => source !== cluster;
const isHigher: Differs = (source, cluster) => Number(source) > Number(cluster);
const ofClients = (limits: string): string => limits.replace(/(?:slave|replica) \d+ \d+ \d+ /, '');

/** The settings that clients notice. A limit counts only if the cluster's is lower. The eviction policy has a check of its own. */
const SETTINGS: Readonly<Record<string, Differs>> = {
  'notify-keyspace-events': (source, cluster) => [...source].sort().join() !== [...cluster].sort().join(),
  ...Object.fromEntries(
    ['timeout', 'maxmemory-samples', 'maxmemory-clients', 'lfu-log-factor', 'lfu-decay-time', 'stream-node-max-entries'].map((name) => [name, isOther]),
  ),
  ...Object.fromEntries(
    [
      ...[
        'databases',
        'maxclients',
        'busy-reply-threshold',
        'proto-max-bulk-len',
        'client-query-buffer-limit',
        'tracking-table-max-keys',
        'min-replicas-to-write',
      ],
      // With lower values, the same data takes several times the memory.
      ...['hash', 'set', 'zset'].flatMap((type) => [`${type}-max-listpack-entries`, `${type}-max-listpack-value`]),
      ...['set-max-intset-entries', 'list-compress-depth', 'hll-sparse-max-bytes'],
    ].map((name) => [name, isHigher]),
  ),
  'client-output-buffer-limit': (source, cluster) => ofClients(source) !== ofClients(cluster),
  appendfsync: (source, cluster) => source === 'always' && cluster !== 'always',
};

/** Libraries send these when they connect, and go on if they are refused. */
const OPTIONAL = ['client|setinfo', 'client|capa', 'client|maint_notifications'];
const OBJECTS_MAX = 30;

export const green = (id: string, found: string): Precheck => ({ id, level: 'green', found });
const amber = (id: string, found: string, fix: string, objects: readonly string[] = []): Precheck => ({
  ...{ id, level: 'amber', found, fix },
  ...(objects.length > 0 && { objects: objects.slice(0, OBJECTS_MAX).map(shown) }),
});

/** Changes nothing on either side. */
export const differenceChecks = async (job: Job, source: SideState, target: SideState): Promise<Precheck[]> => {
  const settings = ['CONFIG', 'GET', ...Object.keys(SETTINGS)];
  const [[theirs, statistics], [own, commands]] = await Promise.all([
    tryOnSource(job, [settings, ['INFO', 'commandstats']]),
    ask(job, 'target', [settings, ['COMMAND', 'LIST']]),
  ]);
  const used = [...textIn(statistics).matchAll(/^cmdstat_([^:]+):calls=[1-9]/gm)].map(([, name = '']) => name.toLowerCase());
  const known = listIn(commands).map((name) => textIn(name).toLowerCase());
  return [settingsCheck(job, theirs, own), scriptsCheck(used), commandsCheck(used, known, target), ...encodingsCheck(source, target)];
};

const settingsCheck = ({ source }: Job, theirReply: Reply | undefined, ownReply: Reply | undefined): Precheck => {
  const [theirs, own] = [fieldsIn(theirReply), fieldsIn(ownReply)];
  if (errorIn(theirReply) !== undefined || theirs.size === 0) {
    const fix = `Compare them yourself, especially notify-keyspace-events and timeout, or run on the source:\n${grant(source.user, '+config|get')}`;
    return amber('settings', 'The source does not show its settings, and they are not carried over.', fix);
  }
  const different = Object.entries(SETTINGS)
    .map(([name, differs]) => ({ name, differs, value: textIn(theirs.get(name)), here: textIn(own.get(name)) }))
    .filter(({ name, differs, value, here }) => theirs.has(name) && own.has(name) && differs(value, here));
  if (different.length === 0) return green('settings', 'Client-visible settings are the same in the cluster, or less restrictive.');
  // The command is for pasting into a shell, and the source is not trusted.
  const open = different.filter(({ name, value }) => /^[\w$%]*$/.test(value) && whyClosed(name) === undefined);
  const closed = different.filter((setting) => !open.includes(setting)).map(({ name }) => name);
  const options = open.map(({ name, value }) => (value === '' ? `--unset ${name}` : `--set ${name}=${value.replaceAll('$', '\\$')}`));
  const fix = [
    ...(open.length === 0 ? [] : ['Before you start the migration, run:', configure(options)]),
    ...(closed.length === 0 ? [] : [`Make sure that clients do not depend on those that cannot be changed: ${closed.join(', ')}.`]),
  ];
  const objects = different.map(({ name, value, here }) => `${name}: ${value || '(empty)'}, here ${here || '(empty)'}`);
  return amber('settings', `Settings are not carried over, and ${different.length} client-visible ones differ in the cluster.`, fix.join('\n'), objects);
};

/** The size of the cache says nothing: it also holds every script that was sent with its text, such as those of the migration. */
const scriptsCheck = (used: readonly string[]): Precheck =>
  used.includes('evalsha') || used.includes('evalsha_ro')
    ? amber(
        'scripts',
        'Clients call cached scripts with EVALSHA. No server can list its cache, so it is not carried over, and their first call gets NOSCRIPT.',
        'Make sure that clients then load the script again, as common libraries do. The same happens after each restart or failover.',
      )
    : green('scripts', 'No client has called a cached script since the source started.');

const commandsCheck = (used: readonly string[], known: readonly string[], target: SideState): Precheck => {
  const unknown = used.filter((name) => !known.includes(name) && !OPTIONAL.includes(name)).sort();
  return unknown.length === 0
    ? green('commands', 'The cluster supports every command that the source has run since it started.')
    : amber(
        'commands',
        `The source has run ${counted(unknown.length, 'command')} that ${target.title} does not support.`,
        'Change the clients that send them, or migrate to a cluster that supports them.',
        unknown,
      );
};

/** Redis 7.2 has changed the encoding of small sets and of streams. */
const encodingsCheck = (source: SideState, target: SideState): Precheck[] =>
  target.release < 7002 && formatOf(source) > formatOf(target)
    ? [
        amber(
          'encodings',
          `${target.title} cannot load the streams and small sets of ${source.title}. Such a key stops the copy.`,
          'Migrate to a newer version.',
        ),
      ]
    : [];

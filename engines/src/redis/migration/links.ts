import { createHash } from 'node:crypto';
import { type EngineMessage, type EngineNode, type Machine, MigrationRefused, type ReplicationReading, type Side } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../../kit/connection-checks.js';
import { ensureSweeper } from '../../kit/kept-data.js';
import type { Address } from '../../kit/members.js';
import { MIGRATION_HOST } from '../info.js';
import { LAYOUT, NOBODY, pathOn, replicaOf, saveRole } from '../layout.js';
import { messageOf, type Session, withSession } from '../session.js';
import { hashOf, replicaUser } from '../users.js';
import { renderProgram, type Setting, type Word } from './node-program.js';
import { replicatedCommands } from './replicated-commands.js';
import {
  accountOf, canLoad, type Command, errorIn, fieldsIn, type Job, mebibytes, nodeServer, onTarget, otherThan, passwordOf, runProgram, type SideState, sourceServer, stateOf, textIn, TITLES,
  tryOnSource,
} from './sides.js';
import { lastingRefusal, whyDown } from './standstill.js';

/** Below the ports that the system gives to outgoing connections. */
const [FIRST_PORT, PORT_PAIRS] = [20_000, 5_000];
const LOG_LINES = 100;
const CALL_BACK_MS = 60_000;
/** The cluster's allowlist, which the relay to the source reads at each connection. */
const ALLOWLIST_FILE = 'migration-allowlist';

export const admitToRelay = (machine: Machine, allowlist: readonly string[]): Promise<void> => machine.writeFile(ALLOWLIST_FILE, allowlist.join('\n'));

/** Where the side connects as a replica. Each direction has a relay of its own on the target's machine. */
export const relayFor = ({ id, target, reversePort }: Job, reader: Side): Address => ({
  host: target.machine.addresses[reader === 'source' ? 'clients' : 'bind'],
  port: (reader === 'source' ? reversePort : undefined) ?? FIRST_PORT + 2 * (Number.parseInt(id, 16) % PORT_PAIRS) + (reader === 'source' ? 1 : 0),
});

const serviceFor = ({ id }: Job, reader: Side): string => `migration-${id}-${reader === 'target' ? 'in' : 'out'}`;

/** Reports whether the side is set up to replicate from the other one. It need not be connected. */
export const follows = (job: Job, reader: Side, { upstream }: SideState): boolean => upstream?.port === relayFor(job, reader).port;

/** Starts the relay from which `reader` replicates. One that runs with the same settings is left alone. */
export const startRelay = async (job: Job, reader: Side): Promise<void> => {
  const { target, replicas, source } = job;
  const [own, theirs, commands] = await Promise.all([stateOf(job, reader), stateOf(job, otherThan(reader)), replicatedCommands(job, reader)]);
  const { port } = relayFor(job, reader);
  const open: Setting[] = [
    ['mode', 'relay'],
    ['listen', target.machine.addresses.bind, port, reader === 'source' && source.tls !== 'disable' ? CERTIFICATE_FILES.identity : '', `${serviceFor(job, reader)}.sock`],
    ['announce', MIGRATION_HOST],
    ['allowed', ...commands],
    ['no-full-copy', canLoad(own, theirs) ? '' : `${own.title} cannot load a full copy from ${theirs.title}, so none was made.`],
  ];
  if (reader === 'target') {
    open.push(['source-run', `${serviceFor(job, reader)}.run`, `${LAYOUT.data}/appendonlydir`]);
    await ensureSweeper(target.machine);
  } else {
    open.push(['callers', source.address ?? source.host, ALLOWLIST_FILE, `${serviceFor(job, reader)}.caller`]);
    await admitToRelay(target.machine, job.allowlist ?? []);
  }
  // Through a replica, the source does not count for WAIT and min-replicas-to-write on the primary.
  const upstreams = reader === 'target' ? [sourceServer(job)] : [...replicas, target].map((node) => nodeServer(job, node));
  const secret: Setting[] = [
    ['password', reader === 'target' ? passwordOf(job) : job.reversePassword],
    ['downstream', ...(reader === 'target' ? nodeServer(job, target) : sourceServer(job))],
  ];
  await runRelay(job, reader, open, secret, upstreams);
};

/** Runs a relay as a service on the target's machine. Passwords belong in `secret` and `upstreams`. */
export const runRelay = async (job: Job, reader: Side, open: readonly Setting[], secret: readonly Setting[], upstreams: readonly Word[][]): Promise<void> => {
  const { target } = job;
  const servers = upstreams.map((server): Setting => ['upstream', ...server]);
  const name = serviceFor(job, reader);
  // Another argument restarts the service.
  const revision = createHash('sha256').update(JSON.stringify([open, upstreams.map((server) => server.slice(0, 5))])).digest('hex').slice(0, 12);
  await target.machine.writeFile(`${name}.pl`, renderProgram([...open, ...secret, ...servers]), { mode: 0o600 });
  await target.machine.ensureService({ name, argv: ['perl', pathOn(target, `${name}.pl`), revision], env: { LC_ALL: 'C' }, stopSignal: 'SIGTERM' });
};

/** Removes both relays, their files and their account from a node. */
export const removeRelays = async (job: Job, node: EngineNode): Promise<void> => {
  for (const name of [serviceFor(job, 'target'), serviceFor(job, 'source')]) {
    await node.machine.removeService(name);
    for (const file of ['pl', 'run', 'sock', 'caller']) await node.machine.removePath(`${name}.${file}`);
  }
  await node.machine.removePath(ALLOWLIST_FILE);
  await withSession(node, job.credentials.superuser, async (session) => {
    if ((await session.ask('ACL', 'DELUSER', accountOf(job))) !== 0) await session.ask('ACL', 'SAVE');
  });
};

/** Creates the relay's account on a node, or adds to its rights. */
export const grant = (job: Job, node: EngineNode, rights: readonly string[]): Promise<void> =>
  withSession(node, job.credentials.superuser, async (session) => {
    await session.ask('ACL', 'SETUSER', accountOf(job), 'on', hashOf(passwordOf(job)), ...rights);
    await session.ask('ACL', 'SAVE');
  });

/** Does something on each replica of the cluster. One that is down must not stop the migration, so a failure is only logged. */
export const onReplicas = async (job: Job, what: string, work: (replica: EngineNode) => Promise<void>): Promise<void> => {
  await Promise.all(job.replicas.map((replica) => work(replica).catch((error: unknown) => {
    job.signal.throwIfAborted();
    job.log({ side: 'target', level: 'warning', text: `Could not ${what} on ${replica.name}: ${messageOf(error)}` });
  })));
};

/** The settings that the link to the relay needs, each with its value for the relay and the value of the node's configuration file. */
const linkSettings = async (job: Job, session: Session): Promise<(readonly [name: string, forRelay: string, own: string])[]> => {
  const { target, credentials } = job;
  const all = [
    ['masteruser', accountOf(job), replicaUser(credentials, target.name)],
    ['masterauth', passwordOf(job), credentials.replication.password],
    ['tls-replication', 'no', target.authority === undefined ? 'no' : 'yes'],
    ['sanitize-dump-payload', 'yes', 'clients'],
  ] as const;
  // Not every version and build has the last two.
  const known = fieldsIn((await session.ask('CONFIG', 'GET', ...all.map(([name]) => name))) as string[]);
  return all.filter(([name]) => known.has(name));
};

/** Makes the target refuse clients' writes, also after a restart, as a replica of the relay or of nobody. */
export const closeTarget = (job: Job, upstream: 'relay' | 'nobody'): Promise<void> => onTarget(job, (session) => closeIn(session, job, upstream));

export const closeIn = async (session: Session, job: Job, upstream: 'relay' | 'nobody'): Promise<void> => {
  const link = upstream === 'relay' ? await linkSettings(job, session) : [];
  // `replica-announced` tells `health` that this replica is the cluster's primary.
  const settings = [['replica-announced', 'no'] as const, ...link.map(([name, value]) => [name, value] as const)];
  const address = upstream === 'relay' ? relayFor(job, 'target') : NOBODY;
  await saveRole(job.target, { role: 'migrating', upstream: address, settings });
  await session.ask('CONFIG', 'SET', ...settings.flat());
  await session.ask(...replicaOf(address));
};

/** Gives the target's running server the values of its configuration file again, for the settings of the link to the relay. */
export const restoreSettings = async (job: Job, session: Session): Promise<void> => {
  await session.ask('CONFIG', 'SET', ...(await linkSettings(job, session)).flatMap(([name, , own]) => [name, own]));
};

const SOURCE_SETTINGS = ['masteruser', 'masterauth', 'tls-replication'];
const ERRORS = 'unexpected_error_replies';

interface Former {
  /** The source's own values of SOURCE_SETTINGS, as names and values by turns. */
  readonly settings: string[];
  readonly errors: number;
}

/**
 * What the source had before it was set up as a replica is appended to its `masteruser`, which the relay ignores. It is therefore still known when the
 * target's machine is lost, and can be read by exactly those who could read it before.
 */
const formerIn = (job: Job, masteruser: string): Former | undefined => {
  const [account, encoded = ''] = masteruser.split(':');
  if (account !== accountOf(job)) return undefined;
  const [errors, ...values] = encoded.split('.').map((word) => Buffer.from(word, 'base64url').toString());
  return { errors: Number(errors), settings: SOURCE_SETTINGS.slice(0, values.length).flatMap((name, at) => [name, values[at] ?? '']) };
};

const sourceSettings = async (job: Job): Promise<{ values: string[]; former: Former | undefined }> => {
  const fields = fieldsIn((await tryOnSource(job, [['CONFIG', 'GET', ...SOURCE_SETTINGS]]))[0]);
  // A server that was built without TLS has no `tls-replication`.
  const values = SOURCE_SETTINGS.filter((name) => fields.has(name)).map((name) => textIn(fields.get(name)));
  return { values, former: formerIn(job, values[0] ?? '') };
};

/** Prepares all that the source needs to replicate from the cluster. Nothing of it has an effect while the source is a primary. */
export const prepareWayBack = async (job: Job): Promise<void> => {
  const encrypts = job.source.tls !== 'disable';
  const without = 'Fix that, or cut over without reverse replication.';
  if (encrypts && job.target.authority === undefined) {
    throw new MigrationRefused(`The source uses TLS and the cluster has no certificate, so reverse replication cannot use TLS. ${without}`);
  }
  const [{ values, former }, state] = await Promise.all([sourceSettings(job), stateOf(job, 'source')]);
  if (state.role === 'primary') await tryWayBack(job);
  const kept = [state.number(ERRORS), ...(former?.settings.filter((_, at) => at % 2 === 1) ?? values)].map((value) => Buffer.from(String(value)).toString('base64url'));
  const wanted = [`${accountOf(job)}:${kept.join('.')}`, job.reversePassword, encrypts ? 'yes' : 'no'];
  const [set, listed] = await tryOnSource(job, [['CONFIG', 'SET', ...values.flatMap((_, at) => [SOURCE_SETTINGS[at] ?? '', wanted[at] ?? ''])], ['COMMAND', 'LIST']]);
  const refusal = values.length < 2 ? 'it does not expose masteruser and masterauth' : (errorIn(set) ?? errorIn(listed));
  if (refusal !== undefined) throw new MigrationRefused(`The source cannot be set up as a replica of the cluster: ${refusal}. Its user needs +config|get +config|set +command|list. ${without}`);
  const rights = ['+info', '+psync', '+replconf'];
  await grant(job, job.target, rights);
  await onReplicas(job, 'prepare reverse replication', (replica) => grant(job, replica, rights));
  await startRelay(job, 'source');
};

/**
 * Has the source connect to the port of the way back while it still takes writes. A firewall may block that port.
 * The relay later admits the address from which the source has come, which behind NAT is not the one at which it is reached.
 * A source that refuses the commands for this is tried only when replication is turned.
 */
const tryWayBack = async (job: Job): Promise<void> => {
  const { host, port } = relayFor(job, 'source');
  // The relay of an earlier attempt holds the port.
  await job.target.machine.removeService(serviceFor(job, 'source'));
  let result = '';
  const listen: Setting = ['listen', job.target.machine.addresses.bind, port, accountOf(job), host];
  await runProgram(job, [['mode', 'call-back'], listen, ['upstream', ...sourceServer(job)]], CALL_BACK_MS, (text) => void (result += text));
  if (result === 'blocked') {
    throw new MigrationRefused(`The source cannot connect to TCP port ${port} of ${host} (${job.target.name}), which reverse replication needs. Open that port for ${job.source.host} in the firewalls, or cut over without reverse replication.`);
  }
  const [, caller] = /^reached ([\da-f.:]*)/.exec(result) ?? [];
  if (caller !== undefined) await job.target.machine.writeFile(`${serviceFor(job, 'source')}.caller`, caller);
  else job.log({ side: 'source', level: 'warning', text: `Port ${port} of ${host}, for reverse replication, cannot be tested before fencing: ${result.replace('untried ', '')}` });
};

/** Returns the command that undoes `prepareWayBack` on the source, if there is anything to undo. */
export const undoWayBack = async (job: Job): Promise<Command[]> => {
  const { former } = await sourceSettings(job);
  return former === undefined ? [] : [['CONFIG', 'SET', ...former.settings]];
};

/** The newest messages of the relay from which `reader` replicates. */
export const relayMessages = async (job: Job, reader: Side): Promise<EngineMessage[]> =>
  (await job.target.machine.serviceLog(serviceFor(job, reader), LOG_LINES)).flatMap((line) => {
    const [, seconds, level, text = ''] = /^(\d{10}) (info|warning|error) (.*)$/.exec(line) ?? [];
    return level === undefined ? [] : [{ at: new Date(Number(seconds) * 1000).toISOString(), side: reader, level: level as EngineMessage['level'], text }];
  });

/** A replica that could not apply a write goes on without it, and only counts the error. `copy` resets the target's counter. */
export const whyIncomplete = async (job: Job, reader: Side, state: SideState): Promise<string | undefined> => {
  const before = reader === 'source' && state.number(ERRORS) > 0 ? ((await sourceSettings(job)).former?.errors ?? 0) : 0;
  const failed = state.number(ERRORS) - before;
  return failed > 0 ? `${TITLES[reader]} could not apply ${failed} replicated writes, so its data is incomplete. Its server's log names the commands.` : undefined;
};

export interface Link extends ReplicationReading {
  readonly states: Readonly<Record<'writer' | 'reader', SideState>>;
}

/** Reads both sides once. Throws if one does not answer. */
export const readLink = async (job: Job, writer: Side): Promise<Link> => {
  const reader = otherThan(writer);
  const writing = await stateOf(job, writer);
  const [reading, messages] = await Promise.all([stateOf(job, reader), relayMessages(job, reader)]);
  const readAgain = (): Promise<SideState> => stateOf(job, reader);
  const problem =
    reading.role === 'primary' ? `${TITLES[reader]} accepts writes and is not replicating: it was restarted or promoted. The two sides may differ now.`
    : reading.info.get('slave_read_only') === '0' ? `${TITLES[reader]} accepts writes despite the fence. Set replica-read-only yes there, and compare.`
    : !follows(job, reader, reading) ? `${TITLES[reader]} is not set up to replicate from the other side.`
    : reading.syncing || reading.loading ? `${TITLES[reader]} is loading a full copy. Wait for it to finish.`
    : !reading.linkUp || reading.replid !== writing.replid ? ((await whyDown(messages, { writing, reading }, readAgain)) ?? unconnected(job, reader))
    : ((await whyIncomplete(job, reader, reading)) ?? (await lastingRefusal(messages, { writing, reading }, readAgain)));
  const lagBytes = Math.max(0, writing.offset - reading.offset);
  return {
    ...(problem === undefined ? { lagBytes, ...(lagBytes === 0 ? { lagMs: 0 } : {}) } : { problem }),
    retention: retentionOf(writer, writing, reading),
    messages,
    states: { writer: writing, reader: reading },
  };
};

export const unconnected = (job: Job, reader: Side): string => {
  const { host, port } = relayFor(job, reader);
  const trust = reader === 'source' && job.source.tls !== 'disable' ? ", and that its tls-ca-cert-file has the cluster's CA certificate" : '';
  return `${TITLES[reader]} is not connected to the relay on ${job.target.name}. Check that it can reach port ${port} of ${host}${trust}.`;
};

const retentionOf = (writer: Side, writing: SideState, reading: SideState): string => {
  const bytes = writing.number('repl_backlog_size');
  const rate = writing.number('instantaneous_input_kbps');
  const time = rate < 1 ? '' : `, which is at least ${Math.floor(bytes / 1024 / rate)} s at the current rate`;
  const then =
    canLoad(reading, writing) ? 'a full copy is made' : `replication stops permanently, because ${reading.title} cannot load a full copy from ${writing.title}`;
  return `${TITLES[writer]} keeps the last ${mebibytes(bytes)} of writes${time}. There is no limit while the other side stays connected. After a longer interruption, or a restart of either side, ${then}.`;
};

import { isDeepStrictEqual } from 'node:util';
import type { Backend, EndpointDriver, Machine, MemberCheck, ReaderGate, RouteOptions, Routing, SqlCheck } from '@holdfast/domain';
import { readIfThere } from '../../machine-files/index.js';
import { inNetworks, SOCKET_UNREACHABLE_CODES } from '../../networks/index.js';
import { readScript } from '../../scripts/index.js';
import { waitFor } from '../../waiting/index.js';
import { LOGIN_FILES, provesPassword, writeLoginFiles } from './check-login.js';
import {
  asksReplicas, CLIENTS_FILE, CONFIG_FILE, listensAt, NOWHERE, planSlots, PRIMARY_SLOT, READ_ONLY, READ_STALE, READ_WRITE, readState, renderConfig, replicaSlot,
  REVISION, rulesOf, sameServer, SOCKET_FILE, WAIT_SCRIPT_FILE, type Ports, type RoutingState,
} from './configuration.js';
import { installedProgram, installProgram } from './program.js';
import { AFFINITY_SCRIPT_FILE } from './reader-affinity.js';

const SERVICE = 'haproxy';
const WAIT_SCRIPT = readScript(import.meta.url, WAIT_SCRIPT_FILE);
const AFFINITY_SCRIPT = readScript(import.meta.url, AFFINITY_SCRIPT_FILE);
const START_TIMEOUT_MS = 10_000;
const START_LOOK_MS = 10;
const ANSWER_TIMEOUT_MS = 5_000;
/** For a program that has missed one answer already. */
const HUNG_MS = 2_000;
const MANY_ANSWERS_TIMEOUT_MS = 60_000;
/** So many fit into HAProxy's buffer of 16 kB. With longer input it was seen to reset the connection. */
const COMMANDS_PER_CONNECTION = 150;
const STOP_TIMEOUT_MS = 10_000;
const LOG_LINES = 20;
const ANSWER_SHOWN_MAX = 500;

/** Thrown when HAProxy does not run, or does not carry out a command. */
export class EndpointNotServing extends Error {
  override readonly name = 'EndpointNotServing';
}

/**
 * HAProxy on a node, or on a machine of its own. A change is first sent to the running program, since clients wait for it, then written to the file for its
 * next start, and then checked again, since HAProxy may have restarted with the old file in between. Needs HAProxy 2.4 or later with Lua, as Debian, Ubuntu, RHEL and the official image have it.
 */
export class HaproxyEndpoint implements EndpointDriver, ReaderGate {
  async install(machine: Machine): Promise<void> {
    await installProgram(machine);
  }

  async open(machine: Machine, ports: Ports, routing: Routing): Promise<void> {
    // Clients may be waiting for an endpoint that moves, so what is independent runs concurrently.
    const [config, hasClients, program] = await Promise.all([readIfThere(machine, CONFIG_FILE), machine.fileExists(CLIENTS_FILE), installedProgram(machine)]);
    const before = config === undefined ? undefined : readState(config);
    const state: RoutingState = { ...planSlots(ports, routing, before), checksClients: true };
    // HAProxy reads its rules only when it starts. It is stopped first, since the new file would hide from a repeated call that it is outdated.
    const hasMoved = config !== undefined && !listensAt(config, machine.addresses.bind);
    const isOutdated = before !== undefined && (hasMoved || !hasSameRules(before, state) || (await this.runsOlderRevision(machine)));
    if (isOutdated) await machine.stopService(SERVICE, { timeoutMs: STOP_TIMEOUT_MS, killAfterTimeout: true });
    await Promise.all([machine.writeFile(WAIT_SCRIPT_FILE, WAIT_SCRIPT), hasClients || writeClients(machine, EVERYBODY), this.save(machine, state)]);
    await this.settle(machine, state, await this.start(machine, program));
  }

  async route(machine: Machine, routing: Routing, options?: RouteOptions): Promise<void> {
    const [before, running] = await Promise.all([this.stateOn(machine), this.revivedServers(machine)]);
    if (!before) throw new EndpointNotServing(`The endpoint on ${machine.id} was not opened.`);
    const wanted = askedAs(before, routing);
    const state: RoutingState = { ...planSlots(before.ports, wanted, before), ...(before.checksClients === true ? { checksClients: true } : {}) };
    if (!hasSameRules(before, state)) return this.open(machine, before.ports, wanted);
    await this.settle(machine, state, running ?? (await this.start(machine)), options);
    await this.save(machine, state, isDeepStrictEqual(before.check, state.check));
    await this.settle(machine, state, (await this.runningServers(machine)) ?? (await this.start(machine)), options);
  }

  async setCheckPasswords(machine: Machine, { password, otherPassword }: Pick<SqlCheck, 'password' | 'otherPassword'>): Promise<void> {
    const state = await this.stateOn(machine);
    if (state !== undefined && provesPassword(state.check)) await this.save(machine, { ...state, check: { ...state.check, password, otherPassword } });
  }

  /** Uses weights, which `route` does not look at, and leaves the backend of stale replicas alone. */
  async withhold(machine: Machine, replicas: readonly Pick<Backend, 'host' | 'port'>[]): Promise<void> {
    const commands = withholding(replicas, (await this.runningServers(machine)) ?? []);
    if (commands.length === 0) return;
    const answer = (await this.ask(machine, commands)).trim();
    if (answer !== '') throw new EndpointNotServing(`HAProxy on ${machine.id} did not change the weights of replicas: ${answer.slice(0, ANSWER_SHOWN_MAX)}`);
  }

  async connectionsTo(machine: Machine, server: Backend): Promise<number> {
    const servers = await this.runningServers(machine);
    return servers === undefined ? 0 : countSessions(await this.ask(machine, [SHOW_SESSIONS]), server, servers);
  }

  async admit(machine: Machine, clients: readonly string[]): Promise<void> {
    const listed = clients.length === 0 ? EVERYBODY : clients;
    // Write the file first, because HAProxy may restart at any time.
    await writeClients(machine, listed);
    const state = await this.stateOn(machine);
    const running = state && (await this.revivedServers(machine));
    if (!state || !running) return;
    if (state.checksClients !== true) return this.open(machine, state.ports, routingOf(state));
    if (!isDeepStrictEqual(clientsIn(await this.ask(machine, [CLIENTS])), new Set(listed))) await this.replaceClients(machine, listed);
    const others = othersAmong(await this.ask(machine, [SESSIONS]), listed);
    if (others.length > 0) await this.askOneByOne(machine, others.map((session) => `shutdown session ${session}`));
  }

  async close(machine: Machine): Promise<void> {
    await machine.stopService(SERVICE, { timeoutMs: STOP_TIMEOUT_MS, killAfterTimeout: true });
    await machine.removeService(SERVICE);
    for (const file of [CONFIG_FILE, CLIENTS_FILE, WAIT_SCRIPT_FILE, AFFINITY_SCRIPT_FILE, SOCKET_FILE, ...LOGIN_FILES]) await machine.removePath(file);
  }

  async inspect(machine: Machine): Promise<{ running: boolean; routing: Routing }> {
    const servers = await this.runningServers(machine);
    if (!servers) return { running: false, routing: { readOnly: [] } };
    const state = await this.stateOn(machine);
    const ledTo = (backend: string): Backend[] =>
      servers.filter((server) => server.backend === backend && server.enabled && (server.slot === PRIMARY_SLOT) === (backend === READ_WRITE)).map(({ host, port }) => ({ name: nameOf({ host, port }, state), host, port }));
    const [readWrite] = ledTo(READ_WRITE);
    return { running: true, routing: { ...(readWrite ? { readWrite } : {}), readOnly: ledTo(READ_ONLY), ...(state ? rulesOf(state) : {}) } };
  }

  /** New connections are compared with the former list until the new one is complete. */
  private async replaceClients(machine: Machine, listed: readonly string[]): Promise<void> {
    const answer = await this.ask(machine, [`prepare acl ${CLIENTS_FILE}`]);
    const version = /New version created: (\d+)/.exec(answer)?.[1];
    if (version === undefined) throw new EndpointNotServing(`HAProxy on ${machine.id} cannot create an allowlist: ${answer.trim().slice(0, ANSWER_SHOWN_MAX)}`);
    const added = await this.askOneByOne(machine, [...admitting(listed, version), `commit acl @${version} ${CLIENTS_FILE}`]);
    if (isDeepStrictEqual(clientsIn(await this.ask(machine, [CLIENTS])), new Set(listed))) return;
    throw new EndpointNotServing(`HAProxy on ${machine.id} rejected the new allowlist: ${added.replaceAll(/^(?:> ?)*\n/gm, '').trim().slice(0, ANSWER_SHOWN_MAX)}`);
  }

  private async start(machine: Machine, program?: string): Promise<ServerState[]> {
    await machine.ensureService({ name: SERVICE, argv: [program ?? (await installedProgram(machine)), '-db', '-f', CONFIG_FILE], stopSignal: 'SIGTERM' });
    const onTimeout = async (): Promise<Error> => new EndpointNotServing(`HAProxy on ${machine.id} did not start. ${(await machine.serviceLog(SERVICE, LOG_LINES)).join('\n')}`);
    return waitFor(() => this.runningServers(machine), { timeoutMs: START_TIMEOUT_MS, intervalMs: START_LOOK_MS, onTimeout });
  }

  /** Brings the running program to the wanted state, and checks the result. */
  private async settle(machine: Machine, state: RoutingState, running: readonly ServerState[], options?: RouteOptions): Promise<void> {
    const commands = commandsFor(state, running, options);
    if (commands.length === 0) return;
    const answer = await this.ask(machine, commands);
    const wrong = differences(state, parseServers(await this.ask(machine, [SHOW_SERVERS])));
    if (wrong.length > 0) throw new EndpointNotServing(`HAProxy on ${machine.id} does not route ${wrong.join(', ')} as expected: ${answer.trim().slice(0, ANSWER_SHOWN_MAX)}`);
  }

  private async runsOlderRevision(machine: Machine): Promise<boolean> {
    return (await this.revivedServers(machine)) !== undefined && !(await this.ask(machine, ['show info'])).includes(`: ${REVISION}\n`);
  }

  /** As `runningServers`, but restarts a program that hangs: it serves nobody, and would block a failover. Asks twice, since a restart ends all connections. */
  private async revivedServers(machine: Machine): Promise<ServerState[] | undefined> {
    for (const timeoutMs of [ANSWER_TIMEOUT_MS, HUNG_MS]) {
      try {
        return await this.runningServers(machine, timeoutMs);
      } catch (problem) {
        // EAGAIN: earlier questions have filled the socket's backlog.
        if (!['ETIME', 'EAGAIN'].includes((problem as NodeJS.ErrnoException).code ?? '')) throw problem;
      }
    }
    await machine.stopService(SERVICE, { timeoutMs: HUNG_MS, killAfterTimeout: true });
    return this.start(machine);
  }

  /** The servers of the running program; undefined while it does not listen. */
  private async runningServers(machine: Machine, timeoutMs = ANSWER_TIMEOUT_MS): Promise<ServerState[] | undefined> {
    try {
      return parseServers(await this.ask(machine, [SHOW_SERVERS], timeoutMs));
    } catch (problem) {
      if (SOCKET_UNREACHABLE_CODES.includes((problem as NodeJS.ErrnoException).code ?? '')) return undefined;
      throw problem;
    }
  }

  private ask(machine: Machine, commands: readonly string[], timeoutMs = ANSWER_TIMEOUT_MS): Promise<string> {
    return machine.exchange(SOCKET_FILE, `${commands.join(';')}\n`, timeoutMs);
  }

  /** For more commands than a line can hold. */
  private async askOneByOne(machine: Machine, commands: readonly string[]): Promise<string> {
    let answers = '';
    for (let from = 0; from < commands.length; from += COMMANDS_PER_CONNECTION) {
      answers += await machine.exchange(SOCKET_FILE, `${['prompt', ...commands.slice(from, from + COMMANDS_PER_CONNECTION), 'quit'].join('\n')}\n`, MANY_ANSWERS_TIMEOUT_MS);
    }
    return answers;
  }

  private async stateOn(machine: Machine): Promise<RoutingState | undefined> {
    const text = await readIfThere(machine, CONFIG_FILE);
    return text === undefined ? undefined : readState(text);
  }

  private async save(machine: Machine, state: RoutingState, hasLoginFiles = false): Promise<void> {
    // An endpoint that an earlier version opened needs the script at its next start.
    await Promise.all([machine.writeFile(AFFINITY_SCRIPT_FILE, AFFINITY_SCRIPT), hasLoginFiles || writeLoginFiles(machine, state.check)]);
    await machine.writeFile(CONFIG_FILE, renderConfig(machine.addresses.bind, state), { mode: 0o600 });
  }
}

const writeClients = (machine: Machine, clients: readonly string[]): Promise<void> => machine.writeFile(CLIENTS_FILE, `${clients.join('\n')}\n`, { mode: 0o600 });

const routingOf = (state: RoutingState): Routing => ({ ...(state.readWrite ? { readWrite: state.readWrite } : {}), readOnly: state.replicas.filter((backend) => backend !== undefined), ...rulesOf(state) });

const hasSameRules = (one: RoutingState, other: RoutingState): boolean =>
  isDeepStrictEqual([one.ports, one.checksClients, one.allTakeWrites], [other.ports, other.checksClients, other.allTakeWrites]) && asksTheSame(one.check, other.check);

/** Ignores the passwords, to avoid a restart that would close all connections. A check that `provesPassword` reads new ones by itself. */
const asksTheSame = (one: MemberCheck | undefined, other: MemberCheck | undefined): boolean =>
  isDeepStrictEqual({ ...one, password: '', otherPassword: '' }, { ...other, password: '', otherPassword: '' });

/** The check stays what it was when the endpoint was opened: the servers may not have its account, and a restart of HAProxy would end all connections. */
const askedAs = ({ check: before }: RoutingState, { check: now, ...routing }: Routing): Routing => {
  const check = asksTheSame(before, now) ? now : before;
  return { ...routing, ...(check === undefined ? {} : { check }) };
};

/** `unknown` only while a change is incomplete. */
const nameOf = (server: Pick<Backend, 'host' | 'port'>, state: RoutingState | undefined): string =>
  [state?.readWrite, ...(state?.replicas ?? [])].find((backend) => backend && sameServer(backend, server))?.name ?? 'unknown';

/** A server of the running HAProxy. */
export interface ServerState {
  readonly backend: string;
  readonly slot: string;
  readonly host: string;
  readonly port: number;
  /** False in maintenance. The result of its check is not part of this. */
  readonly enabled: boolean;
  /** Its weight is 0. */
  readonly isWithheld?: true;
}

const SHOW_SERVERS = 'show servers state';

/** Bit of srv_admin_state (SRV_ADMF_CMAINT): disabled in the file, which says nothing about now. Any other bit means maintenance or drained. */
const DISABLED_IN_FILE = 0x04;

/**
 * The answer to `show servers state`: a line with the format's number, one with the columns' names, then one for each server.
 * Columns are found by name, since versions of HAProxy add some.
 */
export const parseServers = (answer: string): ServerState[] => {
  const lines = answer.split('\n').map((line) => line.trim());
  const header = lines.find((line) => line.startsWith('# be_id'));
  if (header === undefined) throw new Error(`HAProxy's response is not a list of servers: ${answer.slice(0, 200)}`);
  const columns = header.slice(2).split(' ');
  return lines
    .slice(lines.indexOf(header) + 1)
    .map((line) => line.split(' '))
    .filter((words) => words.length >= columns.length)
    .map((words) => {
      const field = (name: string): string => words[columns.indexOf(name)] ?? '';
      const enabled = (Number(field('srv_admin_state')) & ~DISABLED_IN_FILE) === 0;
      const weight = field('srv_uweight') === '0' ? { isWithheld: true as const } : {};
      return { backend: field('be_name'), slot: field('srv_name'), host: field('srv_addr'), port: Number(field('srv_port')), enabled, ...weight };
    });
};

/** Type 4 selects servers only. */
const SHOW_SESSIONS = 'show stat -1 4 -1';

/** Returns the server's current number of sessions from the CSV output of SHOW_SESSIONS. */
export const countSessions = (answer: string, server: Pick<Backend, 'host' | 'port'>, running: readonly ServerState[]): number => {
  const [header = '', ...lines] = answer.trim().split('\n');
  const columns = header.replace(/^# /, '').split(',');
  const [backendAt, slotAt, sessionsAt] = ['pxname', 'svname', 'scur'].map((name) => columns.indexOf(name)) as [number, number, number];
  if (sessionsAt < 0) throw new Error(`HAProxy's response is not a list of sessions: ${answer.slice(0, 200)}`);
  return lines
    .map((line) => line.split(','))
    .filter((fields) => running.some((known) => known.backend === fields[backendAt] && known.slot === fields[slotAt] && sameServer(known, server)))
    .reduce((sum, fields) => sum + Number(fields[sessionsAt]), 0);
};

/**
 * The commands that bring the running HAProxy to the wanted state. A server that is no longer used is put into maintenance before its
 * connections are closed, so that no new one comes in between.
 */
export const commandsFor = (state: RoutingState, running: readonly ServerState[], { leaving, disconnect = false }: RouteOptions = {}): string[] => {
  const changes = wantedServers(state, running).map(({ backend, slot, wanted }) => {
    const now = running.find((server) => server.backend === backend && server.slot === slot);
    if (!now) throw new Error(`The running HAProxy has no server ${backend}/${slot}.`);
    const held = slot === PRIMARY_SLOT && wanted === undefined && !disconnect;
    if (wanted === undefined && leaving !== undefined && sameServer(now, leaving)) return now.enabled ? [`set server ${backend}/${slot} state drain`] : [];
    return held ? holdOf(`${backend}/${slot}`, now) : changeOf(`${backend}/${slot}`, now, wanted);
  });
  return changes.flat();
};

/**
 * New connections wait. Existing ones stay until the old primary closes them when it stops: closing them here would make the write pause
 * longer. The rest is closed when the slot gets another server.
 */
const holdOf = (server: string, now: ServerState): string[] => (now.enabled ? [`set server ${server} state maint`] : []);

const changeOf = (server: string, now: ServerState, wanted: Backend | undefined): string[] => {
  if (wanted && now.enabled && sameServer(now, wanted)) return [];
  const end = `shutdown sessions server ${server}`;
  // Also for a server that is in maintenance already: an earlier call may have been killed between the two commands.
  const leave = now.enabled ? [`set server ${server} state maint`, end] : wasUsed(now) ? [end] : [];
  if (!wanted) return leave;
  const weight = now.isWithheld === true && !sameServer(now, wanted) ? [`set server ${server} weight 1`] : [];
  return [...leave, `set server ${server} addr ${wanted.host} port ${wanted.port}`, ...weight, `set server ${server} state ready`];
};

const wasUsed = (now: ServerState): boolean => !sameServer(now, NOWHERE);

/** The commands after which exactly these replicas get no readers. */
const withholding = (replicas: readonly Pick<Backend, 'host' | 'port'>[], running: readonly ServerState[]): string[] =>
  running.filter(({ backend, slot }) => backend === READ_ONLY && slot !== PRIMARY_SLOT).flatMap((now) => {
    const server = `${now.backend}/${now.slot}`;
    const isListed = replicas.some((replica) => sameServer(replica, now));
    if (isListed === (now.isWithheld === true)) return [];
    return isListed ? [`set server ${server} weight 0`, `shutdown sessions server ${server}`] : [`set server ${server} weight 1`];
  });

const wantedServers = (state: RoutingState, running: readonly ServerState[]): { backend: string; slot: string; wanted: Backend | undefined }[] => {
  // An HAProxy that was started by an earlier version lacks these slots.
  const ifItHas = (backend: string, slot: string): string[] => (running.some((server) => server.backend === backend && server.slot === slot) ? [backend] : []);
  const ofPrimary = [READ_WRITE, ...(asksReplicas(state) ? [READ_ONLY] : ifItHas(READ_ONLY, PRIMARY_SLOT))];
  const ofReplicas = [READ_ONLY, ...(asksReplicas(state) ? [READ_STALE] : ifItHas(READ_WRITE, replicaSlot(0)))];
  return [
    ...ofPrimary.map((backend) => ({ backend, slot: PRIMARY_SLOT, wanted: state.readWrite })),
    ...ofReplicas.flatMap((backend) => state.replicas.map((wanted, index) => ({ backend, slot: replicaSlot(index), wanted }))),
  ];
};

/** The slots that differ from the wanted state. */
export const differences = (state: RoutingState, running: readonly ServerState[]): string[] =>
  wantedServers(state, running)
    .filter(({ backend, slot, wanted }) => {
      const now = running.find((server) => server.backend === backend && server.slot === slot);
      return wanted ? !now?.enabled || !sameServer(now, wanted) : now?.enabled !== false;
    })
    .map(({ backend, slot }) => `${backend}/${slot}`);

/** The list for an endpoint that anybody may use. */
const EVERYBODY: readonly string[] = ['0.0.0.0/0', '::/0'];

/** Commands that show the active allowlist and the connections. */
const CLIENTS = `show acl ${CLIENTS_FILE}`;
const SESSIONS = 'show sess';

/** Parses `show acl`: each line has a memory address and an entry. */
const clientsIn = (answer: string): ReadonlySet<string> => new Set([...answer.matchAll(/^0x[0-9a-f]+ (\S+)$/gm)].map(([, entry = '']) => entry));

/** The commands that fill a new version of the list. */
const admitting = (clients: readonly string[], version: string): string[] => clients.map((client) => `add acl @${version} ${CLIENTS_FILE} ${client}`);

const CLIENT_SESSION = new RegExp(`^(0x[0-9a-f]+): proto=tcpv[46] src=(\\S+):\\d+ fe=(?:${READ_WRITE}|${READ_ONLY}) `, 'gm');

/** Ids of the sessions of clients that the list does not hold. */
const othersAmong = (answer: string, clients: readonly string[]): string[] => {
  const isIn = inNetworks(clients);
  return [...answer.matchAll(CLIENT_SESSION)].flatMap(([, session = '', source = '']) => (isIn(source) ? [] : [session]));
};

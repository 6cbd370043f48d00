import { MachineUnreachable, type Machine, MigrationRefused, type Side } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { escape } from 'mysql2';
import { readIfThere } from '@holdfast/infra/machine-files';
import { WrongNodeState } from '../../kit/node-errors.js';
import { waitFor } from '@holdfast/infra/waiting';
import type { Row } from '../dialect.js';
import { LAYOUT, roleOf } from '../layout.js';
import { endClients } from '../primary.js';
import { applyRole, PACKET_BYTES_MAX } from '../server.js';
import { canWrite, type Kind, listingAccounts, readAccounts } from './accounts.js';
import { describeSource, type SourceServer } from './catalog.js';
import { cell, type Servers } from './servers.js';

/** How the source is fenced, and so what opening it has to undo. */
export interface FencePlan extends Kind {
  /** Accounts that can write in the chosen databases, and that their owner has not locked. */
  readonly accounts: readonly (readonly [user: string, host: string])[];
  /** All users that can write there. A session outlasts the lock of its account, so those of locked accounts are ended too. */
  readonly users?: readonly string[];
  readonly setsReadOnly: boolean;
  /** Nothing has been done to the source yet, so whatever is locked there was locked by its owner. */
  readonly isTentative?: boolean;
}

/** Killed sessions roll back first. */
const SESSIONS_END_MS = 10_000;
/** The session has ended by itself. */
const NO_SUCH_SESSION = [1094, 1644];
const KILL = { plain: 'KILL CONNECTION #', rds: 'CALL mysql.rds_kill(#)', azure: 'CALL mysql.az_kill(#)', holdfast: 'CALL holdfast.kill_session(#)' } as const;

/** Kept on every node, so that the source can be opened after a failover of the target. It holds no secret. */
const planFile = ({ job }: Servers): string => `migration-${job.id}-fence.json`;

const readPlan = async (servers: Servers): Promise<FencePlan | undefined> => {
  const text = await readIfThere(servers.machine, planFile(servers));
  return text === undefined ? undefined : (JSON.parse(text) as FencePlan);
};

/** Returns the plan only if the fence has begun to carry it out. */
export const readAppliedPlan = async (servers: Servers): Promise<FencePlan | undefined> => {
  const plan = await readPlan(servers);
  return plan?.isTentative === true ? undefined : plan;
};

const savePlan = async (servers: Servers, plan: FencePlan): Promise<FencePlan> => {
  await onAllMachines(servers, (machine) => machine.writeFile(planFile(servers), JSON.stringify(plan)));
  return plan;
};

/** Does the work on the target's machine, and on those of its replicas that can be reached. */
export const onAllMachines = async ({ machine, job }: Servers, work: (machine: Machine) => Promise<void>): Promise<void> => {
  await Promise.all(job.replicas.map((replica) => work(replica.machine).catch((error: unknown) => {
    if (!(error instanceof MachineUnreachable)) throw error;
    job.log({ side: 'target', level: 'warning', text: `The migration's files on ${replica.name} were not updated: ${error.message}` });
  })));
  await work(machine);
};

/** `read_only` stops the writes to all databases, so it is set only if all are migrated. */
const setsReadOnly = (source: SourceServer, databases: readonly string[]): boolean =>
  source.may.setReadOnly && source.variables['read_only'] === 'OFF' && source.databases.every((database) => databases.includes(database));

/** Records the plan before anything is locked. What an earlier plan has locked stays in it. */
export const planFence = async (servers: Servers): Promise<FencePlan> => {
  const { databases } = servers.job.source;
  const [source, earlier] = await Promise.all([describeSource(servers), readAppliedPlan(servers)]);
  const writers = (await readAccounts(servers, source, databases))?.filter(canWrite);
  const unlocked = (writers ?? []).filter(({ isLocked }) => !isLocked).map(({ user, host }) => [user, host] as const);
  const accounts = new Map([...(earlier?.accounts ?? []), ...unlocked].map((account) => [JSON.stringify(account), account]));
  const plan = { accounts: [...accounts.values()], setsReadOnly: earlier?.setsReadOnly === true || setsReadOnly(source, databases), software: source.software, service: source.service };
  if (writers === undefined || !source.may.fence) throw new MigrationRefused('The migration account can no longer lock the accounts of the source and end their sessions. Validate the migration to see which privilege it lacks.');
  return savePlan(servers, { ...plan, users: writers.map(({ user }) => user), isTentative: earlier === undefined });
};

const READ_ONLY = 'SELECT @@global.read_only + 0 AS is_on';

const isOpenIn = (rows: readonly Row[], [user, host]: FencePlan['accounts'][number]): boolean => rows.some((row) => row['locked'] !== '1' && user === row['user'] && host === row['host']);

/** Leaves out what the source's owner has locked since the plan was made, and records that the rest is about to be locked. */
const confirmPlan = async (servers: Servers, plan: FencePlan): Promise<FencePlan> => {
  if (plan.isTentative !== true) return plan;
  const [[setting] = [], all = []] = await servers.ask('source', [READ_ONLY, listingAccounts(plan)]);
  const accounts = plan.accounts.filter((account) => isOpenIn(all, account));
  return savePlan(servers, { ...plan, accounts, setsReadOnly: plan.setsReadOnly && cell(setting, 'is_on') !== '1', isTentative: false });
};

const locking = ({ accounts, service }: FencePlan, how: 'LOCK' | 'UNLOCK'): string[] =>
  accounts.length === 0 || service === 'holdfast'
    ? accounts.map(([user]) => `CALL holdfast.lock_user(${escape(user)}, ${how === 'LOCK'})`)
    : [`ALTER USER IF EXISTS ${accounts.map(([user, host]) => `${escape(user)}@${escape(host)}`).join(', ')} ACCOUNT ${how}`];

const listingSessions = ({ service }: Kind): string => (service === 'holdfast' ? 'CALL holdfast.sessions()' : 'SELECT ID, USER, COMMAND FROM information_schema.PROCESSLIST');

/** A client whose login is being rejected is listed under its account for a moment, in one of these states. */
const REJECTED = ['Connect', 'Killed', 'Busy'];

/** Locks the accounts, which lasts over a restart, and ends their sessions. Replicas of the source go on. Scheduled events go on too, unless `read_only` stops their definers. */
export const fenceSource = async (servers: Servers): Promise<void> => {
  const plan = await confirmPlan(servers, (await readPlan(servers)) ?? (await planFence(servers)));
  const isWriter = (session: Row): boolean => (plan.users ?? plan.accounts.map(([user]) => user)).includes(cell(session, 'USER')) && !cell(session, 'COMMAND').startsWith('Binlog Dump');
  const ids = (sessions: readonly Row[] = [], isOne: (session: Row) => boolean): number[] => sessions.filter(isOne).map((session) => Number(session['ID']));
  // A client that is logging in may have passed the check of its account before the lock.
  let writers = ids((await servers.ask('source', [...locking(plan, 'LOCK'), listingSessions(plan)])).at(-1), (session) => isWriter(session) || session['USER'] === 'unauthenticated user');
  const end = async (): Promise<true | undefined> => {
    const kills = writers.map((id) => KILL[plan.service].replace('#', String(id)));
    const results = await servers.ask('source', [...kills, ...(plan.setsReadOnly ? ['SET GLOBAL read_only = 1'] : []), listingSessions(plan)], { tolerated: NO_SUCH_SESSION });
    writers = ids(results.at(-1), (session) => writers.includes(Number(session['ID'])) || (isWriter(session) && !REJECTED.includes(cell(session, 'COMMAND'))));
    return writers.length === 0 || undefined;
  };
  await waitFor(end, { timeoutMs: SESSIONS_END_MS, onTimeout: () =>
    new MigrationRefused(`${counted(writers.length, 'session')} on the source did not end in ${SESSIONS_END_MS / 1000} s. Try again when no large transaction is running.`) });
};

/** Returns the statements that show whether the side is fenced, and the function that judges their results. */
export const fenceCheck = async (servers: Servers, side: Side): Promise<{ statements: string[]; holds: (results: readonly (readonly Row[])[]) => boolean }> => {
  if (side === 'target') return { statements: [READ_ONLY], holds: ([rows]) => cell(rows?.[0], 'is_on') === '1' };
  const plan = await readAppliedPlan(servers);
  if (plan === undefined) return { statements: [], holds: () => false };
  return {
    statements: [READ_ONLY, listingAccounts(plan)],
    holds: ([rows, all = []]) =>
      (!plan.setsReadOnly || cell(rows?.[0], 'is_on') === '1') && !plan.accounts.some((account) => isOpenIn(all, account)),
  };
};

export const openSource = async (servers: Servers): Promise<void> => {
  const plan = await readPlan(servers);
  if (plan === undefined) return;
  if (plan.isTentative !== true) await servers.ask('source', [...(plan.setsReadOnly ? ['SET GLOBAL read_only = 0'] : []), ...locking(plan, 'UNLOCK')]);
  await onAllMachines(servers, (machine) => machine.removePath(planFile(servers)));
};

/** The role is saved first, so that a restart neither opens a closed target nor closes an open one. Clients have no privilege that overrides `read_only`. */
export const setTargetClosed = async (servers: Servers, isClosed: boolean): Promise<void> => {
  const { target, credentials } = servers.job;
  const { isClosed: _, ...role } = (await roleOf(target)) ?? {};
  if (!('role' in role) || role.role !== 'primary') throw new WrongNodeState(target.name, 'it is not the primary.');
  const next = { ...role, ...(isClosed ? { isClosed } : {}) };
  const [parameters] = await Promise.all([readIfThere(target.machine, LAYOUT.parameters), servers.server.saveRole(target, next)]);
  await servers.onTarget(async (session) => {
    await session.query(`SET GLOBAL max_allowed_packet = ${isClosed ? PACKET_BYTES_MAX : (/max_allowed_packet="(\d+)"/.exec(parameters ?? '')?.[1] ?? 'DEFAULT')}`);
    // Sessions that hold locks would keep the server from becoming read-only.
    if (isClosed) await endClients(session, credentials);
    await applyRole(session, next);
    if (isClosed) await endClients(session, credentials);
  });
};

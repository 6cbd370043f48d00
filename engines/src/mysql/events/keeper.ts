// Only the server on which an event was last changed knows whether it is enabled. These functions let that knowledge outlive the server.
import type { JobKeeper, JobServer, PasswordLogin, ServerAddress } from '@holdfast/domain';
import { NodeNotAnswering } from '../../kit/node-errors.js';
import type { Dialect, Row, Session } from '../dialect.js';
import { MYSQL } from '../mysql.dialect.js';
import { alterEvent, eventName } from '../primary.js';
import { serverIdOf } from '../server.js';
import { errorCode, messageOf, withSession } from '../session.js';
import { loggedStates } from './logged-states.js';

const EVENTS = 'SELECT EVENT_SCHEMA AS db, EVENT_NAME AS name, DEFINER AS owner, STATUS AS status, ORIGINATOR AS origin FROM information_schema.EVENTS';
const ONLINE = "SELECT MEMBER_ID FROM performance_schema.replication_group_members WHERE MEMBER_STATE = 'ONLINE'";
const CATCH_UP_SECONDS = 5;

interface View<Server = JobServer> {
  readonly server: Server;
  readonly serverId: string;
  readonly isWritable: boolean;
  readonly position: string;
  /** By quoted name. */
  readonly events: ReadonlyMap<string, Row>;
}

/** Leaves out the servers that do not answer. */
const viewsOf = async <Server extends ServerAddress>(dialect: Dialect, servers: readonly Server[], login: PasswordLogin): Promise<View<Server>[]> => {
  const views = servers.map((server) =>
    withSession(dialect, server, login, async (session) => {
      const events = new Map((await session.query(EVENTS)).map((row) => [eventName(row), row]));
      const [own = {}] = await session.query(`SELECT @@global.server_id AS id, @@global.read_only AS read_only, ${dialect.position} AS position`);
      return [{ server, events, serverId: own['id'] ?? '', isWritable: own['read_only'] === '0', position: own['position'] ?? '' }];
    }).catch((error: unknown) => {
      if (error instanceof NodeNotAnswering) return [];
      throw error;
    }),
  );
  return (await Promise.all(views)).flat();
};

const statusOn = ({ events }: Pick<View, 'events'>, name: string): string | null | undefined => events.get(name)?.['status'];

interface Change {
  readonly server: JobServer;
  readonly event: Row;
  /** Only ENABLE is logged. That disables the event on all other members, also on those that return later. */
  readonly verb: 'ENABLE' | 'DISABLE' | 'DISABLE ON SLAVE';
}

/** Returns the servers' refusals, as for an event in a read-only database. */
const apply = async (dialect: Dialect, changes: readonly Change[], login: PasswordLogin): Promise<string[]> => {
  const refusals: string[] = [];
  for (const { server, event, verb } of changes) {
    const alter = async (session: Session): Promise<void> => {
      // The statement sets the definer. It must not give a new body the rights of a former one.
      const current = (await session.query(EVENTS)).find((row) => eventName(row) === eventName(event));
      if (current === undefined) return;
      // A promotion may be waiting for the lock of `editAccounts`.
      await session.query('SET lock_wait_timeout = 1');
      await session.query(`${alterEvent(current)} ${verb}`).catch((error: unknown) => {
        if (!errorCode(error).startsWith('ER_')) throw error;
        refusals.push(`${eventName(event)} on ${server.name}: ${messageOf(error)}`);
      });
      await session.query('SET lock_wait_timeout = DEFAULT');
    };
    await withSession(dialect, server, login, (session) => (verb === 'ENABLE' ? alter(session) : dialect.editAccounts(session, () => alter(session))));
  }
  return refusals;
};

/** Most clusters have no events, which one connection shows. */
const hasNoEvents = async (dialect: Dialect, servers: readonly JobServer[], login: PasswordLogin): Promise<boolean> =>
  (await viewsOf(dialect, servers.slice(0, 1), login))[0]?.events.size === 0;

/** Disables on the replicas what is disabled on the primary. A promotion leaves those events as they are. */
export const replicaJobs = (dialect: Dialect): JobKeeper => ({
  tend: async (servers, login) => {
    if (await hasNoEvents(dialect, servers, login)) return [];
    const views = await viewsOf(dialect, servers, login);
    const [primary, rival] = views.filter(({ isWritable }) => isWritable);
    if (primary === undefined || rival !== undefined) return [];
    const changes = views.flatMap(({ server, events }) =>
      [...events].flatMap(([name, event]): Change[] => {
        const wanted = statusOn(primary, name);
        if (event['status'] === 'DISABLED') return wanted === 'ENABLED' ? [{ server, event, verb: 'DISABLE ON SLAVE' }] : [];
        return wanted === 'DISABLED' ? [{ server, event, verb: 'DISABLE' }] : [];
      }),
    );
    return apply(dialect, changes, login);
  },
});

const changesInGroup = (views: readonly View[], mayAdopt: (origin: string) => boolean): Change[] =>
  views.slice(0, 1).flatMap((first) =>
    [...first.events].flatMap(([name, event]): Change[] => {
      const [holder, ...rivals] = views.filter((view) => statusOn(view, name) === 'ENABLED');
      const others = views.filter((view) => statusOn(view, name) !== 'DISABLED');
      const isDisabled = others.length < views.length;
      if (holder !== undefined) return rivals.length > 0 || isDisabled ? [{ server: holder.server, event, verb: 'ENABLE' }] : [];
      if (isDisabled) return others.map(({ server }) => ({ server, event, verb: 'DISABLE' }));
      const origin = event['origin'] ?? '';
      return mayAdopt(origin) && views.every(({ serverId }) => serverId !== origin) ? [{ server: first.server, event, verb: 'ENABLE' }] : [];
    }),
  );

/** Reports whether these are all serving members, and each has applied what the others had. Otherwise their events may differ only by lag. */
const areLevel = async (views: readonly View[], login: PasswordLogin): Promise<boolean> => {
  const goal = views.map(({ position }) => position).join(',');
  const isLevel = async (session: Session): Promise<boolean> => {
    const [row] = await session.query('SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ?) AS is_late', [goal, CATCH_UP_SECONDS]);
    return row?.['is_late'] === '0' && (await session.query(ONLINE)).length === views.length;
  };
  return (await Promise.all(views.map(({ server }) => withSession(MYSQL, server, login, isLevel)))).every(Boolean);
};

/**
 * Leaves each event of a MySQL group enabled on one serving member, or disabled on all. Returns the servers' refusals.
 *
 * @param mayAdopt whether to take over the events of the absent member with this server id
 * @param only returns just these refusals, since an event that could not be disabled runs on no member either
 */
export const tendGroup = async (
  servers: readonly JobServer[],
  login: PasswordLogin,
  mayAdopt: (origin: string) => boolean,
  only?: 'ENABLE',
): Promise<string[]> => {
  if (await hasNoEvents(MYSQL, servers, login)) return [];
  const serving = async (): Promise<View[]> => (await viewsOf(MYSQL, servers, login)).filter(({ isWritable }) => isWritable);
  const views = await serving();
  const planned = changesInGroup(views, mayAdopt);
  if (planned.length === 0 || !(await areLevel(views, login))) return [];
  const keyOf = ({ server, event, verb }: Change): string => JSON.stringify([server.name, event, verb]);
  const changes = changesInGroup(await serving(), mayAdopt).filter((change) => planned.map(keyOf).includes(keyOf(change)));
  const enabling = changes.find(({ verb }) => verb === 'ENABLE');
  const logged = enabling && (await loggedStates(await enabling.server.openMachine()));
  const asLogged = (change: Change): Change => (logged?.get(eventName(change.event).toLowerCase()) === false ? { ...change, verb: 'DISABLE' } : change);
  const refusals: string[] = [];
  for (const change of changes.map(asLogged)) {
    const refused = await apply(MYSQL, [change], login);
    if ((only ?? change.verb) === change.verb) refusals.push(...refused);
  }
  return refusals;
};

/** The events of a member that an earlier release has removed stay off, since nobody knows whether they were enabled. */
export const GROUP_JOBS: JobKeeper = {
  tend: (servers, login) => tendGroup(servers, login, (origin) => servers.some(({ name, id }) => String(serverIdOf({ name, machine: { id } })) === origin)),
};

/** The quoted names of the events that are enabled on any of these servers. */
export const enabledAmong = async (dialect: Dialect, servers: readonly ServerAddress[], login: PasswordLogin): Promise<string[]> =>
  (await viewsOf(dialect, servers, login)).flatMap((view) => [...view.events.keys()].filter((name) => statusOn(view, name) === 'ENABLED'));

/** A copy of a member would run that member's events too. It applies these statements while it joins, which disables them there. */
export const reclaimEvents = async (donor: JobServer, login: PasswordLogin): Promise<string[]> => {
  const events = await withSession(MYSQL, donor, login, (session) => session.query(`${EVENTS} WHERE STATUS = 'ENABLED'`));
  const changes = events.map((event): Change => ({ server: donor, event, verb: 'ENABLE' }));
  return apply(MYSQL, changes, login);
};

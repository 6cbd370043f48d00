// The parameters in which a replica must not be lower than its primary. See engines/src/postgresql/README.md.
import type { Configured, EngineCredentials, EngineNode, ServerParameters } from '@holdfast/domain';
import { renderSharedConfig, SHARED_SETTINGS, sharedSettingsFor } from './configuration.js';
import { withKeptSession } from './kept-session.js';
import { LAYOUT, pathOn } from './layout.js';
import { isInRecovery, TOOL_TIMEOUT_MS, type Server } from './server.js';
import { pendingRestartOf } from './settings-pending.js';
import { withSession, type Session } from './sql.js';

type Limits = ReadonlyMap<string, number>;

const STOP_TIMEOUT_MS = 60_000;
const CHECKPOINT_TIMEOUT_MS = 14 * 60_000;

/** Of several rows for a name, the last counts. */
const limitsBy = async (session: Session, sql: string): Promise<Limits> =>
  new Map((await session.query<{ name: string; setting: string }>(sql, [SHARED_SETTINGS])).map(({ name, setting }) => [name, Number(setting)]));

const runningLimits = (session: Session): Promise<Limits> => limitsBy(session, 'select name, current_setting(name) as setting from unnest($1::text[]) as name');
const configuredLimits = (session: Session): Promise<Limits> =>
  limitsBy(session, 'select name, setting from pg_file_settings where name = any($1) order by seqno');

/** The limits of the primary, as far as the node has replayed its WAL. */
const replayedLimits = async (server: Server, node: EngineNode): Promise<Limits> => {
  const argv = [await server.program(node, 'pg_controldata'), '-D', pathOn(node, LAYOUT.data)] as const;
  const { stdout } = await node.machine.run({ argv, env: { LC_ALL: 'C' }, timeoutMs: TOOL_TIMEOUT_MS });
  return new Map([...stdout.matchAll(/^(max_\w+) setting: +(\d+)/gm)].map(([, name = '', value]) => [name.replace('_xact', '_transaction'), Number(value)]));
};

const lowerIn = (own: Limits, other: Limits): string[] => SHARED_SETTINGS.filter((name) => (own.get(name) ?? Infinity) < (other.get(name) ?? 0));

/** Puts Holdfast's values back for the limits that were unset. The file may hold those that the node's upstream ran with. */
export const resetLimits = async (node: EngineNode, parameters: ServerParameters): Promise<void> => {
  const { machine } = node;
  const unset = Object.entries(sharedSettingsFor(node)).filter(([name]) => parameters[name] === null);
  if (unset.length === 0) return;
  const kept = (await machine.readFile(LAYOUT.sharedConfig)).split(/(?<=\n)/).filter((line) => !unset.some(([name]) => line.startsWith(`${name} `)));
  await machine.writeFile(LAYOUT.sharedConfig, kept.join('') + renderSharedConfig(Object.fromEntries(unset)), { mode: 0o600 });
};

/** Gives a retuned node its worker processes. They are never lowered: a switchover could not put that in force, and idle ones cost a few kB each. */
export const raiseToTuning = async (node: EngineNode): Promise<void> => {
  const [, has] = /^max_worker_processes = '(\d+)'/m.exec(await node.machine.readFile(LAYOUT.sharedConfig)) ?? [];
  if (Number(has) < Number(sharedSettingsFor(node)['max_worker_processes'])) await resetLimits(node, { max_worker_processes: null });
};

export const restartsOf = async (server: Server, node: EngineNode, session: Session): Promise<Pick<Configured, 'restartNeeded' | 'stillHigher'>> => {
  const pending = await pendingRestartOf(session);
  if (!pending.some((name) => SHARED_SETTINGS.includes(name))) return { restartNeeded: pending };
  const [configured, running] = [await configuredLimits(session), await runningLimits(session)];
  const stillHigher = lowerIn(configured, running);
  if (!(await isInRecovery(session))) return { restartNeeded: pending, ...(stillHigher.length === 0 ? {} : { stillHigher }) };
  const held = lowerIn(configured, await replayedLimits(server, node));
  return { restartNeeded: pending.filter((name) => !held.includes(name)) };
};

/**
 * Restarts a running replica that has a lower limit than its upstream, as after a promotion in the middle of a change. It would pause its
 * replay, and could not be promoted.
 */
export const raiseToUpstream = async (server: Server, node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const limitsOf = (of: EngineNode): Promise<Limits> => withKeptSession(of, credentials.superuser, runningLimits);
  const [own, needed] = await Promise.all([limitsOf(node), limitsOf(upstream)]);
  if (lowerIn(own, needed).length === 0) return;
  await server.stopInAnyCase(node, STOP_TIMEOUT_MS);
  await node.machine.writeFile(LAYOUT.upstreamLimits, [...needed].map(([name, value]) => `${name} setting: ${value}\n`).join(''), { mode: 0o600 });
  await server.start(node, credentials);
};

export const prepareRestart = async (node: EngineNode, { superuser }: EngineCredentials): Promise<void> => {
  await withSession(node, superuser, (session) => session.query('checkpoint'), { queryTimeoutMs: CHECKPOINT_TIMEOUT_MS });
};

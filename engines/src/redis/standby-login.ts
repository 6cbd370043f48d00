// A replica connects again by itself, and copies whatever its primary has by then. A standby's node therefore has a login on its source
// that no restart of the source survives. Only `follow` in standby.ts renews it, after comparing their data.
import type { EngineCredentials } from '@holdfast/domain';
import type { Session } from './session.js';

/** scripts/start-server.sh has it too. */
const PREFIX = 'holdfast-standby-';

/** What a standby's node announces instead of its address, which means nothing at another site and may be that of a node there. */
export const standbyHost = (name: string): string => `${PREFIX}${name}`;

export const standbyNameIn = (host: string): string | undefined => (host.startsWith(PREFIX) ? host.slice(PREFIX.length) : undefined);

export const standbyUser = ({ replication }: EngineCredentials, name: string): string => `${replication.user}@${standbyHost(name)}`;

export const isStandbyUser = (user: string): boolean => user.includes(`@${PREFIX}`);

/** Returns the users of standbys that are switched on. */
export const admittedStandbys = async (session: Session): Promise<string[]> =>
  ((await session.ask('ACL', 'LIST')) as string[])
    .map((line) => line.split(' '))
    .flatMap(([, user = '', ...rules]) => (isStandbyUser(user) && rules.includes('on') ? [user] : []));

/** Saves the ACL file, with the users of standbys off and those of `shutOut` on. Clients notice neither: the transaction is atomic. */
export const saveAcl = async (session: Session, shutOut: readonly string[] = []): Promise<void> => {
  const standbys = await admittedStandbys(session);
  if (standbys.length + shutOut.length === 0) return void (await session.ask('ACL', 'SAVE'));
  const turn = async (on: readonly string[], off: readonly string[]): Promise<void> => {
    for (const user of on) await session.ask('ACL', 'SETUSER', user, 'on');
    for (const user of off) await session.ask('ACL', 'SETUSER', user, 'off');
  };
  await session.ask('MULTI');
  await turn(shutOut, standbys);
  await session.ask('ACL', 'SAVE');
  await turn(standbys, shutOut);
  const failure = ((await session.ask('EXEC')) as unknown[]).find((reply) => reply instanceof Error);
  if (failure !== undefined) throw failure;
};

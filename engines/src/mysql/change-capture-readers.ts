import { waitFor } from '@holdfast/infra/waiting';
import { WrongNodeState } from '../kit/node-errors.js';
import { replicaNameOf } from './layout.js';
import type { Session } from './session.js';
import { killConnection, listConnections } from './state.js';

/** A killed connection ends within milliseconds. */
const END_TIMEOUT_MS = 5_000;

/** The commands of a connection that reads the binary log, or is about to. */
const READS_LOG = /^(?:Binlog Dump|Register)/;

/** The names of Holdfast's own accounts. The replicas in `standbyNodes` count as clients. */
type OwnAccounts = Readonly<Record<'superuser' | 'replication', { readonly user: string }>> & { readonly standbyNodes?: readonly string[] };

/** Whether the account is a replica's or one that Holdfast itself connects with, as for backups and migrations. */
const isOwn = (user: string, { superuser, replication, standbyNodes = [] }: OwnAccounts): boolean => {
  const replica = replicaNameOf(user);
  return replica === undefined ? [superuser.user, replication.user].includes(user) : !standbyNodes.includes(replica);
};

/** Disconnects the clients that read the binary log, and returns the result of a run of `work` before and after which none was connected. */
export const withoutReaders = <T extends object>(session: Session, credentials: OwnAccounts, work: () => Promise<T>): Promise<T> => {
  // A killed reader shows another command, but keeps its registration and its file until it has ended.
  const killed = new Set<number>();
  const foundReaders = async (): Promise<boolean> => {
    const readers = (await listConnections(session)).filter(
      ({ id, user, command }) => killed.has(id) || (READS_LOG.test(command) && !isOwn(user, credentials)),
    );
    for (const { id } of readers) {
      killed.add(id);
      await killConnection(session, id);
    }
    return readers.length > 0;
  };
  const attempt = async (): Promise<T | undefined> => {
    if (await foundReaders()) return undefined;
    const result = await work();
    return (await foundReaders()) ? undefined : result;
  };
  const onTimeout = (): Error =>
    new WrongNodeState(session.nodeName, 'a client that reads its binary log keeps reconnecting. Stop that client, and try again.');
  return waitFor(attempt, { timeoutMs: END_TIMEOUT_MS, onTimeout });
};

/** Removes the binary logs before `name`. The server keeps a file that somebody reads, and all later ones, so a stalled capture tool is disconnected. */
export const purgeLogsTo = async (session: Session, name: string, credentials: OwnAccounts): Promise<void> => {
  const purge = (): Promise<object> => session.query('PURGE BINARY LOGS TO ?', [name]);
  await purge();
  const [oldest] = await session.query('SHOW BINARY LOGS');
  if (oldest?.['Log_name'] !== name) await withoutReaders(session, credentials, purge);
};

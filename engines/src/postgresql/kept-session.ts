import { messageOf, type ServerAddress } from '@holdfast/domain';
import { keptConnections, type Closable } from '@holdfast/infra/networks';
import { errorCode, isConnectionProblem, TOO_MANY_CONNECTIONS, withSession, type ConnectOptions, type Login, type Session } from './sql.js';

type Limits = Pick<ConnectOptions, 'connectTimeoutMs' | 'queryTimeoutMs'>;

/**
 * As `withSession`, but reuses a connection of the same activity. Only for work that leaves no setting, lock or transaction in the session.
 * A failure closes the connection. If a reused one turns out to have been closed before its first answer, the work is repeated on a new one.
 */
export const withKeptSession = async <T>(node: ServerAddress, login: Login, work: (session: Session) => Promise<T>, limits: Limits = {}): Promise<T> => {
  const kept = keptConnections();
  if (kept === undefined) return withSession(node, login, work, limits);
  const key = JSON.stringify(['postgresql', node.machine.address, node.port, node.authority, login]);
  for (;;) {
    const idle = kept.take(key) as KeptSession | undefined;
    const session = idle ?? new KeptSession(node, login);
    try {
      const result = await session.run(work, limits);
      kept.keep(key, session);
      return result;
    } catch (error) {
      if (idle?.wasClosedByServer !== true) throw error;
    }
  }
};

/** The class of errors with which a server ends a session. */
const OPERATOR_INTERVENTION = '57P';

/** One call of `withSession` that lasts for several pieces of work, so that their errors are reported as usual. */
class KeptSession implements Closable {
  wasClosedByServer = false;
  private isBroken = false;
  private limits: Limits = {};
  private open: { readonly session: Session; readonly end: (error?: unknown) => void; readonly ended: Promise<unknown> } | undefined;

  constructor(
    private readonly node: ServerAddress,
    private readonly login: Login,
  ) {}

  async run<T>(work: (session: Session) => Promise<T>, limits: Limits): Promise<T> {
    this.limits = limits;
    const { session, end, ended } = (this.open ??= await this.connect());
    let hasAnswered = false;
    const query: Session['query'] = async (sql, values) => {
      const rows = await session.query<never>(sql, values);
      hasAnswered = true;
      return rows;
    };
    try {
      return await work({ ...session, query });
    } catch (error) {
      this.wasClosedByServer = !hasAnswered && (this.isBroken || errorCode(error).startsWith(OPERATOR_INTERVENTION));
      // It converts connection errors. A full server's would make it connect once more.
      end(isConnectionProblem(error) && errorCode(error) !== TOO_MANY_CONNECTIONS ? error : undefined);
      await ended;
      throw error;
    }
  }

  close(): void {
    this.open?.end();
  }

  private connect(): Promise<NonNullable<KeptSession['open']>> {
    return new Promise((opened, failed) => {
      const options = { ...this.limits, onBroken: () => (this.isBroken = true), currentQueryTimeoutMs: () => this.limits.queryTimeoutMs };
      const hold = (session: Session): Promise<void> =>
        new Promise((resolve, reject) => opened({ session, ended, end: (error) => (error === undefined ? resolve() : reject(asError(error))) }));
      const ended: Promise<unknown> = withSession(this.node, this.login, hold, options);
      ended.catch(failed);
    });
  }
}

const asError = (error: unknown): Error => (error instanceof Error ? error : new Error(messageOf(error)));

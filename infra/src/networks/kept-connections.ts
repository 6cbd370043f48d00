import { AsyncLocalStorage } from 'node:async_hooks';

/** Long enough for the next statement of the same task, and short enough that a connection that has died silently is rare. */
const IDLE_MS_MAX = 2_000;

export interface Closable {
  close(): void;
}

/** The idle connections of one task, by what they are connected to. A new one costs six round trips with TLS and SCRAM, and a process on the server. */
export class KeptConnections {
  private readonly idle = new Map<Closable, { readonly key: string; readonly timer: NodeJS.Timeout }>();
  private isOver = false;

  /** The caller owns the connection until it calls `keep`. */
  take(key: string): Closable | undefined {
    const [connection] = [...this.idle].findLast(([, kept]) => kept.key === key) ?? [];
    if (connection !== undefined) this.forget(connection);
    return connection;
  }

  keep(key: string, connection: Closable): void {
    if (this.isOver) return connection.close();
    this.idle.set(connection, { key, timer: setTimeout(() => this.discard(connection), IDLE_MS_MAX) });
  }

  /** Also closes those that work left running gives back later. */
  closeAll(): void {
    this.isOver = true;
    this.closeIdle();
  }

  closeIdle(): void {
    for (const connection of [...this.idle.keys()]) this.discard(connection);
  }

  private discard(connection: Closable): void {
    this.forget(connection);
    connection.close();
  }

  private forget(connection: Closable): void {
    clearTimeout(this.idle.get(connection)?.timer);
    this.idle.delete(connection);
  }
}

const current = new AsyncLocalStorage<KeptConnections>();

/** Undefined outside `keepingConnections`. */
export const keptConnections = (): KeptConnections | undefined => current.getStore();

/** Lets drivers reuse their connections during the work, and closes them afterwards. */
export const keepingConnections = async <T>(work: () => Promise<T>): Promise<T> => {
  const kept = new KeptConnections();
  try {
    return await current.run(kept, work);
  } finally {
    kept.closeAll();
  }
};

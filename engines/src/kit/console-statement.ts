// Keeps a statement of the SQL console within its limits, whatever the statement does to its session.
import type { Socket } from 'node:net';
import { CONSOLE_LIMITS, messageOf, type ConsoleStatement, type StatementResult } from '@holdfast/domain';

type Row = readonly (string | null)[];
type Failure = NonNullable<StatementResult['error']>;

export interface ResultSink {
  columns(names: readonly string[]): void;
  row(values: Row): void;
  notice(text: string): void;
}

/** A connection as the statement's user. */
export interface ConsoleSession {
  readonly socket: Pick<Socket, 'bytesRead' | 'pause'>;
  /** Returns the server's error as a value. Throws if the connection breaks. */
  run(sink: ResultSink): Promise<Pick<StatementResult, 'changedRows' | 'error'>>;
  /** Ends the session through a connection of Holdfast's. */
  terminate(): Promise<void>;
}

/** The server's own time limit is this much later. It matters only if the worker is lost, since some functions hide that it has struck. */
export const SERVER_LIMIT_LATER_MS = 2_000;

const LOOK_EVERY_MS = 10;
const MESSAGE_CHARACTERS_MAX = 2_000;
const MIB = 1024 * 1024;

/** Returns when the statement has ended, or has been ended at a limit. The caller closes the connection. */
export const runWithinLimits = async (session: ConsoleSession, { mayWrite, rowsMax, timeoutMs }: ConsoleStatement): Promise<StatementResult> => {
  const { socket } = session;
  const [startedAt, bytesBefore] = [performance.now(), socket.bytesRead];
  const unsure = mayWrite ? ' Check whether it has taken effect.' : '';
  let stop: (failure?: Failure) => void = () => undefined;
  const stopped = new Promise<{ isStopped: true; error?: Failure }>((resolve) => (stop = (error) => resolve({ isStopped: true, ...(error && { error }) })));
  // Ending a write would undo it, so its further rows are read and dropped.
  const result = new CutResult(rowsMax, () => mayWrite || stop());
  const watch = setInterval(() => {
    if (socket.bytesRead - bytesBefore > CONSOLE_LIMITS.receivedBytes) {
      const message = `The statement was stopped because the server sent more than ${CONSOLE_LIMITS.receivedBytes / MIB} MiB.`;
      stop({ code: 'size-limit', message: `${message} Select fewer rows, or parts of large values.${unsure}` });
    }
    if (performance.now() - startedAt >= timeoutMs)
      stop({ code: 'time-limit', message: `The statement was stopped at its limit of ${timeoutMs / 1000} s.${unsure}` });
  }, LOOK_EVERY_MS);
  const ran = session
    .run(result)
    .catch((error: unknown) => ({ error: { code: 'connection-lost', message: `The connection was lost: ${messageOf(error)}.${unsure}` } }));
  const { isStopped, error, ...rest } = { isStopped: false, ...(await Promise.race([ran, stopped])) };
  clearInterval(watch);
  const outcome = { ...rest, ...(error && { error: { ...error, message: cut(error.message, MESSAGE_CHARACTERS_MAX) } }) };
  const read = { ...result.close(), durationMs: Math.round(performance.now() - startedAt), ...outcome };
  if (!isStopped) return read;
  // The connection stays open meanwhile, so that no other session can have its number.
  socket.pause();
  return session.terminate().then(
    () => read,
    (failure: unknown) => ({
      ...read,
      notices: [...read.notices, `The statement may still be running, since its session could not be ended: ${messageOf(failure)}`],
    }),
  );
};

const cut = (text: string, charactersMax: number): string =>
  text.length <= charactersMax ? text : `${text.slice(0, charactersMax).replace(/[\ud800-\udbff]$/, '')}…`;

/** Keeps the beginning of a statement's first result. */
class CutResult implements ResultSink {
  private names: readonly string[] | undefined;
  private readonly rows: Row[] = [];
  private readonly notices: string[] = [];
  private bytes = 0;
  private cutValues = 0;
  private cutAt: StatementResult['cutAt'];
  private isClosed = false;

  constructor(
    private readonly rowsMax: number,
    private readonly onFull: () => unknown,
  ) {}

  columns(names: readonly string[]): void {
    if (this.names === undefined) {
      this.names = names;
      this.bytes = Buffer.byteLength(JSON.stringify(names));
    } else if (!this.isClosed) {
      this.notice('The statement returned further results, which are left out.');
      this.isClosed = true;
    }
  }

  row(values: Row): void {
    if (this.isClosed) return;
    const row = values.map((value) => value && cut(value, CONSOLE_LIMITS.valueCharacters));
    this.bytes += Buffer.byteLength(JSON.stringify(row)) + 1;
    if (this.rows.length < this.rowsMax && this.bytes <= CONSOLE_LIMITS.resultBytes) {
      this.cutValues += row.filter((value, at) => value !== values[at]).length;
      this.rows.push(row);
      return;
    }
    [this.cutAt, this.isClosed] = [this.rows.length < this.rowsMax ? 'bytes' : 'rows', true];
    this.onFull();
  }

  notice(text: string): void {
    if (this.notices.length < CONSOLE_LIMITS.notices) this.notices.push(cut(text, MESSAGE_CHARACTERS_MAX));
  }

  close(): Omit<StatementResult, 'durationMs'> {
    this.isClosed = true;
    const { names = [], rows, notices, cutValues, cutAt } = this;
    return { columns: names, rows, notices: [...notices], cutValues, ...(cutAt && { cutAt }) };
  }
}

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { createConnection } from 'mysql2/promise';

export interface BinlogSource {
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly password: string;
}

const SERVER_ID = 4_000_000_001;

/** Follows the binary log with the server's own tool. Whenever that ends, starts it again after the last whole transaction, by GTID. */
export class BinlogConsumer {
  /** The first column of the inserted rows of whole transactions. */
  readonly ids: number[] = [];
  /** What each run of the tool has printed on standard error. */
  readonly endings: string[] = [];
  private child: ChildProcess | undefined;
  private isStopped = false;
  private readonly done: Promise<void>;

  constructor(
    private readonly tool: string,
    private readonly source: BinlogSource,
    public position: string,
    /** After so long without an event it connects again. The tool does not notice that a floating address has moved. */
    private readonly timeoutMs?: number,
  ) {
    this.done = this.follow();
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.child?.kill('SIGKILL');
    await this.done;
  }

  private async follow(): Promise<void> {
    while (!this.isStopped) {
      this.endings.push(await this.runTool());
      await delay(100);
    }
  }

  private async runTool(): Promise<string> {
    const { host, port, user, password } = this.source;
    const resume = this.tool.endsWith('mariadb-binlog')
      ? ['--read-from-remote-server', `--start-position=${this.position}`, `--stop-never-slave-server-id=${SERVER_ID}`]
      : ['--read-from-remote-source=BINLOG-DUMP-GTIDS', `--exclude-gtids=${this.position}`, `--connection-server-id=${SERVER_ID}`, '--get-server-public-key'];
    const options = [`--host=${host}`, `--port=${port}`, `--user=${user}`, '--stop-never', '--verbose', '--base64-output=decode-rows', ...resume, ''];
    const child = spawn('stdbuf', ['-oL', this.tool, '--no-defaults', ...options], { env: { ...process.env, MYSQL_PWD: password } });
    this.child = child;
    const closed = once(child, 'close');
    let [errors, gtid, ids] = ['', '', [] as number[]];
    child.stderr.on('data', (chunk) => (errors += String(chunk)));
    const silence = this.timeoutMs === undefined ? undefined : setTimeout(() => child.kill('SIGKILL'), this.timeoutMs);
    for await (const line of createInterface(child.stdout)) {
      silence?.refresh();
      const begun = /(?:\sGTID |GTID_NEXT= ')([\da-f]+-[\da-f:-]+)/.exec(line)?.[1];
      if (begun !== undefined) [gtid, ids] = [begun, []];
      if (line.startsWith('###   @1=')) ids.push(Number(line.split('=')[1]));
      if (!line.startsWith('COMMIT')) continue;
      this.ids.push(...ids.splice(0));
      this.position = advance(this.position, gtid);
    }
    clearTimeout(silence);
    await closed;
    return errors;
  }
}

/** MariaDB's position is its last GTID; MySQL's is a range for each server. */
const advance = (position: string, gtid: string): string => {
  const [server = '', number] = gtid.split(':');
  return number === undefined ? gtid : [...position.split(',').filter((range) => !range.startsWith(server)), `${server}:1-${number}`].join(',');
};

export interface StalledReader {
  /** The log that it asks for. */
  readonly file: string;
  /** Where it tells the server that it listens, as libraries do that register as a replica. */
  readonly registersAs?: { readonly host: string; readonly port: number };
  readonly acknowledges?: boolean;
}

const packet = (...parts: readonly (Buffer | readonly number[])[]): Buffer => {
  const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([littleEndian(body.length, 4), body]);
};

const littleEndian = (value: number, bytes: number): Buffer => {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntLE(value, 0, bytes);
  return buffer;
};

/** Asks for the log and reads none of it. The commands are COM_REGISTER_SLAVE and COM_BINLOG_DUMP. */
export const stalledReader = async ({ host, port, ...login }: BinlogSource, { file, registersAs, acknowledges = false }: StalledReader): Promise<Socket> => {
  const socket = connect(port, host);
  const connection = await createConnection({ ...login, stream: socket, allowPublicKeyRetrieval: true });
  connection.on('error', () => undefined); // The server ends it.
  const checksum = '@master_binlog_checksum = @@global.binlog_checksum, @source_binlog_checksum = @@global.binlog_checksum';
  await connection.query(`SET ${checksum}, @mariadb_slave_capability = 4, net_write_timeout = 3600`);
  if (acknowledges) await connection.query('SET @rpl_semi_sync_slave = 1, @rpl_semi_sync_replica = 1');
  socket.removeAllListeners('data');
  const id = littleEndian(SERVER_ID + 1, 4);
  if (registersAs !== undefined) {
    socket.write(packet([0x15], id, [registersAs.host.length], Buffer.from(registersAs.host), [0, 0], littleEndian(registersAs.port, 2), Buffer.alloc(8)));
    await once(socket, 'data');
  }
  socket.pause();
  socket.write(packet([0x12], littleEndian(4, 4), [0, 0], id, Buffer.from(file)));
  return socket;
};

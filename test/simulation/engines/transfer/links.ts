import { MigrationRefused, type MigrationComparison, type OnTables, type ReplicationReading } from '@holdfast/domain';
import { CLOSED } from '../../world/data.js';
import type { Server } from '../../world/server.js';
import type { World } from '../../world/world.js';
import { commit, dataOf } from '../catalogue.js';

export const CATCH_UP_MS = 15_000;
/** Present in the catalogue of a reader. Its replicas have it too, but only the server that subscribed applies changes. */
export const SUBSCRIPTION = 'subscription';

/** Logical replication of rows between two primaries, for migrations and live upgrades. */
export class Links {
  /** By the server that retains log. A slot without a reader is staged for a hand-over. */
  readonly slots = new Map<Server, { readonly reader?: Server; position: number }>();

  constructor(private readonly world: World) {
    world.onTick.unshift(() => {
      for (const [writer, slot] of this.slots) {
        const { reader } = slot;
        if (reader === undefined || !writer.answers || !reader.answers || !this.isLinked(writer, reader)) continue;
        const { log } = dataOf(writer);
        dataOf(reader).log.push(...log.slice(slot.position).filter(({ key }) => key === undefined));
        slot.position = log.length;
      }
    });
  }

  isLinked(writer: Server, reader: Server): boolean {
    const arePrimaries = writer.role === 'primary' && reader.role === 'primary';
    return arePrimaries && this.slots.get(writer)?.reader === reader && reader.data?.get(SUBSCRIPTION) !== undefined;
  }

  isClosed(server: Server): boolean {
    return dataOf(server).get(CLOSED) !== undefined;
  }

  close(server: Server): Promise<void> {
    return commit(this.world, server, { [CLOSED]: true });
  }

  /** Adds the rows that the reader lacks. */
  copyRows(writer: Server, reader: Server, onTables: OnTables): void {
    const [rows, present] = [dataOf(writer).rows(), new Set(dataOf(reader).rows())];
    for (const id of rows) if (!present.has(id)) dataOf(reader).log.push({ id });
    onTables([{ name: 'app.rows', state: 'done', rows: rows.length, bytes: rows.length, totalRows: rows.length, totalBytes: rows.length }]);
  }

  /** Ends replication into `writer`. With `replicate`, the reader gets what is written from now on, and nothing from before. */
  turn(writer: Server, reader: Server, replicate: boolean): void {
    this.cleanUpReader(writer);
    this.slots.delete(reader);
    if (this.isLinked(writer, reader)) return;
    this.slots.delete(writer);
    if (!replicate) return;
    this.slots.set(writer, { reader, position: dataOf(writer).log.length });
    this.world.put(dataOf(reader), SUBSCRIPTION, writer.name);
  }

  async prepare(writer: Server, reader: Server, reverse: boolean, signal: AbortSignal): Promise<void> {
    await this.catchUp(writer, reader, CATCH_UP_MS, signal);
    if (reverse) this.slots.set(reader, { position: 0 });
  }

  async catchUp(writer: Server, reader: Server, timeoutMs: number, signal: AbortSignal): Promise<void> {
    if (!this.isLinked(writer, reader)) throw new MigrationRefused(`${reader.name} is not replicating from ${writer.name}.`);
    const { length } = dataOf(writer).log;
    const hasCaughtUp = await this.world.until(() => (this.slots.get(writer)?.position ?? -1) >= length, timeoutMs, signal);
    if (!hasCaughtUp) throw new MigrationRefused(`${reader.name} did not apply all changes in time.`);
  }

  /** Also waits for the reader's synchronous replicas. */
  async drain(writer: Server, reader: Server, timeoutMs: number, signal: AbortSignal): Promise<void> {
    if (!this.isClosed(writer)) throw new MigrationRefused(`${writer.name} was opened to clients again.`);
    await this.catchUp(writer, reader, timeoutMs, signal);
    await commit(this.world, reader, { sequence: this.world.nextId() });
  }

  async compare(writer: Server, reader: Server, signal: AbortSignal): Promise<MigrationComparison> {
    const rows = dataOf(writer).rows();
    if (this.isLinked(writer, reader)) await this.catchUp(writer, reader, CATCH_UP_MS, signal);
    const [copied, written] = [new Set(dataOf(reader).rows()), new Set(dataOf(writer).rows())];
    const count = rows.filter((row) => !copied.has(row)).length + [...copied].filter((row) => !written.has(row)).length;
    return { tables: 1, rows: rows.length, differences: count === 0 ? [] : [{ table: 'app.rows', problem: `${count} rows differ.`, keys: [] }], skipped: [] };
  }

  observe(writer: Server | undefined, reader: Server | undefined): ReplicationReading {
    if (writer?.answers !== true || reader?.answers !== true) return { problem: 'A server does not answer.', messages: [] };
    if (!this.isLinked(writer, reader)) return { problem: `${reader.name} is not replicating from ${writer.name}.`, messages: [] };
    const lagBytes = dataOf(writer).log.length - this.slots.get(writer)!.position;
    return { lagBytes, retention: `${writer.name} keeps ${lagBytes} changes.`, messages: [] };
  }

  tracesOn(server: Server): string[] {
    return [...(this.slots.has(server) ? ['a slot'] : []), ...(dataOf(server).get(SUBSCRIPTION) === undefined ? [] : ['a subscription'])];
  }

  cleanUp(server: Server): void {
    this.cleanUpReader(server);
    this.slots.delete(server);
  }

  private cleanUpReader(server: Server): void {
    if (dataOf(server).get(SUBSCRIPTION) !== undefined) this.world.put(dataOf(server), SUBSCRIPTION, undefined);
  }
}

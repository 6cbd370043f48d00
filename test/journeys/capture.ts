import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { findSoftware } from '@holdfast/engines/programs';
import type { Json } from '../support/api-client.js';
import { BinlogConsumer } from '../support/binlog-consumers.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { LogicalConsumer } from '../support/logical-consumer.js';
import { isPostgresql } from './chapter.js';
import type { Life } from './life.js';
import { PATIENCE_MS } from './operator.js';

const SLOT = 'consumer';
const SILENCE_MS = 10_000;
/** In earlier versions a slot does not survive a switchover, so Holdfast would refuse most operations. */
const FAILOVER_SLOTS_SINCE = 17;

interface Consumer {
  received(): Set<number>;
  log(): string;
  stop(): Promise<void>;
}

/** Change data capture, with the engine's own tool as the consumer of the application's rows. */
export class Capture {
  private consumer: Consumer | undefined;
  private firstId = 0;
  private authorityFile: string | null = null;

  constructor(private readonly life: Life) {}

  async enable(): Promise<Json> {
    const { operator, journey, application } = this.life;
    await this.stop();
    const { version } = await operator.get();
    const hasSlot = isPostgresql(journey) && Number(version) >= FAILOVER_SLOTS_SINCE;
    const slot = hasSlot && { slots: [SLOT], plugin: 'test_decoding' };
    const operation = await operator.run('enable-cdc', isPostgresql(journey) ? { publications: ['changes'], ...slot } : {});
    if (hasSlot) this.consumer = await this.followSlot();
    else if (!isPostgresql(journey)) this.consumer = await this.followBinaryLog(version);
    this.firstId = await application.nextWrite();
    return operation;
  }

  /** As its operator would after `rotate-ca`. The consumer reads the file at each connection. */
  trust(authority: string): void {
    if (this.authorityFile !== null) writeFileSync(this.authorityFile, authority);
  }

  async stop(): Promise<void> {
    await this.consumer?.stop();
    this.consumer = undefined;
  }

  /** The consumer gets every write that was acknowledged since it began. */
  async expectComplete(): Promise<void> {
    const { consumer, life } = this;
    if (consumer === undefined) return;
    const expected = life.application.acknowledged.filter((id) => id >= this.firstId);
    await holdsSoon(async () => {
      const received = consumer.received();
      const missing = expected.filter((id) => !received.has(id));
      if (missing.length > 0) throw new Error(`The consumer lacks ${missing.length} rows from ${missing[0]} on: ${consumer.log().slice(-600)}`);
      if (isPostgresql(life.journey)) expect((await life.operator.get('/cdc')).slots).toMatchObject([{ name: SLOT, survivesFailover: true }]);
    }, PATIENCE_MS);
  }

  private async followSlot(): Promise<Consumer> {
    const url = clientUrl(await this.life.operator.get('/credentials?login=cdc'));
    this.authorityFile = new URL(url).searchParams.get('sslrootcert');
    const consumer = await LogicalConsumer.start(url, SLOT);
    return { received: () => consumer.inserted(this.life.application.table), log: () => consumer.log(), stop: () => consumer.stop() };
  }

  private async followBinaryLog(version: string): Promise<Consumer> {
    const { operator, journey, stack } = this.life;
    const { binDirectory } = await findSoftware(journey.engine, version, stack.configuration.tools);
    const tool = join(binDirectory, journey.engine === 'mariadb' ? 'mariadb-binlog' : 'mysqlbinlog');
    const [{ user, password }, { address, binaryLog }] = [await operator.get('/credentials?login=cdc'), await operator.get('/cdc')];
    const consumer = new BinlogConsumer(tool, { ...address, user, password }, binaryLog.position, SILENCE_MS);
    return { received: () => new Set(consumer.ids), log: () => String(consumer.endings.at(-1)), stop: () => consumer.stop() };
  }
}

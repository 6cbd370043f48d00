import { LOGINS, NO_CAPTURE_OBJECTS, type BinaryLogStatus, type CaptureJob, type ChangeCapture, type EngineNode } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { HaproxyEndpoint } from '@holdfast/infra/endpoints/haproxy';
import { BinlogConsumer, type BinlogSource } from '../../../support/binlog-consumers.js';
import { connectTo, cutPower, mysqlHarness, PORT } from './engine-mysql.harness.js';
import { deployEmpty, never, PATIENCE_MS, pause, type EngineHarness } from '../engine.harness.js';
import { request } from '../../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../../machines/machine.local-harness.js';

export const CAPTURE_LOGIN = { user: LOGINS.cdc.user, password: 'capture-\'"\\-secret-5' };
const PORTS = { readWrite: 3306, readOnly: 3307 };

const backend = ({ name, machine, port }: EngineNode): { name: string; host: string; port: number } => ({ name, host: machine.address, port });

/** A primary and a replica behind an endpoint. Its methods do the steps of the operations, in their order. */
export class CaptureScene {
  readonly capture: ChangeCapture;
  local!: LocalHarness;
  harness!: EngineHarness;
  primary!: EngineNode;
  replica!: EngineNode;
  /** The read-write address. */
  address!: EngineNode;
  private readonly endpoint = new HaproxyEndpoint();
  private readonly consumers: BinlogConsumer[] = [];

  constructor(
    private readonly software: 'mariadb' | 'mysql',
    private readonly version: string,
  ) {
    this.capture = ENGINE_DRIVERS[software]![0]!.changeCapture!;
  }

  async start(): Promise<void> {
    const local = (this.local = await localHarness());
    this.harness = mysqlHarness(this.software, this.version, (name, port) => local.provider.create(request([port], name)), local.destroy);
    const { primary, replicas } = await deployEmpty(this.harness, 'cdc', 1);
    [this.primary, this.replica] = [primary, replicas[0]!];
    this.address = { ...primary, machine: await local.provider.create(request(Object.values(PORTS))) };
    await this.endpoint.open(this.address.machine, PORTS, { readWrite: backend(primary), readOnly: [] });
  }

  get job(): CaptureJob {
    return { primary: this.primary, replicas: [this.replica], credentials: this.harness.credentials, signal: never() };
  }

  async enable(): Promise<void> {
    await this.capture.enable(this.job, [CAPTURE_LOGIN], NO_CAPTURE_OBJECTS);
  }

  async log(node = this.primary): Promise<BinaryLogStatus> {
    return (await this.capture.read(node, this.harness.credentials.superuser)).binaryLog!;
  }

  sourceAt({ machine }: EngineNode): BinlogSource {
    return { host: machine.address, port: PORT, ...CAPTURE_LOGIN };
  }

  /** Follows the read-write address, from now or from a position. */
  async consume(position?: string): Promise<BinlogConsumer> {
    const { binDirectory } = await this.primary.machine.ensureSoftware(this.software, this.version);
    const tool = `${binDirectory}/${this.software === 'mariadb' ? 'mariadb-binlog' : 'mysqlbinlog'}`;
    const consumer = new BinlogConsumer(tool, this.sourceAt(this.address), position ?? (await this.log()).position);
    this.consumers.push(consumer);
    return consumer;
  }

  async stopConsumers(): Promise<void> {
    await Promise.all(this.consumers.splice(0).map((consumer) => consumer.stop()));
  }

  async write(id: number): Promise<void> {
    const client = await connectTo(this.address.machine.address, PORT);
    await client.query('INSERT INTO row_written VALUES (?)', [id]).finally(client.close);
  }

  /** Writes through the read-write address until it is stopped. A write that fails is not counted: it may have been committed or not. */
  startWriter(firstId: number): { readonly acknowledged: number[]; stop(): Promise<void> } {
    const [acknowledged, stopped] = [[] as number[], new AbortController()];
    const work = async (): Promise<void> => {
      for (let id = firstId; !stopped.signal.aborted; id += 1) {
        await this.write(id).then(
          () => acknowledged.push(id),
          () => undefined,
        );
        await pause(10);
      }
    };
    const done = work();
    return { acknowledged, stop: () => (stopped.abort(), done) };
  }

  setAcknowledgers(required: 0 | 1): Promise<void> {
    return this.harness.engine.setSyncPolicy(this.primary, { required, among: [this.replica.name] }, this.harness.credentials);
  }

  async switchOver(): Promise<void> {
    const [{ engine, credentials }, from, to] = [this.harness, this.primary, this.replica];
    await engine.reserveReplica(to, from.name, credentials);
    await engine.prepareSwitchover(from, to, credentials);
    await this.endpoint.route(this.address.machine, { readOnly: [] });
    const position = await engine.fence(from, credentials, PATIENCE_MS).catch(async (error: unknown) => {
      await this.endpoint.route(this.address.machine, { readWrite: backend(from), readOnly: [] });
      throw error;
    });
    await engine.waitForPosition(to, position, credentials, PATIENCE_MS);
    await this.promote();
    await this.rejoin();
  }

  async failOver(): Promise<void> {
    await cutPower(this.local, this.primary);
    await this.harness.engine.halt(this.primary);
    await this.promote();
  }

  /** Makes the former primary a replica. */
  async rejoin(): Promise<void> {
    const { engine, credentials } = this.harness;
    await engine.reserveReplica(this.primary, this.replica.name, credentials);
    await engine.rejoinAsReplica(this.replica, this.primary, credentials, never());
    await engine.waitUntilCaughtUp(this.replica, this.primary, credentials, never());
  }

  private async promote(): Promise<void> {
    [this.primary, this.replica] = [this.replica, this.primary];
    await this.setAcknowledgers(0);
    await this.harness.engine.promote(this.primary, this.harness.credentials);
    await this.endpoint.route(this.address.machine, { readWrite: backend(this.primary), readOnly: [] });
  }
}

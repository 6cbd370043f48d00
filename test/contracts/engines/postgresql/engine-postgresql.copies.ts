import { type CopyProgress, type EngineNode, MachineUnreachable, WorkerStopping } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { runWhileWriting } from '@holdfast/infra/waiting';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, type Context, TEST_TIMEOUT_MS, withDisk } from './engine-postgresql.context.js';
import { deploy, type MakeEngineHarness, never, pause } from '../engine.harness.js';
import { installWithCertificate } from '../node-identity.js';

const COPY_SERVICE = 'postgresql-copy';
/** More than the buffers between two processes hold, so that a copy that stands still stands in the middle. */
const ROWS_BYTES = 64 * 1024 ** 2;

/** What happens to a copy when something goes wrong meanwhile. */
export const copies = (name: string, make: MakeEngineHarness): void => {
  describe(`${name}: a copy`, () => {
    const context = {} as Context;
    beforeAll(async () => {
      const harness = await make();
      const cluster = await deploy(harness, 'source', 0);
      Object.assign(context, { harness, cluster });
      await ask(cluster.primary, `create table bulk as select repeat(md5(n::text), 30) from generate_series(1, ${ROWS_BYTES / 1024}) n`);
    }, TEST_TIMEOUT_MS);
    afterAll(() => context.harness.destroy(), TEST_TIMEOUT_MS);

    endings(context);
    slowness(context);
  });
};

const emptyNode = async ({ harness, cluster }: Context, name: string): Promise<EngineNode> => {
  const node = await harness.createNode(name);
  await installWithCertificate(harness.engine, node);
  await harness.engine.reserveReplica(cluster.primary, name, harness.credentials);
  return node;
};

/** Copies begin with a checkpoint: without the process that makes it they wait. Answers how to let it go on. */
const holdCheckpoints = async (primary: EngineNode): Promise<() => void> => {
  const [pid] = await ask(primary, `select pid from pg_stat_activity where backend_type = 'checkpointer'`);
  process.kill(Number(pid), 'SIGSTOP');
  return () => void process.kill(Number(pid), 'SIGCONT');
};

const SENDERS = `select count(*) from pg_stat_replication where application_name like 'pg_basebackup%'`;

const endings = (context: Context): void => {
  it.each(['worker', 'connection'])(
    'goes on when its %s is lost, and the next call waits for the same one',
    async (lost) => {
      const { harness, cluster } = context;
      const node = await emptyNode(context, `lost-${lost}`);
      const letGoOn = await holdCheckpoints(cluster.primary);
      const worker = new AbortController();
      let isCut = false;
      const readFile = (path: string) => (isCut ? Promise.reject(new MachineUnreachable('The connection was reset.')) : node.machine.readFile(path));
      const fileExists = (path: string) => (isCut ? readFile(path).then(() => true) : node.machine.fileExists(path));
      const machine = Object.create(node.machine, { readFile: { value: readFile }, fileExists: { value: fileExists } }) as EngineNode['machine'];
      const first = harness.engine.cloneFrom({ ...node, machine }, cluster.primary, harness.credentials, worker.signal);
      try {
        await holdsSoon(async () => expect(await ask(cluster.primary, SENDERS)).toEqual(['1']));
        const { pid } = await node.machine.serviceStatus(COPY_SERVICE);
        if (lost === 'worker') worker.abort(new WorkerStopping());
        else isCut = true;
        await expect(first).rejects.toThrow();
        const second = harness.engine.cloneFrom(node, cluster.primary, harness.credentials, never());
        await pause(200);
        expect(await node.machine.serviceStatus(COPY_SERVICE)).toEqual({ state: 'running', pid });
        letGoOn();
        await second;
      } finally {
        letGoOn();
      }
      expect((await node.machine.serviceStatus(COPY_SERVICE)).state).toBe('absent');
      expect(await node.machine.fileExists('pgdata/PG_VERSION')).toBe(true);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'leaves nothing running and nothing on the disk when it is cancelled, and when it stands still',
    async () => {
      const { harness, cluster } = context;
      const node = await emptyNode(context, 'given-up');
      const expectNothing = async (): Promise<void> => {
        expect((await node.machine.serviceStatus(COPY_SERVICE)).state).toBe('absent');
        expect(await node.machine.fileExists('pgdata.unfinished')).toBe(false);
      };
      const letGoOn = await holdCheckpoints(cluster.primary);
      try {
        const cancel = new AbortController();
        const cancelled = harness.engine.cloneFrom(node, cluster.primary, harness.credentials, cancel.signal);
        await holdsSoon(async () => expect(await ask(cluster.primary, SENDERS)).toEqual(['1']));
        cancel.abort(new Error('enough'));
        await expect(cancelled).rejects.toThrow();
        await expectNothing();

        const impatient = new PostgresqlEngine({ copyStallTimeoutMs: 1_000 });
        await expect(impatient.cloneFrom(node, cluster.primary, harness.credentials, never())).rejects.toThrow(/made no progress for 1 s/);
        await expectNothing();
      } finally {
        letGoOn();
      }
      await holdsSoon(async () => expect(await ask(cluster.primary, SENDERS)).toEqual(['0']));
    },
    TEST_TIMEOUT_MS,
  );

  it('is not begun where it does not fit: both sizes are told', async () => {
    const { harness, cluster } = context;
    const node = withDisk(await emptyNode(context, 'small'), { diskFreeBytes: 200 * 1024 ** 2 });
    await expect(harness.engine.cloneFrom(node, cluster.primary, harness.credentials, never())).rejects.toThrow(
      /^small: a copy of source-1 needs 0\.\d GiB, and 0\.2 GiB are free/,
    );
    expect((await node.machine.serviceStatus(COPY_SERVICE)).state).toBe('absent');
  });
};

const slowness = (context: Context): void => {
  it('by a command goes on while its files change, and is ended when only others do', async () => {
    const { machine } = await context.harness.createNode('stalling');
    const script = 'mkdir own; for n in $(seq 40); do printf $n > own/copied; sleep 0.1; done; while sleep 0.1; do date > other; done';
    await expect(runWhileWriting(machine, 'own', { argv: ['sh', '-c', script] }, 3_000)).rejects.toMatchObject({ exitCode: 'timeout' });
    expect(await machine.readFile('own/copied')).toBe('40');
  }, TEST_TIMEOUT_MS);

  it(
    'survives a new node that does not answer for longer than replicas are waited for, and tells how far it is',
    async () => {
      const { harness, cluster } = context;
      const node = await emptyNode(context, 'slow');
      await ask(cluster.primary, `alter system set wal_sender_timeout = '1s'`);
      await ask(cluster.primary, 'select pg_reload_conf()');
      const progress: CopyProgress[] = [];
      const copy = harness.engine.cloneFrom(node, cluster.primary, harness.credentials, never(), (step) => progress.push(step));
      // As a disk does whose fsync takes its time: both of pg_basebackup's processes stand still while they get data and log.
      const log = `select count(*) from pg_stat_replication where application_name like 'pg_basebackup%' and state in ('streaming', 'catchup')`;
      await holdsSoon(async () => expect(await ask(cluster.primary, log)).toEqual(['1']));
      const { pid } = await node.machine.serviceStatus(COPY_SERVICE);
      process.kill(-(pid as number), 'SIGSTOP');
      await holdsSoon(async () => expect(progress.length).toBeGreaterThan(0));
      await pause(2_500);
      process.kill(-(pid as number), 'SIGCONT');
      await copy;
      expect(progress.at(-1)?.doneBytes).toBeGreaterThan(0);
      await ask(cluster.primary, 'alter system reset wal_sender_timeout');
      await ask(cluster.primary, 'select pg_reload_conf()');
    },
    TEST_TIMEOUT_MS,
  );
};

import { connect } from 'node:net';
import { connect as connectSecurely } from 'node:tls';
import type { EngineNode, MigrationJob } from '@holdfast/domain';
import { relayFor } from '../../../engines/src/redis/migration/links.js';
import { startForeignRedis } from '../../support/foreign-redis.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { identityFor } from '../engines/node-identity.js';
import { ask } from '../engines/redis/engine-redis.harness.js';
import { quietly, redisMigrationHarness, TEST_MS } from './migration-redis.harness.js';
import { handOverSteps, newJob } from './migration.contract.js';

const [LISTED, OTHER] = ['127.200.0.9', '127.201.0.9'];

/** Whether the relay answers a client with this address. */
const answers = (job: MigrationJob, reader: 'source' | 'target', localAddress: string): Promise<boolean> =>
  new Promise((resolve) => {
    const plain = connect({ ...relayFor(job, reader), localAddress });
    const socket = reader === 'source' && job.source.tls !== 'disable' ? connectSecurely({ socket: plain, rejectUnauthorized: false }) : plain;
    const end = (hasAnswered: boolean): void => {
      resolve(hasAnswered);
      socket.destroy();
    };
    for (const event of ['error', 'close']) socket.on(event, () => end(false));
    socket.on('data', () => end(true)).write('*1\r\n$4\r\nPING\r\n');
  });

it.each([false, true])(
  'admits only the source and the allowlist to the port for reverse replication (TLS: %s)',
  async (encrypts) => {
    const harness = await redisMigrationHarness('valkey-9', 'valkey-9');
    const { migrator, nodes } = harness;
    const identity = await identityFor({ name: 'source', machine: { address: '127.0.0.1' } } as EngineNode);
    const foreign = await startForeignRedis({ engine: 'valkey', version: '9', ...(encrypts && { identity }) });
    try {
      const job = { ...(await newJob({ ...harness, foreign }, 'relay', 0)), allowlist: ['127.200.0.0/16', '2001:db8::/32'] };
      await migrator.copy(job, quietly);
      // A relay serves one client at a time, so each is asked while its replica is away.
      await migrator.prepare(job, 'source', { reverse: true });
      const admitted = async (): Promise<boolean[]> => [await answers(job, 'source', LISTED), await answers(job, 'source', OTHER)];
      await holdsSoon(async () => expect(await admitted()).toEqual([true, false]));
      await migrator.admit?.(job.target.machine, [OTHER]);
      expect(await admitted()).toEqual([false, true]);
      await migrator.admit?.(job.target.machine, []);
      expect(await admitted()).toEqual([true, true]);

      for (const step of handOverSteps(migrator, job, 'source')) await step();
      await ask(job.target, ['SET', 'after', 'the cut-over']);
      await holdsSoon(async () => expect(await foreign.run(['GET', 'after'])).toBe('the cut-over'));
      await migrator.prepare(job, 'target', { reverse: true });
      expect(await answers(job, 'target', LISTED)).toBe(false);
    } finally {
      await Promise.all([nodes.destroy(), foreign.destroy(), harness.foreign.destroy()]);
    }
  },
  TEST_MS,
);

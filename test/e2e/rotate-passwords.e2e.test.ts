// Holdfast's own passwords in a cluster are replaced under a writer. The tests build on each other.
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { defaultVersionOf, healthStream, secretPrefix } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { eventually } from '../support/api-client.js';
import { backupsOf, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { familyOf } from '../support/family-of.js';
import { holdsSoon } from '../support/holds-soon.js';
import { expectReplaced, internalLogins, whilePoolLogsIn } from '../support/internal-passwords.js';
import { loseMachine } from '../support/lose-machine.js';
import { underPooledClients } from '../support/pooled-clients.js';
import { askerOf } from '../support/servers/index.js';
import { connectToShards } from '../support/servers/shard-asker.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';
import { startWriter, type Writer } from '../../services/cli/src/demo/write-gap.js';

/** One engine, such as `postgresql`, `mariadb-group` or `valkey-sharded`. */
const CHOSEN = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const [ENGINE = '', MODE = 'replicated'] = CHOSEN.split('-');
const IS_SQL = familyOf(ENGINE) !== 'redis';
const SHAPE = {
  replicated: { nodes: 3, replication: IS_SQL ? 'sync' : 'async' },
  group: { mode: 'multi-primary', nodes: 3 },
  sharded: { mode: 'sharded', nodes: 6, shards: 3, replicasPerShard: 1 },
}[MODE];
const NAME = `pw-${CHOSEN}`;
const PATH = `/clusters/${NAME}`;
const ROTATE = `clusters rotate-passwords ${NAME} --wait`;
const PATIENCE_MS = 120_000;
const hasPool = familyOf(ENGINE) === 'postgresql';
jest.setTimeout(600_000);

let stack: TestStack;
let earlierBackup: string;
const writers: Writer[] = [];

const healthy = (): Promise<void> =>
  holdsSoon(async () => {
    const { health, operation, hasFormerPasswords } = (await stack.api.get(PATH)).body;
    expect({ state: health['state'], operation, hasFormerPasswords }).toEqual({ state: 'healthy' });
  }, PATIENCE_MS);

const connect = MODE === 'sharded' ? connectToShards : askerOf(ENGINE).connect;
const urlOf = async (name: string, address?: 'pooled'): Promise<string> => clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body, address);
const write = async (table: string): Promise<Writer> => {
  writers.push(await startWriter({ url: await urlOf(NAME), table, connect, intervalMs: 50 }));
  return writers.at(-1)!;
};

const backUp = async (): Promise<void> => {
  await eventually('no backup runs', PATIENCE_MS, async () => (await backupsOf(stack, NAME)).operationId === undefined || undefined);
  await run(stack, `backups create ${NAME} --wait`);
};

const nextSecrets = async (): Promise<unknown[]> => {
  const prefix = `${secretPrefix((await readCluster(stack, NAME)).id)}next-password/`;
  return (await stack.store.pool.query('select reference from secrets.secrets where starts_with(reference, $1)', [prefix])).rows;
};

/** Begins a rotation, and kills the worker once Holdfast logs in with the new passwords. */
const interruptRotation = async (): Promise<string> => {
  const { id } = await readCluster(stack, NAME);
  const operationId = await stack.api.accepted('POST', `${PATH}/rotate-passwords`, {});
  const begun = `select from event_store.events where type = 'PasswordRotationBegun' and data->>'clusterId' = $1 and data->>'id' = $2`;
  await eventually('the rotation has begun', PATIENCE_MS, async () => (await stack.store.pool.query(begun, [id, operationId])).rows[0]);
  await stack.kill('worker');
  return operationId;
};

beforeAll(async () => {
  const engine = findEngine(ENGINE);
  stack = await TestStack.start();
  await stack.deploy(NAME, { engine: ENGINE, version: engine && defaultVersionOf(engine), preview: true, ...SHAPE });
  if (hasPool) await run(stack, `clusters enable-pool ${NAME} --wait`);
  const rows = await connect(await urlOf(NAME), 'earlier');
  await rows.prepare();
  await rows.write(1).finally(() => rows.close());
});
afterAll(async () => {
  await Promise.allSettled(writers.map((writer) => writer.stop()));
  await stack.stop();
});

it('takes a backup beforehand', async () => {
  await run(stack, `backups configure ${NAME} local`);
  await backUp();
  earlierBackup = (await backupsOf(stack, NAME)).items.find(({ origin }) => origin === 'manual')!.id;
});

it('replaces the passwords twice, disturbs no client, and finds no node faulty', async () => {
  await expect(run(stack, `${ROTATE} --finish`)).rejects.toThrow('is unfinished');
  const faults = async (): Promise<unknown[]> => [...(await stack.store.readStream(healthStream((await readCluster(stack, NAME)).id)))];
  await healthy();
  const [before, writer] = [await faults(), await write('during')];
  const rotateTwice = async (): Promise<void> => {
    for (const _ of [1, 2]) {
      const former = await internalLogins(stack, NAME);
      await whilePoolLogsIn(stack, NAME, () => run(stack, ROTATE));
      await expectReplaced(stack, NAME, former);
    }
  };
  if (hasPool) expect(await underPooledClients(await urlOf(NAME, 'pooled'), rotateTwice)).toMatchObject({ errors: [], missingCount: 0 });
  else await rotateTwice();
  expect(await writer.stop()).toMatchObject({ missingIds: [], brokenCount: 0 });
  expect([await nextSecrets(), await faults()]).toEqual([[], before]);
});

it('still rotates the application’s password, and lets a restarted node and a new one join', async () => {
  await run(stack, `credentials rotate ${NAME} --wait`);
  await run(stack, `nodes reboot ${(await readCluster(stack, NAME)).nodes.at(-1)?.name} --wait`);
  if (MODE === 'group') await run(stack, `nodes add ${NAME} --wait`);
  await healthy();
});

it('restores a backup from before, and takes another', async () => {
  await run(stack, `backups restore ${NAME} --backup ${earlierBackup} --name ${NAME}-copy${MODE === 'replicated' ? ' --nodes 1' : ''} --wait`);
  const rows = await connect(await urlOf(`${NAME}-copy`), 'earlier');
  expect((await rows.idsFrom(1).finally(() => rows.close())).map(Number)).toEqual([1]);
  await run(stack, `clusters delete ${NAME}-copy --no-backup --confirm ${NAME}-copy --wait`);
  await backUp();
});

if (MODE === 'replicated') {
  it('fails over when worker and primary are lost half way, and finishes once the lost node is removed', async () => {
    const [former, { nodes }] = [await internalLogins(stack, NAME), await readCluster(stack, NAME)];
    const lost = nodes.find(({ role }) => role === 'primary')!;
    const writer = await write('interrupted');
    await interruptRotation();
    await loseMachine(stack, lost, 'local');
    // As if the replicas had the password that the successor lacks, whichever that is.
    const { machinesDirectory } = stack.configuration;
    const passfiles = readdirSync(machinesDirectory, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('/passfile'));
    expect(passfiles).toHaveLength(hasPool ? 2 : 0);
    for (const path of passfiles) writeFileSync(join(machinesDirectory, path), '*:*:*:holdfast_replication:other\n');
    await stack.startPart('worker');
    await holdsSoon(async () => {
      const { nodes: now, busyWith } = await readCluster(stack, NAME);
      expect([now.find(({ role }) => role === 'primary')?.id === lost.id, busyWith]).toEqual([false, undefined]);
    }, PATIENCE_MS);
    const report = await writer.stop();
    if (IS_SQL) expect(report).toMatchObject({ missingIds: [] });
    const rows = await connect(await urlOf(NAME), 'earlier');
    await rows.write(2).finally(() => rows.close());
    await holdsSoon(async () => expect(await run(stack, `clusters show ${NAME}`)).toContain('being replaced'));
    await expect(run(stack, ROTATE)).rejects.toThrow('still being replaced');
    await run(stack, `nodes remove ${lost.name} --lost --confirm ${lost.name} --wait`);
    await healthy();
    await expectReplaced(stack, NAME, former);
  });

  it('changes nothing while a node is down', async () => {
    const [former, { nodes }] = [await internalLogins(stack, NAME), await readCluster(stack, NAME)];
    const lost = nodes.find(({ role }) => role === 'replica')!;
    await loseMachine(stack, lost, 'local');
    await expect(run(stack, ROTATE)).rejects.toThrow(new RegExp(`${lost.name}.*(Nothing was changed|out of service)`, 's'));
    const passwords = (logins: typeof former): string[] => logins.map(({ password }) => password);
    expect([passwords(await internalLogins(stack, NAME)), await nextSecrets()]).toEqual([passwords(former), []]);
  });
} else {
  it('finishes although the worker is killed', async () => {
    const former = await internalLogins(stack, NAME);
    const operationId = await interruptRotation();
    await stack.startPart('worker');
    await stack.succeeded(operationId);
    await expectReplaced(stack, NAME, former);
  });
}

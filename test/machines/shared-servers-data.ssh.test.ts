// A restore in place and a release of a cluster whose three servers also run Holdfast. The tests build on each other.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { MEMBER_UNITS } from '@holdfast/infra/member';
import { connectToPostgresql, startWriter } from '../../services/cli/src/demo/write-gap.js';
import { holdsSoon } from '../support/holds-soon.js';
import { outputOf } from '../support/installed-package.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { ThreeServers } from '../support/three-servers.js';

const TEST_MS = 15 * 60_000;
const WAIT_MS = 6 * 60_000;

let scene: ThreeServers;
let s3: S3Server | undefined;
let url: string;

const holdfast = (line: string): Promise<ReturnType<typeof JSON.parse>> => scene.json(...line.split(' '));
const onEach = (...argv: string[]): Promise<string[]> => Promise.all(scene.addresses.map((address) => scene.containers.inside(address, ...argv)));
const processes = (): Promise<string[]> => onEach('systemctl', 'show', '--property=MainPID', MEMBER_UNITS.etcd, MEMBER_UNITS.store, MEMBER_UNITS.gateway);

const step = (name: string, work: () => Promise<void>): void => {
  const explained = async (error: unknown): Promise<never> => Promise.reject(new Error(`${String(error)}\n${await scene.evidence()}`, { cause: error }));
  it(name, () => work().catch(explained), TEST_MS);
};

/** Writes a row, and returns all rows. */
const write = async (id: number): Promise<number[]> => {
  const rows = await connectToPostgresql(url, 'kept');
  try {
    await rows.prepare();
    await rows.write(id);
    return (await rows.idsFrom(1)).map(Number).sort();
  } finally {
    rows.close();
  }
};

const has = (serving: number, standby: number): Promise<void> =>
  holdsSoon(async () => {
    const { health, operation, nodes, aside } = (await scene.api.get('/clusters/shop')).body;
    expect({ health, operation, counts: [nodes.length, aside?.['nodes'].length ?? 0] }).toEqual({ health: { state: 'healthy' }, counts: [serving, standby] });
  }, WAIT_MS);

const moveHoldfast = async (): Promise<void> => {
  const active = await scene.whole();
  await scene.move(scene.addresses.find((address) => address !== active) ?? '');
};

// The first run builds Temporal.
beforeAll(async () => {
  scene = await ThreeServers.start({ engine: 'postgresql', env: { HOLDFAST_DEFAULT_BACKUPS: 'no', HOLDFAST_MAKER_SOURCES: 'no' } });
  const { address } = await scene.containers.start();
  s3 = await startS3(undefined, { address, pid: await scene.containers.initOf(address) });
  await holdfast(`clusters deploy shop --engine postgresql --version 15 --nodes 3 --sync --provider ssh --address ${scene.containers.spareAddress()} --wait`);
  url = (await holdfast('credentials show shop')).url;
}, 3 * TEST_MS);

afterAll(async () => {
  await s3?.stop();
  await scene?.stop();
}, TEST_MS);

step('restores in place on borrowed servers, although Holdfast moves meanwhile, and restarts no part of a member', async () => {
  await write(1);
  expect(await scene.api.request('PUT', '/clusters/shop/backup-repository', { ...s3?.location, login: s3?.login })).toMatchObject({ status: 200 });
  let backup = '';
  await holdsSoon(async () => {
    const { items, operationId } = (await scene.api.get('/clusters/shop/backups')).body;
    expect({ operationId, items }).toMatchObject({ operationId: undefined, items: [{ proof: { outcome: 'proven' } }] });
    backup = String(items[0]?.['id']);
  }, WAIT_MS);
  await write(2);
  const before = await processes();

  const { operation } = await holdfast(`backups in-place shop --backup ${backup} --borrow-servers --allow-single-copy --confirm shop`);
  await holdsSoon(async () => expect((await scene.api.get('/clusters/shop')).body['aside']?.['nodes']).toHaveLength(1), WAIT_MS);
  await moveHoldfast();
  expect((await scene.api.get(`/operations/${operation.id}`)).body['state']).toBe('running');
  outputOf(await scene.cli('operations', 'watch', operation.id));
  await has(2, 1);
  expect(await write(3)).toEqual([1, 3]);
  await holdfast('backups accept shop --confirm shop --wait');
  await has(3, 0);

  expect(await processes()).toEqual(before);
  await holdsSoon(async () => expect((await scene.api.get('/control-plane')).body).toMatchObject({ survivesAnyLoss: true }), WAIT_MS);
});

step('releases the cluster behind an allowlist, after which it serves and Holdfast still moves', async () => {
  const [client] = await onEach('sh', '-c', 'ip route show default | cut -d " " -f 3');
  await holdfast(`access allow shop ${client} --allow-lockout --wait`);
  const before = await processes();
  const writer = await startWriter({ url });
  try {
    await holdfast('clusters release shop --confirm shop --wait');
    expect((await scene.api.get('/hosts')).body['items']).toEqual([]);
    await moveHoldfast();
    await scene.whole();
    await writer.nextAcknowledged(WAIT_MS);
  } finally {
    expect(await writer.stop()).toMatchObject({ brokenCount: 0, missingIds: [] });
  }
  expect(await processes()).toEqual(before);
  expect((await scene.api.get('/control-plane')).body).toMatchObject({ survivesAnyLoss: true });
});

// A backup and a restore as services of systemd, while the worker is killed, Temporal restarts, and SSH connections are reset.
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { operationStream, servingPrimaryOf } from '@holdfast/domain';
import { provenBackups } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { queryOnce } from '../support/pooled-clients.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { startSshCluster, type SshCluster } from '../support/ssh-cluster.js';
import { readCluster } from '../support/truth.js';

const PATIENCE_MS = 240_000;
/** Longer than Temporal waits for a heartbeat. */
const AWAY_MS = 12_000;
const ROWS = 1_000;
jest.setTimeout(600_000);

/** While `hold` exists, a transfer notes its process and its unit, and passes on only one block a second. */
const SLOW_ZSTD = `#!/bin/sh
case $HOLDFAST_TRANSFER in *' put '* | *' get '*) ;; *) exec zstd.real "$@" ;; esac
case " $* " in *' -V '*) exec zstd.real "$@" ;; esac
[ -e /srv/gate/hold ] || exec zstd.real "$@"
echo "$$ $(grep -o 'holdfast-[^/]*[.]service' /proc/self/cgroup | head -n 1)" >> /srv/gate/starts
slowly() { head -c 1M; while [ -e /srv/gate/hold ]; do head -c 32K; sleep 1; done; cat; }
case " $* " in *' -d '*) zstd.real "$@" | slowly ;; *) slowly | zstd.real "$@" ;; esac`;
const INSTALL_GATE = `apt-get -q -y install --no-install-recommends zstd && dpkg-divert --rename --divert /usr/bin/zstd.real /usr/bin/zstd
printf %s "$0" > /usr/bin/zstd && chmod 755 /usr/bin/zstd && mkdir -m 777 /srv/gate`;
const RESET_SSH = `add table inet test_reset
add chain inet test_reset input { type filter hook input priority -300; }
add rule inet test_reset input tcp dport 22 counter reject with tcp reset`;

let scene: SshCluster, s3: S3Server;
/** The operation under test, and the server that does its work. */
let operation: string, address: string;
let firstStart: string;

const on = (script: string): Promise<string> => scene.containers.inside(address, 'sh', '-ec', script);
const urlOf = async (name: string): Promise<string> => clientUrl((await scene.stack.api.get(`/clusters/${name}/credentials`)).body);
const doneBytes = async (): Promise<number> =>
  Number(/"doneBytes":(\d+)/.exec(JSON.stringify((await scene.stack.api.get(`/operations/${operation}`)).body))?.[1] ?? 0);
/** Only a worker that is watching the job reports progress. */
const isWatched = async (): Promise<void> => {
  for (let round = 0; round < 2; round += 1) {
    const before = await doneBytes();
    await holdsSoon(async () => expect(await doneBytes()).toBeGreaterThan(before), PATIENCE_MS);
  }
};
const lostContacts = async (): Promise<number> =>
  (await scene.stack.store.readStream(operationStream(operation))).filter(({ data }) => JSON.stringify(data).includes('machine-unreachable')).length;

const FAULTS: Readonly<Record<string, () => Promise<void>>> = {
  'the worker is killed': async () => {
    await scene.stack.kill('worker');
    await scene.stack.startPart('worker');
  },
  'Temporal is killed': async () => {
    await scene.stack.kill('temporal');
    await delay(AWAY_MS);
    await scene.stack.startPart('temporal');
  },
  'SSH connections are reset': async () => {
    const before = await lostContacts();
    await scene.containers.inside(address, 'nft', RESET_SSH);
    await holdsSoon(async () => expect(await lostContacts()).toBeGreaterThan(before), PATIENCE_MS);
    await on('nft delete table inet test_reset');
  },
};

beforeAll(async () => {
  scene = await startSshCluster({ hosts: 1, input: { mode: 'single', nodes: 1 } });
  const { stack, containers, name } = scene;
  const storage = (await containers.start()).address;
  s3 = await startS3(undefined, { address: storage, pid: await containers.initOf(storage) });
  await scene.addHost();
  await Promise.all(scene.addresses.map((host) => containers.inside(host, 'sh', '-ec', INSTALL_GATE, SLOW_ZSTD)));
  await queryOnce(await urlOf(name), `create table orders as select generate_series(1, ${ROWS}) as id`);
  await stack.api.request('PUT', `/clusters/${name}/backup-repository`, { ...s3.location, login: s3.login });
  await provenBackups(stack, name, 1);
});
afterAll(async () => {
  await s3?.stop();
  await scene?.stop();
});

const WORK = {
  backup: {
    host: 0,
    begin: (): Promise<string> => scene.stack.api.accepted('POST', `/clusters/${scene.name}/backups`, {}),
    check: async (): Promise<void> => void (await provenBackups(scene.stack, scene.name, 2)),
  },
  restore: {
    host: 1,
    begin: (): Promise<string> => scene.stack.api.accepted('POST', `/clusters/${scene.name}/restores`, { name: 'copy' }),
    check: async (): Promise<void> => {
      expect(servingPrimaryOf(await readCluster(scene.stack, 'copy')).address).toBe(address);
      expect(await queryOnce(await urlOf('copy'), 'table orders')).toHaveLength(ROWS);
    },
  },
};

describe.each(Object.entries(WORK))('a %s', (_, { host, begin, check }) => {
  beforeAll(async () => {
    address = String(scene.addresses[host]);
    await on(': > /srv/gate/hold');
    operation = await begin();
    await isWatched();
    firstStart = await on('cat /srv/gate/starts');
  });

  it('is a service of systemd', () => expect(firstStart).toMatch(/^\d+ holdfast-\S+\.service$/));

  it.each(Object.entries(FAULTS))('goes on in the same process after %s', async (__, fault) => {
    await fault();
    await isWatched();
    expect(await on('cat /srv/gate/starts')).toBe(firstStart);
  });

  it('is finished by that process, and leaves no job', async () => {
    await on(`kill -0 ${Number.parseInt(firstStart, 10)}; rm /srv/gate/hold`);
    await scene.stack.succeeded(operation, PATIENCE_MS);
    await check();
    const leftovers = "find /var/lib/holdfast /etc/systemd/system -name '*.job' -o -name 'holdfast-*pg*-????????????????.service'";
    await holdsSoon(async () => expect(await on(leftovers)).toBe(''), PATIENCE_MS);
  });
});

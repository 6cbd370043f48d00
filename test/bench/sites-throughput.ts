// The throughput of the cluster `east` while a standby follows it from the west, and while a plain PostgreSQL replica does.
import { LOGINS, secretReference, servingPrimaryOf } from '@holdfast/domain';
import { holdsSoon } from '../support/holds-soon.js';
import { readCluster } from '../support/read-cluster.js';
import { clientOn, SETTLE_MS, settled, urlAt, whenFree, type TwoSites } from '../support/two-sites.js';
import { paired, type Figure } from './figures.js';

const RATIO_MIN = 0.9;
const LOAD = 'pgbench --no-vacuum --client=8 --jobs=2 --time=15';
const [STANDBY, SLOT, DATA] = ['follower', 'plain', '/var/tmp/plain'];
const PG_CTL = `/usr/lib/postgresql/15/bin/pg_ctl --pgdata=${DATA} --log=${DATA}/log`;
/** The plain replica has the source's values of what limits a replica or its replay. */
const SETTINGS = `select format('%s = %L', name, current_setting(name)) from pg_settings where name in ('max_connections', 'max_worker_processes',
  'max_wal_senders', 'max_prepared_transactions', 'max_locks_per_transaction', 'shared_buffers', 'max_wal_size', 'checkpoint_timeout')`;

/** Only one follower runs at a time, and it has caught up before and after its turn. Removes both at the end. */
export const compareThroughput = async (scene: TwoSites, runs: number, say: (line: string) => void): Promise<Figure> => {
  const { stack, containers, hosts } = scene;
  const [cluster, url] = [await readCluster(stack, 'east'), await urlAt(stack, 'east')];
  const { address = '', port } = servingPrimaryOf(cluster);
  const loginAs = async (login: 'superuser' | 'replication'): Promise<string> => {
    const password = encodeURIComponent(await stack.secrets.get(secretReference(cluster.id, login)));
    return `postgresql://${LOGINS[login].user}:${password}@${address}:${port}/postgres`;
  };
  const ask = async (sql: string): Promise<string> => clientOn(scene, address, await loginAs('superuser'), `psql -Atc "${sql}"`);
  const asPostgres = (script: string): Promise<string> => containers.inside(hosts.west[1], 'runuser', '-u', 'postgres', '--', 'sh', '-ec', `cd /\n${script}`);
  const caughtUp = (): Promise<void> =>
    holdsSoon(async () => {
      const lags = await ask(`select pg_current_wal_lsn() - replay_lsn < 65536 from pg_stat_replication where client_addr in ('${hosts.west.join("', '")}')`);
      if (lags !== 't') throw new Error(`Expected one follower in the west that has caught up, but found: ${lags}`);
    }, SETTLE_MS);
  const measure = async (): Promise<number> => {
    await caughtUp();
    await ask('checkpoint');
    const report = await clientOn(scene, address, url, LOAD);
    await caughtUp();
    return Number(/tps = ([\d.]+)/.exec(report)![1]);
  };

  await clientOn(scene, address, url, 'pgbench --initialize --quiet --scale=8');
  await asPostgres(`pg_basebackup -d '${await loginAs('replication')}?sslmode=require' -D ${DATA} --checkpoint=fast --create-slot --slot=${SLOT} -R
echo "${await ask(SETTINGS)}
listen_addresses = ''
unix_socket_directories = '${DATA}'" > ${DATA}/postgresql.conf
echo 'local all all peer' > ${DATA}/pg_hba.conf`);
  await whenFree(stack, `standbys create east --name ${STANDBY} --nodes 1 --host ${hosts.west[0]} --wait`);
  const [ours, plain] = [[] as number[], [] as number[]];
  const withStandby = async (): Promise<void> => {
    await whenFree(stack, `clusters start ${STANDBY} --wait`);
    await settled(stack, 'east', STANDBY);
    ours.push(await measure());
    await whenFree(stack, `clusters stop ${STANDBY} --confirm ${STANDBY} --wait`);
  };
  const withPlain = async (): Promise<void> => {
    await asPostgres(`${PG_CTL} start`);
    plain.push(await measure());
    await asPostgres(`${PG_CTL} stop`);
  };
  await whenFree(stack, `clusters stop ${STANDBY} --confirm ${STANDBY} --wait`);
  for (let run = 0; run < runs; run += 1) {
    // The tables grow, so neither may always come first.
    for (const turn of run % 2 === 0 ? [withPlain, withStandby] : [withStandby, withPlain]) await turn();
    say(`${ours[run].toFixed(0)} transactions/s with a standby, ${plain[run].toFixed(0)} with a plain replica`);
  }
  await whenFree(stack, `clusters delete ${STANDBY} --no-backup --confirm ${STANDBY} --wait`);
  await ask(`select pg_drop_replication_slot('${SLOT}')`);
  await clientOn(scene, address, url, 'pgbench --initialize --init-steps=d');
  const what = 'pgbench at a source with a standby; raw: with a plain replica there';
  return paired({ bench: 'sites', what, unit: 'tps', goal: `ratio ≥ ${RATIO_MIN}; aim 1` }, ours, plain, (ratio) => ratio >= RATIO_MIN);
};

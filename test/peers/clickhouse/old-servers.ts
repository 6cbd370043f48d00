// Debian 12's ClickHouse 18.16 and ZooKeeper: the only servers at hand that replicate.
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Sql } from '@holdfast/engines/clickhouse';
import { installFolder, unpackMissing, unpackWithoutNeeds, writeStarter } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../../contracts/machines/machine.local-harness.js';
import { installMissing } from '../../support/debian-packages.js';
import { freePort } from '../../support/free-ports.js';
import { holdsSoon } from '../../support/holds-soon.js';

const HOME = join(toolsDirectory, 'clickhouse-stand-in', 'debian');
const JAVA_PACKAGES = ['libzookeeper-java', 'libslf4j-java', 'libdropwizard-metrics-java', 'libsnappy-java', 'libcommons-io-java'];
const JARS = ['zookeeper', 'zookeeper-jute', 'slf4j-api', 'slf4j-nop', 'metrics-core', 'snappy-java', 'commons-io'];
const LOGIN = { user: 'default', password: 'of-this-test' };

export class OldServers {
  private readonly folder = mkdtempSync(join(tmpdir(), 'holdfast-replicas-'));
  private readonly processes = new Map<Sql | 'keeper', ChildProcess>();
  keeperPort = 0;

  async startKeeper(): Promise<void> {
    await installMissing({ java: 'default-jre-headless' });
    await installFolder(HOME, 'bin/clickhouse-server', async (made, scratch) => {
      await unpackMissing(['clickhouse-server'], made, join(scratch, 'server'), () => undefined);
      await unpackWithoutNeeds(JAVA_PACKAGES, made, join(scratch, 'keeper'), () => undefined);
      await writeStarter(made, 'clickhouse-server', 'usr/sbin/clickhouse-server');
    });
    this.keeperPort = await freePort();
    const file = join(this.folder, 'zoo.cfg');
    writeFileSync(file, `dataDir=${this.folder}/keeper\nclientPortAddress=127.0.0.1\nclientPort=${this.keeperPort}\nadmin.enableServer=false\n`);
    const path = JARS.map((name) => `${HOME}/usr/share/java/${name}.jar`).join(':');
    const argv = ['-Xmx128m', '-XX:TieredStopAtLevel=1', '-cp', path, 'org.apache.zookeeper.server.ZooKeeperServerMain', file];
    this.processes.set('keeper', spawn('java', argv, { stdio: 'inherit' }));
  }

  /** Starts a server on an empty disk. */
  async start(replica: string): Promise<Sql> {
    const [port, partsPort] = [await freePort(), await freePort()];
    const folder = join(this.folder, String(port));
    mkdirSync(folder);
    writeFileSync(
      join(folder, 'config.xml'),
      `<yandex><logger><log>${folder}/log</log><level>warning</level></logger><path>${folder}/</path><mark_cache_size>67108864</mark_cache_size>
      <listen_host>127.0.0.1</listen_host><http_port>${port}</http_port><tcp_port>${await freePort()}</tcp_port><timezone>UTC</timezone>
      <interserver_http_host>127.0.0.1</interserver_http_host><interserver_http_port>${partsPort}</interserver_http_port>
      <zookeeper><node><host>127.0.0.1</host><port>${this.keeperPort}</port></node></zookeeper><macros><replica>${replica}</replica></macros>
      <profiles><default><insert_quorum>2</insert_quorum></default></profiles><quotas><default/></quotas>
      <users><default><password>${LOGIN.password}</password><networks><ip>127.0.0.1</ip></networks>
      <profile>default</profile><quota>default</quota></default></users></yandex>`,
    );
    const sql = new Sql({ name: replica, port, machine: { address: '127.0.0.1' } }, LOGIN);
    this.processes.set(sql, spawn(join(HOME, 'bin', 'clickhouse-server'), [`--config-file=${folder}/config.xml`], { cwd: folder, stdio: 'inherit' }));
    await holdsSoon(async () => void (await sql.run("SELECT name FROM system.zookeeper WHERE path = '/'")), 60_000);
    return sql;
  }

  signal(sql: Sql, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.processes.get(sql)?.kill(signal);
  }

  async kill(which: Sql | 'keeper'): Promise<void> {
    const child = this.processes.get(which);
    if (child?.kill('SIGKILL') === true) await once(child, 'exit');
  }

  async close(): Promise<void> {
    for (const which of this.processes.keys()) await this.kill(which);
    rmSync(this.folder, { recursive: true, force: true });
  }
}

// What a person would script for one InfluxDB 1 with TLS and three users.
import { execFileSync, spawn } from 'node:child_process';
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findSoftware } from '@holdfast/engines/programs';
import { InfluxDB } from 'influx';

const configurationFor = (host: string): string => `reporting-disabled = true
bind-address = "${host}:0"
[meta]
dir = "meta"
[data]
dir = "data"
wal-dir = "wal"
[monitor]
store-enabled = false
[http]
bind-address = "${host}:8086"
auth-enabled = true
log-enabled = false
https-enabled = true
https-certificate = "cert.pem"
https-private-key = "key.pem"
`;

export const deployByHand = async (folder: string, toolsDirectory: string): Promise<{ stop(): Promise<void> }> => {
  const { binDirectory } = await findSoftware('influxdb', '1', toolsDirectory);
  const host = `127.0.${randomInt(1, 255)}.${randomInt(1, 255)}`;
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=node -addext subjectAltName=IP:${host}`;
  execFileSync('openssl', request.split(' '), { cwd: folder, stdio: 'pipe' });
  writeFileSync(join(folder, 'influxdb.toml'), configurationFor(host));
  const server = spawn(join(binDirectory, 'influxd'), ['run', '-config', 'influxdb.toml'], { cwd: folder, stdio: ['ignore', 'ignore', 'pipe'] });
  const exited = once(server, 'exit');
  const stop = async (): Promise<void> => {
    server.kill('SIGKILL');
    await exited;
  };
  try {
    await new Promise((resolve, reject) => {
      let log = '';
      server.stderr.on('data', (piece) => (log += piece).includes('Listening for signals') && resolve(undefined));
      exited.then(() => reject(new Error(`influxd has exited: ${log}`)), reject);
    });
    const password = randomUUID();
    const influx = new InfluxDB({ host, protocol: 'https', username: 'holdfast', password, options: { ca: readFileSync(join(folder, 'cert.pem')) } });
    await influx.createUser('holdfast', password, true);
    await influx.createDatabase('app');
    for (const user of ['app', 'admin']) {
      await influx.createUser(user, randomUUID());
      await influx.grantPrivilege(user, 'ALL', 'app');
    }
  } catch (error) {
    await stop();
    throw error;
  }
  return { stop };
};

// Three shards with TLS and users, as a person would script them.
import { execFileSync, spawn } from 'node:child_process';
import { createHash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ClickHouseLogLevel, createClient } from '@clickhouse/client';
import { holdsSoon } from '../../support/holds-soon.js';
import './client.js';

const HOSTS = ['127.203.7.1', '127.203.7.2', '127.203.7.3'];

const configure = (home: string, host: string, password: string): string => {
  mkdirSync(home);
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -CA ../ca.pem -CAkey ../ca.key -keyout key.pem -out cert.pem -subj /CN=${host}`;
  execFileSync('openssl', [...request.split(' '), '-addext', `subjectAltName=IP:${host}`], { cwd: home, stdio: 'pipe' });
  const login = `<password_sha256_hex>${createHash('sha256').update(password).digest('hex')}</password_sha256_hex>`;
  const users = ['holdfast', 'admin', 'app'].map((name) => `<${name}>${login}</${name}>`).join('');
  writeFileSync(join(home, 'users.xml'), `<clickhouse><profiles><default/><holdfast/></profiles><users>${users}</users></clickhouse>`);
  const shards = HOSTS.map((each) => `<shard><replica><host>${each}</host><port>9440</port><secure>1</secure></replica></shard>`).join('');
  writeFileSync(
    join(home, 'config.xml'),
    `<clickhouse><path>${home}/data/</path><listen_host>${host}</listen_host><https_port>8443</https_port><tcp_port_secure>9440</tcp_port_secure>
    <send_crash_reports><enabled>false</enabled></send_crash_reports><allow_no_password>false</allow_no_password>
    <openSSL><server><certificateFile>${home}/cert.pem</certificateFile><privateKeyFile>${home}/key.pem</privateKeyFile></server>
    <client><caConfig>${home}/../ca.pem</caConfig></client></openSSL>
    <user_directories><users_xml><path>${home}/users.xml</path></users_xml></user_directories>
    <remote_servers><default><secret>${password}</secret>${shards}</default></remote_servers></clickhouse>`,
    { mode: 0o600 },
  );
  return join(home, 'config.xml');
};

export const deployByHand = async (folder: string): Promise<{ stop(): Promise<void> }> => {
  const [password, program] = [randomUUID(), `${process.env['HOLDFAST_CLICKHOUSE']}/clickhouse`];
  mkdirSync(folder, { recursive: true });
  execFileSync('openssl', 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -subj /CN=ca'.split(' '), {
    cwd: folder,
    stdio: 'pipe',
  });
  const env = { ...process.env, CLICKHOUSE_WATCHDOG_ENABLE: '0', AWS_EC2_METADATA_DISABLED: 'true' };
  const servers = HOSTS.map((host) =>
    spawn(program, ['server', `--config-file=${configure(join(folder, host), host, password)}`], { env, cwd: folder, stdio: 'ignore' }),
  );
  const stop = async (): Promise<void> => void (await Promise.all(servers.filter((server) => server.kill()).map((server) => once(server, 'exit'))));
  const tls = { ca_cert: readFileSync(join(folder, 'ca.pem')) };
  const clients = HOSTS.map((host) =>
    createClient({ url: `https://${host}:8443`, username: 'holdfast', password, tls, log: { level: ClickHouseLogLevel.OFF } }),
  );
  try {
    for (const query of ['CREATE DATABASE IF NOT EXISTS app', 'SELECT count() FROM cluster(default, system.one)']) {
      await Promise.all(clients.map((client) => holdsSoon(async () => void (await client.command({ query })), 60_000)));
    }
    return { stop };
  } catch (error) {
    await stop();
    throw error;
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
};

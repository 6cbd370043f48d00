// What a person would script for three Cassandra nodes with TLS and three roles. The files' texts are the driver's.
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { sameAddresses } from '@holdfast/domain';
import { COMPILE, filesOf, foundingTokens, hashOf, SOURCES } from '@holdfast/engines/cassandra';
import { findSoftware } from '@holdfast/engines/programs';
import { connectTo } from './client.js';

const run = promisify(execFile);
const PORT = 9042;
const FLAGS = ['-XX:-UsePerfData', '-XX:+ExitOnOutOfMemoryError', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:ReservedCodeCacheSize=128m'];

const makeIdentity = async (folder: string, hosts: string[]): Promise<{ 'server.pem': string; 'authority.pem': string }> => {
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=node -addext';
  await run('openssl', [...request.split(' '), `subjectAltName=${hosts.map((host) => `IP:${host}`).join()}`], { cwd: folder });
  const certificate = readFileSync(join(folder, 'cert.pem'), 'utf8');
  return { 'server.pem': readFileSync(join(folder, 'key.pem'), 'utf8') + certificate, 'authority.pem': certificate };
};

const seesTheOthers = (server: ChildProcess): Promise<unknown> =>
  new Promise((resolve, reject) => {
    let log = '';
    server.stdout?.on('data', (piece) => (log += piece).includes('Startup complete') && new Set(log.match(/\S+ is now UP/g)).size >= 2 && resolve(undefined));
    server.on('exit', () => reject(new Error(`Cassandra has exited: ${log.slice(-4000)}`)));
  });

const createRoles = async (hosts: string[], password: string, authority: string): Promise<void> => {
  const client = await connectTo({ seeds: hosts.map((host) => ({ host, port: PORT })), user: 'holdfast', password, authority });
  try {
    for (const role of ['app', 'admin']) await client.execute(`CREATE ROLE ${role} WITH LOGIN = true AND HASHED PASSWORD = '${await hashOf(randomUUID())}'`);
    await client.execute("CREATE KEYSPACE app WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}");
    for (const role of ['app', 'admin']) await client.execute(`GRANT ALL ON KEYSPACE app TO ${role}`);
    for (const grant of ['CREATE ON ALL KEYSPACES', 'CREATE ON ALL ROLES', 'DESCRIBE ON ALL ROLES']) await client.execute(`GRANT ${grant} TO admin`);
  } finally {
    await client.shutdown();
  }
};

export const deployByHand = async (folder: string, toolsDirectory: string): Promise<{ stop(): Promise<void> }> => {
  const { binDirectory: home } = await findSoftware('cassandra', '5', toolsDirectory);
  const java = { program: join((await findSoftware('java', 'any', toolsDirectory)).binDirectory, 'java'), flags: FLAGS, toolFlags: FLAGS };
  const [subnet, password] = [`127.0.${randomInt(1, 255)}`, randomUUID()];
  const seeds = [1, 2, 3].map((number) => `${subnet}.${number}`);
  const secrets = { ...(await makeIdentity(folder, seeds)), superuser: `holdfast\n${await hashOf(password)}\n` };
  for (const [name, source] of Object.entries(SOURCES)) writeFileSync(join(folder, `${name}.java`), source);
  await run('sh', ['-c', COMPILE, 'sh', home, folder, java.program, ...FLAGS]);
  const servers = seeds.map((address, index) => {
    const dataDirectory = join(folder, address);
    const node = { port: PORT, memoryBytes: 2 * 1024 ** 3, machine: { address, addresses: sameAddresses(address), dataDirectory } };
    const state = { clusterName: 'by-hand', seeds, parameters: {}, tokens: foundingTokens(node, index, seeds.length) };
    const files = { ...secrets, ...filesOf(node, state, { home, java, classPath: `${home}/lib/*:${folder}` }) };
    mkdirSync(dataDirectory);
    for (const [name, text] of Object.entries(files)) writeFileSync(join(dataDirectory, name), text, { mode: 0o600 });
    return spawn('sh', ['start-server.sh'], { cwd: dataDirectory, stdio: ['ignore', 'pipe', 'ignore'] });
  });
  const exited = Promise.all(servers.map((server) => once(server, 'exit')));
  const stop = async (): Promise<void> => {
    for (const server of servers) server.kill('SIGKILL');
    await exited;
  };
  try {
    await Promise.all(servers.map(seesTheOthers));
    await createRoles(seeds, password, secrets['authority.pem']);
  } catch (error) {
    await stop();
    throw error;
  }
  return { stop };
};

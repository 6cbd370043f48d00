// What a person would script for three Kafka nodes with TLS, users and ACLs.
import { execFile, spawn } from 'node:child_process';
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { javaWithKafka } from './client.js';

const LOGGING = `appender.out.type=Console
appender.out.name=out
rootLogger=WARN, out
logger.start.name=kafka.server.KafkaRaftServer
logger.start.level=INFO
`;
const TRUST = 'ssl.truststore.type=PEM\nssl.truststore.location=cert.pem';

const newId = (): string => Buffer.concat([Buffer.of(4), randomBytes(15)]).toString('base64url');

const settingsFor = (id: number, hosts: readonly string[], login: string): string => `process.roles=broker,controller
node.id=${id}
log.dirs=data${id}
controller.quorum.bootstrap.servers=${hosts.map((host) => `${host}:9093`).join()}
listeners=CLIENTS://${hosts[id]}:9092,CONTROLLER://${hosts[id]}:9093,PEERS://${hosts[id]}:9094
listener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SASL_SSL,PEERS:SASL_SSL
controller.listener.names=CONTROLLER
inter.broker.listener.name=PEERS
${TRUST}
ssl.keystore.type=PEM
ssl.keystore.location=server.pem
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.controller.protocol=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.controller.plain.sasl.jaas.config=${login}
listener.name.peers.plain.sasl.jaas.config=${login}
listener.name.clients.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.clients.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:holdfast
min.insync.replicas=2
log.cleaner.dedupe.buffer.size=16777216
num.io.threads=4
num.network.threads=1
controller.quorum.fetch.timeout.ms=5000
controller.quorum.request.timeout.ms=5000
controller.quorum.election.timeout.ms=2000
`;

export const deployByHand = async (folder: string, toolsDirectory: string): Promise<{ stop(): Promise<void> }> => {
  const [java, ...flags] = [...(await javaWithKafka(toolsDirectory)), '-Dlog4j2.configurationFile=log4j2.properties'];
  const run = (program: string, words: string, before: string[] = []): Promise<unknown> =>
    promisify(execFile)(program, [...before, ...words.split(' ')], { cwd: folder });
  const write = (name: string, text: string): void => writeFileSync(join(folder, name), text, { mode: 0o600 });
  const [network, password, cluster] = [`127.0.${randomInt(1, 255)}`, randomUUID(), newId()];
  const hosts = [1, 2, 3].map((last) => `${network}.${last}`);
  const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="holdfast" password="${password}" user_holdfast="${password}";`;
  const names = `subjectAltName=${hosts.map((host) => `IP:${host}`).join()}`;
  await run('openssl', `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=node -addext ${names}`);
  write('server.pem', ['key.pem', 'cert.pem'].map((name) => readFileSync(join(folder, name), 'utf8')).join(''));
  write('log4j2.properties', LOGGING);
  write('client.properties', `${TRUST}\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=${login}`);
  write('users', ['app', 'admin'].map((name) => `--add-scram\nSCRAM-SHA-512=[name=${name},password=${randomUUID()}]\n`).join(''));
  hosts.forEach((_, id) => write(`${id}.properties`, settingsFor(id, hosts, login)));
  const voters = hosts.map((host, id) => `${id}@${host}:9093:${newId()}`).join();
  await Promise.all(hosts.map((_, id) => run(java, `kafka.tools.StorageTool format -t ${cluster} -c ${id}.properties -I ${voters} @users`, flags)));

  const servers = hosts.map((_, id) => {
    const child = spawn(java, [...flags, '-Xms256m', '-Xmx384m', 'kafka.Kafka', `${id}.properties`], { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] });
    const exited = once(child, 'exit');
    const started = new Promise((resolve, reject) => {
      let log = '';
      child.stdout.on('data', (piece) => (log += piece).includes('Kafka Server started') && resolve(undefined));
      exited.then(() => reject(new Error(`Kafka has exited: ${log}`)), reject);
    });
    return { child, exited, started };
  });
  const stop = async (): Promise<void> => {
    for (const { child } of servers) child.kill('SIGKILL');
    await Promise.all(servers.map(({ exited }) => exited));
  };
  try {
    await Promise.all(servers.map(({ started }) => started));
    const grant = '--add --allow-principal User:app --allow-principal User:admin --operation All --topic * --group * --transactional-id *';
    await run(java, `org.apache.kafka.tools.AclCommand --bootstrap-server ${hosts[0]}:9094 --command-config client.properties ${grant}`, flags);
  } catch (error) {
    await stop();
    throw error;
  }
  return { stop };
};

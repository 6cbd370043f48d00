// Drives Client.java. All connections of a process share one JVM, which ends with that process.
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { findSoftware } from '@holdfast/engines/programs';
import { traitsOf } from '@holdfast/engines/specs';
import type { PeersClient, PeersSubject, PeersTarget } from '../peers-client.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

type Ask = (...words: (string | number)[]) => Promise<string>;

/** Java with Kafka's classes, and the flags of a small server. */
export const javaWithKafka = async (tools: string): Promise<[string, ...string[]]> => {
  const [java, kafka] = [await findSoftware('java', 'any', tools), await findSoftware('kafka', '4', tools)];
  return [`${java.binDirectory}/java`, '-XX:-UsePerfData', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', `${kafka.binDirectory}/lib/*`];
};

/** Runs a Java source file that answers requests as Client.java does. */
export const startJava = async (source = 'test/peers/kafka/Client.java'): Promise<Ask> => {
  const [program, ...flags] = await javaWithKafka(process.env['HOLDFAST_TOOLS'] ?? join(ROOT, '.holdfast', 'tools'));
  const child = spawn(program, [...flags, '-Xmx256m', '-Dlog4j2.level=OFF', join(ROOT, source)], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const waiting = new Map<string, (outcome: string, text: string) => void>();
  createInterface({ input: child.stdout }).on('line', (line) => {
    const [request = '', outcome = '', ...text] = line.split(' ');
    waiting.get(request)?.(outcome, text.join(' '));
  });
  const failAll = (why: unknown): void => waiting.forEach((answer) => answer('failed', `The Java client, which needs a JDK, has ended: ${String(why)}`));
  child.on('exit', failAll).on('error', failAll).stdin.on('error', failAll);
  for (const pipe of [child.stdin, child.stdout]) (pipe as Socket).unref();
  return (...words) =>
    new Promise((resolve, reject) => {
      const request = randomUUID();
      waiting.set(request, (outcome, text) => {
        waiting.delete(request);
        if (waiting.size === 0) child.unref();
        return outcome === 'ok' ? resolve(text) : reject(new Error(text));
      });
      child.ref();
      child.stdin.write(`${[request, ...words].map(encodeURIComponent).join(' ')}\n`, (error) => error && failAll(error));
    });
};

let shared: Promise<Ask> | undefined;

export interface KafkaClient extends PeersClient {
  write(name: string, id: number, bytes?: number): Promise<void>;
  /** With a group: what that group has not read yet. */
  read(name: string, group?: string): Promise<number[]>;
  setPassword(user: string, password: string): Promise<void>;
}

/** Connects with the snippet that users are shown. */
const connect = async (target: PeersTarget): Promise<KafkaClient> => {
  const [ask, folder] = [await (shared ??= startJava()), await mkdtemp(join(tmpdir(), 'holdfast-kafka-client-'))];
  const tell = async (...words: (string | number)[]): Promise<void> => void (await ask(folder, ...words));
  const close = (): Promise<void> => tell('close').finally(() => rm(folder, { recursive: true, force: true }));
  const isEncrypted = target.authority !== undefined;
  await writeFile(join(folder, 'ca.pem'), target.authority ?? '');
  const snippet = traitsOf('kafka').client.snippet?.text({ ...target, isEncrypted }) ?? '';
  try {
    await tell('connect', `${snippet.replace('=ca.pem', `=${folder}/ca.pem`)}\nenable.metrics.push=false`, isEncrypted ? 30_000 : 5_000);
  } catch (error) {
    await close();
    throw error;
  }
  return {
    create: (name, copies) => tell('create', name, copies),
    drop: (name) => tell('drop', name),
    write: (name, id, bytes = 10) => tell('write', name, id, bytes),
    read: async (name, group) => JSON.parse(await ask(folder, 'read', name, ...(group === undefined ? [] : [group]))) as number[],
    setPassword: (user, password) => tell('password', user, password),
    close,
  };
};

export const SUBJECT: PeersSubject = {
  engine: 'kafka',
  version: '4',
  mode: 'multi-primary',
  connect,
  parameter: { name: 'num.partitions', value: '3' },
  encrypts: true,
};

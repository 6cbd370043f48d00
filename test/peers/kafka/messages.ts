// The topics of a scene, for tests of backups. Drives Messages.java.
import type { AttachedRepository, BackupJob } from '@holdfast/domain';
import { expect } from '@jest/globals';
import * as kafka from '@holdfast/engines/kafka';
import { traitsOf } from '@holdfast/engines/specs';
import { catchUp } from '../../../engines/src/kafka/view.js';
import { CREATE_TOPICS } from '../../../engines/src/kafka/wire/requests.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { seedsOf, type PeersScene } from '../peers.scene.js';
import { startJava } from './client.js';

export interface Message {
  readonly partition: number;
  readonly offset?: number;
  readonly time?: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [string, string | null])[];
}

type Settings = Readonly<Record<string, string>>;

let java: ReturnType<typeof startJava> | undefined;

/** The application's settings, from the snippet that users are shown. */
export const clientSettingsOf = (scene: PeersScene): string => {
  const { mode, members, credentials } = scene;
  const snippet = traitsOf('kafka').client.snippet?.text({ mode, seeds: seedsOf(members), ...credentials.application, isEncrypted: true }) ?? '';
  const authority = String(scene.member().authority).replaceAll('\n', '\\n');
  return `${snippet.replace(/^ssl\.truststore\.location=.*$/m, `ssl.truststore.certificates=${authority}`)}\nenable.metrics.push=false`;
};

export class Topics {
  constructor(private readonly scene: PeersScene) {}

  async ask<T>(verb: string, request: object): Promise<T> {
    const ask = await (java ??= startJava('test/peers/kafka/Messages.java'));
    return JSON.parse(await ask(clientSettingsOf(this.scene), verb, JSON.stringify(request))) as T;
  }

  /** On the first member. */
  asHoldfast<T>(work: (session: kafka.Session) => Promise<T>): Promise<T> {
    return kafka.withSession(this.scene.member(), this.scene.credentials.superuser, async (session) => {
      const result = await work(session);
      await catchUp([session]);
      return result;
    });
  }

  async create(name: string, given: Settings = {}, partitions = 1, copies = 1): Promise<void> {
    const settings = Object.entries(given).map(([setting, value]) => ({ name: setting, value }));
    const topics = [{ name, partitions, copies, assignments: [], settings }];
    await this.asHoldfast((session) => session.ask(CREATE_TOPICS, { topics, timeoutMs: 20_000, validateOnly: false }));
  }

  async drop(...names: string[]): Promise<void> {
    for (const topic of names) await this.ask('drop', { topic });
    await holdsSoon(async () => expect((await this.definitions()).topics.filter(({ name }) => names.includes(name))).toEqual([]));
  }

  definitions(): ReturnType<typeof kafka.readDefinitions> {
    return kafka.withCluster(this.scene.peers, kafka.readDefinitions);
  }

  /** A text stands for a message with that key and value. With a `name`, they are sent in a transaction that stays open. Returns the offsets. */
  send(topic: string, given: readonly (string | Partial<Message>)[], options: { name?: string; settings?: Settings } = {}): Promise<number[]> {
    const messages = given.map((each) => ({ partition: 0, headers: [], ...(typeof each === 'string' ? { key: each, value: each } : each) }));
    return this.ask('send', { topic, messages, settings: {}, ...options });
  }

  read(topic: string): Promise<Message[]> {
    return this.ask('read', { topic });
  }

  async keys(topic: string): Promise<Message['key'][]> {
    return (await this.read(topic)).map(({ key }) => key);
  }

  /** By topic, without their offsets. */
  async contents(names: readonly string[]): Promise<Record<string, Message[]>> {
    const contents: Record<string, Message[]> = {};
    for (const name of names) contents[name] = (await this.read(name)).map(({ offset: _, ...message }) => message);
    return contents;
  }
}

/** Calls the hook before each transfer of messages, with its number from 1. */
export const beforeTransfers = <Job extends BackupJob>(job: Job, hook: (number: number) => Promise<unknown> | undefined): Job => {
  const { repository } = job;
  let count = 0;
  const before = (name: string): Promise<unknown> | undefined => (name.includes('messages') ? hook((count += 1)) : undefined);
  const hooked: AttachedRepository = {
    program: repository.program,
    listPage: repository.listPage,
    put: async (name, ...rest) => (await before(name), repository.put(name, ...rest)),
    get: async (object, ...rest) => (await before(object.name), repository.get(object, ...rest)),
  };
  return { ...job, repository: hooked };
};

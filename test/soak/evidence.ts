import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { LOGINS, secretReference, type RecordedFact } from '@holdfast/domain';
import { using } from '../bench/benchmark.js';
import type { Json } from '../support/api-client.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { replicationStatus } from './replication-status.js';
import type { Site, StoreReader } from './site.js';
import type { Subject } from './subject.js';

const READING_MS = 1_000;
const PAGE = 1_000;
/** Without the errors that the direct writers cause on replicas five times a second. */
const JOURNAL = `journalctl --no-pager --utc -o short-precise | grep -vE 'INSERT in a read-only transaction|STATEMENT: +insert into soak' | tail -n 30000`;
const SERVER_STATE = `set -x; ip address; ip neighbour; nft list ruleset; ss -lntup; ps -eo pid,user,lstart,args; systemctl --no-pager list-units 'holdfast*'
find /var/lib/holdfast -name '*.log' -exec tail -v -n 2000 {} +`;

const timeOf = (monotonicMs: number): string => new Date(performance.timeOrigin + monotonicMs).toISOString();
const jsonLines = (items: readonly object[]): string => items.map((item) => `${JSON.stringify(item)}\n`).join('');

/** A folder with what is needed to understand a run. All times in it are UTC. */
export class Evidence {
  constructor(
    readonly folder: string,
    private readonly print: (line: string) => void,
  ) {
    mkdirSync(folder, { recursive: true });
  }

  /** A new folder in the checkout's tmp/soak or tmp/bench. */
  static of(kind: 'soak' | 'bench', name: string, print: (line: string) => void): Evidence {
    return new Evidence(join(REPOSITORY_ROOT, 'tmp', kind, `${new Date().toISOString().replaceAll(':', '-')}-${name}`), print);
  }

  readonly say = (line: string): void => {
    const stamped = `${new Date().toISOString().slice(11, 23)} ${line}`;
    appendFileSync(join(this.folder, 'progress.log'), `${stamped}\n`);
    this.print(stamped);
  };

  append(file: string, item: object): void {
    appendFileSync(join(this.folder, file), jsonLines([{ at: new Date().toISOString(), ...item }]));
  }

  /** Runs the work. However it ends, also by an interrupt, the clients are stopped and everything is saved before the servers are removed. */
  during<T>(subject: Subject, work: () => Promise<T>): Promise<T> {
    const { servers, clients } = subject;
    const finish = async (stopWatching: () => Promise<void>): Promise<void> => {
      await Promise.all([stopWatching(), clients.stop()]);
      await this.collect(subject);
    };
    const fail = (error: unknown): never => {
      this.say(`FAILED: ${String(error)}`);
      throw error;
    };
    const checked = async (): Promise<T> => {
      const result = await work();
      await subject.expectNoCrash();
      return result;
    };
    return using(
      () => Promise.resolve(this.watch(servers)),
      finish,
      () => checked().catch(fail),
    );
  }

  /** Records the cluster's health and roles whenever they change, until the returned function is called. */
  private watch({ api, name }: Site): () => Promise<void> {
    let [isOver, last] = [false, ''];
    const read = async (): Promise<object> => {
      const { status, health, leased, endpoint, nodes } = (await api.get(`/clusters/${name}`)).body;
      const brief = (nodes as readonly Json[] | undefined)?.map(({ name, role, status, health }) => ({ name, role, status, health }));
      return { status, health, leased, endpoint, nodes: brief };
    };
    const watching = (async () => {
      for (; !isOver; await delay(READING_MS)) {
        const reading = await read().catch((error: unknown) => ({ error: String(error) }));
        if (JSON.stringify(reading) !== last) this.append('readings.jsonl', reading);
        last = JSON.stringify(reading);
      }
    })();
    return () => {
      isOver = true;
      return watching;
    };
  }

  /** Saves the history, the facts and all logs. What cannot be read is noted, and does not keep the rest from being saved. */
  async collect(subject: Subject): Promise<void> {
    const { containers, addresses } = subject.servers;
    await subject.servers.saveLogs(join(this.folder, 'control-plane'));
    const save = async (file: string, read: () => Promise<string> | string): Promise<void> => {
      const text = await Promise.resolve()
        .then(read)
        .catch((error: unknown) => `Could not be read: ${String(error)}\n`);
      writeFileSync(join(this.folder, file), text);
    };
    await save('history.jsonl', () => jsonLines(subject.clients.attempts.map((attempt) => ({ at: timeOf(attempt.startMs), ...attempt }))));
    const facts = subject.servers.read(allFacts);
    const saveServer = (address: string): Promise<void>[] => [
      save(`server-${address}.journal`, () => containers.inside(address, 'sh', '-c', JOURNAL)),
      save(`server-${address}.state`, () => containers.inside(address, 'sh', '-c', `exec 2>&1; ${SERVER_STATE}; true`)),
      save(`server-${address}.replication`, () => replicationAt(subject, address)),
    ];
    await Promise.all([
      save('facts.jsonl', async () => jsonLines(await facts)),
      save('operations.log', async () => (await facts).flatMap(operationLine).join('')),
      ...addresses.flatMap(saveServer),
    ]);
  }
}

const replicationAt = async (subject: Subject, address: string): Promise<string> => {
  const cluster = await subject.state();
  const node = cluster.nodes.find((each) => each.address === address);
  if (node === undefined) return 'It has no node.\n';
  const password = await subject.servers.secret(secretReference(cluster.id, 'superuser'));
  return replicationStatus(cluster.engine, { node, members: cluster.nodes, superuser: { ...LOGINS.superuser, password } });
};

const allFacts = async (store: StoreReader): Promise<readonly RecordedFact[]> => {
  const all: RecordedFact[] = [];
  for (let after = ''; ;) {
    const { facts } = await store.readAll({ after, limit: PAGE });
    const last = facts.at(-1);
    if (last === undefined) return all;
    all.push(...facts);
    after = last.position;
  }
};

/** Operations with their steps, and what happened to nodes and the endpoint meanwhile. */
const operationLine = ({ at, type, data, meta }: RecordedFact): string[] => {
  if (!/^(Operat|Step|Undo|Node|Endpoint|ControlPlane)/.test(type)) return [];
  const { plan: _plan, cluster: _cluster, clusterId: _clusterId, operationId: _operationId, ...rest } = data as Record<string, unknown>;
  return [`${at} ${meta.correlationId} ${type} ${JSON.stringify(rest)}${type === 'OperationAccepted' ? ` ${meta.actor}: ${meta.reason ?? ''}` : ''}\n`];
};

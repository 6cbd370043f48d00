import type { PeerAddress, Peers, PeerWait } from '@holdfast/domain';
import { NodeNotAnswering, unlessSilent } from '../kit/node-errors.js';
import { awaitPeers } from '../kit/peer-wait.js';
import { controllerOf, everyMember, SERVICE } from './layout.js';
import { catchUp, quorumOf } from './view.js';
import { Session } from './wire/session.js';

/** Holdfast's connections to a cluster's members during one call. Broken ones are opened again. */
export class Cluster {
  private readonly sessions = new Map<string, Session>();
  private turn = 0;
  private chosen: Session | undefined;

  constructor(
    readonly peers: Peers,
    private readonly timeoutMs?: number,
  ) {}

  async on(node: PeerAddress): Promise<Session> {
    const key = `${node.number}:${node.port}`;
    const known = this.sessions.get(key);
    const session = known?.isOpen ? known : await Session.open(node, this.peers.credentials.superuser, this.timeoutMs);
    this.sessions.set(key, session);
    return session;
  }

  /** The same broker until its connection breaks, then the next that answers. */
  async any(): Promise<Session> {
    const { members, clusterName } = this.peers;
    let failure = new NodeNotAnswering(clusterName, 'any address', 'no member is reachable', '');
    for (let tried = 0; !this.chosen?.isOpen; tried += 1) {
      const node = members[this.turn % members.length];
      if (node === undefined || tried === members.length) throw failure;
      this.turn += 1;
      this.chosen = await this.on(node).catch((error: NodeNotAnswering) => unlessSilent((failure = error)));
    }
    return this.chosen;
  }

  async all(): Promise<Session[]> {
    const sessions: Session[] = [];
    for (const node of this.peers.members) sessions.push(await this.on(node));
    return sessions;
  }

  /** By id: the brokers that answer. */
  async answering(): Promise<Map<number, Session>> {
    const sessions = new Map<number, Session>();
    for (const node of this.peers.members) await this.on(node).then((session) => sessions.set(node.number, session), unlessSilent);
    return sessions;
  }

  /** Returns when the brokers that answer show every change so far. */
  async catchUp(): Promise<void> {
    await catchUp([...(await this.answering()).values()]);
  }

  member(id: number): PeerAddress {
    const node = everyMember(this.peers).find(({ number }) => number === id);
    if (node === undefined) throw new NodeNotAnswering(`Kafka's node ${id}`, 'a known address', 'it is no member', '');
    return node;
  }

  async activeController(): Promise<Session> {
    return this.on(controllerOf(this.member((await quorumOf(await this.any())).leader)));
  }

  /** Repeats the work until no server is silent and it names nothing that is still awaited. */
  until(wait: PeerWait, work: (session: Session) => Promise<string | void>, watched: Peers['members'] = []): Promise<void> {
    return awaitPeers(wait, async () => (await work(await this.any())) ?? undefined, { service: SERVICE, nodes: watched });
  }

  close(): void {
    for (const session of this.sessions.values()) session.close();
  }
}

export const withCluster = <T>(peers: Peers, work: (cluster: Cluster) => Promise<T>, timeoutMs?: number): Promise<T> => {
  const cluster = new Cluster(peers, timeoutMs);
  return work(cluster).finally(() => cluster.close());
};

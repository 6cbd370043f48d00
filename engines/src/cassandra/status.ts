// Asks servers for their status, and waits for it to change.
import { PROBE_TIMEOUT_MS, type PasswordLogin, type PeerAddress, type PeerNode, type Peers, type PeerWait, type ServerAddress } from '@holdfast/domain';
import { KeptProbe, PROBE_CONNECT_MS } from '../kit/kept-probe.js';
import { NodeNotAnswering, unlessSilent, WrongNodeState } from '../kit/node-errors.js';
import { awaitPeers } from '../kit/peer-wait.js';
import { SERVICE } from './layout.js';
import { addressOf, entryOf, everyMember, whyShutOut, type Status } from './ring.js';
import { withSession, type Session } from './session.js';

export const readStatus = async (session: Session, timeoutMs?: number): Promise<Status> => {
  const [row] = await session.rows<{ value: string }>("SELECT value FROM holdfast_views.status WHERE name = 'local'", timeoutMs);
  return JSON.parse(row?.value ?? '') as Status;
};

export const statusOf = (node: ServerAddress, { credentials }: Peers): Promise<Status> => withSession(node, credentials.superuser, readStatus);

export const probeWith =
  <Reading>(reading: (status: Status) => Reading) =>
  (server: ServerAddress, superuser: PasswordLogin): KeptProbe<Session, Reading> =>
    new KeptProbe(
      (work) => withSession(server, superuser, work, PROBE_CONNECT_MS),
      async (session: Session) => reading(await readStatus(session, PROBE_TIMEOUT_MS)),
      { server },
    );

export const without = (peers: Peers, { name }: PeerAddress): Peers => ({ ...peers, members: peers.members.filter((node) => node.name !== name) });

export const oldestOf = ({ members: [oldest], clusterName }: Peers): PeerNode => {
  if (oldest === undefined) throw new WrongNodeState(clusterName, 'no other node is reachable. Bring one back, or restore a backup.');
  return oldest;
};

/** Undefined if the server does not answer. */
export const statusIfUp = (node: ServerAddress, peers: Peers): Promise<Status | undefined> => statusOf(node, peers).catch(unlessSilent);

/** The view of the oldest member that answers. */
export const anyStatus = async (peers: Peers): Promise<Status> => {
  const oldest = oldestOf(peers);
  return peers.members.length === 1 ? statusOf(oldest, peers) : ((await statusIfUp(oldest, peers)) ?? anyStatus(without(peers, oldest)));
};

/** Waits for one member after the other, each on one connection, until `awaited` returns undefined for its view. */
export const awaitViews = async (peers: Peers, wait: PeerWait, awaited: (status: Status, viewer: PeerNode) => string | undefined): Promise<void> => {
  const watched = { service: SERVICE, nodes: peers.members };
  for (const viewer of peers.members) {
    const poll = async (session: Session): Promise<string | undefined> => {
      let broken: string | undefined;
      const look = async (): Promise<string | undefined> => {
        try {
          return awaited(await readStatus(session), viewer);
        } catch (error) {
          if (!(error instanceof NodeNotAnswering)) throw error;
          broken = error.message;
          return undefined;
        }
      };
      await awaitPeers(wait, look, watched);
      return broken;
    };
    await awaitPeers(wait, () => withSession(viewer, peers.credentials.superuser, poll), watched);
  }
};

export const awaitSchema = (peers: Peers, wait: PeerWait): Promise<void> =>
  awaitPeers(
    wait,
    async () => {
      const versions = new Set(await Promise.all(peers.members.map(async (node) => (await statusOf(node, peers)).schema)));
      return versions.size > 1 ? `the nodes have ${versions.size} versions of the schema` : undefined;
    },
    { service: SERVICE, nodes: peers.members },
  );

export const awaitRing = async (peers: Peers, wait: PeerWait): Promise<void> => {
  const known = everyMember(peers).map(addressOf);
  await awaitViews(peers, wait, (status, { name }) => {
    for (const node of peers.members) {
      const refusal = whyShutOut(status, addressOf(node));
      if (refusal !== undefined) throw new WrongNodeState(name, refusal);
      const entry = entryOf(status, node);
      if (entry?.isUp !== true) return `${name} does not see ${node.name} as up`;
      if (entry.state !== 'normal') return `${name} sees ${node.name} as ${entry.state}`;
    }
    const stranger = status.members.find(({ address }) => !known.includes(address));
    return stranger && `${name} still has ${stranger.address} in its ring`;
  });
  await awaitSchema(peers, wait);
};

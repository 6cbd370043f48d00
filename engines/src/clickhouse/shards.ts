// Joining and leaving, where each node is one shard.
import type { PeerAddress, PeerNode, Peers, PeerWait } from '@holdfast/domain';
import { NodeNotAnswering, WrongNodeState } from '../kit/node-errors.js';
import { awaitPeers } from '../kit/peer-wait.js';
import { changeAccess } from './access.js';
import { copySchema } from './backups/schema.js';
import { everyone, FILES, without } from './layout.js';
import { moveParts, settleMove } from './part-moves.js';
import { answering, awaitAnswer, launch, publish, stop, STOP_MS } from './server.js';
import { whyRowsCannotMove } from './shard-checks.js';
import { qualified, sqlOn } from './sql.js';
import { mayHaveRows, tablesOn, titleOf } from './tables.js';

export const whyNotAllAnswer = async (peers: Peers): Promise<string | undefined> => {
  const up = (await answering(peers)).map(({ name }) => name);
  const silent = everyone(peers).find(({ name }) => !up.includes(name));
  return silent && `${silent.name} does not answer, and has the only copy of its shard. Repair the cluster first, or restore a backup if the node is lost.`;
};

export const whyShardStays = async ({ name }: PeerAddress, peers: Peers): Promise<string | undefined> => {
  const node = peers.members.find((member) => member.name === name);
  return (await whyNotAllAnswer(peers)) ?? (node && whyRowsCannotMove(node, peers));
};

export const admitShard = async (node: PeerNode, source: PeerNode, peers: Peers, wait: PeerWait): Promise<void> => {
  await awaitAnswer(node, peers, wait);
  if (await node.machine.fileExists(FILES.joining)) await copySchema(source, node, { ...peers, signal: wait.signal });
};

/** Sends what clients have inserted in the background, and what Buffer tables hold. The queues are named by the shards' places in the list. */
const flush = async (peers: Peers, { signal }: PeerWait): Promise<void> => {
  for (const sql of peers.members.map((member) => sqlOn(member, peers))) {
    await sql.end('holdfast-flush');
    const tables = await tablesOn(sql);
    for (const [kind, verb] of Object.entries({ Buffer: 'OPTIMIZE TABLE', Distributed: 'SYSTEM FLUSH DISTRIBUTED' })) {
      for (const table of tables.filter(({ engine }) => engine === kind)) await sql.runLong('holdfast-flush', `${verb} ${qualified(table)}`, signal);
    }
  }
};

/** Statements that began before a change of the members still use the former list. */
const awaitEarlierQueries = async (peers: Peers, wait: PeerWait): Promise<void> => {
  const since = performance.now();
  for (const member of peers.members) {
    await awaitPeers(wait, async () => {
      const [id] = await sqlOn(member, peers).column(`SELECT query_id FROM system.processes
        WHERE (query_kind = 'Insert' OR NOT is_initial_query) AND user != currentUser() AND elapsed > ${(performance.now() - since) / 1000}`);
      return id && `the query ${id} is still running on ${member.name}`;
    });
  }
};

const empty = async (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> => {
  for (const member of peers.members) await settleMove(member, peers, wait.signal);
  await flush(peers, wait);
  const why = await whyRowsCannotMove(node, peers);
  if (why !== undefined) throw new WrongNodeState(node.name, why);
  await moveParts(node, peers, wait);
};

export const drainShard = async (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> => {
  const why = await whyShardStays(node, peers);
  if (why !== undefined) throw new WrongNodeState(node.name, why);
  await publish({ ...peers, members: peers.members.map((member) => (member.name === node.name ? { ...member, isDrained: true } : member)) });
  await awaitEarlierQueries(peers, wait);
  await empty(node, peers, wait);
};

export const resumeShards = async (peers: Peers, { signal }: PeerWait): Promise<void> => {
  for (const member of peers.members) {
    await settleMove(member, peers, signal).catch((error: unknown) => {
      // The move stays noted, and `awaitSettled` completes it.
      if (!(error instanceof NodeNotAnswering)) throw error;
    });
  }
};

export const removeShard = async (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> => {
  const { machine } = node;
  if (!(await machine.fileExists(FILES.emptied)) && !(await machine.fileExists(FILES.joining)) && (await machine.fileExists(FILES.config))) {
    await launch(node);
    await awaitAnswer(node, peers, wait);
    await drainShard(node, peers, wait);
    await publish(peers, node);
    await awaitEarlierQueries(peers, wait);
    // Clients may write to the node's own tables. Open sessions keep their settings, so only a restart stops them all.
    await changeAccess(node, peers.credentials, { isClosed: true });
    await stop(node, STOP_MS);
    await launch(node);
    await awaitAnswer(node, peers, wait);
    await empty(node, peers, wait);
    const left = (await tablesOn(sqlOn(node, peers))).find(mayHaveRows);
    if (left !== undefined)
      throw new WrongNodeState(node.name, `${titleOf(left)} still gets rows. Drop the view or stop the client that writes them, and retry.`);
    await machine.writeFile(FILES.emptied, '');
  }
  await publish(without(peers, node));
  await stop(node, STOP_MS);
};

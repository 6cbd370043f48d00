// The steps by which members join, restart and leave.
import type { EngineNode, PeerAddress, PeerNode, Peers, PeerWait } from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { unlessSilent, WrongNodeState } from '../kit/node-errors.js';
import { awaitPeers } from '../kit/peer-wait.js';
import { ensureAccounts } from './accounts.js';
import type { Api } from './api.js';
import { ALLOCATION, changeSettings, EXCLUDED, MEMBERS, namesIn, setParameters, settingsOn } from './cluster-settings.js';
import { allOf, holdersIn, joinedMember, requireJoined, viewOn, withCluster } from './cluster-view.js';
import { LAYOUT, SERVICE } from './layout.js';
import { keepsQuorumWithout } from './safety.js';
import { isRunning, stop, writeSeeds, writeSettings } from './server.js';
import { missingCopies, movingShards, shardsLeftOn } from './shards.js';
import { alignZones } from './zones.js';

const VOTING = '/_cluster/voting_config_exclusions';
const STOP_MS = 120_000;

type Step = (api: Api, node: EngineNode) => Promise<string | undefined | void>;

/** Repeats a step on any member that has joined, until it gets through and names nothing more to wait for. */
const until = (peers: Peers, wait: PeerWait, step: Step, watched: readonly EngineNode[] = []): Promise<void> =>
  awaitPeers(wait, async () => (await withCluster(peers, step, wait.signal)) ?? undefined, { service: SERVICE, nodes: watched });

const awaitJoined = async (nodes: readonly EngineNode[], peers: Peers, wait: PeerWait): Promise<void> => {
  for (const node of nodes) await awaitPeers(wait, () => requireJoined(node, peers, wait.signal).then(() => undefined), { service: SERVICE, nodes });
};

const without = (peers: Peers, gone: PeerAddress): Peers => ({ ...peers, members: peers.members.filter(({ name }) => name !== gone.name) });

/** Returns when the node no longer votes. */
const barFromVoting = (api: Api, name: string): Promise<unknown> => api('POST', `${VOTING}?node_names=${encodeURIComponent(name)}`);

/** The server gives a shard up after five failures, until it is told to try again. */
const retryFailedShards = (api: Api): Promise<unknown> => api('POST', '/_cluster/reroute?retry_failed=true&filter_path=acknowledged');

/**
 * Makes the cluster follow Holdfast's list of members. A former member still has a valid certificate and can connect, so it stays excluded
 * from shards and votes for good.
 */
export const alignMembers = async (api: Api, peers: Peers, leaving: readonly string[] = []): Promise<void> => {
  const members = allOf(peers).map(({ name }) => name);
  const former = [...new Set([...namesIn((await settingsOn(api))[EXCLUDED]), ...leaving])].filter((name) => !members.includes(name));
  const drained = allOf(peers).flatMap(({ name, isDrained }) => (isDrained === true || leaving.includes(name) ? [name] : []));
  await changeSettings(api, { [ALLOCATION]: null, [EXCLUDED]: [...former, ...drained].sort().join(',') || null, [MEMBERS]: members.toSorted().join(',') });
  await alignZones(
    api,
    allOf(peers).filter(({ name }) => !leaving.includes(name)),
  );
  const { barredFromVoting } = await viewOn(api);
  // Exclusions can only be cleared all at once.
  const mustClear = barredFromVoting.some((name) => members.includes(name) && !leaving.includes(name));
  if (mustClear) await api('DELETE', `${VOTING}?wait_for_removal=false`);
  for (const name of former) if (mustClear || !barredFromVoting.includes(name)) await barFromVoting(api, name);
};

export const createAccounts = async (peers: Peers, wait: PeerWait): Promise<void> => {
  await awaitJoined(peers.members, peers, wait);
  const setUp: Step = async (api, node) => {
    await ensureAccounts(api, node, peers.credentials);
    await setParameters(api, node, peers.parameters);
    await alignMembers(api, peers);
  };
  await until(peers, wait, setUp, peers.members);
  await allEnded(peers.members.map((node) => writeSettings(node, peers)));
};

export const admit = async (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> => {
  await writeSeeds(peers);
  await awaitJoined([node], peers, wait);
  await until(peers, wait, (api) => alignMembers(api, peers));
};

/** The cluster balances itself. */
export const rebalance = (peers: Peers, wait: PeerWait): Promise<void> => until(peers, wait, movingShards);

export const awaitSettled = async (peers: Peers, wait: PeerWait): Promise<void> => {
  await awaitJoined(peers.members, peers, wait);
  let hasRetried = false;
  const unsettled: Step = async (api) => {
    const view = await viewOn(api);
    const absent = peers.members.find(({ name }) => !view.nodes.includes(name));
    if (absent !== undefined) return `${absent.name} has not joined the cluster`;
    // `resume` could do nothing if the cluster was down.
    if (ALLOCATION in (await settingsOn(api))) await alignMembers(api, peers);
    else await alignZones(api, allOf(peers));
    // Of an even number, one node does not vote.
    const eligible = peers.members.filter(({ name }) => !view.barredFromVoting.includes(name)).length;
    if (view.voters.filter((name) => view.nodes.includes(name)).length < eligible - 1 + (eligible % 2)) return 'the voting configuration is changing';
    const missing = await missingCopies(api, view, holdersIn(view, allOf(peers)));
    if (missing !== undefined && !hasRetried) await retryFailedShards(api);
    hasRetried = true;
    return missing;
  };
  await until(peers, wait, unsettled, peers.members);
};

export const prepareStop = async (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> => {
  if (allOf(peers).length === 1 || (await joinedMember(peers, wait.signal).catch(unlessSilent)) === undefined) return;
  await until(peers, wait, async (api) => {
    await changeSettings(api, { [ALLOCATION]: 'primaries' });
    const view = await viewOn(api);
    // Of two nodes only one votes, and it must be the one that stays.
    if (!keepsQuorumWithout(node.name, view) && allOf(peers).every(({ name }) => view.nodes.includes(name))) await barFromVoting(api, node.name);
  });
  // A flush only shortens the recovery, and goes on if it takes longer than the request.
  await withCluster(peers, (api) => api('POST', '/_flush'), wait.signal).catch(unlessSilent);
};

export const resume = async (peers: Peers, wait: PeerWait): Promise<void> => {
  const running = (await Promise.all(peers.members.map(async (node) => ((await isRunning(node)) ? [node] : [])))).flat();
  const expectsQuorum = 2 * running.length > allOf(peers).length;
  if (expectsQuorum || (await joinedMember(peers, wait.signal).catch(unlessSilent))) await until(peers, wait, (api) => alignMembers(api, peers), running);
};

export const drain = async (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> => {
  await until(peers, wait, async (api) => {
    await alignMembers(api, peers, [node.name]);
    await retryFailedShards(api);
  });
  await until(peers, wait, async (api) => {
    const view = await viewOn(api);
    if (view.nodes.includes(node.name)) return shardsLeftOn(api, node.name, view, holdersIn(view, allOf(without(peers, node))));
    // A node that is down seems to hold nothing.
    for (const { index, number } of view.shards.filter(({ activeOn }) => activeOn.length === 0)) {
      const [row] = await api<{ uuid: string }[]>('GET', `/_cat/indices/${encodeURIComponent(index)}?format=json&h=uuid`);
      if (!(await node.machine.fileExists(`${LAYOUT.data}/nodes/0/indices/${row?.uuid}/${number}`))) continue;
      throw new WrongNodeState(node.name, `it is down, and has the last copy of a shard of ${index}. Start it, or delete that index, and try again.`);
    }
    return undefined;
  });
};

/** The cluster rebuilds the copies by itself, which `awaitSettled` waits for. */
export const forget = async (lost: PeerAddress, peers: Peers, wait: PeerWait): Promise<void> => {
  await until(peers, wait, async (api) => {
    await alignMembers(api, peers, [lost.name]);
    const view = await viewOn(api);
    if (view.voters.includes(lost.name) || view.leader === lost.name) return `${lost.name} is handing over its vote`;
    // Its server may be up although Holdfast cannot reach its machine.
    return shardsLeftOn(api, lost.name, view, holdersIn(view, allOf(peers)));
  });
  await writeSeeds(peers);
};

export const decommission = async (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> => {
  await drain(node, peers, wait);
  await forget(node, without(peers, node), wait);
  await stop(node, STOP_MS, true);
};

// Whether a cluster whose servers decide among themselves would go on taking writes.
import { peersModeOf } from '../cluster/peers.rules.js';
import { failoverTrigger } from '../health/cluster-health.js';
import { adviceForCopies, CONTINUES, isLost, servingNodes, stops, survivors, type Aftermath, type WritesForecast } from './aftermath.js';

/** A group suspects a silent member after 5 s, and then agrees on going on without it. */
const EXPULSION_MS = 10_000;

/** A group has expelled the members that do not serve now, so they have no vote. */
export const writesOfGroup = (aftermath: Aftermath): WritesForecast => {
  const [voters, left] = [servingNodes(aftermath).length, survivors(aftermath).length];
  if (2 * left <= voters) {
    const repair = `Bring the others back, or switch them off and run ./holdfast clusters repair ${aftermath.cluster.name} --without-silent.`;
    return stops(`${left} of ${voters} members are left, which is no majority. ${left === 0 ? '' : repair}`.trim(), adviceForCopies(aftermath));
  }
  if (left < voters && aftermath.readings.some(({ isPartlyCut }) => isPartlyCut === true)) {
    return { writes: 'depends', detail: 'Some of the remaining members get no messages from each other.', advice: 'Repair the network between them.' };
  }
  return left === voters ? CONTINUES : { writes: 'pause', pauseMs: EXPULSION_MS, detail: `The group goes on with ${left} of ${voters} members.` };
};

export const writesOfShards = (aftermath: Aftermath): WritesForecast => {
  const { cluster, readings } = aftermath;
  const left = survivors(aftermath);
  const primaries = cluster.nodes.filter(({ role, slots }) => role === 'shard-primary' && slots !== 0);
  const lost = primaries.filter((node) => isLost(aftermath, node));
  const nodesNeeded = cluster.replication === 'sync' ? 2 : 1;
  const short = primaries.find(({ shard }) => left.filter((node) => node.shard === shard).length < nodesNeeded);
  if (short !== undefined) {
    const lack = left.some(({ shard }) => shard === short.shard) ? 'no replica left, which its synchronous writes need' : 'no node left';
    return stops(`Shard ${short.shard} has ${lack}.`, adviceForCopies(aftermath));
  }
  if (lost.length === 0) return CONTINUES;
  if (2 * lost.length >= primaries.length) {
    const byHand = `Switch them off, and run ./holdfast clusters fail-over ${cluster.name} --shard N --primary-is-off for each.`;
    const advice = 'Promote replicas, so that most primaries would outlive it: ./holdfast nodes promote NODE';
    return stops(`${lost.length} of ${primaries.length} primaries are lost, so no majority elects their successors. ${byHand}`, advice);
  }
  const detail = `The servers elect a successor for ${lost.map(({ name }) => name).join(' and ')}. Other shards go on meanwhile.`;
  return { writes: 'pause', pauseMs: failoverTrigger(cluster, readings).afterMs, detail };
};

export const keepsCopies = ({ spec, cluster }: Aftermath): boolean => peersModeOf(spec, cluster.mode)?.keepsCopies === true;

/** Users choose how many copies each table, index or topic has, and the servers where they are. */
export const writesOfPeers = (aftermath: Aftermath): WritesForecast => {
  const [all, left] = [aftermath.cluster.nodes.filter(({ status }) => status === 'active').length, survivors(aftermath).length];
  if (left === all) return CONTINUES;
  if (!keepsCopies(aftermath)) return stops('Each node has data that no other has.', 'Keep backups, or use a mode with copies.');
  if (2 * left <= all) return stops(`${left} of ${all} nodes are left, which is no majority.`, adviceForCopies(aftermath));
  const advice = 'Check the number of copies of each table, index or topic.';
  return { writes: 'depends', detail: 'Only data with enough copies on the remaining nodes stays available.', advice };
};

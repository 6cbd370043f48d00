import { linkedNodesOf, type MachineAddresses } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { problemOf } from '../calls/failures.js';
import { forAll } from '../calls/poll.js';
import { ifAnswers } from '../failover/silence.js';

interface Lost {
  readonly address?: string | undefined;
  readonly addresses?: MachineAddresses | undefined;
}

/**
 * Ends the servers' sessions that came through the proxy of a lost machine. Nothing else tells a server that their clients are gone: they would keep their
 * locks and their places among the connections, for up to two hours. Returns a notice about nodes on which this failed.
 */
export const endSessionsThrough = async (open: OpenCluster, { address, addresses }: Lost): Promise<string | undefined> => {
  const { cluster, provider, fencing } = open;
  const source = addresses?.peers ?? address;
  if (source === undefined) return undefined;
  const others = cluster.nodes.filter((node) => node.address !== undefined && node.address !== address);
  const problems = await forAll(others, async ({ id, name, port = traitsOf(cluster.engine).serverPort }) => {
    const problem = await problemOf(() => ifAnswers(open, id, async () => (await provider.get(id, fencing)).firewall?.disconnect(source, [port])));
    return problem === undefined ? [] : [`Sessions from ${source} may keep their locks on ${name}: end them there. ${problem}`];
  });
  return problems.flat().join(' ') || undefined;
};

/** Only silent ones: the proxy of a machine that runs closes its own connections, and its server may be replicating. */
export const endSessionsOfLostHolders = async (open: OpenCluster): Promise<string | undefined> => {
  const { endpoint } = open.cluster;
  const former = linkedNodesOf(open.cluster).filter(({ id }) => endpoint?.formerHolderIds?.includes(id) === true);
  const silentIds = former.length === 0 ? [] : await open.silentIds();
  const told = await forAll(former, async (node) => (silentIds.includes(node.id) ? endSessionsThrough(open, node) : undefined));
  return told.filter(Boolean).join(' ') || undefined;
};

import { setTimeout as delay } from 'node:timers/promises';
import { allTold, certificateLacksAddress, changeableAddresses, changesAddresses, messageOf, type ClusterEvent, type Told } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import type { Certifier } from '../security/certifier.js';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { presentable } from '../calls/failures.js';
import { forAll } from '../calls/poll.js';

/** Records new public addresses and certifies their nodes. One machine's problem becomes a notice. @param waitMs for the cloud, whose API may be down */
export const updateAddresses = async (certifier: Certifier, context: StepContext, waitMs: number): Promise<Told> => {
  const { clusters } = certifier;
  const { cluster, provider } = await clusters.openProvider(context);
  const notLocated = await forAll([...changeableAddresses(cluster).keys()], (id) =>
    Promise.race([problemOf('An address could not be checked.', async () => provider.locate?.(id)), delay(waitMs, undefined, { ref: false })]),
  );
  await clusters.ledger.record(context, await changesOf({ cluster, provider }));
  const open = await clusters.open(context);
  const notCertified = await forAll(open.cluster.nodes.filter(certificateLacksAddress), ({ id, name, role, status }) =>
    problemOf(`${name} has no certificate for its new address yet.`, async () => {
      // A former primary may be closed for lack of a lease. It reads the files when it rejoins.
      const login = role === 'replica' && status === 'fenced' ? {} : { credentials: await clusters.credentials(context) };
      const certificate = await certifier.certify(open, id, { refuseClear: false, ...login });
      if (certificate !== null) await clusters.ledger.record(context, [{ type: 'NodeCertified', data: { clusterId: cluster.id, nodeId: id, ...certificate } }]);
    }),
  );
  return allTold(...notLocated, ...notCertified);
};

const changesOf = async ({ cluster, provider }: Pick<OpenCluster, 'cluster' | 'provider'>): Promise<ClusterEvent[]> => {
  const [clusterId, recorded] = [cluster.id, changeableAddresses(cluster)];
  const [anyId] = recorded.keys();
  const changes = (anyId === undefined ? [] : await provider.list({ machineId: anyId })).flatMap(({ machineId, address, addresses }): ClusterEvent[] => {
    // A replacement of the endpoint's machine has the same id, and is recorded by its own step.
    const isSame = (cluster.nodes.find(({ id }) => id === machineId) ?? cluster.endpoint)?.addresses?.peers === addresses?.peers;
    const isChanged = addresses !== undefined && isSame && (recorded.get(machineId) ?? address) !== address;
    return isChanged ? [{ type: 'MachineAddressChanged', data: { clusterId, machineId, address, addresses } }] : [];
  });
  if (changes.length === 0 || cluster.allowlist === undefined) return changes;
  // The firewalls admit the former address, which somebody else gets. This makes the watcher renew them.
  return [...changes, { type: 'AllowlistEnforced', data: { clusterId, missing: cluster.nodes.map(({ id }) => id) } }];
};

const problemOf = (what: string, work: () => Promise<unknown>): Promise<string | undefined> =>
  work().then(
    () => undefined,
    (error: unknown) => `${what} ${presentable(messageOf(error))}`,
  );

/** Updates addresses before a failed activity is retried. Its operation may be waiting for that very machine, and holds the lock that a repair needs. */
export const updatingAddressesOnFailure = <A extends object>(certifier: Certifier, activities: A): A => {
  const guarded =
    (activity: (...args: unknown[]) => unknown) =>
    async (...args: unknown[]): Promise<unknown> => {
      try {
        return await activity(...args);
      } catch (error) {
        const context = args[0] as StepContext;
        const cluster = certifier.clusters.opened.get(context);
        if (cluster === undefined || !changesAddresses(cluster) || cluster.busyWith?.operationId !== context.operationId) throw error;
        const { cancellationSignal, log } = Context.current();
        if (cluster.status === 'deploying' || cancellationSignal.aborted) throw error;
        const told = await updateAddresses(certifier, context, 0).catch((problem: unknown) => ({ notice: presentable(messageOf(problem)) }));
        if (told?.notice !== undefined) log.warn('Addresses could not be updated.', { problem: told.notice });
        throw error;
      }
    };
  return Object.fromEntries(Object.entries(activities).map(([name, activity]) => [name, guarded(activity as () => unknown)])) as A;
};

import { CLIENT_LOGINS, loginOf, LOGINS, poolPasswordReference, primaryOf, readBackups, type EventStore } from '@holdfast/domain';
import type { BackupActivities, StepContext } from '@holdfast/workflows/contracts';
import { CATCH_UP_MS_MAX } from './lib/backup-checks.js';
import { acceptedLogins, claimedNode, hasServed, memberOf, nodesInReach, type ClusterAccess } from './lib/cluster-access.js';
import { problemOf } from './lib/failures.js';
import { cancellationSignal, forAll } from './lib/poll.js';
import { backupsFor } from './lib/registries.js';
import { adoptParameters } from './node.activities.js';

/** What the nodes aside need just before and just after a swap. */
export class SwapActivities implements Pick<BackupActivities, 'adoptSettings' | 'endArchiving'> {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly store: EventStore,
  ) {}

  async adoptSettings(context: StepContext): Promise<void> {
    const { secrets } = this.clusters;
    const open = await this.clusters.open(context);
    const { cluster, engine } = open;
    const credentials = await this.clusters.credentials(context);
    const nodes = await nodesInReach(open, cluster.nodes.filter(({ status }) => status === 'active').map(({ id }) => id));
    const writer = await claimedNode(open, (primaryOf(cluster) ?? memberOf(cluster, nodes[0]?.name ?? '')).id);
    await forAll(nodes, (node) => adoptParameters(this.clusters, open, node, credentials));
    for (const login of CLIENT_LOGINS.filter((kind) => credentials[kind] !== undefined)) {
      const logins = await acceptedLogins(secrets, loginOf(cluster, login));
      await forAll(engine.passwords.areReplicated ? [writer] : nodes, (node) => engine.passwords.set(node, LOGINS[login].user, logins, credentials));
    }
    if (cluster.pool !== undefined) await engine.admitPool?.(writer, await secrets.ensure(poolPasswordReference(cluster.id)), credentials);
  }

  async endArchiving(context: StepContext): Promise<{ notice?: string }> {
    const open = await this.clusters.open(context);
    const { cluster } = open;
    const credentials = await this.clusters.credentials(context);
    const log = (await readBackups(this.store, cluster.id)).archiveId === undefined ? undefined : backupsFor(this.clusters.drivers, cluster.engine, cluster.mode).log;
    const problems = await forAll(cluster.nodes.filter(hasServed), ({ id, role }) =>
      problemOf(async () => {
        const node = await claimedNode(open, id);
        // The endpoint grants its leases to the new primary, and without one this server would not answer.
        await node.machine.leases?.waive();
        try {
          if (role === 'primary') await log?.flush(node, credentials, AbortSignal.any([cancellationSignal(), AbortSignal.timeout(CATCH_UP_MS_MAX)]));
        } finally {
          await log?.stop(node, credentials);
        }
      }),
    );
    const told = problems.filter((problem) => problem !== undefined).join(' ');
    return told === '' ? {} : { notice: `${told} The last writes before the swap may be on the replaced nodes alone: see ./holdfast backups show ${cluster.name} before you accept.` };
  }
}

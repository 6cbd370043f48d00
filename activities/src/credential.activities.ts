import {
  LOGINS, loginOf, rotationReference, type AcceptedLogins, type ClusterNode, type EngineCredentials, type EngineNode, type ShownLogin, type StoredLogin,
} from '@holdfast/domain';
import type { CredentialCalls, Rotation, StepContext } from '@holdfast/workflows/contracts';
import { readUntil } from './lib/calls/poll.js';
import type { Ports } from './lib/backups/backup-jobs.js';
import { acceptedLogins, hasServed, unknownPassword, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { ConditionNotMet, Refused } from './lib/calls/failures.js';
import { ensureOperationPassword } from './lib/security/operation-password.js';
import { endInspections, problemsOn } from './lib/security/password-changes.js';
import { disconnectPool } from './lib/endpoints/pool.js';

/** Time allowed for a replica to apply a password. Short, since a failover may be waiting for the cluster's lock. */
const APPLIED_MS = 10_000;
const LOOK_INTERVAL_MS = 100;

/** Rotates client passwords. Servers always get the complete set of valid logins, so every call is idempotent. */
export class CredentialActivities implements CredentialCalls {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: Ports,
  ) {}

  async preflightRotation(context: StepContext, { login, graceMs }: Rotation): Promise<void> {
    const account = await openAccount(this.clusters, context, login);
    const { open, name, credentials, current } = account;
    const { cluster } = open;
    if (login === 'administrator' && credentials.administrator === undefined) {
      throw new Refused({
        code: 'no-administrator',
        detail: `Cluster ${cluster.name} has no administrator yet. To create one, run ./holdfast clusters configure ${cluster.name}.`,
      });
    }
    // Without a grace period, a server only needs to respond. The current password may be lost.
    const logins: AcceptedLogins = graceMs === 0 ? [{ user: current.user, password: unknownPassword() }] : await acceptedLogins(this.clusters.secrets, current);
    const asked = graceMs === 0 ? account.writers : account.nodes;
    const changedOn: string[] = [];
    const problems = await problemsOn(open, asked, async (node) => {
      if (!(await partOf(open, 'passwords').compare(node, name, logins, credentials)).hasAll) changedOn.push(node.name);
    });
    if (graceMs === 0 && problems.length < asked.length) return;
    if (problems.length > 0) throw new ConditionNotMet('node-not-answering', `Nothing was changed. ${problems.join(' ')} ${remedyFor(open)}`, undefined, true);
    if (changedOn.length === 0) return;
    const sentence = `On ${changedOn.join(', ')}, ${current.user} has a different password from the one Holdfast shows, so Holdfast cannot keep it valid. Set the password back, or rotate with --grace 0.`;
    throw new ConditionNotMet('password-changed', sentence, changedOn[0], true);
  }

  async addPassword(context: StepContext, { login, user }: Rotation): Promise<void> {
    const account = await openAccount(this.clusters, context, login);
    const reference = await ensureOperationPassword(this.clusters, context);
    const problems = await enforce(account, await acceptedLogins(this.clusters.secrets, { user, reference, former: account.current }));
    if (problems.length > 0) throw new ConditionNotMet('password-not-added', `Not every server accepts the new password; the current one stays valid. ${problems.join(' ')} ${remedyFor(account.open)}`, undefined, true);
  }

  async withdrawPassword(context: StepContext, login: ShownLogin): Promise<{ readonly notice: string } | undefined> {
    const account = await openAccount(this.clusters, context, login);
    const problems = await enforce(account, await acceptedLogins(this.clusters.secrets, account.current));
    await this.clusters.secrets.destroy(rotationReference(context.clusterId, context.operationId));
    if (problems.length === 0) return undefined;
    return { notice: `The new password was never shown, but may remain on some servers until the next rotation. ${problems.join(' ')}` };
  }

  async publishPassword(context: StepContext, { login, user, graceMs }: Rotation): Promise<{ formerValidUntil: string }> {
    const { ledger } = this.clusters;
    const before = loginOf(await ledger.held(context), login);
    const reference = await ensureOperationPassword(this.clusters, context);
    const formerValidUntil = (before.reference === reference ? before.formerValidUntil : undefined) ?? new Date(this.ports.clock.now().getTime() + graceMs).toISOString();
    const former = graceMs === 0 ? {} : { former: { user: before.user, reference: before.reference } };
    await ledger.record(context, [{ type: 'CredentialsRotated', data: { clusterId: context.clusterId, login, user, reference, formerValidUntil, ...former } }]);
    return { formerValidUntil };
  }

  async removeFormerPassword(context: StepContext, login: ShownLogin): Promise<void> {
    const account = await openAccount(this.clusters, context, login);
    const problems = await enforce(account, await acceptedLogins(this.clusters.secrets, account.current));
    problems.push(...(await endInspections(this.clusters, this.ports, context, account.open)));
    if (problems.length > 0) throw new ConditionNotMet('password-not-retired', stillAccepted(account, problems), undefined, true);
  }

  async revokePasswords(context: StepContext, login: ShownLogin): Promise<{ notice?: string }> {
    const account = await openAccount(this.clusters, context, login);
    const { open, name, nodes, credentials } = account;
    const logins = await acceptedLogins(this.clusters.secrets, account.current);
    const endSessions = (): Promise<string[]> => problemsOn(open, nodes, (node) => partOf(open, 'passwords').endSessions(node, name, credentials));
    // Twice: an open session can block the change with a lock, or set a password of its own just after it.
    const round = async (): Promise<string[]> => [...(await endSessions()), ...(await enforce(account, logins))];
    const problems = new Set([...(await round()), ...(await disconnectPool(this.clusters, open)), ...(await round()), ...(await endInspections(this.clusters, this.ports, context, open))]);
    return problems.size === 0
      ? {}
      : { notice: `${stillAccepted(account, [...problems])} Holdfast keeps trying to remove the password, but will not terminate any more sessions.` };
  }

  async destroyPasswords(context: StepContext, references: readonly string[]): Promise<void> {
    await this.clusters.ledger.held(context);
    for (const reference of references) await this.clusters.secrets.destroy(reference);
  }
}

/** An account of clients on the servers of a cluster. */
interface Account {
  readonly open: OpenCluster;
  readonly credentials: EngineCredentials;
  readonly name: string;
  readonly current: StoredLogin;
  readonly nodes: readonly ClusterNode[];
  /** The nodes on which a password can be set. */
  readonly writers: readonly ClusterNode[];
}

const openAccount = async (clusters: ClusterAccess, context: StepContext, login: ShownLogin): Promise<Account> => {
  const open = await clusters.open(context);
  const { user, reference } = loginOf(open.cluster, login);
  const nodes = open.cluster.nodes.filter(hasServed);
  const writers = nodes.filter(({ role }) => role !== 'replica' || !partOf(open, 'passwords').areReplicated);
  return { open, credentials: await clusters.credentials(context), name: LOGINS[login].user, current: { user, reference }, nodes, writers };
};

/** Makes these the account's only logins on as many servers as possible. Returns the problems; none means that every server has them, so no failover loses them. */
const enforce = async ({ open, name, nodes, writers, credentials }: Account, logins: AcceptedLogins): Promise<string[]> => {
  const passwords = partOf(open, 'passwords');
  const set = (node: EngineNode): Promise<void> => passwords.set(node, name, logins, credentials);
  if (!passwords.areReplicated) return problemsOn(open, nodes, set);
  const waitUntilApplied = async (node: EngineNode): Promise<void> => {
    const isApplied = (): Promise<boolean> => passwords.compare(node, name, logins, credentials).then(({ hasAll, hasOthers }) => hasAll && !hasOthers);
    if (await readUntil(isApplied, Boolean, { timeoutMs: APPLIED_MS, intervalMs: LOOK_INTERVAL_MS })) return;
    const sentence = `${node.name} has not applied the change within ${APPLIED_MS / 1000} s: it is lagging or not replicating.`;
    throw new ConditionNotMet('password-not-applied', sentence, node.name, false);
  };
  const problems: string[] = [];
  // In a group, use the first member that succeeds.
  for (const writer of writers) {
    const failed = await problemsOn(open, [writer], set);
    if (failed.length === 0) return problemsOn(open, nodes, waitUntilApplied);
    problems.push(...failed);
  }
  return problems;
};

const remedyFor = ({ cluster }: OpenCluster): string => `Run ./holdfast clusters repair ${cluster.name}, or remove the node.`;

const stillAccepted = ({ open, name }: Account, problems: readonly string[]): string => `Some servers may still accept the old password of ${name}. ${problems.join(' ')} ${remedyFor(open)}`;

import {
  allTold,
  rotationReference,
  SqlChangeRefused,
  userPasswordReference,
  type SqlAdministration,
  type SqlChange,
  type SqlTarget,
  type Told,
} from '@holdfast/domain';
import type { SqlCalls, StepContext } from '@holdfast/workflows/contracts';
import { claimedNode, findSecret, hasServed, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { ConditionNotMet, problemOf, Refused, toApplicationFailure } from './lib/calls/failures.js';
import { unlessLost, whilePrimaryLives } from './lib/failover/lost-node.js';
import { ensureOperationPassword } from './lib/security/operation-password.js';
import { replaceSecret } from './lib/security/replace-secret.js';

/** Creates and drops databases and users, and sets users' passwords. */
export class SqlActivities implements SqlCalls {
  constructor(private readonly clusters: ClusterAccess) {}

  checkSqlChange(context: StepContext, change: SqlChange): Promise<void> {
    return onWriter(this.clusters, context, (driver, target) => driver.check(target, change));
  }

  applySqlChange(context: StepContext, change: SqlChange): Promise<void> {
    return onWriter(this.clusters, context, (driver, target) => driver.apply(target, change, () => passwordToSet(this.clusters, context, target)));
  }

  async withdrawSqlChange(context: StepContext, change: SqlChange): Promise<Told> {
    const { secrets } = this.clusters;
    let told: Told;
    try {
      if (change.action === 'reset password' && (await this.#keepIfSet(context, change))) {
        return { notice: `The reset had already taken effect: ${change.name} has a new password, which ./holdfast users password shows.` };
      }
      const password = async (): Promise<string> => secrets.get(await ensureOperationPassword(this.clusters, context));
      await onWriter(this.clusters, context, (driver, target) => driver.withdraw(target, change, password));
      if (change.action === 'drop database' || change.action === 'drop user') told = await this.#recordIfDropped(context, change);
    } catch (error) {
      // Waiting would keep a replica from taking over.
      if (toApplicationFailure(error).type !== 'primary-lost') throw error;
      told = { notice: `The primary is lost, so its successor may have the change to ${change.name}. After the failover, check it, and repeat or drop it.` };
    }
    await secrets.destroy(newPassword(context));
    return told;
  }

  async #recordIfDropped(context: StepContext, change: SqlChange): Promise<Told> {
    const { action, name } = change;
    if (!(await onWriter(this.clusters, context, (driver, target) => isGone(driver, target, change)))) return undefined;
    await this.clusters.ledger.record(context, [{ type: 'SqlObjectChanged', data: { clusterId: context.clusterId, action, name } }]);
    const notice = `The drop had already taken effect: ${name} is gone.`;
    if (action !== 'drop user') return { notice };
    await this.clusters.secrets.destroy(userPasswordReference(context.clusterId, name));
    return allTold(notice, (await this.endUserSessions(context, name)).notice);
  }

  /** The former password cannot be brought back, so the new one is kept if the server has it. Changes nothing on the server. */
  async #keepIfSet(context: StepContext, { action, name }: SqlChange): Promise<boolean> {
    const password = await findSecret(this.clusters.secrets, newPassword(context));
    if (password === undefined || !(await onWriter(this.clusters, context, (driver, target) => driver.hasPassword(target, name, password)))) return false;
    // First, since a retry finds no password once it is published.
    await this.clusters.ledger.record(context, [{ type: 'SqlObjectChanged', data: { clusterId: context.clusterId, action, name } }]);
    await this.publishUserPassword(context, name);
    return true;
  }

  async publishUserPassword(context: StepContext, user: string): Promise<void> {
    const { ledger, secrets } = this.clusters;
    await ledger.held(context);
    // Undefined if an earlier attempt has moved it.
    const password = await findSecret(secrets, newPassword(context));
    if (password !== undefined) await replaceSecret(this.clusters, context, userPasswordReference(context.clusterId, user), () => password);
    await secrets.destroy(newPassword(context));
  }

  async endUserSessions(context: StepContext, user: string): Promise<{ notice?: string }> {
    const open = await this.clusters.open(context);
    const [driver, { superuser }] = [partOf(open, 'sql'), await this.clusters.credentials(context)];
    const nodes = open.cluster.nodes.filter(hasServed);
    const problems = await Promise.all(nodes.map(({ id }) => problemOf(async () => driver.endSessions(await claimedNode(open, id), superuser, user))));
    const missed = nodes.filter((_, index) => problems[index] !== undefined).map(({ name }) => name);
    return missed.length === 0 ? {} : { notice: `Sessions of ${user} may remain on ${missed.join(', ')}, which could not be reached.` };
  }
}

const isGone = async (driver: SqlAdministration, target: SqlTarget, drop: SqlChange): Promise<boolean> => {
  try {
    await driver.check(target, drop);
    return false;
  } catch (error) {
    if (error instanceof SqlChangeRefused) return error.code.startsWith('unknown-');
    throw error;
  }
};

const newPassword = ({ clusterId, operationId }: StepContext): string => rotationReference(clusterId, operationId);

/** Refuses an attempt that was overtaken. The password may have been published and moved since, and it would set a new one that nobody is told. */
const passwordToSet = async (clusters: ClusterAccess, context: StepContext, { server }: SqlTarget): Promise<string> => {
  await clusters.ledger.held(context);
  const password = await clusters.secrets.get(await ensureOperationPassword(clusters, context));
  await server.machine.assertFencingToken();
  return password;
};

/** Works on the primary. In a group, it works on the first member that succeeds. */
const onWriter = async <R>(clusters: ClusterAccess, context: StepContext, work: (driver: SqlAdministration, target: SqlTarget) => Promise<R>): Promise<R> => {
  const open = await clusters.open(context);
  const [driver, credentials] = [partOf(open, 'sql'), await clusters.credentials(context)];
  let failure: unknown = new ConditionNotMet('no-primary', `Cluster ${open.cluster.name} has no node that accepts writes.`, undefined, true);
  for (const { id } of open.cluster.nodes.filter(({ role, status }) => role !== 'replica' && status === 'active')) {
    try {
      return await whilePrimaryLives(open, id, credentials, async () =>
        unlessLost(open, id, credentials, work(driver, { server: await claimedNode(open, id), credentials })),
      );
    } catch (error) {
      if (error instanceof SqlChangeRefused) throw new Refused({ code: error.code, detail: error.message });
      failure = error;
    }
  }
  throw failure;
};

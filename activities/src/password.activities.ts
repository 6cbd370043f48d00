import {
  INTERNAL_LOGINS,
  nextPasswordReference,
  nextPoolPassword,
  poolPasswordReference,
  primaryOf,
  servingPrimaryOf,
  storedPasswordReference,
  topologyOf,
  unfinishedRotationId,
  withOtherPassword,
  type ClusterNode,
  type EngineCredentials,
  type EngineNode,
  type ExistingCluster,
  type InternalLogin,
  type SqlCheck,
} from '@holdfast/domain';
import type { PasswordActivities, StepContext } from '@holdfast/workflows/contracts';
import type { Ports } from './lib/backups/backup-jobs.js';
import { ConditionNotMet } from './lib/calls/failures.js';
import { cancellationSignal, readUntil, reconnecting } from './lib/calls/poll.js';
import { endpointMachine, engineNode, findSecret, unknownPassword, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { partOf, replicated } from './lib/cluster/engine-drivers.js';
import { startPool } from './lib/endpoints/pool.js';
import { unlessHung } from './lib/failover/hung-calls.js';
import { whileEndpointLives } from './lib/failover/lost-node.js';
import type { Certifier } from './lib/security/certifier.js';
import { endInspections, problemsOn } from './lib/security/password-changes.js';
import { replaceSecret } from './lib/security/replace-secret.js';
import { requireDelayedUpToDate } from './lib/standby/followed-secrets.js';

const APPLIED = { timeoutMs: 30_000, intervalMs: 100 };
const UNFINISHED = 'Once every node is back or removed, Holdfast finishes the rotation. If servers must restart for that, use --finish.';

/** Replaces the passwords with which Holdfast, the replicas, the pool and the health check log in. */
export class PasswordRotationActivities implements PasswordActivities {
  private readonly clusters: ClusterAccess;

  constructor(
    private readonly certifier: Certifier,
    private readonly ports: Ports,
  ) {
    this.clusters = certifier.clusters;
  }

  async preflightPasswords(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    await requireDelayedUpToDate(this.clusters, open.cluster);
    const outcome = 'Nothing was changed. Repair or remove the node, and try again.';
    await requireOn(open, open.cluster.nodes, outcome, async (node) => {
      if (!(await partOf(open, 'internalPasswords').admits(node, credentials.superuser))) throw notAsExpected(node, 'refuses Holdfast’s password');
    });
    await awaitReplicas(open, credentials, outcome);
  }

  async addNextPasswords(context: StepContext): Promise<void> {
    const { secrets } = this.clusters;
    const open = await this.clusters.open(context);
    const present = await this.clusters.credentials(context);
    const next = (login: InternalLogin, make?: () => Promise<string>): Promise<string> =>
      secrets.ensure(nextPasswordReference(context.clusterId, context.operationId, login), make);
    const { hasEndpoint } = topologyOf(open.cluster);
    if (hasEndpoint)
      await next('pool', async () => nextPoolPassword((await findSecret(secrets, poolPasswordReference(context.clusterId))) ?? '', unknownPassword()));
    // A check that sends fixed bytes would take another password only at the proxy's restart.
    if (hasEndpoint && present.isCheckOpen !== true) {
      await this.#tellCheck(open, { password: present.checkPassword, otherPassword: await next('check') }, 'The present passwords stay in use.');
    }
    const both = {
      ...present,
      superuser: withOtherPassword(present.superuser, await next('superuser')),
      replication: withOtherPassword(present.replication, await next('replication')),
    };
    await requireOn(open, open.cluster.nodes, 'The present passwords stay in use.', async (node) => partOf(open, 'internalPasswords').accept?.(node, both));
  }

  async withdrawNextPasswords(context: StepContext): Promise<{ readonly notice: string } | undefined> {
    const open = await this.clusters.open(context);
    if (unfinishedRotationId(open.cluster) !== undefined) return { notice: `The former passwords may still work. ${UNFINISHED}` };
    const present = await this.clusters.credentials(context);
    await this.clusters.secrets.destroy(nextPasswordReference(context.clusterId, context.operationId));
    const driver = partOf(open, 'internalPasswords');
    if (driver.accept === undefined) return undefined;
    const notice = 'The new passwords were destroyed unused. Some servers may keep their hashes until the next rotation.';
    if (await this.clusters.isPrimaryUnreachable(open.cluster)) return { notice };
    const problems = await problemsOn(open, open.cluster.nodes, async (node) => driver.accept?.(node, present));
    return problems.length === 0 ? undefined : { notice: `${notice} ${problems.join(' ')}` };
  }

  async useNextPasswords(context: StepContext): Promise<void> {
    const { ledger } = this.clusters;
    await ledger.record(context, [{ type: 'PasswordRotationBegun', data: { clusterId: context.clusterId, id: context.operationId } }]);
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const driver = partOf(open, 'internalPasswords');
    const use = (node: EngineNode): Promise<void> => driver.use(node, credentials, cancellationSignal());
    const primary = primaryOf(open.cluster);
    if (primary !== undefined) await requireOn(open, [primary], UNFINISHED, use);
    const problems: string[] = [];
    // One at a time: a replica may reconnect, and synchronous commits then need another. One that fails must not leave the others behind.
    for (const node of open.cluster.nodes)
      if (node !== primary) problems.push(...(await problemsOn(open, [node], (reached) => reconnecting(() => use(reached)))));
    requireNone(problems, UNFINISHED);
    await requireOn(open, open.cluster.nodes, UNFINISHED, async (node) => {
      const isAdmitted = (): Promise<boolean> => driver.admits(node, withoutFormer(credentials).superuser);
      if (!(await readUntil(isAdmitted, Boolean, APPLIED))) throw notAsExpected(node, 'has not applied the new passwords: it is lagging or not replicating');
    });
  }

  async switchPoolPassword(context: StepContext): Promise<void> {
    const { secrets, drivers, ledger } = this.clusters;
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const password = (await this.#findNext(open.cluster, 'pool')) ?? (await secrets.get(poolPasswordReference(context.clusterId)));
    const primary = [servingPrimaryOf(open.cluster)];
    await requireOn(open, primary, UNFINISHED, async (node) => replicated(open).admitPool?.(node, password, credentials));
    // No failover may lose the role that the pool logs in with.
    await awaitReplicas(open, credentials, UNFINISHED);
    await replaceSecret(this.clusters, context, poolPasswordReference(context.clusterId), () => password);
    const { pool } = await unlessHung(open, () => startPool(this.certifier, open));
    await ledger.record(context, [{ type: 'PoolOpened', data: { clusterId: context.clusterId, ...pool } }]);
    await unlessHung(open, async () => drivers.pool.verify(await endpointMachine(open)));
    await requireOn(open, primary, UNFINISHED, async (node) => partOf(open, 'internalPasswords').retirePoolPassword?.(node, password, credentials));
    await awaitReplicas(open, credentials, UNFINISHED);
  }

  async refuseFormerPasswords(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const { user, otherPassword: former } = credentials.superuser;
    const driver = partOf(open, 'internalPasswords');
    await requireOn(open, open.cluster.nodes, UNFINISHED, async (node) => {
      await driver.accept?.(node, withoutFormer(credentials));
      if (former !== undefined && (await driver.admits(node, { user, password: former }))) throw notAsExpected(node, 'still accepts the former password');
    });
    requireNone(await endInspections(this.clusters, this.ports, context, open), UNFINISHED);
    await this.#tellCheck(open, { password: credentials.checkPassword }, UNFINISHED);
  }

  async finishPasswordRotation(context: StepContext): Promise<void> {
    const { secrets, ledger } = this.clusters;
    const { clusterId } = context;
    const cluster = await ledger.held(context);
    for (const login of INTERNAL_LOGINS) {
      const password = await this.#findNext(cluster, login);
      if (password !== undefined) await replaceSecret(this.clusters, context, storedPasswordReference(clusterId, login), () => password);
    }
    await ledger.record(context, [{ type: 'PasswordRotationFinished', data: { clusterId } }]);
    await secrets.destroy(nextPasswordReference(clusterId, cluster.passwordRotation?.id ?? context.operationId));
  }

  /** An endpoint that is opened or routed during the rotation gets both passwords by itself. */
  async #tellCheck(open: OpenCluster, passwords: Pick<SqlCheck, 'password' | 'otherPassword'>, outcome: string): Promise<void> {
    if (open.cluster.isCheckSecured !== true || open.cluster.endpoint === undefined) return;
    const tell = (): Promise<void> => unlessHung(open, async () => this.clusters.drivers.endpoint.setCheckPasswords(await endpointMachine(open), passwords));
    if (!(await whileEndpointLives(open, tell))) requireNone([`The machine of the endpoint of ${open.cluster.name} is unreachable.`], outcome);
  }

  /** Undefined once the rotation is finished, also if the events were restored from before its end. */
  async #findNext(cluster: ExistingCluster, login: InternalLogin): Promise<string | undefined> {
    const rotationId = unfinishedRotationId(cluster);
    return rotationId && findSecret(this.clusters.secrets, nextPasswordReference(cluster.id, rotationId, login));
  }
}

const withoutFormer = (credentials: EngineCredentials): EngineCredentials => ({
  ...credentials,
  superuser: withOtherPassword(credentials.superuser, undefined),
  replication: withOtherPassword(credentials.replication, undefined),
});

const awaitReplicas = async (open: OpenCluster, credentials: EngineCredentials, outcome: string): Promise<void> => {
  const primary = primaryOf(open.cluster);
  if (primary === undefined) return;
  const replicas = open.cluster.nodes.filter((node) => node !== primary);
  await requireOn(open, replicas, outcome, async (node) =>
    replicated(open).waitUntilCaughtUp(node, await engineNode(open, primary.id), credentials, cancellationSignal()),
  );
};

const requireOn = async (open: OpenCluster, nodes: readonly ClusterNode[], outcome: string, work: (node: EngineNode) => Promise<void>): Promise<void> =>
  requireNone(await problemsOn(open, nodes, (node) => reconnecting(() => work(node))), outcome);

/** Not retried: the lock may be needed to repair or remove the node. */
const requireNone = (problems: readonly string[], outcome: string): void => {
  if (problems.length > 0) throw new ConditionNotMet('passwords-not-rotated', `${problems.join(' ')} ${outcome}`, undefined, true);
};

const notAsExpected = ({ name }: EngineNode, what: string): Error => new ConditionNotMet('passwords-not-rotated', `${name} ${what}.`, name, true);

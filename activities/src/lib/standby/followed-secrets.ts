// A standby has the passwords and the CA of its source, as copies of its own: it must work when the source's are gone.
import {
  authorityAtStage,
  authorityReference,
  checkPasswordReference,
  CLIENT_LOGINS,
  CLUSTER_FOLD,
  clusterStream,
  hasServed,
  identityIn,
  INTERNAL_LOGINS,
  loginOf,
  LOGINS,
  loginsFor,
  nextPasswordReference,
  storedPasswordReference,
  unfinishedRotationId,
  userPasswordReference,
  type ExistingCluster,
  type InternalLogin,
  type Secrets,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { ConditionNotMet, problemOf } from '../calls/failures.js';
import { acceptedLogins, endpointMachine, findSecret, unknownPassword, type ClusterAccess } from '../cluster/cluster-access.js';
import { partOf } from '../cluster/engine-drivers.js';
import { startPool } from '../endpoints/pool.js';
import { unlessHung } from '../failover/hung-calls.js';
import type { Certifier } from '../security/certifier.js';
import { problemsOn } from '../security/password-changes.js';
import { replaceSecret } from '../security/replace-secret.js';

const copy = async (clusters: ClusterAccess, context: StepContext, from: string, to: string): Promise<void> => {
  const value = await findSecret(clusters.secrets, from);
  if (value !== undefined && value !== (await findSecret(clusters.secrets, to))) await replaceSecret(clusters, context, to, () => value);
};

const newestPassword = async (secrets: Secrets, cluster: ExistingCluster, login: InternalLogin): Promise<string | undefined> => {
  const rotationId = unfinishedRotationId(cluster);
  const next = rotationId && (await findSecret(secrets, nextPasswordReference(cluster.id, rotationId, login)));
  return next ?? findSecret(secrets, storedPasswordReference(cluster.id, login));
};

/** For a standby that has no servers yet. */
export const copyOwnSecrets = async (clusters: ClusterAccess, context: StepContext, source: ExistingCluster): Promise<void> => {
  await copy(clusters, context, authorityReference(source.id), authorityReference(context.clusterId));
  for (const login of INTERNAL_LOGINS) {
    const password = await newestPassword(clusters.secrets, source, login);
    if (password !== undefined) await replaceSecret(clusters, context, storedPasswordReference(context.clusterId, login), () => password);
  }
};

export const copyClientSecrets = async (clusters: ClusterAccess, context: StepContext, source: ExistingCluster): Promise<void> => {
  const standby = { id: context.clusterId, logins: loginsFor(context.clusterId, { ...source.logins }) };
  for (const login of CLIENT_LOGINS) {
    const [theirs, ours] = [loginOf(source, login), loginOf(standby, login)];
    await copy(clusters, context, theirs.reference, ours.reference);
    if (theirs.former && ours.former) await copy(clusters, context, theirs.former.reference, ours.former.reference);
  }
  for (const { user } of source.userPasswords ?? [])
    await copy(clusters, context, userPasswordReference(source.id, user), userPasswordReference(standby.id, user));
};

/** Holdfast tries only two passwords on a server. A delayed standby would apply a third one in between, and could not be stopped meanwhile. */
export const requireDelayedUpToDate = async ({ ledger, secrets }: ClusterAccess, source: ExistingCluster): Promise<void> => {
  const passwordOf = (id: string): Promise<string | undefined> => findSecret(secrets, storedPasswordReference(id, 'superuser'));
  for (const { id, name } of unfinishedRotationId(source) === undefined ? (source.standbys ?? []) : []) {
    const cluster = (await ledger.store.readState(clusterStream(id), CLUSTER_FOLD))?.state;
    const { delayMs, stopAt } = { ...(cluster?.status === 'absent' ? undefined : cluster?.standby) };
    if (delayMs === undefined || stopAt !== undefined || (await passwordOf(id)) === (await passwordOf(source.id))) continue;
    const sentence = `The delayed standby ${name} has not applied the last rotation yet. Wait for its delay, shorten it, or delete the standby.`;
    throw new ConditionNotMet('standby-behind', sentence, undefined, true);
  }
};

/** Begins a rotation to the source's passwords if they differ. Until it is finished, Holdfast tries both: a delayed server gets the new ones late. */
export const beginFollowingPasswords = async (clusters: ClusterAccess, context: StepContext, source: ExistingCluster): Promise<void> => {
  const { secrets, ledger } = clusters;
  const cluster = await ledger.held(context);
  const id = unfinishedRotationId(cluster) ?? context.operationId;
  let differs = false;
  for (const login of INTERNAL_LOGINS) {
    const password = await newestPassword(secrets, source, login);
    if (password === undefined || password === (await newestPassword(secrets, cluster, login))) continue;
    await replaceSecret(clusters, context, nextPasswordReference(cluster.id, id, login), () => password);
    differs = true;
  }
  if (differs) await ledger.record(context, [{ type: 'PasswordRotationBegun', data: { clusterId: cluster.id, id } }]);
};

/** For servers that keep their own accounts. Returns what went wrong. */
export const applyPasswords = async (clusters: ClusterAccess, context: StepContext, nodeIds: readonly string[]): Promise<string[]> => {
  const open = await clusters.open(context);
  const [credentials, { passwords, internalPasswords }] = [await clusters.credentials(context), open.engine];
  return problemsOn(
    open,
    open.cluster.nodes.filter(({ id }) => nodeIds.includes(id)),
    async (node) => {
      await internalPasswords?.accept?.(node, credentials);
      if (passwords?.areReplicated !== false) return;
      for (const login of CLIENT_LOGINS) {
        const logins = await acceptedLogins(clusters.secrets, loginOf(open.cluster, login), unknownPassword);
        if (login === 'application' || credentials.administrator !== undefined) await passwords.set(node, LOGINS[login].user, logins, credentials);
      }
    },
  );
};

/** Finishes the rotation once every server admits the new passwords. They are stored before any server refuses the former ones. */
export const finishFollowingPasswords = async (certifier: Certifier, context: StepContext): Promise<string[]> => {
  const { clusters } = certifier;
  const open = await clusters.open(context);
  const [{ cluster }, id] = [open, unfinishedRotationId(open.cluster)];
  if (id === undefined) return [];
  const { user, password } = (await clusters.credentials(context)).superuser;
  let areAdmitted = true;
  const problems = await problemsOn(open, cluster.nodes.filter(hasServed), async (node) => {
    if (!(await partOf(open, 'internalPasswords').admits(node, { user, password }))) areAdmitted = false;
  });
  if (problems.length > 0 || !areAdmitted) return [...problems, 'The source’s new passwords have not reached every server yet, so the former ones still work.'];
  for (const login of INTERNAL_LOGINS) await copy(clusters, context, nextPasswordReference(cluster.id, id, login), storedPasswordReference(cluster.id, login));
  const tell = async (): Promise<void> => {
    const passwords = { password: await clusters.secrets.get(checkPasswordReference(cluster.id)) };
    if (cluster.isCheckSecured === true) await clusters.drivers.endpoint.setCheckPasswords(await endpointMachine(open), passwords);
    if (cluster.pool !== undefined) await startPool(certifier, open);
  };
  const notTold = await problemOf(() => unlessHung(open, tell));
  if (notTold !== undefined) return [notTold];
  await clusters.ledger.record(context, [{ type: 'PasswordRotationFinished', data: { clusterId: cluster.id } }]);
  await clusters.secrets.destroy(nextPasswordReference(cluster.id, id));
  return applyPasswords(
    clusters,
    context,
    cluster.nodes.filter(hasServed).map((node) => node.id),
  );
};

/** Gives every server a certificate of the source's CA, if that was replaced. Holdfast trusts the former one until all have theirs. */
export const followAuthority = async (certifier: Certifier, context: StepContext, source: ExistingCluster): Promise<string[]> => {
  const { clusters, issuer } = certifier;
  const { secrets, ledger } = clusters;
  const [{ clusterId }, own, cluster] = [context, authorityReference(context.clusterId), await ledger.held(context)];
  const [theirs, ours] = [await findSecret(secrets, authorityReference(source.id)), await findSecret(secrets, own)];
  if (theirs === undefined || ours === undefined || (theirs === ours && cluster.nextAuthority === undefined)) return [];
  await ledger.record(context, [{ type: 'AuthorityAnnounced', data: { clusterId, reference: own, ...issuer.describe(identityIn(theirs)) } }]);
  for (const stage of ['signing', 'sole'] as const) {
    const { key, certificate } = authorityAtStage(identityIn(ours), identityIn(theirs), stage);
    await replaceSecret(clusters, context, own, () => key + certificate);
    const [open, credentials] = [await clusters.open(context), await clusters.credentials(context)];
    const problems = await problemsOn(open, cluster.nodes.filter(hasServed), async ({ machine: { id: nodeId } }) => {
      const issued = await certifier.certify(open, nodeId, { refuseClear: false, credentials });
      if (issued !== null) await ledger.record(context, [{ type: 'NodeCertified', data: { clusterId, nodeId, ...issued } }]);
    });
    const ofPool = cluster.pool && (await problemOf(() => unlessHung(open, () => startPool(certifier, open))));
    if (problems.length > 0 || ofPool !== undefined) return [...problems, ...(ofPool === undefined ? [] : [ofPool])];
  }
  await ledger.record(context, [{ type: 'AuthorityReplaced', data: { clusterId } }]);
  return [];
};

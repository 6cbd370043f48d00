import {
  allTold, allNodesOf, CLIENT_LOGINS, CommandFailed, loginOf, LOGINS, never, NO_CAPTURE_OBJECTS, poolPasswordReference, primaryOf, readBackups,
  SoftwareNotAvailable, type Configured, type EngineCredentials, type EngineNode, type EventStore, type LoginWithOwnPassword, type NodeSettings,
  type ServerParameters, type Told,
  topologyOf,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { BackupActivities, EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { CATCH_UP_MS_MAX } from './lib/backups/backup-checks.js';
import { closeInspection } from './lib/backups/backup-inspection.js';
import { accessFor, type Ports } from './lib/backups/backup-jobs.js';
import { captureJob } from './lib/cluster/capture-job.js';
import type { Certifier } from './lib/security/certifier.js';
import {
  acceptedLogins, claimedNode, endpointMachine, engineNode, hasServed, isGone, memberOf, nodesInReach, type ClusterAccess, type OpenCluster,
} from './lib/cluster/cluster-access.js';
import type { DataBuckets } from './lib/peers/data-buckets.js';
import { partOf, replicated } from './lib/cluster/engine-drivers.js';
import { ConditionNotMet, problemOf, Refused, toApplicationFailure } from './lib/calls/failures.js';
import { admitOnlyPeers } from './lib/security/firewall.js';
import { measureNewNode } from './lib/nodes/first-tuning.js';
import { prepareForRoles } from './lib/endpoints/holder.js';
import { isLeftToCloud, isLost, startUnlessPrimaryLost } from './lib/failover/lost-node.js';
import { failIfLost, unlessDown } from './lib/nodes/not-back.js';
import { cancellationSignal, forAll } from './lib/calls/poll.js';
import { adoptParameters, restartFollower, restartIfNeeded, STOP_TIMEOUT_MS } from './lib/nodes/restarts.js';
import { flushAny } from './lib/backups/archiving-nodes.js';
import { awaitUnarchivedLog } from './lib/backups/unarchived-log.js';

/** Pause before a failed flush of the log is tried once more. */
const FLUSH_AGAIN_MS = 5_000;

/** Installs, starts and stops a single server. */
export class NodeActivities implements Pick<EngineActivities, 'installEngine' | 'startPrimary' | 'stopNode' | 'startNode'> {
  /** Nodes whose loss has failed a stop, as `operation/node`. Only saves time, so another worker need not know them. */
  private readonly foundLost = new Set<string>();
  private readonly clusters: ClusterAccess;

  constructor(private readonly certifier: Certifier, private readonly buckets: DataBuckets) {
    this.clusters = certifier.clusters;
  }

  async installEngine(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    const node = await engineNode(open, nodeId);
    const tuned = await measureNewNode(open, nodeId);
    if (tuned.length > 0) await this.clusters.ledger.record(context, tuned);
    await open.engine.server.install(node);
    await this.buckets.attach(open, nodeId);
    await node.machine.leases?.install().catch((error: unknown) => {
      // The cluster works without leases. The user gets a notice when this node would need one.
      if (!(error instanceof CommandFailed) && !(error instanceof SoftwareNotAvailable)) throw error;
    });
    if (open.cluster.endpointOnNodes !== undefined) await prepareForRoles(this.clusters, open, node.machine);
    // Skip the certificate if an earlier attempt issued one, or if other nodes have none (before version 0.2) and could not verify it.
    const others = allNodesOf(open.cluster).filter(hasServed);
    const areCertified = memberOf(open.cluster, nodeId).certificate === undefined && others.every(({ certificate }) => certificate !== undefined);
    const certificate = areCertified ? await this.certifier.certify(open, nodeId, { refuseClear: others.every((other) => other.certificate?.onlyEncrypted === true) }) : null;
    const about = { clusterId: context.clusterId, nodeId };
    await this.clusters.ledger.record(context, [...(certificate === null ? [] : [{ type: 'NodeCertified' as const, data: { ...about, ...certificate } }]), { type: 'NodeConfigured', data: about }]);
  }

  async startPrimary(context: StepContext, nodeId: string): Promise<{ notice: string } | undefined> {
    const open = await this.clusters.open(context);
    const told = await replicated(open).startAsPrimary(await engineNode(open, nodeId), await this.clusters.credentials(context));
    await this.clusters.ledger.record(context, [{ type: 'PrimaryStarted', data: { clusterId: context.clusterId, nodeId } }]);
    return allTold(told ?? undefined, await open.engine.server.noticeOfFirstStart?.());
  }

  /** Does nothing if the node has never served or its machine is gone. */
  async stopNode(context: StepContext, nodeId: string, how?: 'unless-lost' | 'fail-if-lost' | 'writes-wait' | 'for-good'): Promise<Told> {
    const open = await this.clusters.open(context);
    if (!hasServed(memberOf(open.cluster, nodeId)) || (await isGone(open.provider, nodeId)) || (await isLeftToCloud(open, nodeId))) return;
    const credentials = await this.clusters.credentials(context);
    const stop = async (patience?: 'while-flushing'): Promise<void> =>
      open.engine.server.stop(await engineNode(open, nodeId), credentials, STOP_TIMEOUT_MS, patience, cancellationSignal());
    const told = how === 'for-good' ? await awaitUnarchivedLog(open, nodeId) : undefined;
    const noteLoss = (error: unknown): never => {
      if (error instanceof ConditionNotMet && error.code === 'node-lost') this.foundLost.add(`${context.operationId}/${nodeId}`);
      throw error;
    };
    if (how === 'fail-if-lost') await failIfLost(open, nodeId, () => stop('while-flushing')).catch(noteLoss);
    else await (how === 'writes-wait' ? stop() : passingOver(open, nodeId, how === 'unless-lost' ? how : undefined, () => stop('while-flushing')));
    return told;
  }

  async startNode(context: StepContext, nodeId: string, how?: 'unless-lost' | 'unless-fenced'): Promise<void> {
    const open = await this.clusters.open(context);
    const member = memberOf(open.cluster, nodeId);
    if (!hasServed(member) || (how === 'unless-fenced' && member.role === 'replica' && member.status === 'fenced')) return;
    // Clients wait for this undo, and the failed stop has just waited for the same machine.
    if (how === 'unless-lost' && this.foundLost.delete(`${context.operationId}/${nodeId}`) && (await nodesInReach(open, [nodeId])).length === 0) return;
    const credentials = await this.clusters.credentials(context);
    await passingOver(open, nodeId, how === 'unless-lost' ? how : undefined, async () => start(open, await engineNode(open, nodeId), credentials));
  }
}

const passingOver = async (open: OpenCluster, nodeId: string, how: 'unless-lost' | undefined, work: () => Promise<void>): Promise<void> => {
  try {
    await work();
  } catch (error) {
    if (how === undefined || (toApplicationFailure(error).type !== 'server-did-not-start' && !(await isLost(open, nodeId)))) throw error;
  }
};

const start = async (open: OpenCluster, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { engine } = open;
  switch (engine.topology) {
    case 'primary-replica':
      return startUnlessPrimaryLost(open, node, credentials, (signal) => engine.server.start(node, credentials, signal));
    case 'group':
      // A member that starts alone could bootstrap a second group.
      throw new Refused({ code: 'started-as-group', detail: 'The members of a group are started together.' });
    case 'slots':
      return engine.server.start(node, credentials);
    case 'peers':
      throw new Refused({ code: 'started-as-group', detail: 'A peer is started with the list of its members.' });
    default:
      return never(engine);
  }
};

/** Manages server parameters and users. */
export class ConfigurationActivities
  implements Pick<EngineActivities, 'configureNode' | 'activatePasswords' | 'restoreParameters' | 'prepareRestart' | 'restartReplica'> {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: Ports,
  ) {}

  async configureNode(context: StepContext, nodeId: string, settings: NodeSettings): Promise<Configured> {
    return configure(this.clusters, context, nodeId, settings);
  }

  async activatePasswords(context: StepContext, logins: readonly LoginWithOwnPassword[]): Promise<void> {
    const cluster = await this.clusters.ledger.held(context);
    for (const login of logins) await this.clusters.secrets.activateNext(loginOf(cluster, login).reference);
    // Its server would go on accepting the former password.
    await closeInspection(accessFor(this.ports, context), cluster);
  }

  async prepareRestart(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    const [node, credentials] = [await claimedNode(open, nodeId), await this.clusters.credentials(context)];
    // An earlier attempt may have ended between the stop and the start.
    await replicated(open).start(node, credentials);
    await replicated(open).prepareRestart?.(node, credentials);
  }

  async restartReplica(context: StepContext, nodeId: string, when?: 'after-primary'): Promise<void> {
    const open = await this.clusters.open(context);
    // A former primary would start as a primary.
    if (memberOf(open.cluster, nodeId).status === 'fenced') return;
    await unlessDown(open, nodeId, async () => {
      const [node, credentials] = [await claimedNode(open, nodeId), await this.clusters.credentials(context)];
      await replicated(open).start(node, credentials);
      await (when === 'after-primary' ? restartFollower : restartIfNeeded)(open, node, credentials);
    });
  }

  /** Restores one parameter at a time: a name that the node refuses was never set, and can be skipped. */
  async restoreParameters(context: StepContext, nodeId: string, former: ServerParameters): Promise<{ restored: string[] }> {
    const { ledger } = this.clusters;
    const restored: string[] = [];
    for (const [name, value] of Object.entries(former)) {
      try {
        await configure(this.clusters, context, nodeId, { parameters: { [name]: value } });
        restored.push(name);
      } catch (error) {
        if (value === null && toApplicationFailure(error).type === 'parameter-refused') continue;
        // The watcher is about to skip this undo.
        if (await this.clusters.isFailoverWaiting(context)) await ledger.requestRepair(context, 'a server may have kept parameters that were undone');
        throw error;
      }
    }
    return { restored };
  }
}

const configure = async (clusters: ClusterAccess, context: StepContext, nodeId: string, settings: NodeSettings): Promise<Configured> => {
  const open = await clusters.open(context);
  const node = await claimedNode(open, nodeId);
  const credentials = await withNextPasswords(clusters, context, open, settings.resetPasswords);
  return open.engine.server.configure(node, { ...settings, parameters: { ...open.cluster.parameters, ...settings.parameters } }, credentials);
};

/** A reset uses the secret's next value, since the current password may have leaked. The next value is the same for every node. */
const withNextPasswords = async (clusters: ClusterAccess, context: StepContext, { cluster }: OpenCluster, logins: readonly LoginWithOwnPassword[] = []): Promise<EngineCredentials> => {
  const current = await clusters.credentials(context, { makesAdministrator: true });
  const next = async <T extends object>(login: LoginWithOwnPassword, known: T): Promise<T> =>
    logins.includes(login) ? { ...known, password: await clusters.secrets.prepareNext(loginOf(cluster, login).reference) } : known;
  const { application, administrator } = current;
  return { ...current, application: await next('application', application), ...(administrator === undefined ? {} : { administrator: await next('administrator', administrator) }) };
};

/** The read-only server on the data that a former primary had. */
export class InspectionActivities implements Pick<EngineActivities, 'startInspection' | 'endInspection'> {
  constructor(private readonly clusters: ClusterAccess) {}

  async startInspection(context: StepContext, nodeId: string): Promise<{ notice: string }> {
    const open = await this.clusters.open(context);
    const [{ cluster }, engine] = [open, replicated(open)];
    const { name, kept } = memberOf(cluster, nodeId);
    const port = traitsOf(cluster.engine).inspectionPort;
    if (kept === undefined || port === undefined || engine.startInspection === undefined) throw new ConditionNotMet('cannot-inspect', `${name} has no preserved data to start a server on.`, name, true);
    if (cluster.withFormerRules?.includes(nodeId) === true) {
      throw new ConditionNotMet('cannot-inspect', `The allowlist could not be enforced on ${name}. Try again when its machine is reachable.`, name, true);
    }
    const node = await engineNode(open, nodeId);
    const { statements = '' } = await engine.startInspection({ node, kept, port, credentials: await this.clusters.credentials(context), signal: cancellationSignal() });
    return {
      notice: `The preserved data of ${name} can be read at ${node.machine.address}:${port}. ${statements}`
        .trim()
        .concat(` To connect: ./holdfast psql ${cluster.name} --inspection ${name}`),
    };
  }

  async endInspection(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    if (!(await isGone(open.provider, nodeId))) await replicated(open).endInspection?.(await engineNode(open, nodeId));
  }
}

/** What the nodes aside need just before and just after a swap. */
export class SwapActivities implements Pick<BackupActivities,
  'shutOutClients' | 'adoptSettings' | 'endArchiving' | 'stopReplaced' | 'expectUnrouted' | 'hasNode' | 'areNodesUp'> {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly store: EventStore,
  ) {}

  async hasNode(context: StepContext, nodeId: string): Promise<boolean> {
    return (await this.clusters.ledger.held(context)).nodes.some(({ id }) => id === nodeId);
  }

  async areNodesUp(context: StepContext, nodeIds: readonly string[]): Promise<boolean> {
    const open = await this.clusters.open(context);
    const credentials = await this.clusters.credentials(context);
    const areUp = await forAll(nodeIds, async (id) => {
      if (open.engine.topology !== 'group') return !(await isLost(open, id, credentials));
      if (await isLost(open, id)) return false;
      const health = await open.engine.server.memberHealth(await engineNode(open, id), credentials);
      return health.reachable && health.hasQuorum;
    });
    return areUp.every(Boolean);
  }

  async shutOutClients(context: StepContext): Promise<void> {
    await admitOnlyPeers(await this.clusters.open(context));
  }

  async adoptSettings(context: StepContext): Promise<void> {
    const { secrets } = this.clusters;
    const open = await this.clusters.open(context);
    const { cluster } = open;
    const credentials = await this.clusters.credentials(context);
    const nodes = await nodesInReach(open, cluster.nodes.filter(({ status }) => status === 'active').map(({ id }) => id));
    const writer = await claimedNode(open, (primaryOf(cluster) ?? memberOf(cluster, nodes[0]?.name ?? '')).id);
    const mayRestart = Object.keys(cluster.parameters ?? {}).some((name) => traitsOf(cluster.engine).parameters.mayNeedRestart(name));
    // An earlier attempt may have ended between a stop and its start.
    if (mayRestart) await forAll(nodes, (node) => start(open, node, credentials));
    await forAll(nodes, (node) => adoptParameters(open, node, credentials));
    if (mayRestart) {
      await restartIfNeeded(open, writer, credentials);
      await forAll(nodes, (node) => restartFollower(open, node, credentials));
    }
    for (const login of CLIENT_LOGINS.filter((kind) => credentials[kind] !== undefined)) {
      const logins = await acceptedLogins(secrets, loginOf(cluster, login));
      const [{ user }, passwords] = [LOGINS[login], partOf(open, 'passwords')];
      // A password that was revoked since may have been used. Twice: an open session can set a password of its own just after the change.
      for (let round = 1; round <= 2; round += 1) {
        await forAll(nodes, (node) => passwords.endSessions(node, user, credentials));
        await forAll(passwords.areReplicated ? [writer] : nodes, (node) => passwords.set(node, user, logins, credentials));
      }
    }
    // The swap turns capture off, and these servers may have its login from an earlier time.
    await open.engine.changeCapture?.disable(await captureJob(open, credentials), cluster.changeCapture ?? NO_CAPTURE_OBJECTS);
    if (cluster.pool !== undefined) await replicated(open).admitPool?.(writer, await secrets.ensure(poolPasswordReference(cluster.id)), credentials);
    await open.engine.backups?.releaseJobs?.(writer, credentials);
  }

  async endArchiving(context: StepContext): Promise<{ notice?: string }> {
    const open = await this.clusters.open(context);
    const { cluster } = open;
    const credentials = await this.clusters.credentials(context);
    const log = (await readBackups(this.store, cluster.id)).archiveId === undefined ? undefined : partOf(open, 'backups').log;
    // Clients that connect directly must not commit here any more. An upgrade has fenced these servers, and one may still hold the endpoint.
    const notShutOut = cluster.upgrade === undefined ? await problemOf(() => admitOnlyPeers(open)) : undefined;
    const signal = AbortSignal.any([cancellationSignal(), AbortSignal.timeout(CATCH_UP_MS_MAX)]);
    const flushOn = async (id: string): Promise<void> => log?.flush(await claimedNode(open, id), credentials, signal);
    const notFlushed = topologyOf(cluster).agreesOnCommits ? await problemOf(() => flushAny(cluster, flushOn, signal)) : undefined;
    const problems = await forAll(notFlushed === undefined ? cluster.nodes.filter(hasServed) : [], ({ id, role }) =>
      problemOf(async () => {
        const node = await claimedNode(open, id);
        // The endpoint grants its leases to the new primary, and without one this server would not answer.
        await node.machine.leases?.waive();
        // If this fails, the archiver stays and keeps the log, for a reversal.
        const flush = async (): Promise<void> => log?.flush(node, credentials, signal);
        if (role === 'primary') await flush().catch(() => Context.current().sleep(FLUSH_AGAIN_MS).then(flush));
        await log?.stop(node, credentials);
      }),
    );
    const told = [...new Set([notShutOut, notFlushed, ...problems])].filter((problem) => problem !== undefined).join(' ');
    if (told !== '' && cluster.upgrade !== undefined) return { notice: `${told} The last moments before the switch may not be restorable.` };
    return told === ''
      ? {}
      : {
        notice: `${told} The last writes before the swap may exist only on the replaced nodes: see ./holdfast backups show ${cluster.name} before you accept.`,
      };
  }

  async expectUnrouted(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    const { cluster } = open;
    const { readWrite, readOnly } = (await this.clusters.drivers.endpoint.inspect(await endpointMachine(open))).routing;
    const routed = cluster.aside?.nodes.find(({ name }) => [readWrite, ...readOnly].some((backend) => backend?.name === name));
    if (routed === undefined) return;
    const sentence =
      `The endpoint routes clients to ${routed.name}, which is recorded as a standby node, for example after a control plane recovery. ` +
      'Nothing was destroyed. See docs/how-to/recover-from-a-disaster.md.';
    throw new ConditionNotMet('nodes-aside-serve', sentence, routed.name, true);
  }

  async stopReplaced(context: StepContext, nodeIds: readonly string[]): Promise<{ notice: string }> {
    const open = await this.clusters.open(context);
    const { cluster, engine, provider } = open;
    const credentials = await this.clusters.credentials(context);
    const told: string[] = [];
    for (const id of nodeIds) {
      const problem = await problemOf(async () => {
        if (await isGone(provider, id)) return;
        const node = await engineNode(open, id);
        try {
          await engine.server.stop(node, credentials, STOP_TIMEOUT_MS, 'while-flushing', cancellationSignal()).catch((error: unknown) => {
            if (engine.topology !== 'primary-replica' || cancellationSignal().aborted) throw error;
            return engine.server.halt(node);
          });
        } finally {
          // Otherwise it would go on accepting passwords that are revoked later.
          await partOf(open, 'backups').inspection?.end(node);
        }
      });
      if (problem !== undefined) told.push(`${memberOf(cluster, id).name} was not stopped, and may serve clients that connect to it directly. ${problem}`);
    }
    return { notice: [...told, `To revert: ./holdfast backups revert ${cluster.name}. To destroy the replaced data: ./holdfast backups accept ${cluster.name}.`].join(' ') };
  }
}

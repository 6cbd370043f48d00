import { randomUUID } from 'node:crypto';
import {
  authorityReference, checkPasswordReference, CLIENT_LOGINS, endpointMachineId, findNode, findPlan, identityIn, localeChoiceOf, LOGINS, MachineUnreachable,
  requireWorkerHost, sameAddresses, SecretNotFound, secretReference, silentNodeIds, DEFAULT_PLAN, HOST_PLAN, serverSizeOf, hasOpenCheck,
  ENDPOINT_REPLACEMENT, FAILOVER, lostEndpoint, primaryOf, type AcceptedLogins, type ClientLogin, type ClientLogins, type Cluster, type ClusterNode,
  type EndpointDriver, type EngineCredentials, type EngineNode, type EngineRegistry, type ExistingCluster, type FencingOptions, type Identity, type LoginKind,
  type Machine, type ModeDriver, type PasswordLogin, type PoolDriver, type Provider, type Secrets, type StoredLogin, type AcmeAuthority,
  clientAddressOf, nextPasswordReference, unfinishedRotationId, replayOf, type InternalLogin, type WithPasswordRotation,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import type { ClusterLedger } from './cluster-ledger.js';
import type { DnsNames } from '../endpoints/dns-name.js';
import { driverFor, replicated } from './engine-drivers.js';
import { ConditionNotMet, presentable, Refused } from '../calls/failures.js';
import { recordedServers } from './recorded-servers.js';
import type { WatchRecord } from './watch-record.js';

export { hasServed } from '@holdfast/domain';

const PRIMARY_ANSWER_MS = 3_000;

/** A cluster as an activity works on it: its facts, its drivers, its nodes. */
export interface OpenCluster {
  readonly cluster: ExistingCluster;
  /** The driver of the cluster's mode. */
  readonly engine: ModeDriver;
  readonly provider: Provider;
  /** The current attempt's token. Machines that have seen it refuse commands of earlier attempts. */
  readonly fencing: FencingOptions;
  /** CA certificate for verifying the nodes. */
  readonly authority: string | undefined;
  /** The nodes whose machines the watcher finds silent now. It tells that only where the endpoint is on nodes. */
  readonly silentIds: () => Promise<readonly string[]>;
  /** See `ClusterAccess.isFailoverWaiting`. */
  readonly isFailoverWaiting?: () => Promise<boolean>;
  /** When the primary was lost, in milliseconds, if its failover has to wait for this operation. */
  readonly failoverWaitsSince?: () => Promise<number | undefined>;
}

/** Gives activities a cluster's state, drivers and credentials. */
export class ClusterAccess {
  /** What `open` has read for a call, so that `credentials` does not read the stream again while writes are paused. */
  readonly opened = new WeakMap<StepContext, ExistingCluster>();

  constructor(
    readonly ledger: ClusterLedger,
    readonly drivers: Drivers,
    readonly secrets: Secrets,
    private readonly watches: WatchRecord,
    /** Adapts the driver to a standby, or to a cluster that has one. */
    private readonly forSite: (clusters: ClusterAccess, context: StepContext, open: OpenCluster) => ModeDriver = (_, __, { engine }) => engine,
  ) {}

  /** Throws Refused when the operation no longer holds the lock, and WrongWorkerHost where the cluster's machines cannot be reached from here. */
  async open(context: StepContext): Promise<OpenCluster> {
    const { cluster, provider } = await this.openProvider(context);
    this.opened.set(context, cluster);
    const authority = await findAuthority(this.secrets, cluster);
    const silentIds = async (): Promise<string[]> => (cluster.endpointOnNodes === undefined ? [] : silentNodeIds(await this.watches.kept(cluster.id)));
    const failoverWaitsSince = (): Promise<number | undefined> => this.failoverWaitsSince(context, cluster);
    const watched = { silentIds, failoverWaitsSince, ...(context.aside !== true && { isFailoverWaiting: () => this.isFailoverWaiting(context) }) };
    const open = { cluster, engine: driverFor(this.drivers.engines, cluster), provider, fencing: fencingOf(context), authority: authority?.certificate, ...watched };
    return { ...open, engine: this.forSite(this, context, open) };
  }

  /** As `open`, but reads no secret: a deployment that is undone has destroyed its secrets before its machines. */
  async openProvider(context: StepContext): Promise<Pick<OpenCluster, 'cluster' | 'provider'>> {
    const cluster = await this.ledger.held(context);
    const provider = providerFor(this.drivers, cluster.provider);
    requireWorkerHost(provider, cluster.workerHost);
    return { cluster, provider };
  }

  /** Whether the watcher gets no answer from the primary's server now, so that a failover may be waiting for the cluster's lock. */
  async isPrimaryUnreachable({ id, nodes }: ExistingCluster): Promise<boolean> {
    const primary = nodes.find(({ role }) => role === 'primary');
    return (await this.watches.kept(id)).some(({ nodeId, condition }) => nodeId === primary?.id && condition === 'unreachable');
  }

  /** Whether the watcher has given the primary up, and would fail over now if this operation did not hold the lock. */
  async isFailoverWaiting({ clusterId, operationId }: StepContext): Promise<boolean> {
    return (await this.watches.kept(clusterId)).some(({ failoverWaitsFor }) => failoverWaitsFor === operationId);
  }

  /** A replacement of the endpoint is never told to yield. It is what a primary waits for that has only lost its leases. */
  private async failoverWaitsSince(context: StepContext, cluster: ExistingCluster): Promise<number | undefined> {
    const { clusterId, operationId } = context;
    const readings = await this.watches.kept(clusterId);
    const isTidying = cluster.busyWith?.kind === ENDPOINT_REPLACEMENT && lostEndpoint(cluster, readings) === undefined;
    const lost = readings.find(({ nodeId, condition, failoverWaitsFor }) =>
      failoverWaitsFor === operationId || (isTidying && nodeId === primaryOf(cluster)?.id && condition === 'unreachable'));
    return lost === undefined ? this.downInPauseSince(context, cluster) : Date.parse(lost.since);
  }

  /** The watcher waits for a step that pauses writes or works only on the primary, so this asks the server. Returns when that step began. */
  private async downInPauseSince(context: StepContext, cluster: ExistingCluster): Promise<number | undefined> {
    const primary = primaryOf(cluster);
    if (primary === undefined || cluster.status !== 'running' || cluster.nodes.length === 1 || cluster.busyWith?.kind === FAILOVER) return undefined;
    const step = (await this.ledger.accepted(context))?.plan.steps.find(({ name }) => name === context.step);
    const isPause = step !== undefined && (step.writes !== 'possible' || step.nodes.join() === primary.name);
    const begun = isPause ? (await this.ledger.journalOf(context)).find(({ type, meta }) => type === 'StepStarted' && meta.step === context.step) : undefined;
    if (begun === undefined) return undefined;
    const open = await this.open(context);
    const [node] = await nodesInReach(open, [primary.id]);
    const answers = node !== undefined && (await replicated(open).health(node, await this.credentials(context), PRIMARY_ANSWER_MS)).reachable;
    return answers ? undefined : Date.parse(begun.at);
  }

  async credentials(context: StepContext, options?: CredentialsOptions): Promise<EngineCredentials> {
    const cluster = this.opened.get(context) ?? (await this.ledger.held(context));
    const { logins, passwordRotation } = cluster;
    const credentials = await ensureCredentials(this.secrets, context.clusterId, () => this.ledger.held(context), { ...options, logins, passwordRotation });
    return hasOpenCheck(cluster, traitsOf(cluster.engine).memberChecks?.[cluster.mode]) ? { ...credentials, isCheckOpen: true } : credentials;
  }

  /** Of a deployed cluster whose lock the caller does not hold. */
  credentialsOf(cluster: ExistingCluster): Promise<EngineCredentials> {
    return ensureCredentials(this.secrets, cluster.id, () => Promise.resolve(cluster), cluster);
  }
}

/** Returns the cluster's CA key and certificate, or undefined if no node has a certificate. Not cached. */
export const findAuthority = async (secrets: Secrets, cluster: ExistingCluster): Promise<Identity | undefined> => {
  if (cluster.nodes.every(({ certificate }) => certificate === undefined)) return undefined;
  const reference = authorityReference(cluster.id);
  try {
    return identityIn(await secrets.get(reference));
  } catch (error) {
    throw error instanceof SecretNotFound ? secretMissing(cluster, reference) : error;
  }
};

const fencingOf = ({ fencingToken }: StepContext): FencingOptions => (fencingToken === undefined ? {} : { fencingToken });

/** Throws Refused with `unknown-node`. */
export const memberOf = (cluster: ExistingCluster, nodeId: string): ClusterNode => {
  const member = findNode(cluster, nodeId);
  if (member === undefined) throw new Refused({ code: 'unknown-node', detail: `Cluster ${cluster.name} has no node ${nodeId}.` });
  return member;
};

/** A node with its machine. Throws Refused, and MachineUnreachable when there is no machine. */
export const engineNode = async ({ cluster, provider, fencing, authority }: Omit<OpenCluster, 'engine' | 'silentIds'>, nodeId: string): Promise<EngineNode> => {
  const member = memberOf(cluster, nodeId);
  const machine = await provider.get(nodeId, fencing);
  // A worker on another computer may have applied the allowlist, or closed a copy on borrowed servers. The rules then lack this computer.
  if (cluster.allowlist !== undefined || (cluster.borrowing !== undefined && cluster.aside !== undefined)) await machine.firewall?.admitHoldfast();
  if (cluster.allowlist !== undefined) await provider.admitHoldfast?.(nodeId);
  const { certificate } = member;
  return {
    machine,
    name: member.name,
    port: member.port ?? traitsOf(cluster.engine).serverPort,
    engineVersion: member.version ?? cluster.version,
    members: recordedServers(cluster.nodes, { port: traitsOf(cluster.engine).serverPort }),
    ...serverSizeOf(member),
    ...localeChoiceOf(cluster),
    ...(cluster.extensions && { extensions: cluster.extensions }),
    ...(cluster.changeCapture !== undefined && { capturesChanges: true }),
    ...(cluster.standby && { standby: replayOf(cluster.standby), addressForSource: clientAddressOf(cluster, machine) }),
    ...(certificate === undefined || authority === undefined ? {} : { authority, onlyEncrypted: certificate.onlyEncrypted }),
  };
};

/**
 * Returns the node after recording this attempt's fencing token on its machine, which fences earlier attempts. Use it before changing
 * a role over the database protocol. Throws StaleFencingToken if the machine has seen a later attempt.
 */
export const claimedNode = async (open: OpenCluster, nodeId: string): Promise<EngineNode> => {
  const node = await engineNode(open, nodeId);
  await node.machine.assertFencingToken();
  return node;
};

export const engineNodes = (open: OpenCluster, nodeIds: readonly string[]): Promise<EngineNode[]> => Promise.all(nodeIds.map((id) => engineNode(open, id)));

/** Returns the nodes whose machines are reachable. */
export const nodesInReach = async (open: Omit<OpenCluster, 'engine'>, nodeIds: readonly string[]): Promise<EngineNode[]> => {
  const silentIds = await open.silentIds();
  const found = await Promise.all(
    nodeIds.filter((id) => !silentIds.includes(id)).map(async (id) => {
      try {
        const node = await engineNode(open, id);
        await (node.machine.ping?.() ?? node.machine.metrics());
        return [node];
      } catch (error) {
        if (error instanceof MachineUnreachable) return [];
        throw error;
      }
    }),
  );
  return found.flat();
};

/** Reports whether the machine is known not to exist, or to be quarantined. False if the provider cannot tell: a lease may still fence it. */
export const isGone = async (provider: Provider, machineId: string): Promise<boolean> => {
  try {
    if (provider.presence !== undefined) return ['gone', 'off'].includes(await provider.presence(machineId));
    return !(await provider.list({ machineId })).some((machine) => machine.machineId === machineId && machine.state === 'present');
  } catch (error) {
    Context.current().log.warn('The provider cannot tell whether a machine exists.', { machineId, problem: presentable(String(error)) });
    return false;
  }
};

/** Throws Refused with `unknown-plan` for a size that is no longer in the catalogue. */
export const sizeOf = (planId: string): { cpuCount: number; memoryBytes: number; diskBytes: number } => {
  // A host is taken as it is, whatever size is asked for.
  const plan = findPlan(planId === HOST_PLAN ? DEFAULT_PLAN : planId);
  if (plan === undefined) throw new Refused({ code: 'unknown-plan', detail: `There is no machine size ${planId}.` });
  const { cpuCount, memoryBytes, diskBytes } = plan;
  return { cpuCount, memoryBytes, diskBytes };
};

export interface CredentialsOptions extends WithPasswordRotation {
  /** Generates the administrator's password if it is missing, as in clusters from before version 0.2. */
  readonly makesAdministrator?: boolean;
  /** Logins that were rotated. */
  readonly logins?: ClientLogins | undefined;
}

/**
 * Returns the passwords of a cluster's users, generating them during deployment. They are not cached.
 * Throws ConditionNotMet if a deployed cluster lacks Holdfast's own passwords, since its servers would refuse new ones.
 * Client passwords may be missing: restored facts can name one that a later rotation destroyed, and a failover does not need them.
 */
export const ensureCredentials = async (secrets: Secrets, clusterId: string, readCluster: () => Promise<Cluster>, options: CredentialsOptions = {}): Promise<EngineCredentials> => {
  const { makesAdministrator = false, logins = {} } = options;
  const referenceOf = (login: LoginKind): string => (logins as Partial<Record<LoginKind, ClientLogin>>)[login]?.reference ?? secretReference(clusterId, login);
  /** Returns undefined if the password is missing and the cluster is already deployed. */
  const findPassword = async (login: LoginKind): Promise<string | undefined> => {
    const reference = referenceOf(login);
    const password = await findSecret(secrets, reference);
    if (password !== undefined) return password;
    return ['running', 'stopped'].includes((await readCluster()).status) ? undefined : secrets.ensure(reference);
  };
  const passwordOf = async (login: LoginKind): Promise<string> => {
    const password = await findPassword(login);
    if (password === undefined) throw secretMissing(await readCluster(), referenceOf(login));
    return password;
  };
  const ownLogin = (login: 'superuser' | 'replication'): Promise<PasswordLogin> =>
    internalLogin(secrets, { id: clusterId, passwordRotation: options.passwordRotation }, login, () => passwordOf(login));
  const [superuser, replication, application = unknownPassword(), known, { password: checkPassword }] = await Promise.all([
    ownLogin('superuser'),
    ownLogin('replication'),
    findPassword('application'),
    findPassword('administrator'),
    checkPasswords(secrets, { id: clusterId, passwordRotation: options.passwordRotation }),
  ]);
  const lost = logins.administrator && unknownPassword();
  const administrator = known ?? lost ?? (makesAdministrator ? await secrets.ensure(secretReference(clusterId, 'administrator')) : undefined);
  return {
    superuser,
    replication,
    application: { ...LOGINS.application, password: application },
    checkPassword,
    ...(await rotatedOf(secrets, logins)),
    ...(administrator === undefined ? {} : { administrator: { username: LOGINS.administrator.user, password: administrator } }),
  };
};

type WithOwnPasswords = WithPasswordRotation & { readonly id: string };
type Passwords = Omit<PasswordLogin, 'user'>;

export const internalLogin = async (
  secrets: Pick<Secrets, 'get'>,
  cluster: WithOwnPasswords,
  login: 'superuser' | 'replication',
  readStored = (): Promise<string> => secrets.get(secretReference(cluster.id, login)),
): Promise<PasswordLogin> => ({ ...LOGINS[login], ...(await ownPasswords(secrets, cluster, login, readStored)) });

/** A missing one is safe to generate: it locks no client out. */
export const checkPasswords = (secrets: Secrets, cluster: WithOwnPasswords): Promise<Passwords> =>
  ownPasswords(secrets, cluster, 'check', () => secrets.ensure(checkPasswordReference(cluster.id)));

/** During a rotation the login has both passwords. The new one is read first, since it is destroyed only after it has replaced the stored one. */
const ownPasswords = async (
  secrets: Pick<Secrets, 'get'>,
  cluster: WithOwnPasswords,
  login: InternalLogin,
  readStored: () => Promise<string>,
): Promise<Passwords> => {
  const rotationId = unfinishedRotationId(cluster);
  const next = rotationId && (await findSecret(secrets, nextPasswordReference(cluster.id, rotationId, login)));
  const stored = await readStored();
  return next === undefined || next === stored ? { password: stored } : { password: next, otherPassword: stored };
};

const rotatedOf = async (secrets: Secrets, logins: ClientLogins): Promise<Pick<EngineCredentials, 'rotated'>> => {
  let rotated: EngineCredentials['rotated'];
  for (const kind of CLIENT_LOGINS) if (logins[kind] !== undefined) rotated = { ...rotated, [kind]: await acceptedLogins(secrets, logins[kind], unknownPassword) };
  return rotated === undefined ? {} : { rotated };
};

export const findSecret = async (secrets: Pick<Secrets, 'get'>, reference: string): Promise<string | undefined> => {
  try {
    return await secrets.get(reference);
  } catch (error) {
    if (error instanceof SecretNotFound) return undefined;
    throw error;
  }
};

/** Stands in for a lost password of clients, and is stored nowhere. Drivers leave the password of an existing user alone. */
export const unknownPassword = (): string => randomUUID();

const refuseUnknown = (user: string): never => {
  throw new ConditionNotMet(
    'password-unknown',
    `Holdfast no longer has the password of ${user}, for example after restoring events from before a rotation. Rotate with --grace 0.`,
    undefined,
    true,
  );
};

/** Looks up the passwords. By default, throws ConditionNotMet when one is missing. */
export const acceptedLogins = async (secrets: Secrets, login: ClientLogin, whenMissing: (user: string) => string = refuseUnknown): Promise<AcceptedLogins> => {
  const read = async ({ user, reference }: StoredLogin): Promise<PasswordLogin> => ({ user, password: (await findSecret(secrets, reference)) ?? whenMissing(user) });
  return login.former === undefined ? [await read(login)] : [await read(login), await read(login.former)];
};

/** Retryable: the step continues once the secrets are restored. */
const secretMissing = (cluster: Cluster, reference: string): ConditionNotMet =>
  new ConditionNotMet(
    'password-missing',
    `Cluster ${cluster.status === 'absent' ? '' : cluster.name} is running, but its secret ${reference} is not in Holdfast's database, ` +
    'for example after a restore without the schema "secrets". ' +
      'Restore that schema from the newest backup; no new one was created, since the servers would refuse it.',
    undefined,
    false,
  );

/** Providers by the catalogue's id. */
export type ProviderRegistry = Readonly<Record<string, Provider>>;

/** What activities act through. A second engine or provider is one more entry, and changes no activity. */
export interface Drivers {
  readonly engines: EngineRegistry;
  readonly providers: ProviderRegistry;
  readonly endpoint: EndpointDriver;
  readonly pool: PoolDriver;
  readonly dnsNames?: DnsNames;
  /** Absent unless the installation names a CA. */
  readonly acme?: AcmeAuthority;
}

export const providerFor = ({ providers }: Drivers, name: string): Provider => {
  const provider = providers[name];
  if (provider === undefined) throw new Refused({ code: 'provider-not-built', detail: `This worker has no adapter for ${name}.` });
  return provider;
};

/** The endpoint's own machine, or its holder. */
export const endpointIdOf = ({ id, endpoint }: ExistingCluster): string => endpoint?.machineId ?? endpointMachineId(id);

/** The machine on which the proxy and the pool run. Where the address moves, they see it as the machine's only one. */
export const endpointMachine = async ({ cluster, provider, fencing }: Pick<OpenCluster, 'cluster' | 'provider' | 'fencing'>): Promise<Machine> => {
  const machine = await provider.get(endpointIdOf(cluster), fencing);
  if (cluster.endpoint?.isMoving !== true) return machine;
  const { address } = cluster.endpoint;
  return Object.create(machine, { address: { value: address }, addresses: { value: sameAddresses(address) } }) as Machine;
};

import { CommandFailed, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { checkRestored } from '../kit/backup-workspace.js';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { LOG_TAIL_LINES, ServerDidNotStart, StopTimedOut, WrongNodeState } from '../kit/node-errors.js';
import { waitFor, whileChanging } from '@holdfast/infra/waiting';
import { withReplayRights } from './application-user.js';
import { renderConfig, renderSync } from './configuration.js';
import { dialectOf } from './dialect.js';
import { readState, type ReplicationState } from './info.js';
import { LAYOUT, pathOn, roleOf, saveRole, SERVICE, type Flavour, type Role } from './layout.js';
import { isConnectionProblem, messageOf, withSession } from './session.js';
import { renderUsers, replicaUser } from './users.js';

/** Limit for a server that does not listen yet. */
const LISTEN_TIMEOUT_MS = 60_000;
const START_POLL_MS = 10;
const TOOL_TIMEOUT_MS = 30_000;
/** No client uses the server any more. */
const KILL_AFTER_MS = 15_000;
export const STARTER = readScript(import.meta.url, 'scripts/start-server.sh');

/** The server of one node: its programs, files and service. */
export class Server {
  /** Paths of programs by machine and version. */
  private readonly programs = new Map<string, string>();

  constructor(readonly flavour: Flavour) {}

  async install(node: EngineNode): Promise<string> {
    const { binDirectory } = await node.machine.ensureSoftware(this.flavour.software, node.engineVersion);
    const program = `${binDirectory}/${this.flavour.server}`;
    this.programs.set(`${node.machine.id} ${node.engineVersion}`, program);
    return program;
  }

  async program(node: EngineNode): Promise<string> {
    return this.programs.get(`${node.machine.id} ${node.engineVersion}`) ?? this.install(node);
  }

  /** Writes all files except the role's. Keeps the existing users and the rule for writes. */
  async writeConfiguration(node: EngineNode, credentials: EngineCredentials, sharded: boolean): Promise<void> {
    const { machine } = node;
    await machine.run({ argv: ['mkdir', '-p', '-m', '700', pathOn(node, LAYOUT.data)], timeoutMs: TOOL_TIMEOUT_MS });
    const config = renderConfig({
      addresses: machine.addresses,
      port: node.port,
      memoryBytes: node.memoryBytes,
      tunedFor: node.tunedFor,
      paths: { data: pathOn(node, LAYOUT.data), users: pathOn(node, LAYOUT.users), includes: [pathOn(node, LAYOUT.sync), pathOn(node, LAYOUT.role)] },
      replication: { user: sharded ? credentials.replication.user : replicaUser(credentials, node.name), password: credentials.replication.password },
      ...(node.authority === undefined ? {} : { certificate: { identity: pathOn(node, CERTIFICATE_FILES.identity), authority: pathOn(node, CERTIFICATE_FILES.authority) } }),
      sharded,
    }, dialectOf(node));
    const users = (await readIfThere(machine, LAYOUT.users)) ?? '';
    await machine.writeFile(LAYOUT.config, config, { mode: 0o600 });
    // A running server writes this file itself.
    if (!(await this.isRunning(node))) await machine.writeFile(LAYOUT.users, renderUsers(credentials, users, sharded, dialectOf(node)), { mode: 0o600 });
    if (!(await machine.fileExists(LAYOUT.sync))) await machine.writeFile(LAYOUT.sync, renderSync({ required: 0, among: [] }), { mode: 0o600 });
  }

  /** Writes configuration and role, and starts the server. */
  async startAs(node: EngineNode, role: Role, credentials: EngineCredentials): Promise<void> {
    await checkRestored(node);
    await this.writeConfiguration(node, credentials, role.role === 'member');
    await saveRole(node, role);
    await this.ensureRunning(node);
  }

  /** Starts the service unless it runs. A running one keeps its definition, which may be that of an older version: a change would restart it. */
  async ensureRunning(node: EngineNode): Promise<void> {
    if (await this.isRunning(node)) return;
    const users = (await readIfThere(node.machine, LAYOUT.users)) ?? '';
    if (withReplayRights(users) !== users) await node.machine.writeFile(LAYOUT.users, withReplayRights(users), { mode: 0o600 });
    await node.machine.writeFile(LAYOUT.starter, STARTER, { mode: 0o600 });
    const program = await this.program(node);
    await node.machine.ensureService({ name: SERVICE, argv: ['sh', pathOn(node, LAYOUT.starter), program, pathOn(node, LAYOUT.config)], stopSignal: 'SIGTERM' });
  }

  /** Starts the server in the role of its files, and waits until it accepts commands. */
  async start(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    if (await node.machine.fileExists(LAYOUT.unfinished)) throw new WrongNodeState(node.name, 'its copy of the data is incomplete.');
    if ((await roleOf(node)) === undefined) throw new WrongNodeState(node.name, 'it has no data directory yet.');
    await this.startWhole(node, credentials);
  }

  /** `start` without its checks. */
  async startWhole(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    await this.ensureRunning(node);
    await this.waitUntilAccepting(node, credentials);
  }

  /** Waits until the server has loaded its data and accepts commands. */
  async waitUntilAccepting(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    let listenedUntil = performance.now() + LISTEN_TIMEOUT_MS;
    const tooLate = async (): Promise<Error> => new ServerDidNotStart(node.name, 'it is not accepting commands.', await this.logTail(node));
    await waitFor(
      async () => {
        const state = await this.look(node, credentials);
        if (state && !state.loading) return true;
        if (state) listenedUntil = performance.now() + LISTEN_TIMEOUT_MS;
        if (performance.now() > listenedUntil) throw await tooLate();
        return undefined;
      },
      { ...whileChanging(async () => (await this.look(node, credentials))?.loadedBytes), intervalMs: START_POLL_MS, onTimeout: tooLate },
    );
  }

  /** The server's state; undefined while it does not answer. */
  async look(node: EngineNode, credentials: EngineCredentials): Promise<ReplicationState | undefined> {
    try {
      return await withSession(node, credentials.superuser, readState);
    } catch (error) {
      if (isConnectionProblem(error)) return undefined;
      throw error;
    }
  }

  async isRunning(node: EngineNode): Promise<boolean> {
    return (await node.machine.serviceStatus(SERVICE)).state === 'running';
  }

  /**
   * Stops the server cleanly: it refuses writes, waits for its replicas, completes its log and ends. After the time limit the stop is
   * cancelled (SHUTDOWN ABORT), and the server continues.
   */
  async stopCleanly(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    try {
      await node.machine.stopService(SERVICE, { timeoutMs, killAfterTimeout: false });
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error;
      const logTail = await this.logTail(node);
      await this.callStopOff(node, credentials);
      throw new StopTimedOut(node.name, `it did not stop in ${timeoutMs} ms; it is serving again.`, logTail);
    }
  }

  private async callStopOff(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    try {
      if (dialectOf(node).abortsShutdown) await withSession(node, credentials.superuser, (session) => session.ask('SHUTDOWN', 'ABORT'));
    } catch (error) {
      // Either the server has cancelled the stop already, or it has ended after all and is started again below.
      if (!isConnectionProblem(error) && !messageOf(error).includes('No shutdown in progress')) throw error;
    }
    await this.ensureRunning(node);
    await this.waitUntilAccepting(node, credentials);
  }

  async stopInAnyCase(node: EngineNode): Promise<void> {
    await node.machine.stopService(SERVICE, { timeoutMs: KILL_AFTER_MS, killAfterTimeout: true });
  }

  logTail(node: EngineNode): Promise<string[]> {
    return node.machine.serviceLog(SERVICE, LOG_TAIL_LINES);
  }
}

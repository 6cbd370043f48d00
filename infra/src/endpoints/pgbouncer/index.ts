import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { poolUserOf, type Machine, type PoolDriver, type PoolMode, type PoolPause, type PoolSettings, type ServiceSpec } from '@holdfast/domain';
import { readIfThere } from '../../machine-files/index.js';
import { waitFor } from '../../waiting/index.js';
import { inNetworks } from '../../networks/index.js';
import { readScript } from '../../scripts/index.js';
import { FILES, renderConfig, renderHba, setupFor, type Setup } from './configuration.js';
import { forgetStandIn, installedProgram, installProgram } from './program.js';
import { has, limitsOf, versionIn } from './versions.js';

export { PGBOUNCER_PROBE } from './probe.js';

const PGBOUNCER = 'pgbouncer';
const CONTROL = 'pool-control';
const CONTROL_SOCKET = 'pool-control.sock';
const CONTROL_SCRIPT = readScript(import.meta.url, 'pool-control.pl');
const FREE_BIND = readScript(import.meta.url, 'free-bind.pl');
const PRIVATE = { mode: 0o600 };
const ANSWER_TIMEOUT_MS = 20_000;
const LOG_LINES = 10;

/** Thrown when PgBouncer does not start, or does not carry out a request. */
class PoolNotServing extends Error {
  override readonly name = 'PoolNotServing';
}

class PoolPortTaken extends Error {
  override readonly name = 'PoolPortTaken';
}

/** PgBouncer 1.18 or later, in front of the read-write address. See infra/src/endpoints/README.md. */
export class PgbouncerPool implements PoolDriver {
  async install(machine: Machine, patienceMs?: number): Promise<void> {
    await installProgram(machine, patienceMs);
  }

  async open(machine: Machine, settings: PoolSettings): Promise<string | undefined> {
    const { identity, password, clients, port, mode = 'transaction' } = settings;
    await Promise.all([
      startControl(machine, port),
      identity && machine.writeFile(FILES.identity, identity.key + identity.certificate, PRIVATE),
      identity && machine.writeFile(FILES.authority, identity.authority),
      writePassword(machine, password),
      machine.writeFile(FILES.hba, renderHba(clients), PRIVATE),
    ]);
    const running = await runningSetup(machine);
    if (running !== undefined && settings.update !== true) {
      await reconfigure(machine, settings, running);
      return limitsOf(running.version);
    }
    const { path, version, whyOld } = await installedProgram(machine);
    const wanted = setupFor(version, mode);
    if (isDeepStrictEqual(running, wanted)) {
      await reconfigure(machine, settings, wanted);
      await askWhenUp(machine, 'reconnect');
      return limitsOf(version, whyOld);
    }
    await (running === undefined ? stop(machine) : this.whilePaused(machine, () => stop(machine)));
    await Promise.all([machine.writeFile(FILES.config, renderConfig(machine.addresses.bind, settings, wanted), PRIVATE), askWhenUp(machine, 'bind')]);
    const argv = withFreeBind(machine, port, [path, FILES.config]);
    await machine.ensureService({ name: PGBOUNCER, argv, stopSignal: has(version, 'sigquit') ? 'SIGQUIT' : 'SIGTERM' });
    await askWhenUp(machine, 'reload');
    if (running === undefined) return limitsOf(version, whyOld);
    return `The pool was restarted as PgBouncer ${version} in ${mode} mode, and its clients were disconnected once. ${limitsOf(version, whyOld) ?? ''}`.trim();
  }

  async setPassword(machine: Machine, password: string): Promise<void> {
    await writePassword(machine, password);
    const config = (await machine.readFile(FILES.config)).replaceAll(/auth_user=\w+/g, `auth_user=${poolUserOf(password)}`);
    await machine.writeFile(FILES.config, config, PRIVATE);
    await askWhenUp(machine, 'reload');
  }

  async verify(machine: Machine): Promise<void> {
    await askWhenUp(machine, 'verify');
  }

  async admit(machine: Machine, clients: readonly string[]): Promise<void> {
    await machine.writeFile(FILES.hba, renderHba(clients), PRIVATE);
    if ((await machine.serviceStatus(PGBOUNCER)).state !== 'running') return;
    await askWhenUp(machine, 'reload');
    if (clients.length === 0 || machine.firewall !== undefined) return;
    const connected = (await askWhenUp(machine, 'clients')).match(/\S+/g) ?? [];
    if (!connected.every(inNetworks(clients))) await this.disconnect(machine);
  }

  async disconnect(machine: Machine): Promise<void> {
    // Before 1.24, PgBouncer cannot end the connection of one client. Its supervisor starts it again, also if this worker dies.
    const { state, pid } = await machine.serviceStatus(PGBOUNCER);
    if (state !== 'running') return;
    await machine.run({ argv: ['sh', '-c', 'kill -s KILL "$1"', 'sh', String(pid)], timeoutMs: ANSWER_TIMEOUT_MS });
    // A process that is dying may still accept a connection.
    const isGone = async (): Promise<true | undefined> => (await machine.serviceStatus(PGBOUNCER)).pid !== pid || undefined;
    await waitFor(isGone, { timeoutMs: ANSWER_TIMEOUT_MS, intervalMs: 20, onTimeout: () => failure(machine, 'reload', `process ${pid} did not exit`) });
    await askWhenUp(machine, 'reload');
  }

  async whilePaused(machine: Machine, work: () => Promise<void>): Promise<PoolPause> {
    const pause = (await ask(machine, 'pause')) as PoolPause | undefined;
    try {
      await work();
    } finally {
      await ask(machine, 'resume');
    }
    return pause ?? 'not-running';
  }

  stop(machine: Machine): Promise<void> {
    return stop(machine);
  }

  async close(machine: Machine): Promise<void> {
    await stop(machine);
    for (const service of [PGBOUNCER, CONTROL]) await machine.removeService(service);
    await forgetStandIn(machine);
    for (const file of [...Object.values(FILES), CONTROL_SOCKET]) await machine.removePath(file);
  }
}

/** Keeps the line of the other role, with which PgBouncer logs in until it has read its new configuration. */
const writePassword = async (machine: Machine, password: string): Promise<void> => {
  const user = `"${poolUserOf(password)}"`;
  const others = ((await readIfThere(machine, FILES.users)) ?? '').split('\n').filter((line) => line !== '' && !line.startsWith(user));
  await machine.writeFile(FILES.users, [`${user} "${password.replaceAll('"', '""')}"`, ...others, ''].join('\n'), PRIVATE);
};

/** The command of PgBouncer's service, such that it starts before a moving address has come to the machine. */
const withFreeBind = (machine: Machine, port: number, argv: ServiceSpec['argv']): ServiceSpec['argv'] =>
  machine.movingAddress === undefined ? argv : ['/usr/bin/perl', '-e', FREE_BIND, machine.addresses.bind, String(port), ...argv];

/** The digest is among the arguments so that a script of an earlier release is replaced. PgBouncer's clients do not notice that. */
const startControl = async (machine: Machine, port: number): Promise<void> => {
  const digest = createHash('sha256').update(CONTROL_SCRIPT).digest('hex').slice(0, 12);
  await machine.writeFile(FILES.script, CONTROL_SCRIPT);
  await machine.ensureService({ name: CONTROL, argv: ['/usr/bin/perl', FILES.script, machine.addresses.bind, String(port), digest], stopSignal: 'SIGTERM' });
};

/** Undefined if PgBouncer does not run, or runs at another address. */
const runningSetup = async (machine: Machine): Promise<Setup | undefined> => {
  const [version = '', mode, tracked = ''] = (await askWhenUp(machine, 'setup')).split('|');
  return version === '' ? undefined : { version: versionIn(version), mode: mode as PoolMode, tracked };
};

const reconfigure = async (machine: Machine, settings: PoolSettings, running: Setup): Promise<void> => {
  await machine.writeFile(FILES.config, renderConfig(machine.addresses.bind, settings, running), PRIVATE);
  await askWhenUp(machine, 'reload');
};

/** Services of earlier releases are stopped with SIGTERM, on which PgBouncer 1.23 and later waits for its clients to leave. */
const stop = async (machine: Machine): Promise<void> => {
  if ((await machine.serviceStatus(PGBOUNCER)).state !== 'absent') await machine.stopService(PGBOUNCER, { timeoutMs: 2_000, killAfterTimeout: true });
};

/** The requests of the control script, as errors name them. */
const REQUESTS = {
  bind: 'listen on its port', reload: 'read its settings', verify: 'look up users on the primary',
  clients: 'list its clients', pause: 'pause', resume: 'resume',
  setup: 'report its version', reconnect: 'renew its connections',
} as const;
type Request = keyof typeof REQUESTS;

/** Returns undefined while PgBouncer or its control script does not listen. */
const ask = async (machine: Machine, request: Request): Promise<string | undefined> => {
  const answer = await machine.exchange(CONTROL_SOCKET, request, ANSWER_TIMEOUT_MS).catch((error: unknown) => {
    if (['ENOENT', 'ECONNREFUSED'].includes((error as NodeJS.ErrnoException).code ?? '')) return 'down';
    throw error;
  });
  if (answer === 'down') return undefined;
  if (answer.startsWith('ok ')) return answer.slice('ok '.length);
  throw await failure(machine, request, answer.replace(/^failed /, '').trim());
};

const askWhenUp = (machine: Machine, request: Request): Promise<string> =>
  waitFor(() => ask(machine, request), { timeoutMs: ANSWER_TIMEOUT_MS, intervalMs: 20, onTimeout: () => failure(machine, request, 'it is not running') });

const failure = async (machine: Machine, request: Request, why: string): Promise<Error> => {
  if (request === 'bind' && why.includes('in use')) return new PoolPortTaken(`PgBouncer on ${machine.id} cannot listen on ${why}. Stop the program using this port, and try again.`);
  const logs = await Promise.all([CONTROL, PGBOUNCER].map((service) => machine.serviceLog(service, LOG_LINES)));
  return new PoolNotServing([`PgBouncer on ${machine.id} cannot ${REQUESTS[request]}: ${why}.`, ...logs.flat()].join('\n'));
};

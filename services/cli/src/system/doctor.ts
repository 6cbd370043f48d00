import { accessSync, constants, existsSync, statfsSync, statSync } from 'node:fs';
import { freemem } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Option } from 'commander';
import { GIB, messageOf } from '@holdfast/domain';
import { firstClosedFolder, readConfiguration, refuseWhileRecovering } from '@holdfast/infra/configuration';
import { locateHaproxy, locatePostgres, locateTemporal, originOf, runProgram } from '@holdfast/infra/toolchain';
import { HoldfastApi } from '../client/holdfast-api.js';
import { chosenContext } from '../client/target.js';
import { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { CliFailure, EXIT } from '../problem.js';
import { findOrphanMachines, machineFolders, type OrphanMachine } from '../stack/machines.js';
import type { PartName, PartStatus } from '../stack/part.js';
import { findTemporalProblem, readiness, runsHere } from '../stack/parts.js';
import { describeHolder, findPortHolder } from '../stack/processes.js';
import { ownerOfTools, SERVICE } from '../stack/service.js';
import { withStorage, type StackPlaces } from '../stack/stack-places.js';
import { Stack, withoutPassword } from '../stack/stack.js';
import { findSupervisors } from '../stack/supervisor.js';
import { checkClouds } from './doctor-clouds.js';
import { checkDatabaseReplication } from './doctor-database.js';
import { checkMembers, checkMembersDirectly } from './doctor-members.js';
import { checkOrigins, withOrigin } from './doctor-programs.js';
import { checkClusters, checkOperations, checkThroughApi } from './doctor-remote.js';
import { checkSecurityOfClusters } from './doctor-security.js';
import { bad, good, note, type Finding } from './finding.js';
import { scheduleStatus } from './own-backup.js';
import { checkSharedAccount } from './shared-account.js';

export const doctorCommand: Leaf<{ remote?: boolean; security?: boolean }> = {
  usage: 'doctor',
  summary: 'Check what is installed, running and reachable, and suggest fixes',
  examples: ['./holdfast doctor', './holdfast doctor --json', './holdfast doctor --context prod', './holdfast doctor --security'],
  options: [
    new Option('--remote', 'check the server that other commands use, through its API, instead of this computer'),
    new Option('--security', 'instead, ask the servers what is open, old or unencrypted'),
  ],
  isAlsoRemote: true,
  run: async (context, _, { remote, security }) => {
    const afar = new CliContext(context.streams, { ...context.options, isLocal: false });
    const [fromAfar, fromHere] = security === true ? [checkSecurityFromAfar, checkSecurity] : [checkThroughApi, checkComputer];
    const found = await (remote === true || meansServer(afar) ? fromAfar(afar) : fromHere(context));
    // Most urgent findings first.
    const findings = found.toSorted((one, other) => URGENCY.indexOf(one.verdict) - URGENCY.indexOf(other.verdict));
    const isHealthy = findings.every((finding) => finding.verdict !== 'bad');
    context.rows<Finding>(
      findings,
      [
        { header: 'what', cell: (finding) => finding.what },
        { header: 'verdict', cell: (finding) => finding.verdict, paint: (text, finding) => context.paint(COLOURS[finding.verdict], text) },
        { header: 'found', cell: (finding) => finding.found },
        { header: 'what to do', cell: (finding) => finding.advice },
      ],
      { healthy: isHealthy, findings },
    );
    return isHealthy ? EXIT.ok : EXIT.failed;
  },
};

/** A login to one server does not change what `doctor` checks. One to the members of a control plane does. */
const meansServer = (context: CliContext): boolean => {
  if (process.platform !== 'linux' || context.options.context !== undefined) return true;
  try {
    return /,\s*https?:/.test(context.env['HOLDFAST_API_URL'] ?? '') || chosenContext(context)?.otherUrls !== undefined;
  } catch (failure) {
    // This computer can be checked without usable contexts.
    if (failure instanceof CliFailure) return false;
    throw failure;
  }
};

const checkComputer = async (context: CliContext): Promise<readonly Finding[]> => {
  const member = await checkMembersDirectly(context.env);
  if (member !== undefined) return [...(member.hasApi ? await checkThroughApi(context) : member.findings), ...checkDisks([context.configuration().home])];
  const stack = new Stack(context.env, context.repository);
  const { places } = stack;
  refuseWhileRecovering(places.home);
  const checks = [checkParts(context, stack), checkSupervision(stack), checkReadiness(stack), checkOperations(context), checkInstallation(places)];
  return [...(await Promise.all(checks)).flat(), checkOwnBackup(places)].map((finding) => (isInContainer(places) ? forCompose(finding) : finding));
};

const checkSecurityFromAfar = async (context: CliContext): Promise<readonly Finding[]> => [
  ...(await checkSecurityOfClusters(context)),
  note('Holdfast', 'its own ports and the age of secrets were not checked', "Run on Holdfast's server: ./holdfast doctor --security"),
];

const checkSecurity = async (context: CliContext): Promise<readonly Finding[]> => {
  const { checkOwnSecurity } = await import('./doctor-own-security.js');
  const stack = new Stack(context.env, context.repository);
  const findings = [...(await checkOwnSecurity(stack.places, await stack.status())), ...(await checkSecurityOfClusters(context))];
  return isInContainer(stack.places) ? findings.map(forCompose) : findings;
};

const URGENCY: readonly Finding['verdict'][] = ['bad', 'note', 'good'];
const COLOURS = { good: 'green', note: 'yellow', bad: 'red' } as const;

/** In Holdfast's image no part is run by `up`: each has its own container. */
const isInContainer = ({ configuration }: StackPlaces): boolean => configuration.parts.length === 0;

/** Replaces the commands in the advice with those of docs/how-to/run-in-production.md. */
export const forCompose = (finding: Finding): Finding => {
  const advice = finding.advice
    ?.replaceAll(/(?:\.\/holdfast down, then )?\.\/holdfast up\b/g, 'docker compose up --detach')
    .replaceAll('./holdfast logs supervisor', 'docker compose logs admin')
    .replaceAll('./holdfast logs', 'docker compose logs')
    .replaceAll('./holdfast ', 'docker compose exec admin holdfast ');
  return advice === undefined ? finding : { ...finding, advice };
};

/** Whether parts that die are started again, also after a reboot. */
const checkSupervision = async ({ places, isService }: Stack): Promise<readonly Finding[]> => {
  const what = 'supervisor';
  const [supervisor] = findSupervisors(places);
  if (supervisor === undefined) return [bad(what, 'not running: crashed services are not restarted', 'Run: ./holdfast up')];
  if (isInContainer(places)) return [good(what, `takes the scheduled backups, as pid ${supervisor.pid}`)];
  const found = `restarts crashed services, as pid ${supervisor.pid}`;
  return [isService ? good(what, `${found}; ${SERVICE} starts it at boot`) : good(what, `${found}; to start it at boot, run: sudo ./holdfast service install`)];
};

const checkOwnBackup = (places: StackPlaces): Finding => {
  const what = 'backup of the control plane';
  const status = scheduleStatus(places);
  if (status === undefined) return note(what, 'is not scheduled', 'See: ./holdfast control-plane schedule --help');
  return status.isFailing ? bad(what, status.text, 'See: ./holdfast logs supervisor') : good(what, status.text);
};

/** Checks the services' dependencies, such as read models and Temporal. Returns nothing for a service that is down, which `checkParts` reports. */
const checkReadiness = async ({ places }: Stack): Promise<readonly Finding[]> => {
  const temporal = await findTemporalProblem(places);
  const findings = (await readiness(places)).filter(({ detail }) => detail !== temporal?.message).flatMap(({ service, name, ok, detail }) => {
    if (name === 'read-models') return service !== 'api' ? [] : [ok ? good('lists', detail) : bad('lists', detail, 'If it persists: ./holdfast projections rebuild, then ./holdfast logs projector')];
    if (name === 'api' && !runsHere(name, places)) return [bad(name, `${places.configuration.api.url} is unreachable: ${detail}`, 'Check HOLDFAST_API_URL, and the log of the API.')];
    return ok || name === service ? [] : [bad(`${name}, seen by the ${service === 'api' ? 'API' : service}`, detail, `See: ./holdfast logs ${service}`)];
  });
  return temporal === undefined ? findings : [bad('access to Temporal', temporal.message, 'After changing settings: ./holdfast down, then ./holdfast up. See docs/how-to/run-in-production.md#your-own-temporal'), ...findings];
};

/** The programs and three small nodes take about 1 GiB; write-ahead logs need room to grow. */
const DISK_FREE_BYTES_MIN = 2 * GIB;
const MEMORY_FREE_BYTES_MIN = 1 * GIB;
const PROBE_MS = 20_000;

/** Programs, folders, disk and memory of this machine. */
export const checkInstallation = async (places: StackPlaces): Promise<readonly Finding[]> => [
  good('platform', `${process.platform} ${process.arch}, Node ${process.version}, ${process.getuid?.() === 0 ? 'root' : 'not root'}`),
  await checkProgram(places, 'Python 3', 'python3', ['--version'], 'Run: apt-get install python3 python3-pip'),
  ...(places.elsewhere.temporal ? [] : [await checkProgram(places, 'Temporal', locateTemporal(places.tools, places.env), ['--version'], 'Run: ./holdfast up')]),
  await checkProgram(places, 'PostgreSQL', within(locatePostgres(places.tools), 'postgres'), ['--version'], 'Run: ./holdfast up'),
  await checkProgram(places, 'HAProxy', locateHaproxy(places.tools), ['-v'], 'Run: ./holdfast up'),
  ...checkOrigins(places.tools),
  ...(runsHere('worker', places) || isInContainer(places) ? await checkTimeZones(places) : []),
  checkHome(places),
  checkEntrance(places),
  ...checkSharedAccount(places.home),
  ...checkDisks([places.home, ...(await machineFolders(places))]),
  checkMemory(),
];

/** The worker loads them into MySQL and MariaDB. */
const checkTimeZones = async ({ env }: StackPlaces): Promise<Finding[]> => {
  const { findZoneinfo } = await import('@holdfast/engines/mysql');
  const advice = 'Run: apt-get install tzdata, then ./holdfast clusters configure NAME for each MySQL or MariaDB cluster';
  try {
    if ((await findZoneinfo(env['TZDIR'])) !== undefined) return [];
    return [note('time zones', 'this computer has none, so MySQL and MariaDB get no named zones', advice)];
  } catch (problem) {
    return [note('time zones', `cannot be read: ${messageOf(problem)}`, advice)];
  }
};

const within = (folder: string | undefined, program: string): string | undefined => (folder === undefined ? undefined : join(folder, program));

const checkProgram = async (places: StackPlaces, what: string, program: string | undefined, args: readonly string[], advice: string): Promise<Finding> => {
  if (program === undefined) return bad(what, 'not installed', advice);
  const { exitCode, text } = await runProgram([program, ...args], { timeoutMs: PROBE_MS, runAs: ownerOfTools(places) });
  const line = text.trim().split('\n')[0] ?? '';
  if (exitCode !== 0) return bad(what, `${program} fails to run: ${line}`, advice);
  return withOrigin(what, `${line} (${program})`, originOf(program, places.tools));
};

const checkHome = ({ home }: StackPlaces): Finding => {
  const existing = firstExisting(home);
  try {
    accessSync(existing, constants.W_OK);
    return good('home', existing === home ? home : `${home} (not created yet)`);
  } catch {
    return bad('home', `${existing} cannot be written`, 'Set HOLDFAST_HOME to a writable folder.');
  }
};

/** Under root, servers run as another user, who must be able to enter home and tools. */
const checkEntrance = ({ home, tools }: StackPlaces): Finding => {
  if (process.getuid?.() !== 0) return good('servers run as', 'you');
  const closed = [home, tools].map((folder) => firstClosedFolder(folder)).find((folder) => folder !== undefined);
  if (closed === undefined) return good('servers run as', 'the system user holdfast');
  return bad('servers run as', `the system user holdfast, who cannot enter ${closed}`, `Run: chmod o+x ${closed}, or set HOLDFAST_HOME and HOLDFAST_TOOLS.`);
};

/** One finding for each disk that holds some of these folders. */
const checkDisks = (folders: readonly string[]): readonly Finding[] => {
  const deviceOf = (folder: string): number => statSync(firstExisting(folder)).dev;
  return [...new Set(folders.map(deviceOf))].map((device) => {
    const held = folders.filter((folder) => deviceOf(folder) === device);
    const { bavail, bsize } = statfsSync(firstExisting(held[0] ?? ''));
    const free = `${gib(bavail * bsize)} GiB free for ${held.join(', ')}`;
    if (bavail * bsize >= DISK_FREE_BYTES_MIN) return good('disk', free);
    return bad('disk', free, `At least ${gib(DISK_FREE_BYTES_MIN)} GiB are needed: free up space, or set HOLDFAST_HOME or HOLDFAST_MACHINES to a larger disk.`);
  });
};

const checkMemory = (): Finding => {
  const free = `${gib(freemem())} GiB free`;
  return freemem() >= MEMORY_FREE_BYTES_MIN
    ? good('memory', free)
    : note('memory', free, 'A 3-node cluster of the smallest plan needs about 1 GiB, including Holdfast itself.');
};

const firstExisting = (path: string): string => (existsSync(path) ? path : firstExisting(dirname(path)));
const gib = (bytes: number): string => (bytes / GIB).toFixed(1);

/** Checks the parts, port conflicts, the token, cluster health, blocking transactions and orphaned machines. */
const checkParts = async (context: CliContext, stack: Stack): Promise<readonly Finding[]> => {
  const { places } = stack;
  const parts = await stack.status();
  const states = await Promise.all(parts.map(async (part) => (part.name === 'worker' && part.state === 'elsewhere' ? checkOtherWorkers(places) : checkPart(part))));
  if (isUp('api', parts)) states.push(...(await checkClouds(context)));
  const ofClusters = isUp('api', parts) ? [...(await checkClusters(context)), ...(await checkMembers(context))] : [];
  states.push(...checkPorts(places, parts), await checkToken(context, places, parts), ...ofClusters);
  return [...states, ...(await checkReaders(places, parts)), ...(await checkOrphans(places, parts))];
};

/** A worker that has just started, or is short of processor time, needs a moment to report. */
const WATCHER_WAIT_MS = 10_000;
const WATCHER_POLL_MS = 250;

/** Workers on other computers, or in other containers, are seen only by their leases in the database. */
const checkOtherWorkers = async (places: StackPlaces): Promise<Finding> => {
  const { NodeReadings } = await import('@holdfast/infra/read-models');
  try {
    return await withStorage(places, async ({ pool }) => {
      for (const end = performance.now() + WATCHER_WAIT_MS; performance.now() < end; await delay(WATCHER_POLL_MS)) {
        if (await new NodeReadings(pool).hasWatcher()) return good('worker', 'runs elsewhere');
      }
      return bad('worker', 'none is running: clusters are not monitored and cannot fail over', "On a worker's host, see: ./holdfast logs worker");
    });
  } catch (problem) {
    return bad('worker', `not checked: ${messageOf(problem)}`, 'Check HOLDFAST_DATABASE_URL, and that the database is running.');
  }
};

const checkPart = ({ name, state, pid, address, restarts }: PartStatus): Finding => {
  switch (state) {
    case 'running': {
      const found = `runs as pid ${pid}${address === undefined ? '' : ` at ${address}`}`;
      if (restarts === undefined) return good(name, found);
      return note(name, `${found}; it crashed at ${restarts.diedAt} and was restarted: ${restarts.reason ?? 'its log does not say why'}`, `See: ./holdfast logs ${name}`);
    }
    case 'elsewhere':
      return good(name, `${address ?? 'runs elsewhere'}, set by the environment`);
    case 'crash-loop':
      return bad(
        name,
        `exited ${restarts?.count} times in a row, last at ${restarts?.diedAt}: ${restarts?.reason ?? 'its log does not say why'}`,
        `See: ./holdfast logs ${name}`,
      );
    case 'not-answering':
      return bad(name, `pid ${pid} is running, but is not ready`, `See: ./holdfast logs ${name}`);
    case 'stopped':
      return bad(name, 'not running', 'Run: ./holdfast up');
  }
};

/** Checks only the ports of stopped parts, since a running part holds its own. */
const checkPorts = ({ ports }: StackPlaces, parts: readonly PartStatus[]): readonly Finding[] => {
  const wanted = [
    { part: 'api', port: ports.api, variable: 'HOLDFAST_API_PORT' },
    { part: 'temporal', port: ports.temporal, variable: 'HOLDFAST_TEMPORAL_PORT' },
    { part: 'temporal', port: ports.temporalUi, variable: 'HOLDFAST_TEMPORAL_UI_PORT' },
    { part: 'event-store', port: ports.eventStore, variable: 'HOLDFAST_EVENT_STORE_PORT' },
  ];
  return wanted.flatMap(({ part, port, variable }) => {
    const holder = parts.find(({ name }) => name === part)?.state === 'stopped' ? findPortHolder(port) : undefined;
    if (holder === undefined) return [];
    return [bad(`port ${port}`, `in use by ${describeHolder(holder)}, and ${part} needs it`, `Stop that program, or set ${variable}.`)];
  });
};

/** Reports whether the API accepts the token. The token is not tried if the API is down. */
const checkToken = async (context: CliContext, { configuration: { tokenFile } }: StackPlaces, parts: readonly PartStatus[]): Promise<Finding> => {
  if (!existsSync(tokenFile)) return note('token', `${tokenFile} does not exist`, 'Run: ./holdfast up, or set HOLDFAST_TOKEN_FILE.');
  if (!isUp('api', parts)) return good('token', `${tokenFile} (not checked: the API is not running)`);
  try {
    await new HoldfastApi(context).GET('/v1/clusters', { params: { query: { limit: '1' } } });
    return good('token', `the API accepts the token in ${tokenFile}`);
  } catch (problem) {
    return bad('token', messageOf(problem), 'Run: ./holdfast up, which creates a new token if needed.');
  }
};

/** Every process follows the facts in their order, and waits for a transaction that may still write earlier ones. */
const OPEN_MS_MAX = 10_000;

/** Checks that an event store outside the database answers, and that no long-running transaction keeps new facts from being read. */
const checkReaders = async ({ env, repository }: StackPlaces, parts: readonly PartStatus[]): Promise<readonly Finding[]> => {
  if (!isUp('event-store', parts)) return [];
  const { openStorage } = await import('@holdfast/infra/storage');
  const configuration = readConfiguration(env, repository);
  const isApart = configuration.eventStoreUrl !== configuration.databaseUrl;
  const storage = openStorage(configuration, { maxConnections: 1 });
  try {
    const writer = await storage.findOpenWriter(OPEN_MS_MAX);
    if (writer === undefined && isApart) return await storage.store.head().then(() => [good('facts', `${withoutPassword(configuration.eventStoreUrl)} answers`)]);
    if (writer === undefined) return await checkDatabaseReplication(storage);
    return [
      bad(
        'facts',
        `new events are stored but cannot be read yet: ` +
          `${writer.what} has had a transaction open in the event store's database since ${writer.since.toISOString()}`,
        `To end it, run in that database: ${writer.end};`,
      ),
    ];
  } catch (problem) {
    // Otherwise the finding of the part `event-store` tells why.
    return isApart ? [bad('facts', messageOf(problem), 'See docs/how-to/change-the-event-store.md')] : [];
  } finally {
    await storage.close();
  }
};

const isUp = (part: PartName, parts: readonly PartStatus[]): boolean => parts.some(({ name, state }) => name === part && (state === 'running' || state === 'elsewhere'));

const checkOrphans = async (places: StackPlaces, parts: readonly PartStatus[]): Promise<readonly Finding[]> => {
  if (!isUp('event-store', parts)) {
    return [note('machines', 'not checked: the event store is unreachable', 'Run: ./holdfast up')];
  }
  try {
    const { known, orphans } = await findOrphanMachines(places);
    if (orphans.length === 0) return [good('machines', `${known} in clusters, none orphaned (not counting clouds)`)];
    return orphans.map(checkOrphan);
  } catch (problem) {
    // Such as an event store that was started and never got its tables, since `up` found another port taken.
    return [bad('machines', `not checked: ${messageOf(problem)}`, 'Run: ./holdfast up')];
  }
};

const checkOrphan = ({ machineId, name, state, standing }: OrphanMachine): Finding => {
  const what = `machine ${name}`;
  switch (standing) {
    case 'released':
      return note(what, `${machineId} was released (${state})`, 'It is stopped automatically, and removed 72 hours later.');
    case 'unknown':
      return bad(what, `${machineId} (${state}) is orphaned: it was created after the backup that the event store was restored from, and may hold a live database`, 'Run: ./holdfast machines list');
    default:
      return bad(what, `${machineId} is in quarantine, although ${standing === 'kept' ? 'it is marked as kept' : 'it belongs to a cluster'}`, 'See: ./holdfast logs worker');
  }
};

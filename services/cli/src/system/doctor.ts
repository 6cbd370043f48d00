import { accessSync, constants, existsSync, statfsSync, statSync } from 'node:fs';
import { freemem } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { GIB, messageOf } from '@holdfast/domain';
import { firstClosedFolder, readConfiguration, refuseWhileRecovering } from '@holdfast/infra/configuration';
import { locateHaproxy, locatePostgres, locateTemporal, originOf, runProgram } from '@holdfast/infra/toolchain';
import { HoldfastApi } from '../client/holdfast-api.js';
import { temporalPage } from '../client/temporal-page.js';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { EXIT } from '../problem.js';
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
import { checkLocales } from './doctor-locales.js';
import { checkOrigins, withOrigin } from './doctor-programs.js';
import { checkTuning } from './doctor-tuning.js';
import type { Finding } from './finding.js';
import { scheduleStatus } from './own-backup.js';
import { checkSharedAccount } from './shared-account.js';

export const doctorCommand: Leaf<object> = {
  usage: 'doctor',
  summary: 'Check what is installed, running and reachable, and suggest fixes',
  examples: ['./holdfast doctor', './holdfast doctor --json'],
  run: async (context) => {
    const stack = new Stack(context.env, context.repository);
    refuseWhileRecovering(stack.places.home);
    const groups = await Promise.all([checkParts(context, stack), checkSupervision(stack), checkReadiness(stack), checkOperations(context), checkInstallation(stack.places)]);
    // Most urgent findings first.
    const findings = [...groups.flat(), checkOwnBackup(stack.places)]
      .map((finding) => (isInContainer(stack.places) ? forCompose(finding) : finding))
      .toSorted((one, other) => URGENCY.indexOf(one.verdict) - URGENCY.indexOf(other.verdict));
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

/** Operations that wait for a person or retry a step, with the reason. */
const checkOperations = async (context: CliContext): Promise<readonly Finding[]> => {
  try {
    const api = new HoldfastApi(context);
    const lists = await Promise.all((['stuck', 'running'] as const).map((state) => api.GET('/v1/operations', { params: { query: { state, limit: '20' } } })));
    const findings: Finding[] = [];
    for (const { id, cluster } of lists.flatMap(({ items }) => items)) {
      const { stuck, steps } = await api.GET('/v1/operations/{operation}', { params: { path: { operation: id } } });
      const page = await temporalPage(context, id);
      const [what, advice] = [`${id} of ${cluster.name}`, `See: ./holdfast operations show ${id}${page === undefined ? '' : `, or ${page}`}`];
      const running = steps.find(({ status }) => status === 'running');
      if (stuck !== undefined) findings.push(bad(what, `stuck since ${stuck.since}, at ${stuck.step}: ${stuck.problem.message}`, advice));
      else if (running?.problem !== undefined) findings.push(note(what, `is retrying ${running.name} after: ${running.problem.message}`, advice));
    }
    return findings.length === 0 ? [good('operations', 'none is stuck')] : findings;
  } catch {
    return []; // `checkParts` tells why the API does not answer, or refuses the token.
  }
};

const good = (what: string, found: string): Finding => ({ what, verdict: 'good', found });
const note = (what: string, found: string, advice: string): Finding => ({ what, verdict: 'note', found, advice });
const bad = (what: string, found: string, advice: string): Finding => ({ what, verdict: 'bad', found, advice });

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
  return [...states, ...checkPorts(places, parts), await checkToken(context, places, parts), ...(await checkClusters(context, parts)), ...(await checkReaders(places, parts)), ...(await checkOrphans(places, parts))];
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

/** One finding for each cluster that is not healthy, or one for all. Returns nothing if the API is unavailable, which is reported separately. */
const checkClusters = async (context: CliContext, parts: readonly PartStatus[]): Promise<readonly Finding[]> => {
  if (!isUp('api', parts)) return [];
  const api = new HoldfastApi(context);
  const findings: Finding[] = [];
  const notes: Finding[] = [];
  let count = 0;
  try {
    for await (const cluster of api.list('/v1/clusters')) {
      count += 1;
      if (cluster.health === 'degraded' || cluster.health === 'unknown') findings.push(await checkCluster(api, cluster.name));
      findings.push(...(await checkBackups(api, cluster.name)));
      notes.push(...(await checkLocales(api, cluster)), ...(await checkTuning(api, cluster)));
    }
  } catch {
    return []; // The token's finding tells why.
  }
  return [...(findings.length > 0 ? findings : [good('clusters', `${count}, none is degraded`)]), ...notes];
};

const checkBackups = async (api: HoldfastApi, cluster: string): Promise<Finding[]> => {
  const { backups } = await api.GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });
  return backups?.failingSince === undefined ? [] : [bad(`backups of ${cluster}`, `failing since ${backups.failingSince}; ${backups.summary}`, `See: ./holdfast backups show ${cluster}`)];
};

const checkCluster = async (api: HoldfastApi, cluster: string): Promise<Finding> => {
  const { health } = await api.GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });
  const advice = health?.advice ?? `See: ./holdfast clusters show ${cluster}`;
  const found = `${health?.state ?? 'deleted'}${health?.since === undefined ? '' : ` since ${health.since}`}${health?.evidence === undefined ? '' : `: ${health.evidence}`}`;
  return health?.state === 'degraded' ? bad(`cluster ${cluster}`, found, advice) : note(`cluster ${cluster}`, found, advice);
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

import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, closeSync, constants, existsSync, fchownSync, lchownSync, lstatSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { firstClosedFolder, isInstalledPackage, ownerOfHome } from '@holdfast/infra/configuration';
import { runProgram, SYSTEM_USER, unprivilegedUser, type RunAs } from '@holdfast/infra/toolchain';
import { supervisorCommand, type StackPlaces } from './stack-places.js';
import { copyForService, isCopyOutdated, removeServiceCopy, SERVICE_COPY, type Program } from './upgrade.js';

/*
 * The parts as a systemd service. systemd starts the supervisor (supervisor.ts) at boot, and `up` and `down` within it, so parts are
 * started, watched and stopped by the same code with and without systemd.
 */

export const SERVICE = 'holdfast.service';
const UNIT_FILE = `/etc/systemd/system/${SERVICE}`;
const ENVIRONMENT_FOLDER = '/etc/holdfast';
const ENVIRONMENT_FILE = `${ENVIRONMENT_FOLDER}/environment`;
const DOCKER_LINE = 'SupplementaryGroups=docker';
/** `up` may download programs. */
const START_MS = 900_000;
const STOP_MS = 300_000;
const CALL_MS = 60_000;

/** A service cannot be installed, started or stopped here. The message says what to do. */
export class ServiceFailure extends Error {
  override readonly name = 'ServiceFailure';
}

/** Reports whether the service runs this home's parts. False within the service itself, whose commands do the work. */
export const isService = ({ home, env }: StackPlaces): boolean =>
  env['HOLDFAST_SERVICE'] === undefined && existsSync(UNIT_FILE) && readFileSync(UNIT_FILE, 'utf8').split('\n').includes(homeLine(home));

/** Reports whether this home's service was installed with access to Docker. */
export const serviceHasDocker = (places: StackPlaces): boolean => isService(places) && readFileSync(UNIT_FILE, 'utf8').split('\n').includes(DOCKER_LINE);

/** False for a user ID without an account, for which `id` fails. */
export const isInGroup = (uid: number, gid: number): boolean =>
  (spawnSync('id', ['-G', String(uid)], { timeout: CALL_MS, encoding: 'utf8' }).stdout ?? '').trim().split(' ').includes(String(gid));

/** Under root, returns the user who owns the home if the installed programs are in it. That user can replace them, so root must not run them. */
export const ownerOfTools = ({ home, tools }: StackPlaces): RunAs | undefined => (tools.startsWith(`${home}/`) ? ownerOfHome(home) : undefined);

/** Called before parts are started without the service, since they write to the home with the caller's rights. Throws ServiceFailure. */
export const refuseHomeAsRoot = ({ home }: StackPlaces, command = 'up'): void => {
  const owner = ownerOfHome(home);
  if (owner === undefined) return;
  const user = textOf('id', '-nu', String(owner.uid));
  throw new ServiceFailure(
    `The user ${user} owns ${home} and can put symbolic links there, so root will not start anything in it. Repeat the command as that user: ` +
      `runuser -u ${user} -- ./holdfast ${command}`,
  );
};

/** Runs `down` as the owner of the home, whose files say which processes to end. Throws ServiceFailure. */
export const stopAs = async (runAs: RunAs, { repository, env }: StackPlaces): Promise<void> => {
  const { exitCode, text } = await runProgram([process.execPath, join(repository, 'services', 'cli', 'dist', 'main.js'), 'down'], { timeoutMs: STOP_MS, runAs, cwd: '/', env: env as Record<string, string> });
  if (exitCode !== 0) throw new ServiceFailure(`The services could not be stopped as the owner of HOLDFAST_HOME: ${text.trim()}`);
};

/** Called before an installed program is run with the caller's rights. Throws ServiceFailure. */
export const refuseToolsAsRoot = (places: StackPlaces): void => {
  const owner = ownerOfTools(places);
  if (owner === undefined) return;
  const user = textOf('id', '-nu', String(owner.uid));
  throw new ServiceFailure(`The user ${user} can replace the programs in ${places.tools}, so root does not run them. Repeat the command as that user: runuser -u ${user} -- ./holdfast …`);
};

/** The service's settings, read as the manual's commands read them. Needs root. */
export const serviceEnvironment = (): NodeJS.ProcessEnv => {
  const lines = textOf('env', '-i', 'sh', '-ac', '. "$0" && env -0', ENVIRONMENT_FILE).split('\0');
  return Object.fromEntries(lines.filter((line) => line !== '').map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]));
};

/** Resolves when all parts are ready. */
export const startService = (): Promise<void> => systemctl(['start', SERVICE], START_MS);

/** Gives the service this package, if it runs another one. Its unit and its settings stay. */
export const upgradeService = async (places: StackPlaces, report: (line: string) => void): Promise<void> => {
  if (!isCopyOutdated(places) || !readFileSync(UNIT_FILE, 'utf8').includes(SERVICE_COPY.repository)) return;
  if (process.getuid?.() !== 0) return report(`${SERVICE} runs another version of Holdfast. To switch it to this one, run as root: ./holdfast up`);
  report(`${SERVICE} runs another version of Holdfast, and is restarted with this one. Clusters keep running.`);
  await copyForService(places, stopService);
};

export const stopService = (): Promise<void> => systemctl(['stop', SERVICE], STOP_MS);

/**
 * Reports whether systemd ran `down` because the supervisor exited, and not because the service is being stopped. systemd runs
 * ExecStop in both cases, but sets MAINPID only if the supervisor is still running; see systemd.exec(5). The parts then keep running.
 */
export const hasLostSupervisor = ({ env }: StackPlaces): boolean => env['HOLDFAST_SERVICE'] !== undefined && env['MAINPID'] === undefined;

/** Reports whether the system is shutting down or rebooting. Always false outside the service. */
export const isShutdown = async ({ env }: StackPlaces): Promise<boolean> =>
  env['HOLDFAST_SERVICE'] !== undefined && (await runProgram(['systemctl', 'is-system-running'], { timeoutMs: CALL_MS })).text.trim() === 'stopping';

export interface ServiceOptions {
  /** The user that runs the parts. Default: the owner of the home; `holdfast` for a new one. */
  readonly user?: string;
  /** Lets that user reach Docker, which equals root's rights. */
  readonly docker: boolean;
}

/** Checks everything before anything is changed. Returns the name of the user that will run the parts. Throws ServiceFailure. */
export const checkService = (places: StackPlaces, { user }: ServiceOptions): string => {
  if (!existsSync('/run/systemd/system')) {
    throw new ServiceFailure('This host is not running systemd, so the service cannot be installed. To run Holdfast supervised, but not started at boot: ./holdfast up');
  }
  if (process.getuid?.() !== 0) throw new ServiceFailure('Only root can install a service. Run: sudo ./holdfast service install');
  if (existsSync(UNIT_FILE) && !readFileSync(UNIT_FILE, 'utf8').includes(`${homeLine(places.home)}\n`)) {
    throw new ServiceFailure(`${UNIT_FILE} runs another installation. Remove it first, with ./holdfast service uninstall.`);
  }
  const owner = ownerOf(places.home);
  const chosen = user ?? owner ?? SYSTEM_USER;
  if (owner !== undefined && owner !== chosen) {
    throw new ServiceFailure(`${places.home} belongs to ${owner}, and so do the servers of its clusters. Omit --user, or set HOLDFAST_HOME to a new folder.`);
  }
  const closed = chosen === 'root' ? undefined : [places.repository, places.tools, places.home].map((folder) => firstClosedFolder(folder)).find((folder) => folder !== undefined);
  const remedy = isInstalledPackage(places.repository) ? 'Install the package with --prefix /usr/local' : 'Move the checkout, for instance to /opt/holdfast';
  if (closed !== undefined) throw new ServiceFailure(`The user ${chosen} cannot enter ${closed}. ${remedy}, or run: ./holdfast service install --user root`);
  return chosen;
};

/** Returns the user who owns this home or has started parts in it. What is in another user's home proves nothing: a link could make root seem to be that user. */
export const ownerOf = (home: string): string | undefined => {
  const uid = ownerOfHome(home)?.uid ?? lstatSync(join(home, 'keys'), { throwIfNoEntry: false })?.uid;
  return uid === undefined ? undefined : textOf('id', '-nu', String(uid));
};

/** Installs the unit, starts it, and enables it for every boot. Resolves when all parts are ready. */
export const installService = async (places: StackPlaces, user: string, { docker }: ServiceOptions): Promise<void> => {
  const { home, tools } = places;
  const ids = user === 'root' ? { uid: 0, gid: 0 } : (unprivilegedUser(user) ?? { uid: 0, gid: 0 });
  // More programs are installed there when a cluster needs them.
  if (tools.startsWith(`${home}/`) && existsSync(tools) && ownerOfHome(home) === undefined) giveFolder(tools, ids);
  giveHome(home, ids);
  mkdirSync(ENVIRONMENT_FOLDER, { recursive: true });
  // The file may contain the password of an event store; systemd reads it as root.
  writeFileSync(ENVIRONMENT_FILE, environmentOf(places.env, textIn(ENVIRONMENT_FILE)), { mode: 0o600 });
  chmodSync(ENVIRONMENT_FILE, 0o600);
  const isPackage = isInstalledPackage(places.repository);
  if (isPackage) await copyForService(places, async () => (isService(places) ? stopService() : undefined));
  const program = isPackage ? SERVICE_COPY : { node: process.execPath, repository: places.repository };
  writeFileSync(UNIT_FILE, unitOf(places, program, user, docker), { mode: 0o644 });
  await systemctl(['daemon-reload'], CALL_MS);
  await systemctl(['enable', SERVICE], CALL_MS);
  await systemctl(['restart', SERVICE], START_MS);
};

/** Stops the parts and removes the unit. Returns false when there was none. */
export const uninstallService = async (): Promise<boolean> => {
  if (!existsSync(UNIT_FILE)) return false;
  await systemctl(['disable', '--now', SERVICE], STOP_MS);
  rmSync(UNIT_FILE);
  removeServiceCopy();
  removeCopiedVariables();
  // The user may keep a hook or a certificate there.
  if (existsSync(ENVIRONMENT_FOLDER) && readdirSync(ENVIRONMENT_FOLDER).length === 0) rmSync(ENVIRONMENT_FOLDER, { recursive: true });
  await systemctl(['daemon-reload'], CALL_MS);
  return true;
};

/**
 * The servers of `local` clusters are started by the worker and therefore belong to the unit. They must outlive its restart
 * (KillMode), one that runs out of memory must not end the others (OOMPolicy), and they need more files and threads than a service
 * gets by default. Nothing in it runs as root: the user owns the home, and could redirect root with a symbolic link.
 */
const unitOf = (places: StackPlaces, program: Program, user: string, docker: boolean): string => `# Written by ./holdfast service install
[Unit]
Description=Holdfast, control plane for database clusters
Wants=network-online.target
After=network-online.target docker.service

[Service]
Type=exec
User=${user}
${docker ? `${DOCKER_LINE}\n` : ''}EnvironmentFile=${ENVIRONMENT_FILE}
${homeLine(places.home)}
Environment=${quote(`HOLDFAST_TOOLS=${places.tools}`)}
Environment=HOLDFAST_SERVICE=${SERVICE}
ExecStartPre=/usr/bin/mkdir --parents ${argument(join(places.home, 'run'))}
ExecStart=/usr/bin/env ${supervisorCommand({ ...places, repository: program.repository }, program.node).map(argument).join(' ')}
ExecStartPost=${holdfast(program, 'up', '--yes')}
ExecStop=${holdfast(program, 'down')}
KillMode=process
OOMPolicy=continue
LimitNOFILE=524288
TasksMax=infinity
Restart=always
RestartSec=5
TimeoutStartSec=${START_MS / 1000}
TimeoutStopSec=${STOP_MS / 1000}

[Install]
WantedBy=multi-user.target
`;

const holdfast = ({ node, repository }: Program, ...argv: readonly string[]): string =>
  [node, '--disable-warning=ExperimentalWarning', join(repository, 'services', 'cli', 'dist', 'main.js'), ...argv].map(argument).join(' ');

const homeLine = (home: string): string => `Environment=${quote(`HOLDFAST_HOME=${home}`)}`;

/** In a unit file, `%` begins a specifier; see systemd.unit(5). */
const quote = (text: string): string => `"${text.replace(/[\\"]/g, '\\$&').replaceAll('%', '%%')}"`;
/** In a command line, `$` begins a variable too; see systemd.service(5). */
const argument = (text: string): string => quote(text).replaceAll('$', '$$$$');

const COPIED = /^(HOLDFAST|TEMPORAL|OTEL)_/;
/** A value goes on in the next line within quotes, and after a backslash. */
const ASSIGNMENT = /^[ \t]*(\w+)[ \t]*=[ \t]*(?:"(?:\\.|[^"\\])*"|'[^']*')?(?:\\.|[^\n\\])*\n?/gms;

/** The caller's Holdfast, Temporal and OpenTelemetry variables, after the other lines of the file `before`. See EnvironmentFile in systemd.exec(5). */
export const environmentOf = (env: NodeJS.ProcessEnv, before = ''): string =>
  before.replace(ASSIGNMENT, (whole, name: string) => (COPIED.test(name) ? '' : whole)).replace(/[^\n]$/, '$&\n') +
  Object.entries(env)
    .filter(([name]) => COPIED.test(name) && !['HOLDFAST_HOME', 'HOLDFAST_TOOLS', 'HOLDFAST_SERVICE'].includes(name))
    .map(([name, value]) => `${name}="${(value ?? '').replace(/[\\"$`]/g, '\\$&')}"\n`)
    .join('');

const textIn = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');

/** The file stays if the user has added lines to it. */
export const removeCopiedVariables = (file = ENVIRONMENT_FILE): void => {
  const own = environmentOf({}, textIn(file));
  if (own.trim() === '') rmSync(file, { force: true });
  else writeFileSync(file, own);
};

/** The names of the variables that the user has added to the service's file. */
export const ownVariables = (file = ENVIRONMENT_FILE): string[] =>
  [...textIn(file).matchAll(ASSIGNMENT)].map(([, name = '']) => name).filter((name) => !COPIED.test(name));

/** Creates the home, whose parent may be writable only by root, and sets its owner. Throws ServiceFailure for a symbolic link, which could point anywhere. */
const giveHome = (home: string, ids: RunAs): void => {
  mkdirSync(home, { recursive: true });
  if (lstatSync(home).isSymbolicLink()) throw new ServiceFailure(`${home} is a symbolic link. Set HOLDFAST_HOME to the folder that it points to.`);
  const folder = openSync(home, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  try {
    fchownSync(folder, ids.uid, ids.gid);
  } finally {
    closeSync(folder);
  }
};

const giveFolder = (folder: string, ids: RunAs): void => {
  for (const path of [folder, ...readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name))]) {
    lchownSync(path, ids.uid, ids.gid);
  }
};

const textOf = (program: string, ...argv: readonly string[]): string => execFileSync(program, argv, { timeout: CALL_MS, encoding: 'utf8', stdio: 'pipe' }).trim();

const systemctl = async (argv: readonly string[], timeoutMs: number): Promise<void> => {
  const { exitCode, text } = await runProgram(['systemctl', ...argv], { timeoutMs });
  if (exitCode !== 0) {
    throw new ServiceFailure(
      `systemctl ${argv.join(' ')} failed with exit code ${exitCode}: ${text.trim()}\nSee: journalctl --unit ${SERVICE}, and ./holdfast doctor`,
    );
  }
};

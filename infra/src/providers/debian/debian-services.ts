import { CommandFailed, type LogPlace, type Machine, type ServiceLogLine, type ServiceSpec, type ServiceStatus } from '@holdfast/domain';
import { ACCOUNT, BASE_ENVIRONMENT, DATA_DIRECTORY, WANTED_DIRECTORY } from './transport.js';
import { journalCommand, journalLines } from './journal.js';
import { capture, type MachineRunner } from './machine-runner.js';
import { SERVICE_EXIT_CODES, SERVICES_PATH } from './machine-scripts.js';
import { unitName } from './unit-name.js';

type StopOptions = Parameters<Machine['stopService']>[1];

/** Added to the time a stop may take: waiting for another change of services (180 s) and systemd's 90 s. */
const CHANGE_MS = 300_000;
/** Timeout for reading a service's status or log. */
const ASK_MS = 30_000;
const FAILURE_LOG_LINES = 20;
const RELOAD_WITHOUT_SIGNAL = 'It has no reload signal.';

/** Services of a Debian machine: systemd units that we write. */
export class DebianServices {
  constructor(
    private readonly runner: MachineRunner,
    private readonly fencingToken?: bigint,
  ) {}

  async ensure(spec: ServiceSpec): Promise<void> {
    unitName(spec.name);
    await this.change('ensure', spec.name, [], `${unitFile(spec)}${reloadNote(spec)}`, CHANGE_MS);
  }

  async stop(name: string, options: StopOptions): Promise<void> {
    const signal = options.signal ?? (await this.property(name, 'KillSignal'));
    const code = await this.change('stop', name, [signal, String(options.timeoutMs), options.killAfterTimeout ? 'yes' : 'no'], undefined, options.timeoutMs + CHANGE_MS);
    if (code === SERVICE_EXIT_CODES.stillRunning) {
      throw new CommandFailed(this.runner.machineId, ['stop', name], 'timeout', (await this.log(name, FAILURE_LOG_LINES)).join('\n'));
    }
  }

  async reload(name: string): Promise<void> {
    const signal = await this.reloadSignal(name);
    if (signal === undefined) throw new CommandFailed(this.runner.machineId, ['reload', name], 1, RELOAD_WITHOUT_SIGNAL);
    const code = await this.change('reload', name, [signal], undefined, CHANGE_MS);
    if (code === SERVICE_EXIT_CODES.notRunning) throw new CommandFailed(this.runner.machineId, ['reload', name], 1, 'It is not running.');
  }

  async remove(name: string): Promise<void> {
    await this.change('remove', name, [], undefined, CHANGE_MS);
  }

  async status(name: string): Promise<ServiceStatus> {
    const { stdout } = await this.ask(['systemctl', 'show', '--property=LoadState,SubState,MainPID', unitName(name)]);
    const properties = new Map(stdout.split('\n').map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)] as const));
    if (properties.get('LoadState') === 'not-found') return { state: 'absent' };
    const pid = Number(properties.get('MainPID'));
    return pid > 0 ? { state: 'running', pid } : { state: 'stopped' };
  }

  /** What the program wrote, and why systemd could not start it. */
  async log(name: string, lines: number): Promise<string[]> {
    if (lines <= 0) return [];
    const { stdout } = await this.ask(['journalctl', '--output=cat', '--quiet', '--no-pager', '--all', `--lines=${lines}`, ...journalMatches(name)]);
    return stdout.split('\n').slice(0, -1).slice(-lines);
  }

  async readLog(name: string, place: LogPlace): Promise<ServiceLogLine[]> {
    const { stdout, stderr } = await this.ask(journalCommand(place, journalMatches(name)));
    if (!stdout.includes('{') && stderr !== '') throw new CommandFailed(this.runner.machineId, ['journalctl'], 1, stderr.trim());
    return journalLines(place, stdout);
  }

  private async reloadSignal(name: string): Promise<string | undefined> {
    const { stdout } = await this.ask(['sed', '-n', 's/^# reload: //p', `/etc/systemd/system/${unitName(name)}`]);
    return stdout.trim() === '' ? undefined : stdout.trim();
  }

  private async property(name: string, property: string): Promise<string> {
    return (await this.ask(['systemctl', 'show', '--value', `--property=${property}`, unitName(name)])).stdout.trim();
  }

  private async ask(argv: [string, ...string[]]): Promise<{ stdout: string; stderr: string }> {
    return capture(this.runner, { argv, as: 'root', isShort: true, timeoutMs: ASK_MS });
  }

  private async change(verb: string, name: string, rest: string[], input: string | undefined, timeoutMs: number): Promise<number> {
    unitName(name);
    const argv: [string, ...string[]] = ['sh', SERVICES_PATH, verb, name, ...rest];
    const { exitCode, stderr, stdout } = await capture(this.runner, { argv, fencingToken: this.fencingToken, as: 'root', isShort: true, timeoutMs, ...(input === undefined ? {} : { input }) });
    if (exitCode === 0 || exitCode === SERVICE_EXIT_CODES.stillRunning || exitCode === SERVICE_EXIT_CODES.notRunning) return exitCode;
    throw new CommandFailed(this.runner.machineId, [verb, name], exitCode, `${stdout}${stderr}`.trim());
  }
}

const journalMatches = (name: string): string[] => {
  const unit = unitName(name);
  return [`_SYSTEMD_UNIT=${unit}`, '_TRANSPORT=stdout', '+', `UNIT=${unit}`, 'PRIORITY=3', '+', `_SYSTEMD_UNIT=${unit}`, 'PRIORITY=3'];
};

/** Stored as a comment in the unit file, where every worker can read it. */
const reloadNote = ({ reloadSignal }: ServiceSpec): string => (reloadSignal === undefined ? '' : `# reload: ${reloadSignal}\n`);

/**
 * One word of a unit's line (systemd.syntax(7), systemd.service(5) "COMMAND LINES"): in double quotes with escapes for what would
 * end it, `%` doubled against specifiers, and `$` doubled against variables where these are replaced.
 */
export const quoteForUnit = (word: string, where: 'command' | 'environment'): string => {
  const escaped = word
    .replaceAll('\\', '\\\\')
    .replaceAll('"', '\\"')
    .replaceAll('%', '%%')
    // eslint-disable-next-line no-control-regex -- they would end the line, or the unit.
    .replace(/[\u0001-\u001f\u007f]/g, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`);
  return `"${where === 'command' ? escaped.replaceAll('$', '$$$$') : escaped}"`;
};

/**
 * Renders a service's unit. The service always restarts one second after it exits. Leftover processes are killed (`KillMode=mixed`), so that
 * two instances never overlap. At machine shutdown it has 90 s to stop, systemd's default.
 */
export const unitFile = (spec: ServiceSpec): string => {
  // Even in quotes, systemd reads a leading `+` or `!` as "run as root". The path may come from a file that the account can write.
  if (!/^[\w/]/.test(spec.argv[0])) {
    const remedy = 'A file on the machine that records this path may have been changed: find out by whom, and replace the node.';
    throw new Error(`The program of service ${spec.name}, ${JSON.stringify(spec.argv[0])}, is neither a path nor a name. ${remedy}`);
  }
  const environment = Object.entries({ ...BASE_ENVIRONMENT, ...spec.env }).map(([key, value]) => `Environment=${quoteForUnit(`${key}=${value}`, 'environment')}`);
  return `${[
    '[Unit]',
    `Description=Holdfast service ${spec.name}`,
    'After=network-online.target',
    'Wants=network-online.target',
    `ConditionPathExists=${WANTED_DIRECTORY}/${spec.name}`,
    'StartLimitIntervalSec=0',
    '',
    '[Service]',
    'Type=exec',
    `User=${ACCOUNT}`,
    `Group=${ACCOUNT}`,
    `WorkingDirectory=${DATA_DIRECTORY}`,
    ...environment,
    `ExecStart=${spec.argv.map((word) => quoteForUnit(word, 'command')).join(' ')}`,
    `KillSignal=${spec.stopSignal}`,
    'KillMode=mixed',
    'TimeoutStopSec=90',
    'Restart=always',
    'RestartSec=1',
    'LimitNOFILE=65536',
    // Without rate limit, so that a crashing server's last messages are kept.
    'LogRateLimitIntervalSec=0',
    '',
    '[Install]',
    'WantedBy=multi-user.target',
  ].join('\n')}\n`;
};

// Whether this server can be a member. Changes nothing, and never opens the watchdog: that would arm it.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { MEMBER_PORTS, MEMBER_UNITS, MemberFailure } from '@holdfast/infra/member';
import { readProgram, runProgram } from '@holdfast/infra/toolchain';
import { TEMPORAL_PORTS, UI_PORT } from './temporal-settings.js';
import { DEFAULT_WATCHDOG } from './units.js';

export const UNIT_FOLDER = '/etc/systemd/system';
const CALL = { timeoutMs: 60_000 };

/** Throws MemberFailure with every reason. */
export const checkServer = async (watchdog: string): Promise<void> => {
  if (!existsSync('/run/systemd/system')) throw new MemberFailure('This server is not running systemd, which a member needs.');
  const unitFile = `${UNIT_FOLDER}/${MEMBER_UNITS.store}`;
  const unit = existsSync(unitFile) ? readFileSync(unitFile, 'utf8') : undefined;
  const why = watchdog === 'none' || unit?.includes(` ${watchdog}\n`) === true ? undefined : await whyNoWatchdog(watchdog);
  const advice = 'A watchdog resets a server whose leader is frozen. Name another device with --watchdog, or accept that risk with --watchdog none.';
  const problems = [
    ...(unit === undefined ? await takenPorts() : []),
    ...(why === undefined ? [] : [`The watchdog ${watchdog} cannot be used: ${why}. ${advice}`]),
  ];
  if (problems.length > 0) throw new MemberFailure(problems.join('\n'));
};

const takenPorts = async (): Promise<readonly string[]> => {
  const ports = new Set([...Object.values(MEMBER_PORTS), ...TEMPORAL_PORTS, UI_PORT]);
  const listeners = await readProgram(['ss', '-Hltnp', [...ports].map((port) => `sport = :${port}`).join(' or ')], CALL);
  return [...listeners.matchAll(/^LISTEN.*?:(\d+) (?:.*?"(.+?)")?/gm)].map(
    ([, port, name = 'another program']) => `Port ${port}, which a member needs, is in use by ${name}. Stop that program, or choose another server.`,
  );
};

const succeeds = async (...argv: [string, ...string[]]): Promise<boolean> => (await runProgram(argv, CALL)).exitCode === 0;

const whyNoWatchdog = async (path: string): Promise<string | undefined> => {
  const device = statSync(path, { throwIfNoEntry: false });
  if (device?.isFIFO() === true) return undefined;
  if (await succeeds('systemd-detect-virt', '--quiet', '--container')) return 'this server is a container, which has no watchdog of its own';
  if (device === undefined) {
    if (path !== DEFAULT_WATCHDOG) return 'it does not exist';
    return (await succeeds('modprobe', '--dry-run', 'softdog')) ? undefined : 'it does not exist, and the kernel has no module softdog';
  }
  if (!device.isCharacterDevice() || !basename(path).startsWith('watchdog')) return 'it is not a watchdog device';
  const state = `/sys/class/watchdog/${path === DEFAULT_WATCHDOG ? 'watchdog0' : basename(path)}/state`;
  return existsSync(state) && readFileSync(state, 'utf8').trim() === 'active' ? "another program uses it, such as systemd's RuntimeWatchdogSec" : undefined;
};

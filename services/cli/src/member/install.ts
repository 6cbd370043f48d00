// Sets this server up as a member, or removes the member from it. Both run as root, and may be repeated after an interruption.
import { createHash, createPrivateKey, X509Certificate } from 'node:crypto';
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createSecureContext } from 'node:tls';
import { readConfiguration, releaseOf, type Release } from '@holdfast/infra/configuration';
import { MEMBER, MEMBER_PROGRAMS, MEMBER_RESERVE_BYTES, MEMBER_UNITS, MemberFailure, memberNamed, type MemberConfiguration } from '@holdfast/infra/member';
import { quoteForShell } from '@holdfast/infra/scripts';
import { readProgram, runProgram, tryMemberPrograms, unprivilegedUser } from '@holdfast/infra/toolchain';
import type { Program } from '../stack/upgrade.js';
import { checkServer, UNIT_FOLDER } from './check.js';
import { memberEnvironment } from './environment.js';
import { GATEWAY_FILE, GATEWAY_IDENTITY, gatewaySettings } from './gateway-settings.js';
import { ETCD_FILE, etcdFirstStart, etcdSettings, FALLBACK_FILE, FALLBACK_SETTINGS, PATRONI_FILE, patroniSettings } from './store-settings.js';
import { SERVER_NAME, TEMPORAL_DYNAMIC_FILE, TEMPORAL_DYNAMIC_SETTINGS, TEMPORAL_FILE, temporalSettings, UI_FILE, uiSettings } from './temporal-settings.js';
import { mainCommand, PYTHON, UI_UNITS, unitsOf } from './units.js';

const CALL = { timeoutMs: 300_000 };
const NEEDRESTART = '/etc/needrestart/conf.d/holdfastcp.conf';
/** A digest of what each unit was last started or reloaded with. */
const APPLIED = `${MEMBER.settings}/applied`;

const run = (...argv: [string, ...string[]]): Promise<string> => readProgram(argv, CALL);
const textOf = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');
const unitFile = (unit: string): string => join(UNIT_FOLDER, unit);

/** Does not wait for the other members. Returns what it has restarted or reloaded. Throws MemberFailure before it changes anything. */
export const installMember = async (configuration: MemberConfiguration, program: Program): Promise<readonly string[]> => {
  await checkServer(configuration.watchdog);
  checkCertificates(memberNamed(configuration, configuration.name).address);
  readConfiguration(memberEnvironment(configuration), program.repository);
  await tryMemberPrograms(MEMBER_PROGRAMS);
  process.umask(0o022);
  const gid = unprivilegedUser(MEMBER.account)?.gid ?? 0;
  await giveFolders(gid);
  writeSettings(configuration, releaseOf(program.repository), gid);
  await run(`${MEMBER_PROGRAMS}/bin/haproxy`, '-c', '-f', GATEWAY_FILE);
  writeCommands(program);
  for (const [unit, text] of Object.entries(unitsOf(program, configuration.watchdog))) replaceFile(unitFile(unit), text, 0o644);
  const changes = await startUnits(configuration);
  const inUse = [`${MEMBER_PROGRAMS}/`, program.node, program.repository];
  for (const folder of readdirSync(MEMBER.programs).filter((name) => /^(?:release|programs)-\w+$/.test(name))) {
    if (!inUse.some((path) => path.startsWith(`${MEMBER.programs}/${folder}/`))) rmSync(join(MEMBER.programs, folder), { recursive: true });
  }
  return changes;
};

const checkCertificates = (address: string): void => {
  let file: string = MEMBER.certificate;
  try {
    const [certificate, authority] = [new X509Certificate(readFileSync(file)), new X509Certificate(readFileSync(MEMBER.authority))];
    if (!certificate.verify(authority.publicKey)) throw new Error(`${MEMBER.authority} has not signed it`);
    if (!certificate.checkPrivateKey(createPrivateKey(readFileSync(MEMBER.key)))) throw new Error(`${MEMBER.key} is not its key`);
    if (Date.now() < Date.parse(certificate.validFrom) || Date.now() > Date.parse(certificate.validTo))
      throw new Error("it is not valid by this server's clock");
    const names = [certificate.checkIP(address), certificate.checkIP('127.0.0.1'), certificate.checkHost(SERVER_NAME)];
    if (names.includes(undefined)) throw new Error(`it must name ${address}, 127.0.0.1 and ${SERVER_NAME}`);
    file = MEMBER.apiCertificate;
    if (existsSync(file)) createSecureContext({ cert: textOf(file), key: textOf(file) });
  } catch (cause) {
    throw new MemberFailure(`${file} cannot be used: ${(cause as Error).message}. Correct that, and repeat the command.`, { cause });
  }
};

/** The account can read its settings and programs, but not change them. No other account can enter its settings or state. */
const giveFolders = async (gid: number): Promise<void> => {
  const { account, settings, state, home } = MEMBER;
  chmodSync(MEMBER.programs, 0o755);
  for (const path of [settings, MEMBER.configuration, MEMBER.authority, MEMBER.certificate, MEMBER.key, MEMBER.apiCertificate].filter((each) =>
    existsSync(each),
  )) {
    chownSync(path, 0, gid);
    chmodSync(path, path === settings ? 0o750 : 0o640);
  }
  mkdirSync(state, { recursive: true, mode: 0o700 });
  const isForeign = ['(', '!', '-user', account, '-o', '!', '-group', account, ')'];
  await run(
    'env',
    'PATH=/usr/bin:/bin',
    'find',
    `${state}/`,
    '-ignore_readdir_race',
    ...isForeign,
    '-execdir',
    'chown',
    '--no-dereference',
    `${account}:`,
    '{}',
    '+',
  );
  // As the account, which could redirect root with a symbolic link.
  const folders = [state, home, `${home}/run`, `${home}/log`, `${home}/keys`, MEMBER.tools, MEMBER.etcd, ...(existsSync(MEMBER.store) ? [MEMBER.store] : [])];
  await readProgram(['install', '--directory', '--mode=700', ...folders], { ...CALL, cwd: '/', runAs: unprivilegedUser(account) });
};

const writeSettings = (configuration: MemberConfiguration, release: Release, gid: number): void => {
  const files = {
    [ETCD_FILE]: { ...etcdSettings(configuration), ...etcdFirstStart(configuration) },
    [PATRONI_FILE]: patroniSettings(configuration, statSync(configuration.watchdog, { throwIfNoEntry: false })?.isFIFO() === true, release),
    [FALLBACK_FILE]: FALLBACK_SETTINGS,
    [TEMPORAL_FILE]: temporalSettings(configuration),
    [TEMPORAL_DYNAMIC_FILE]: TEMPORAL_DYNAMIC_SETTINGS,
    [UI_FILE]: uiSettings(configuration),
    [GATEWAY_IDENTITY]: `${textOf(MEMBER.certificate)}\n${textOf(MEMBER.key)}`,
    [GATEWAY_FILE]: gatewaySettings(configuration, { hasIpv6: textOf('/proc/net/if_inet6') !== '', hasApiCertificate: existsSync(MEMBER.apiCertificate) }),
  };
  for (const [file, content] of Object.entries(files))
    replaceFile(file, typeof content === 'string' ? content : JSON.stringify(content, undefined, 2), 0o640, gid);
  replaceFile(MEMBER.reserve, `${MEMBER_RESERVE_BYTES}\n`, 0o644);
  // Unattended upgrades would otherwise restart all members at about the same time.
  if (existsSync(dirname(NEEDRESTART))) replaceFile(NEEDRESTART, '$nrconf{override_rc}{qr(^holdfastcp-)} = 0;\n', 0o644);
};

const writeCommands = (program: Program): void => {
  const patronictl = [PYTHON, '-I', '-c', 'from patroni.ctl import ctl; ctl(prog_name="patronictl")', '--config-file', PATRONI_FILE];
  const commands = {
    [MEMBER.command]: [...mainCommand(program), 'cli'],
    [`${MEMBER.programs}/member`]: mainCommand(program),
    [`${MEMBER.programs}/patronictl`]: patronictl,
  };
  for (const [file, argv] of Object.entries(commands)) replaceFile(file, `#!/bin/sh\nexec ${quoteForShell(argv)} "$@"\n`, 0o755);
};

const replaceFile = (file: string, text: string, mode: number, gid = 0): void => {
  if (textOf(file) === text) return;
  writeFileSync(`${file}.new`, text, { mode, flush: true });
  chownSync(`${file}.new`, 0, gid);
  renameSync(`${file}.new`, file);
};

/** A new member or certificate restarts neither etcd nor the store: only two members may be left. etcd reads its certificate for each connection. */
const startUnits = async (configuration: MemberConfiguration): Promise<readonly string[]> => {
  const { etcd, store, gateway, services } = MEMBER_UNITS;
  const changes: string[] = [];
  const apply = async (verb: 'restart' | 'reload', unit: string, files: readonly string[], values?: object): Promise<void> => {
    const inputs = [...[unitFile(unit), MEMBER.authority, ...files].map(textOf), values];
    const [record, digest] = [join(APPLIED, `${verb}-${unit}`), createHash('sha256').update(JSON.stringify(inputs)).digest('hex')];
    if (textOf(record) !== digest && !changes.includes(`restart ${unit}`)) {
      await run('systemctl', verb === 'reload' ? 'reload-or-restart' : verb, unit);
      changes.push(`${verb} ${unit}`);
    }
    replaceFile(record, digest, 0o600);
  };
  mkdirSync(APPLIED, { recursive: true, mode: 0o700 });
  // Also reloads the unit files.
  await run('systemctl', 'enable', etcd, store, gateway, services, UI_UNITS.socket);
  await apply('restart', etcd, [], etcdSettings(configuration));
  // Patroni reads its settings for a new store only when it starts.
  if (configuration.createsStore && !existsSync(join(MEMBER.store, 'PG_VERSION'))) await run('systemctl', 'stop', store);
  await apply('restart', store, []);
  await apply('reload', store, [PATRONI_FILE, MEMBER.certificate]);
  await apply('restart', UI_UNITS.socket, [UI_FILE, MEMBER.certificate, unitFile(UI_UNITS.server)]);
  await apply('restart', gateway, [GATEWAY_FILE, GATEWAY_IDENTITY, MEMBER.apiCertificate]);
  await apply('restart', services, [TEMPORAL_FILE, MEMBER.certificate], memberEnvironment(configuration));
  await run('systemctl', 'start', etcd, store, gateway, services, UI_UNITS.socket);
  return changes;
};

/** Also removes this member's copy of the store and the keys. A leader hands over first. */
export const removeMember = async (): Promise<void> => {
  const units = [...Object.values(MEMBER_UNITS), ...Object.values(UI_UNITS)].filter((unit) => existsSync(unitFile(unit)));
  if (units.length > 0) {
    await run('systemctl', 'disable', '--now', ...units);
    // Both fail for a unit that has stopped cleanly.
    for (const verb of [['kill', '--signal=KILL'], ['reset-failed']]) await runProgram(['systemctl', ...verb, ...units], CALL);
  }
  if ((await runProgram(['id', MEMBER.account], CALL)).exitCode === 0) {
    // The next account may get the same ID.
    await run('find', '/dev', '-maxdepth', '1', '-user', MEMBER.account, '-exec', 'chown', 'root', '{}', '+');
    // Only its content, if it is a mount point.
    if (existsSync(MEMBER.state)) await run('find', `${MEMBER.state}/`, '-xdev', '-mindepth', '1', '-delete');
    await run('userdel', MEMBER.account);
  }
  const isMounted = (await runProgram(['mountpoint', '--quiet', MEMBER.state], CALL)).exitCode === 0;
  await run('rm', '-rf', '--one-file-system', ...units.map(unitFile), NEEDRESTART, MEMBER.settings, ...(isMounted ? [] : [MEMBER.state]));
  await run('systemctl', 'daemon-reload');
  // Last, since this program is there.
  await run('rm', '-rf', '--one-file-system', MEMBER.programs);
};

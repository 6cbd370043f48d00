// `./holdfast service install` on a server with systemd: a container, which is restarted as a server is rebooted. Needs a build.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { buildMachineImage } from '@holdfast/infra/providers/docker';
import type { PartStatus } from '../../services/cli/src/stack/part.js';
import { eventually } from '../support/api-client.js';
import { testDocker, type TestDocker } from '../support/docker-daemon.js';
import { toolsDirectory } from '../support/event-store-server.js';
import { portableWheels } from '../support/portable-tools.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';

const TEST_MS = 600_000;
const WAIT_MS = 200_000;
const COMMAND_MS = 400_000;
const HOME = '/srv/holdfast';
const CLI = ['/opt/holdfast/node_modules/node/bin/node', '/opt/holdfast/services/cli/dist/main.js'];

/** What systemd needs in a container; the same as the docker provider's machines. */
const FLAGS = [
  ...['--cap-add', 'SYS_ADMIN', '--cap-add', 'NET_ADMIN', '--security-opt', 'seccomp=unconfined', '--security-opt', 'apparmor=unconfined'],
  ...['--cgroupns=host', '-v', '/sys/fs/cgroup:/sys/fs/cgroup:rw', '--tmpfs', '/run', '--tmpfs', '/run/lock', '--tmpfs', '/tmp', '--env', 'container=docker'],
];

describe('the service on a server with systemd', () => {
  const name = `holdfast-service-${randomBytes(4).toString('hex')}`;
  let daemon: TestDocker;
  let image: string;

  const docker = async (...argv: readonly string[]): Promise<string> =>
    (await promisify(execFile)('docker', ['--host', `unix://${daemon.socketPath}`, ...argv], { timeout: COMMAND_MS, maxBuffer: 16 * 1024 * 1024 })).stdout.trim();
  /** As root on the server. */
  const run = (...argv: readonly string[]): Promise<string> => docker('exec', '--env', `HOLDFAST_HOME=${HOME}`, '--env', 'HOLDFAST_TOOLS=/opt/tools', name, ...argv);
  const holdfast = (...argv: readonly string[]): Promise<string> => run(...CLI, ...argv);
  const parts = async (): Promise<readonly PartStatus[]> => (JSON.parse(await holdfast('status', '--json')) as { parts: PartStatus[] }).parts;
  const allRun = (): Promise<readonly PartStatus[]> =>
    eventually('all parts run', WAIT_MS, async () => {
      const found = await parts();
      return found.every(({ state }) => state === 'running') ? found : undefined;
    });
  const pidOf = (found: readonly PartStatus[], part: string): string => String(found.find(({ name: known }) => known === part)?.pid);
  const mainPid = (): Promise<string> => run('systemctl', 'show', '--property', 'MainPID', '--value', 'holdfast');
  /** Asks the cluster's primary through its read-write address. */
  const sql = async (text: string): Promise<string> => run('/opt/tools/python/embedded_postgres/pginstall/bin/psql', '-XAt', await holdfast('clusters', 'connect', 'shop'), '-c', text);
  const nodeLogs = (): Promise<string> => run('sh', '-c', `cat ${HOME}/local/machines/*/services/postgresql/log`);

  beforeAll(async () => {
    daemon = await testDocker();
    image = await buildMachineImage({ recipes: PACKAGE_RECIPES, tools: toolsDirectory(), report: () => undefined, socketPath: daemon.socketPath });
    const mounts = ['-v', `${REPOSITORY_ROOT}:/opt/holdfast:ro`, '-v', `${await portableWheels()}:/opt/tools/python:ro`];
    await docker('run', '--detach', '--name', name, ...FLAGS, ...mounts, image);
    await eventually('systemd has started', WAIT_MS, async () => ((await run('sh', '-c', 'systemctl is-system-running || :')) === 'starting' ? undefined : true));
    await run('sh', '-c', 'apt-get -q update && apt-get -q -y install libatomic1');
  }, TEST_MS);
  afterAll(async () => {
    await docker('rm', '--force', '--volumes', name);
    await daemon.stop();
  }, TEST_MS);

  it('is refused where systemd does not run the computer, with what to do', async () => {
    const refusal = docker('run', '--rm', '-v', `${REPOSITORY_ROOT}:/opt/holdfast:ro`, '--env', 'HOLDFAST_HOME=/srv/holdfast', image, ...CLI, 'service', 'install', '--yes');
    await expect(refusal).rejects.toThrow(/systemd.*\.\/holdfast up/);
  }, TEST_MS);

  it('runs Holdfast as a system user, and starts at boot', async () => {
    expect(await holdfast('service', 'install', '--yes')).toContain('holdfast.service runs Holdfast as holdfast');
    expect(await run('systemctl', 'is-enabled', 'holdfast')).toBe('enabled');
    // The user owns the home: what root did in it could be led elsewhere by a link.
    expect(await run('systemctl', 'cat', 'holdfast')).not.toMatch(/^Exec\w*=[-@:]*[+!]/m);
    const found = await allRun();
    for (const { pid } of found) expect(await run('ps', '-o', 'user=', '-p', String(pid))).toBe('holdfast');
    await holdfast('clusters', 'deploy', 'shop', '--engine', 'postgresql', '--nodes', '1', '--wait');
    await sql('create table kept (id int); insert into kept values (1)');
  }, TEST_MS);

  it.each(['KILL', 'TERM'])('starts a part again that died, also when the supervisor ends with it by SIG%s; databases do not notice', async (signal) => {
    const before = await allRun();
    const started = await sql('select pg_postmaster_start_time()');
    // Systemd may be about to start the supervisor again: it says 0 then.
    const supervisor = await eventually('the supervisor', WAIT_MS, async () => {
      const pid = await mainPid();
      return pid === '0' ? undefined : pid;
    });
    await run('kill', `-${signal}`, pidOf(before, 'worker'), supervisor);
    await eventually('another worker', WAIT_MS, async () => (pidOf(await parts(), 'worker') === pidOf(before, 'worker') ? undefined : true));
    const after = await allRun();
    expect(pidOf(after, 'api')).toBe(pidOf(before, 'api'));
    expect(await sql('select pg_postmaster_start_time()')).toBe(started);
  }, TEST_MS);

  it('brings everything back after a reboot, databases too, which were shut down in good order', async () => {
    await docker('restart', '--time', '200', name);
    await allRun();
    expect(await eventually('the cluster answers', WAIT_MS, () => sql('select id from kept'))).toBe('1');
    const logs = await nodeLogs();
    expect(logs).toContain('database system is shut down');
    expect(logs).not.toContain('database system was interrupted');
  }, TEST_MS);

  it('is stopped by down and started by up; clusters go on', async () => {
    const before = await allRun();
    await holdfast('down');
    expect(await run('sh', '-c', 'systemctl is-active holdfast || :')).toBe('inactive');
    expect((await parts()).map(({ state }) => state)).toEqual(['stopped', 'stopped', 'stopped', 'stopped', 'stopped']);
    await holdfast('up');
    expect(pidOf(await allRun(), 'worker')).not.toBe(pidOf(before, 'worker'));
    expect(await sql('select id from kept')).toBe('1');
  }, TEST_MS);

  it('is removed, with its parts and without its clusters', async () => {
    const url = await holdfast('clusters', 'connect', 'shop');
    await holdfast('service', 'uninstall');
    expect((await parts()).map(({ state }) => state)).toEqual(['stopped', 'stopped', 'stopped', 'stopped', 'stopped']);
    expect(await run('sh', '-c', 'ls /etc/systemd/system/holdfast.service /etc/holdfast 2>/dev/null || :')).toBe('');
    expect(await run('/opt/tools/python/embedded_postgres/pginstall/bin/psql', '-XAt', url, '-c', 'select id from kept')).toBe('1');
  }, TEST_MS);
});

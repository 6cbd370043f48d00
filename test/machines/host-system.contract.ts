// What Holdfast needs of a host's operating system beyond the contract of machines.
import { beforeAll, describe, expect, it } from '@jest/globals';
import type { Machine } from '@holdfast/domain';
import { postgresqlHarness } from '../contracts/engines/postgresql/engine-postgresql.harness.js';
import { credentialsOf, deploy } from '../contracts/engines/engine.harness.js';
import { eventually, LIMIT } from '../contracts/machines/machine.harness.js';
import { pidFiles, servesItsRows, type LockedServer } from '../contracts/engines/power-cut.contract.js';
import type { SshHarness } from './machine.ssh-harness.js';

export const literalArguments = (machine: () => Machine): void => {
  it('expands no variable in the arguments of a command', async () => {
    const words = ['$HOME', '${HOME}', '${file##*/}', '$$', 'a$$b'];
    expect(await machine().exec({ argv: ['echo', ...words], ...LIMIT })).toEqual({ exitCode: 0, stdout: `${words.join(' ')}\n`, stderr: '' });
  });
};

export const powerCuts = (harness: () => SshHarness, machine: () => Machine): void => {
  describe('PostgreSQL after a power cut', () => {
    let server: LockedServer;
    beforeAll(async () => {
      const made = postgresqlHarness(
        harness().limits.postgresql,
        async () => machine(),
        async () => undefined,
      );
      const engine = { ...made, credentials: credentialsOf() };
      server = { harness: engine, node: (await deploy(engine, 'cut', 0)).primary, service: 'postgresql', pidFile: 'pgdata/postmaster.pid' };
    }, 240_000);

    pidFiles(() => server);

    it('runs its stop script when systemd stops it', async () => {
      const { pid } = await machine().serviceStatus('postgresql');
      await machine().writeFile('stop-postgresql.sh', 'kill -0 "$MAINPID" && printf %s "$MAINPID" > stopped; rm "$0"');
      await harness().asRoot(machine(), 'systemctl', 'restart', 'holdfast-postgresql');
      expect(await machine().readFile('stopped')).toBe(String(pid));
      await servesItsRows(server);
    });

    it('is started at boot without Holdfast, also if an earlier release had started it', async () => {
      const before = await machine().serviceStatus('postgresql');
      await harness().asRoot(machine(), 'sh', '-c', 'rm -rf /etc/systemd/system/holdfast-*.service.d && systemctl daemon-reload');
      expect(await (await harness().reconnect(machine())).serviceStatus('postgresql')).toEqual(before);
      expect(await harness().asRoot(machine(), 'systemctl', 'show', '--property=ExecStartPre', 'holdfast-postgresql')).toContain(server.pidFile);
      expect(await harness().asRoot(machine(), 'systemctl', 'show', '--property=OOMPolicy', 'holdfast-postgresql')).toContain('=continue');
      expect(await harness().asRoot(machine(), 'systemctl', 'show', '--property=LimitNOFILE', 'holdfast-postgresql')).toContain('=524288');
      await machine().run({ argv: ['sh', '-c', ': > "$1"', 'sh', server.pidFile], ...LIMIT });
      await harness().cutPower(machine());
      await servesItsRows(server);
    });
  });
};

/**
 * Two services whose program has been replaced, as by an upgrade. They differ only in their names.
 * Both run as root, because in a container needrestart may not look into other users' processes.
 */
const OUTDATED = `cp /usr/bin/perl /usr/local/bin/outdated
for unit in holdfast-outdated control; do systemd-run --quiet --unit=$unit --service-type=exec /usr/local/bin/outdated -e sleep; done
cp --remove-destination /usr/bin/perl /usr/local/bin/outdated`;

export const likeUbuntu = (harness: () => SshHarness, machine: () => Machine): void => {
  const asRoot = (script: string): Promise<string> => harness().asRoot(machine(), 'sh', '-ec', script);
  const pids = async (): Promise<{ ours: string; control: string }> => ({
    ours: await asRoot('systemctl show --value --property=MainPID holdfast-outdated'),
    control: await asRoot('systemctl show --value --property=MainPID control'),
  });

  it('has what Ubuntu has', async () => {
    const versions = await asRoot('date --version; sudo --version; systemctl --version');
    expect(versions).toMatch(/uutils[^]*sudo-rs/);
    expect(Number(/^systemd (\d+)/m.exec(versions)?.[1])).toBeGreaterThanOrEqual(258);
  });

  it('needrestart restarts nothing when Holdfast installs a package, and no service of Holdfast when the owner does', async () => {
    await asRoot(OUTDATED);
    const before = await pids();
    await machine().ensureSoftware('haproxy', 'any');
    expect(await pids()).toEqual(before);
    await asRoot('DEBIAN_FRONTEND=noninteractive apt-get -q -y install --reinstall haproxy');
    await eventually('the control is restarted', async () => (await pids()).control !== before.control);
    expect((await pids()).ours).toBe(before.ours);
  });

  it("lets MariaDB use Holdfast's folder in the package's profile of AppArmor", async () => {
    await machine().ensureSoftware('mariadb', 'any');
    expect(await asRoot('cat /etc/apparmor.d/local/mariadbd')).toContain('/var/lib/holdfast/** rwk,');
  }, 240_000);
};

/** Ends the machine, so it comes last. */
export const givingBack = (harness: () => SshHarness, machine: () => Machine): void => {
  it('leaves no settings behind when the host is given back', async () => {
    const settings = (): Promise<string> => harness().asRoot(machine(), 'find', '/etc', '-name', 'holdfast.conf', '-o', '-name', 'holdfast-*');
    expect(await settings()).toContain('/etc/needrestart/conf.d/holdfast.conf');
    await harness().provider.destroy(machine().id);
    expect(await settings()).toBe('');
  }, 240_000);
};

// The `control-plane` commands on real servers. Each test builds on the last one of its installation; -t 'a new installation' runs one. Needs root.
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MEMBER, MEMBER_PORTS, MEMBER_UNITS, type MemberStatus } from '@holdfast/infra/member';
import { locateTemporal } from '@holdfast/infra/toolchain';
import { waitFor } from '@holdfast/infra/waiting';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { Json } from '../support/api-client.js';
import { NO_CLOUDS } from '../support/cloud-endpoints.js';
import { toolsDirectory } from '../support/event-store-server.js';
import { outputOf } from '../support/installed-package.js';
import { copyFolder, ThreeServers, type CommandOptions } from '../support/three-servers.js';

const TEST_MS = 900_000;
const BACKUPS = '/var/backups/holdfastcp';
const KILLED = 137;
const DEPLOY = 'clusters deploy shop --engine postgresql --version 15 --provider ssh --nodes 1 --endpoint nodes'.split(' ');

let scene: ThreeServers;
let [a, b, c, deployment, backup] = ['', '', '', '', ''];
let hasFailed = false;

const inFolder = (name: string): string => join(scene.folder, name);
const on = (address: string, script: string): Promise<string> => scene.containers.inside(address, 'sh', '-ec', script);
const soon = (what: string, holds: () => Promise<boolean>): Promise<true> =>
  waitFor(async () => (await holds()) || undefined, { timeoutMs: 240_000, intervalMs: 1_000, onTimeout: () => new Error(`Not in time: ${what}`) });
const json = async (argv: readonly string[], options?: CommandOptions): Promise<Json> =>
  JSON.parse(outputOf(await scene.command([...argv, '--json'], options))) as Json;
const refusalOf = async (argv: readonly string[], options?: CommandOptions): Promise<unknown> => {
  const { exitCode, out } = await scene.command([...argv, '--json'], options);
  return exitCode === 2 ? (JSON.parse(out) as Json)['code'] : `exit code ${exitCode}: ${out}`;
};
const interrupt = async (argv: readonly string[], options: CommandOptions): Promise<void> => {
  const { exitCode, err } = await scene.command(argv, options);
  if (exitCode !== KILLED) throw new Error(`The command ended by itself, with ${exitCode}: ${err}`);
};
const members = async (): Promise<readonly Json[]> => (JSON.parse((await scene.cli('control-plane', 'members', '--json')).out) as Json)['items'] ?? [];
const standby = (active: string): string => scene.addresses.find((address) => address !== active) ?? '';

const step = (title: string, work: () => Promise<void>): void =>
  it(
    title,
    async () => {
      if (hasFailed) throw new Error('An earlier test has failed.');
      await work().catch(async (error: unknown) => {
        hasFailed = true;
        process.stderr.write(`${title}: ${String(error)}\n${await scene.evidence()}\n`);
        throw error;
      });
    },
    TEST_MS,
  );

/** The same package as another build, committed at that time. */
const packageOf = async (build: string, committedAt: string): Promise<string> => {
  await copyFolder(scene.program, inFolder(build));
  const file = inFolder(`${build}/package.json`);
  const manifest = JSON.parse(readFileSync(file, 'utf8')) as object;
  // It is a hard link.
  rmSync(file);
  writeFileSync(file, JSON.stringify({ ...manifest, build, committedAt }));
  return inFolder(build);
};

const stop = async (): Promise<void> => {
  hasFailed = false;
  try {
    for (const home of ['home', 'rescued']) await scene.command(['down'], { env: { HOLDFAST_HOME: inFolder(home) } });
  } finally {
    await scene?.stop();
  }
};

describe('an existing installation:', () => {
  beforeAll(async () => {
    scene = await ThreeServers.prepare({ engine: 'postgresql' });
    [a, b, c] = await Promise.all([scene.addServer({ sudo: 'without-password' }), scene.addServer(), scene.addServer({ isPlain: true })]);
    scene.addresses = [a, b, c];
    await on(a, "sed -i '1i echo A greeting' ~admin/.bashrc");
  }, TEST_MS);
  afterAll(stop, TEST_MS);

  describe('spread refuses, and changes nothing', () => {
    step('one server under two addresses, a small one, a port in use and a missing folder', async () => {
      const before = await scene.containers.stateOf(a);
      const alias = scene.containers.spareAddress();
      await on(b, `ip address add ${alias}/32 dev eth0`);
      expect(await refusalOf(scene.spreading([a, b, alias]))).toBe('same-server');
      await on(b, `ip address del ${alias}/32 dev eth0`);
      const small = await scene.containers.start({ memory: '1g' });
      expect(await refusalOf(scene.spreading([a, b, small.address]))).toBe('host-too-small');
      await scene.containers.kill(small.address);
      await on(b, `systemd-run --unit other --socket-property ListenStream=${MEMBER_PORTS.gateway} true`);
      expect(await refusalOf(scene.spreading())).toBe('port-in-use');
      await on(b, 'systemctl stop other.socket');
      expect(await refusalOf([...scene.spreading(), '--backup-folder', '/mnt/absent'])).toBe('folder-missing');
      expect(await scene.containers.stateOf(a)).toEqual(before);
    });

    step('an installation with a cluster on its own computer', async () => {
      await scene.json('up', '--yes');
      await scene.json('clusters', 'deploy', 'demo', '--engine', 'valkey', '--nodes', '1', '--no-backups', '--wait');
      const refusal = await refusalOf(scene.spreading());
      await scene.json('clusters', 'delete', 'demo', '--confirm', 'demo', '--wait');
      expect(refusal).toBe('bound-to-computer');
    });
  });

  describe('a conversion', () => {
    step('that is interrupted early leaves the installation running', async () => {
      await interrupt(scene.spreading(), { killAt: 'Starting the members' });
      await scene.addHosts();
      deployment = String((await scene.json(...DEPLOY, '--host', b))['operation']?.['id']);
      await soon('the deployment has begun', async () => (await on(b, 'ls /var/lib')).split('\n').includes('holdfast'));
      await scene.json('down');
    });

    step('that is interrupted later has retired it, and continues only with its data', async () => {
      cpSync(inFolder('home/admin-token'), inFolder('former-token'));
      await interrupt(scene.spreading(), { killAt: 'on this computer has stopped' });
      for (const command of ['up', 'reset']) expect(await refusalOf([command, '--yes'])).toBe('installation-moved');
      expect(await refusalOf([...scene.spreading(), '--new'])).toBe('spread-incomplete');
      await interrupt(scene.spreading(), { killAt: 'Starting the store' });
    });

    step('is completed by the same command, with its tokens, audit and running operation', async () => {
      expect(await scene.json(...scene.spreading([c, b, a]))).toMatchObject({ urls: scene.urls });
      scene.logIn();
      expect(scene.token).toBe(readFileSync(inFolder('former-token'), 'utf8').trim());
      outputOf(await scene.cli('operations', 'watch', deployment));
      const { body } = await scene.api.get(`/operations/${deployment}`);
      expect(Date.parse(String(body['endedAt']))).toBeGreaterThan(Number(await on(a, `stat -c %Y ${MEMBER.configuration}`)) * 1000);
      await on(await scene.active(), `${MEMBER.command} audit verify`);
      expect(['keys', 'event-store.moved', 'admin-token'].filter((name) => existsSync(inFolder(`home/${name}`)))).toEqual([]);
      expect(await refusalOf(['up', '--yes'])).toBe('installation-moved');
    });

    step("hides the keys from the database's account, and the authority's from the members' too", async () => {
      await expect(on(b, `runuser -u holdfast cat ${MEMBER.home}/keys/secrets.key`)).rejects.toThrow('Permission denied');
      await expect(on(b, `runuser -u ${MEMBER.account} cat ${MEMBER.settings}/spread/roster.json`)).rejects.toThrow('Permission denied');
    });
  });

  describe('the members', () => {
    step('are found from another computer through any of them', async () => {
      const env = { HOLDFAST_CONFIG_DIR: inFolder('other') };
      const { items } = await json(['control-plane', 'members', '--via', b, '--key', scene.keyFile], { env });
      expect(items).toMatchObject(scene.addresses.map((host) => ({ host, ready: true })));
    });

    step('take backups wherever they are active, and share the alert', async () => {
      const isAlerted = async (): Promise<boolean> => (await scene.cli('alerts', 'list', '--json')).out.includes('its scheduled backup has failed');
      const broken = (await scene.whole()) === c ? a : c;
      await on(broken, `mv ${BACKUPS} /var/backups/away`);
      await scene.move(broken);
      await soon('the alert is raised', isAlerted);
      await scene.move(b);
      await soon('the alert is resolved', async () => !(await isAlerted()));
      expect(await on(b, `ls ${BACKUPS}`)).toContain('-scheduled-');
      await on(broken, `mv /var/backups/away ${BACKUPS}`);
    });

    step('get new settings and a certificate for their name', async () => {
      // A refused folder is not remembered, or the next command would fail too.
      writeFileSync(inFolder('settings'), 'HOLDFAST_AUDIT_CHECKPOINTS=/srv\n');
      expect((await scene.cli('control-plane', 'configure', '--settings', 'settings')).err).toContain('Writing to /srv');
      writeFileSync(inFolder('settings'), 'HOLDFAST_PUBLIC_URL=https://holdfast.example.org:7443\n');
      await scene.json('control-plane', 'configure', '--settings', 'settings', '--name', 'holdfast.example.org');
      expect(outputOf(await scene.cli('sessions', 'link'))).toContain('https://holdfast.example.org:7443/');
      const trusting = `-CAfile ${MEMBER.authority} -verify_hostname holdfast.example.org`;
      for (const address of scene.addresses) {
        expect(await on(a, `openssl s_client ${trusting} -connect ${address}:${MEMBER_PORTS.gateway} < /dev/null`)).toContain('Verification: OK');
      }
    });

    step('are upgraded one at a time, the active one last, and never downgraded', async () => {
      const program = await packageOf('newer', '2099-01-01T00:00:00Z');
      await interrupt(['control-plane', 'upgrade'], { program, killAt: 'the active member' });
      expect((await members()).filter(({ build }) => build === 'newer')).toHaveLength(2);
      await scene.active();
      expect((await json(['control-plane', 'upgrade'], { program }))['items']).toMatchObject(scene.addresses.map(() => ({ build: 'newer', ready: true })));
      expect(await on(await scene.active(), "pgrep -a -f 'worker/dist/mai[n].js'")).toContain('/release-newer');
      expect(await refusalOf(['control-plane', 'upgrade'])).toBe('older-package');
    });
  });

  describe('a lost leader', () => {
    let d = '';

    step('is replaced, also after an interruption, while no other member may go', async () => {
      [d] = await Promise.all([scene.addServer(), scene.move(a)]);
      await scene.whole();
      await scene.containers.kill(a);
      await scene.active();
      expect(await refusalOf(['control-plane', 'replace', b, d, '--yes'])).toBe('host-unreachable');
      const replacing = ['control-plane', 'replace', a, d, '--yes'];
      await interrupt(replacing, { killAt: 'Admitting' });
      scene.addresses = [b, c, d];
      expect((await json(replacing))['items']).toMatchObject(scene.addresses.map((host) => ({ host, ready: true })));
      await scene.move(d);
      // Needs the key of the secrets.
      await scene.json('clusters', 'connect', 'shop');
      expect(await scene.json('whoami')).toMatchObject({ url: scene.urls.join() });
    });

    step('does no harm when it returns', async () => {
      await scene.containers.boot(a);
      await soon('etcd refuses it', async () => (await on(a, `journalctl -n 500 -u ${MEMBER_UNITS.etcd}`)).includes('permanently removed'));
      await scene.move(standby(await scene.whole()));
      const itsView = JSON.parse(await on(a, `${MEMBER.programs}/member status`)) as MemberStatus[];
      expect(itsView.find(({ address }) => address === a)).toMatchObject({ hasEtcd: false, isActive: false, store: expect.stringMatching(/down|catching-up/) });
      expect(await on(a, 'ps -e -o args')).not.toContain('worker/dist/main.js');
      await scene.whole();
      const { items } = await json(['control-plane', 'members', '--via', `admin@${a}`, '--key', scene.keyFile], {
        env: { HOLDFAST_CONFIG_DIR: inFolder('third') },
      });
      expect(items).toMatchObject(scene.addresses.map((host) => ({ host })));
      expect(await refusalOf(['control-plane', 'replace', c, `admin@${a}`, '--yes'])).toBe('already-member');
    });
  });
});

describe('a new installation', () => {
  beforeAll(async () => {
    scene = await ThreeServers.prepare({ engine: 'postgresql' });
    [a, b, c] = await Promise.all([scene.addServer(), scene.addServer(), scene.addServer()]);
    scene.addresses = [a, b, c];
  }, TEST_MS);
  afterAll(stop, TEST_MS);

  step("uses its user's own Temporal", async () => {
    const { address } = await scene.containers.start({ volumes: [`${locateTemporal(toolsDirectory(), {})}:/usr/local/bin/temporal:ro`] });
    await on(address, 'systemd-run -E HOME=/root -E TEMPORAL_VERSION_CHECK_DISABLED=1 temporal server start-dev --headless --ip 0.0.0.0');
    writeFileSync(inFolder('settings'), `TEMPORAL_ADDRESS=${address}:7233\n`);
    await scene.json(...scene.spreading(), '--settings', 'settings');
    scene.logIn();
    await scene.addHosts();
    await scene.json(...DEPLOY, '--host', b, '--wait');
    expect(await on(address, `temporal workflow list --address ${address}:7233`)).toContain('deploy-cluster');
    expect(await on(await scene.active(), 'ps -e -o args')).not.toContain('temporal-server');
  });

  step('replaces a member that has lost its data by the same server', async () => {
    await on(c, `systemctl stop ${MEMBER_UNITS.etcd}; rm -r ${MEMBER.etcd}/member`);
    expect(await refusalOf(['control-plane', 'replace', c, c, '--yes'])).toBe('already-member');
    await on(c, `${MEMBER.programs}/member remove`);
    expect((await json(['control-plane', 'replace', c, c, '--yes']))['items']).toMatchObject(scene.addresses.map((host) => ({ host, ready: true })));
  });

  step('replaces a running member, and empties its server', async () => {
    const d = await scene.addServer();
    await scene.json('control-plane', 'replace', c, d, '--yes');
    scene.addresses = [a, b, d];
    expect(await on(c, 'ls /etc /opt /var/lib')).not.toContain(MEMBER.account);
  });

  step("is rescued from the last member's store", async () => {
    mkdirSync(inFolder('backups'));
    backup = String((await scene.json('control-plane', 'download', '--to', 'backups'))['file']);
    const env = { HOLDFAST_HOME: inFolder('rescued'), HOLDFAST_CONTEXT: '' };
    await scene.json('tokens', 'create', 'after-the-backup');
    const survivor = standby(await scene.whole());
    expect(await refusalOf(['control-plane', 'rescue', survivor], { env })).toBe('members-running');
    await Promise.all(scene.addresses.filter((address) => address !== survivor).map((address) => on(address, `${MEMBER.programs}/member remove`)));
    await soon('the majority is lost', async () => (await scene.statuses()).every(({ hasEtcd, isActive }) => !hasEtcd && !isActive));
    const { confirmation } = await json(['control-plane', 'rescue', survivor], { env });
    await on(survivor, `${MEMBER.programs}/member remove`);
    await json(['recover', '--confirm', String(confirmation)], { env });
    await json(['up', '--yes'], { env });
    expect(JSON.stringify(await json(['tokens', 'list'], { env }))).toContain('after-the-backup');
    await json(['clusters', 'connect', 'shop'], { env });
    await json(['down'], { env });
  });

  step('is recovered from a backup as a service on a new server, and spread from there', async () => {
    const volumes = [toolsDirectory(), scene.folder].map((folder, index) => `${folder}:${index === 0 ? folder : '/mnt'}:ro`);
    scene.addresses = await Promise.all([scene.addServer({ volumes }), scene.addServer(), scene.addServer()]);
    const [first = ''] = scene.addresses;
    const variables = Object.entries({ ...NO_CLOUDS, HOLDFAST_TOOLS: toolsDirectory() }).map((pair) => pair.join('='));
    const holdfast = (words: string, before = ''): Promise<string> =>
      on(
        first,
        `${before} env ${variables.join(' ')} /mnt/release/node /mnt/release/program/services/cli/dist/main.js ${words.replaceAll(scene.folder, '/mnt')}`,
      );
    await on(first, 'id holdfast || useradd --system --user-group holdfast; install -d -o holdfast -g holdfast /var/lib/holdfast/default');
    await on(first, `install -o holdfast ${backup.replace(scene.folder, '/mnt')} /mnt/holdfast.key /srv`);
    const asOwner = 'runuser -u holdfast --';
    const { confirmation } = JSON.parse(await holdfast('recover /srv/*.age --identity /srv/holdfast.key --json', asOwner)) as Json;
    await holdfast(`recover --confirm ${String(confirmation)}`, asOwner);
    await holdfast('service install --yes', 'HOLDFAST_NOTIFY=alerts');
    await holdfast(scene.spreading().join(' '));
    expect(await holdfast('clusters connect shop')).toContain(b);
    expect(await on(first, `grep -c HOLDFAST_NOTIFY ${MEMBER.configuration}`)).toBe('1');
    expect(await on(first, "pgrep -a -u holdfast || :; find /var/lib/holdfast /etc/systemd/system -name '*.key' -o -name holdfast.service")).toBe('');
  });
});

// Holdfast on two hosts with systemd, by the commands of docs/how-to/run-in-production.md. The hosts are new containers. Needs root.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { eventually } from '../support/api-client.js';
import { installMissing } from '../support/debian-packages.js';
import { testDocker, type TestDocker } from '../support/docker-daemon.js';
import { packArchive } from '../support/installed-package.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';
import { NEWER_BUILD, ProductionPage, runShell } from './production-page.js';
import { buildStandIns } from './stand-ins.js';

const TEST_MS = 1_200_000;
const WAIT_MS = 200_000;
const PASSWORD = randomBytes(12).toString('hex');

type Host = Awaited<ReturnType<SshContainers['start']>>;

const folder = mkdtempSync(join(tmpdir(), 'holdfast-hosts-'));
const prefix = `holdfast-test-${randomBytes(4).toString('hex')}`;
const page = new ProductionPage('With systemd, on several hosts');
let daemon: TestDocker;
let servers: SshContainers;
let first: Host;
let second: Host;

const shell = (script: string): Promise<string> => runShell(script, { cwd: folder, env: process.env });
/** As root on the host, with the variables that the page leaves to the reader. */
const on = ({ name }: Host, script: string): Promise<string> =>
  runShell(`. /etc/reader.sh\n${script}`, { env: process.env }, ['docker', 'exec', name]).catch(async (problem: unknown) => {
    throw new Error(`${String(problem)}\n${await shell(`docker exec ${name} sh -c 'journalctl -n 20 -u holdfast; tail -n 5 /var/lib/holdfast/default/log/*; :' 2>&1`)}`);
  });
const onBoth = (script: string): Promise<string[]> => Promise.all([first, second].map((host) => on(host, script)));
const holdfast = (host: Host, words: string): Promise<string> => on(host, `set -a; . /etc/holdfast/environment; holdfast ${words}`);
const runningOn = async (host: Host): Promise<string[]> =>
  (JSON.parse(await holdfast(host, 'status --json')) as { parts: { name: string; state: string }[] }).parts.filter(({ state }) => state === 'running').map(({ name }) => name);

/** Starts PostgreSQL, which refuses connections without TLS, and Temporal. */
const startServers = async (network: string): Promise<void> => {
  writeFileSync(join(folder, 'hba.conf'), 'hostssl all all all scram-sha-256\n');
  await shell(`
    openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=servers -addext subjectAltName=DNS:db.example.org,DNS:holdfast.example.org -keyout server.key -out server.crt
    chown 999 server.key; chmod 755 .; chmod 644 hba.conf server.crt
    docker run --detach --name ${prefix}-db --network ${network} --network-alias db.example.org -v ${folder}:/tls:ro -e POSTGRES_USER=holdfast -e POSTGRES_PASSWORD=${PASSWORD} \\
      holdfast-stand-in:postgres postgres -c ssl=on -c ssl_cert_file=/tls/server.crt -c ssl_key_file=/tls/server.key -c hba_file=/tls/hba.conf
    docker run --detach --name ${prefix}-temporal --network ${network} --network-alias temporal.example.org holdfast-stand-in:temporal \\
      temporal server start-dev --headless --ip 0.0.0.0 --namespace holdfast`);
};

/** Gives a host what the page assumes: Node.js, the certificates, the package, and access to this computer's package sources. */
const prepare = (host: Host): Promise<string> =>
  shell(`
    docker run --rm --network none holdfast-stand-in:node tar -c /usr/local /etc/host-authorities.crt | docker exec -i ${host.name} tar -x -C /
    docker cp reader.sh ${host.name}:/etc/reader.sh
    docker cp server.crt ${host.name}:/etc/ssl/holdfast-servers.crt
    docker cp holdfast.tgz ${host.name}:/srv/holdfast.tgz`);

beforeAll(async () => {
  await installMissing({ 'age-keygen': 'age', openssl: 'openssl', 'ssh-keygen': 'openssh-client' });
  daemon = await testDocker();
  process.env['DOCKER_HOST'] = `unix://${daemon.socketPath}`;
  [servers] = await Promise.all([startSshContainers(), buildStandIns(daemon.socketPath, ['node', 'postgres', 'temporal'])]);
  [first, second] = await Promise.all([servers.start(), servers.start()]);
  renameSync(await packArchive(REPOSITORY_ROOT, folder), join(folder, 'holdfast.tgz'));
  const recipient = await shell('age-keygen -o holdfast.key && age-keygen -y holdfast.key');
  const variables = `ARCHIVE=/srv/holdfast.tgz DATABASE_PASSWORD=${PASSWORD} RECIPIENT=${recipient} NODE_EXTRA_CA_CERTS=/etc/host-authorities.crt PIP_CERT=/etc/host-authorities.crt`;
  writeFileSync(join(folder, 'reader.sh'), `export ${variables}\n`);
  await startServers(await shell(`docker inspect --format '{{.HostConfig.NetworkMode}}' ${first.name}`));
  await Promise.all([first, second].map(prepare));
}, TEST_MS);

afterAll(async () => {
  try {
    await shell(`docker ps --all --quiet --filter name=${prefix} | xargs -r docker rm --force`);
    await servers?.stop();
  } finally {
    await daemon?.stop();
    rmSync(folder, { recursive: true, force: true });
  }
}, TEST_MS);

describe('Holdfast on two hosts with systemd', () => {
  it('runs the API, a worker and the projector on the first, with TLS', async () => {
    await onBoth(page.take('On every host'));
    await on(first, page.take('The first host'));
    expect(await runningOn(first)).toEqual(['api', 'worker', 'projector']);
    expect(await on(first, "ps -o user= -p $(pgrep -d , -f 'dist/mai[n].js') | sort -u")).toBe('holdfast');
    expect(await on(first, 'journalctl -u holdfast')).not.toContain('#code=');
    await shell(`cat server.crt server.key | docker exec -i ${first.name} sh -c 'cat > /etc/haproxy/api.pem'`);
    await on(first, page.take('The first host'));
    const ready = `curl --fail --silent --cacert /etc/ssl/holdfast-servers.crt --resolve holdfast.example.org:7443:${first.address} https://holdfast.example.org:7443/readyz`;
    expect(JSON.parse(await eventually('the API answers over TLS', WAIT_MS, () => on(second, ready)))).toMatchObject({ ready: true });
  }, TEST_MS);

  it('runs only a worker on the second, without the signing key or a token', async () => {
    await on(first, page.take('Further hosts'));
    await shell(`docker exec ${first.name} sh -c 'cat ~/holdfast-keys.tar' | docker exec -i ${second.name} sh -c 'cat > ~/holdfast-keys.tar'`);
    await on(second, page.take('Further hosts'));
    expect(await runningOn(second)).toEqual(['worker']);
    expect(await on(second, "ps -o user= -p $(pgrep -d , -f 'dist/mai[n].js')")).toBe('holdfast');
    await eventually("the sealer has written the audit's key", WAIT_MS, () => on(second, 'ls /var/lib/holdfast/default/keys/audit-signing.pub'));
    expect((await on(second, 'cd /var/lib/holdfast/default; ls keys; test ! -e admin-token')).split('\n')).toEqual(['answer-signing.pub', 'audit-signing.pub', 'codec.key', 'secrets.key']);
  }, TEST_MS);

  it("deploys a cluster while only the second host's worker runs", async () => {
    await shell(`docker exec ${first.name} mkdir -m 700 /srv/ssh`);
    writeFileSync(join(folder, 'ssh-key'), servers.privateKey);
    await shell(`docker cp ssh-key ${first.name}:/srv/ssh/key`);
    for (const { address } of await Promise.all([servers.start(), servers.start()])) await holdfast(first, `hosts add ${address} --key /srv/ssh/key`);
    await on(first, "echo HOLDFAST_PARTS=api,projector >> /etc/holdfast/environment; systemctl restart holdfast; ! pgrep -f 'worker/dist/mai[n].js'");
    await holdfast(first, 'clusters deploy shop --engine postgresql --version 15 --provider ssh --nodes 1 --wait');
    expect(await runningOn(first)).toEqual(['api', 'projector']);
    await on(first, "sed -i /HOLDFAST_PARTS/d /etc/holdfast/environment");
  }, TEST_MS);

  it('is upgraded', async () => {
    // Another build, whose workflows differ.
    await shell(`
      tar -x -f holdfast.tgz
      sed -i '1s|^|/* ${NEWER_BUILD} */|' package/dist/workflows/dist/workflow-bundle.js
      sed -i 's|"build": ".*"|"build": "newer"|' package/dist/package.json
      tar -c package | gzip -1 > holdfast.tgz`);
    for (const { name } of [first, second]) await shell(`docker cp holdfast.tgz ${name}:/srv/holdfast.tgz`);
    await onBoth(page.take('Upgrading the hosts'));
    await onBoth(page.take('Upgrading the hosts'));
    await onBoth(`grep -q ${NEWER_BUILD} /usr/local/lib/holdfast/program/workflows/dist/workflow-bundle.js`);
    expect([await runningOn(first), await runningOn(second)]).toEqual([['api', 'worker', 'projector'], ['worker']]);
    await eventually('doctor finds nothing', WAIT_MS, () => holdfast(first, 'doctor'));
  }, TEST_MS);

  it('backs up the database over TLS, with all keys; every command of the page has run', async () => {
    await on(first, page.take('Backups and monitoring'));
    const files = await shell(`docker exec ${first.name} sh -c 'cat /mnt/backups/*.tar.age' | age --decrypt --identity holdfast.key | tar -t --ignore-zeros`);
    expect(files.split('\n')).toEqual(expect.arrayContaining(['event-store.dump', 'keys/secrets.key', 'keys/answer-signing.key']));
    expect(page.notTaken).toEqual([]);
  }, TEST_MS);

  it('starts without the package that it was installed from', async () => {
    await on(second, 'npm uninstall --global --prefix /usr/local holdfast; systemctl restart holdfast');
    expect(await on(second, "pgrep -a -f 'worker/dist/mai[n].js'")).toContain('/usr/local/lib/holdfast/program/');
  }, TEST_MS);
});

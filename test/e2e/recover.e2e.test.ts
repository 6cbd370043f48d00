// Follows "The control plane is lost" in docs/how-to/recover-from-a-disaster.md. Two homes share one folder of machines, as two hosts share servers.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { execFile, execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { ControlPlaneSuperseded, primaryOf, replicasOf, type ClusterNode, type RecoveryDifference } from '@holdfast/domain';
import { ApiTokens, Sessions } from '@holdfast/infra/access';
import { readConfiguration } from '@holdfast/infra/configuration';
import { inEpoch } from '@holdfast/infra/providers';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { findSoftware } from '@holdfast/infra/toolchain';
import { REPOSITORY } from '../../services/cli/src/context.js';
import { isolatedEnvironment, stackPlaces, withStorage } from '../../services/cli/src/stack/stack-places.js';
import { Stack } from '../../services/cli/src/stack/stack.js';
import { endSupervisors } from '../../services/cli/src/stack/supervisor.js';
import { eventually } from '../support/api-client.js';
import { freePorts } from '../support/free-ports.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const PATIENCE_MS = 120_000;
const TEST_MS = 300_000;

const folder = mkdtempSync(join(tmpdir(), 'holdfast-recover-'));
const [backups, identity] = [join(folder, 'backups'), join(folder, 'identity')];
let former: TestStack;
let env: NodeJS.ProcessEnv;
let target: string[];
let [backup, openOperation, confirmation] = ['', '', ''];
let [token, cookie] = ['', ''];
let first: ClusterNode;
let second: ClusterNode;

const holdfast = (where: NodeJS.ProcessEnv, ...argv: string[]): Promise<{ failed: boolean; text: string }> =>
  new Promise((resolve) => {
    execFile(process.execPath, [join(REPOSITORY, 'services/cli/dist/main.js'), ...argv], { env: where }, (error, stdout, stderr) => resolve({ failed: error !== null, text: error ? stdout + stderr : stdout }));
  });
const succeeds = async (where: NodeJS.ProcessEnv, ...argv: string[]): Promise<string> => {
  const { failed, text } = await holdfast(where, ...argv);
  if (failed) throw new Error(`${argv.join(' ')}: ${text}`);
  return text;
};
const refusal = (text: string): object => ({ failed: true, text: expect.stringContaining(text) });
const doctorSays = (pattern: RegExp): Promise<boolean> =>
  eventually(String(pattern), PATIENCE_MS, async () => {
    expect((await former.cli('doctor')).stdout).toMatch(pattern);
    return true;
  });
/** Whether the token and its session, which the backup has, are valid there. */
const accessIn = (where: NodeJS.ProcessEnv): Promise<boolean[]> =>
  withStorage(stackPlaces(where, REPOSITORY), async (storage) =>
    [await new ApiTokens(storage).authenticate(token), await new Sessions(storage).authenticate(cookie)].map((caller) => caller !== undefined),
  );
/** Those of the tables with users' data that have rows. */
const COLLECTED = ['log_lines', 'log_sources', 'load_steps', 'checks'];
const collectedIn = (where: NodeJS.ProcessEnv): Promise<string[]> =>
  withStorage(stackPlaces(where, REPOSITORY), async ({ pool }) => {
    const { rows } = await pool.query(COLLECTED.map((table) => `select '${table}' as name where exists (select from node_health.${table})`).join(' union all '));
    return rows.map(({ name }) => name);
  });
const tokenFile = ({ id }: ClusterNode): string => join(former.configuration.machinesDirectory, 'machines', id, 'fencing-token');
const tokens = (): string[] => [first, second].map((node) => readFileSync(tokenFile(node), 'utf8'));

beforeAll(async () => {
  chmodSync(folder, 0o755);
  mkdirSync(backups);
  former = await TestStack.start();
  const [api = 0, temporal = 0, temporalUi = 0, eventStore = 0] = await freePorts(4);
  env = stackPlaces({ ...isolatedEnvironment(join(folder, 'home'), { api, temporal, temporalUi, eventStore }), HOLDFAST_MACHINES: former.configuration.machinesDirectory }, REPOSITORY).env;
  env['HOLDFAST_DEFAULT_BACKUPS'] = 'no';
  const keygen = join((await findSoftware('age', 'any', former.configuration.tools)).binDirectory, 'age-keygen');
  for (const file of [identity, `${identity}.other`]) execFileSync(keygen, ['-o', file], { stdio: 'pipe' });
  target = ['--to', backups, '--recipient', execFileSync(keygen, ['-y', identity], { encoding: 'utf8' }).trim()];
  await former.deploy('rescued', { nodes: 2 });
  const cluster = await readCluster(former, 'rescued');
  [first, second] = [primaryOf(cluster), ...replicasOf(cluster)] as [ClusterNode, ClusterNode];
}, TEST_MS);

afterAll(async () => {
  await new Stack(env, REPOSITORY).stop();
  await former.stop();
  rmSync(folder, { recursive: true });
}, TEST_MS);

describe("the control plane's backup", () => {
  it('is one encrypted file, also while an operation is open', async () => {
    token = (await succeeds(former.env, 'tokens', 'create', 'leaked')).trim();
    cookie = await withStorage(stackPlaces(former.env, REPOSITORY), async (storage) => {
      const holder = await new ApiTokens(storage).authenticate(token);
      if (holder === undefined) throw new Error('The new token is not valid.');
      return new Sessions(storage).start({ token: holder }, 'link', { address: '127.0.0.1', userAgent: 'test', correlationId: 'test' });
    });
    await eventually('everything is collected', PATIENCE_MS, async () => (await collectedIn(former.env)).length === COLLECTED.length || undefined);
    await former.kill('worker');
    openOperation = await former.api.accepted('POST', '/clusters/rescued/nodes', {});
    backup = (await succeeds(former.env, 'control-plane', 'backup', ...target)).trim();
    await former.startPart('worker');
    expect(readdirSync(backups)).toEqual([basename(backup)]);
    expect(readFileSync(backup).includes(readFileSync(former.configuration.keys.secrets))).toBe(false);
    expect(await holdfast(former.env, 'control-plane', 'schedule', '--to', backups, '--recipient', 'age1wrong')).toEqual(refusal('malformed recipient'));
    expect(readdirSync(backups)).toHaveLength(1);
  }, TEST_MS);

  it('is repeated with a bounded number kept, and the doctor reports when it fails or is overdue', async () => {
    const { file } = JSON.parse(await succeeds(former.env, 'control-plane', 'schedule', ...target, '--every', '1s', '--keep', '2', '--json')) as { file: string };
    await eventually('the first is removed; two and the manual one are left', PATIENCE_MS, async () => {
      const names = readdirSync(backups).filter((name) => name.endsWith('.age'));
      return (names.length === 3 && names.includes(basename(backup)) && !names.includes(basename(file))) || undefined;
    });
    renameSync(backups, `${backups}.away`);
    await doctorSays(/backup of the control plane\s+bad\s+the last attempt failed/);
    renameSync(`${backups}.away`, backups);
    await doctorSays(/backup of the control plane\s+good/);
    await succeeds(former.env, 'control-plane', 'schedule', ...target);
    await endSupervisors(stackPlaces(former.env, REPOSITORY));
    for (const name of readdirSync(backups)) utimesSync(join(backups, name), 1, 1);
    await doctorSays(/backup of the control plane\s+bad\s+is overdue/);
    await succeeds(former.env, 'control-plane', 'unschedule');
  }, TEST_MS);
});

describe('a recovery from a backup that misses a new node and a switchover', () => {
  beforeAll(async () => {
    await former.succeeded(openOperation);
    await succeeds(former.env, 'nodes', 'promote', second.name, '--confirm', second.name, '--wait');
    await succeeds(former.env, 'psql', 'rescued', '--', '-c', "create table kept as select 'after the backup' as note");
    await former.kill('worker');
  }, TEST_MS);

  it('refuses a home in use, another key and a truncated file', async () => {
    expect(await holdfast(former.env, 'recover', backup, '--identity', identity)).toEqual(refusal('home-not-empty'));
    expect(await holdfast(former.env, 'recover', '--discard')).toEqual(refusal('nothing-restored'));
    expect(await holdfast(env, 'recover', backup, '--identity', `${identity}.other`)).toEqual(refusal('no identity matched'));
    writeFileSync(join(folder, 'short'), readFileSync(backup).subarray(0, -1));
    expect(await holdfast(env, 'recover', join(folder, 'short'), '--identity', identity)).toEqual(refusal('failed to decrypt'));
  }, TEST_MS);

  it('refuses, with --signed-by, a backup that somebody else has encrypted for the same key', async () => {
    const signedBy = ['--identity', identity, '--signed-by', former.configuration.keys.answerVerifying];
    const age = join((await findSoftware('age', 'any', former.configuration.tools)).binDirectory, 'age');
    const repacked = (change: string): string => {
      const work = mkdtempSync(join(folder, 'repacked-'));
      const script = `"$0" -d -i "$1" "$2" | tar -x && ${change} && tar -c * | "$0" -r "$3" > "$PWD.age"`;
      execFileSync('sh', ['-ec', script, age, identity, backup, target[3] ?? ''], { cwd: work });
      return `${work}.age`;
    };
    expect(await holdfast(env, 'recover', repacked('echo >> event-store.dump'), ...signedBy)).toEqual(refusal('"event-store.dump" was changed'));
    expect(await holdfast(env, 'recover', backup, '--identity', identity, '--signed-by', identity)).toEqual(refusal('file-unusable'));
    // As the releases wrote them.
    const unsigned = repacked(`rm manifest.sig && sed -i 's/,"files":.*/}/' manifest.json`);
    expect(await holdfast(env, 'recover', unsigned, ...signedBy)).toEqual(refusal('backup-not-signed'));
    expect(readdirSync(env['HOLDFAST_HOME'] ?? '')).not.toContain('keys');
    expect(await succeeds(env, 'recover', unsigned, '--identity', identity)).toMatch(/Valid tokens: 2\..*--revoke-tokens/s);
    await succeeds(env, 'recover', '--discard');
  }, TEST_MS);

  it('can be repeated after it was killed, shows the differences, and lets nothing act', async () => {
    const before = tokens();
    const killed = execFile(process.execPath, [join(REPOSITORY, 'services/cli/dist/main.js'), 'recover', backup, '--identity', identity], { env });
    await eventually('its event store starts', PATIENCE_MS, async () => readFileSync(join(folder, 'home/event-store/data/postmaster.pid')));
    killed.kill('SIGKILL');
    expect(await holdfast(env, 'up')).toEqual(refusal('recovery-not-confirmed'));

    const signedBy = ['--signed-by', former.configuration.keys.answerVerifying];
    const report = JSON.parse(await succeeds(env, 'recover', backup, '--identity', identity, ...signedBy, '--json')) as { differences: RecoveryDifference[]; confirmation: string };
    ({ confirmation } = report);
    expect(report.differences.map(({ kind, subject }) => `${kind} ${subject}`)).toEqual(
      expect.arrayContaining([`open-operation ${openOperation}`, `wrong-role ${first.name}`, `wrong-role ${second.name}`, `changed-since-backup ${first.name}`, expect.stringMatching(/^unknown-machine rescued-\d/)]),
    );
    expect(readConfiguration(env, REPOSITORY).installation).toBe(former.configuration.installation);
    expect(await holdfast(env, 'recover', '--confirm', 'yes')).toEqual(refusal('differences-changed'));
    for (const argv of [['up'], ['reset', '--yes'], ['down', '--clusters']]) expect(await holdfast(env, ...argv)).toEqual(refusal('recovery-not-confirmed'));
    for (const part of ['api', 'worker']) expect(() => execFileSync(process.execPath, [join(REPOSITORY, 'services', part, 'dist/main.js')], { env, stdio: 'pipe', timeout: PATIENCE_MS })).toThrow('has not taken over');
    expect(tokens()).toEqual(before);
  }, TEST_MS);

  it('takes over when confirmed, ends the open operation, and operates the cluster', async () => {
    expect(await accessIn(env)).toEqual([true, true]);
    expect(await collectedIn(env)).toEqual([]);
    expect(JSON.parse(await succeeds(env, 'recover', '--confirm', confirmation, '--json'))).toMatchObject({ takeover: { epoch: 1, machines: 4, inMaintenance: ['rescued'] } });
    expect(await accessIn(env)).toEqual([true, false]);
    await succeeds(env, 'up');
    expect((await holdfast(env, 'operations', 'show', openOperation, '--json')).text).toContain('control-plane-recovered');
    await succeeds(env, 'clusters', 'fail-over', 'rescued', '--confirm', 'rescued', '--wait');
    await succeeds(env, 'clusters', 'repair', 'rescued', '--wait');
    expect(await succeeds(env, 'nodes', 'list', 'rescued')).toMatch(new RegExp(`${second.name}\\s.*primary`));
    expect(await succeeds(env, 'psql', 'rescued', '--', '-c', 'update kept set note = note returning note')).toContain('after the backup');
    expect(await succeeds(env, 'audit', '--type', 'ControlPlaneRecovered')).toContain('system:recovery');
    const audit = await eventually('the last events of the backup are sealed', PATIENCE_MS, () => succeeds(env, 'audit', 'verify', '--json'));
    expect(JSON.parse(audit)).toMatchObject({ verdict: 'intact', recoveries: [{}] });
  }, TEST_MS);

  it('can be rehearsed and discarded, and reports nothing about nodes that agree with the facts', async () => {
    const rehearsal = { ...env, HOLDFAST_HOME: join(folder, 'rehearsal'), HOLDFAST_EVENT_STORE_PORT: String((await freePorts(1))[0]) };
    const { text } = await holdfast(rehearsal, 'recover', (await succeeds(env, 'control-plane', 'backup', ...target)).trim(), '--identity', identity);
    await succeeds(rehearsal, 'recover', '--discard');
    expect(text).toMatch(/Differences: 1\.[^]*unknown-machine/);
    expect(readdirSync(rehearsal.HOLDFAST_HOME)).toEqual(['log', 'run']);
  }, TEST_MS);

  it('has machines refuse the former control plane, although its tokens are newer', async () => {
    const before = tokens();
    await former.startPart('worker');
    await doctorSays(/taken over by a recovered control plane \(epoch 1\)/);
    const operation = await former.api.accepted('POST', `/clusters/rescued/nodes/${first.name}/promote`, { confirm: first.name });
    await eventually('it is refused', PATIENCE_MS, async () => JSON.stringify((await former.api.get(`/operations/${operation}`)).body).includes('control-plane-superseded') || undefined);
    const { machinesDirectory, tools } = former.configuration;
    const provider = inEpoch(new LocalProvider({ rootDirectory: machinesDirectory, toolsDirectory: tools }), former.store);
    await expect((await provider.get(second.id, { fencingToken: Number.MAX_SAFE_INTEGER })).assertFencingToken()).rejects.toThrow(ControlPlaneSuperseded);
    for (const change of ['destroy', 'reboot', 'quarantine'] as const) await expect(provider[change](second.id)).rejects.toThrow(ControlPlaneSuperseded);
    expect(tokens()).toEqual(before);
    await succeeds(env, 'psql', 'rescued', '--', '-c', 'delete from kept');
  }, TEST_MS);

  it('takes over the other machines when one reports the last epoch and one a token that cannot be sent', async () => {
    const third = { ...env, HOLDFAST_HOME: join(folder, 'third'), HOLDFAST_EVENT_STORE_PORT: String((await freePorts(1))[0]) };
    await former.kill('worker');
    await new Stack(env, REPOSITORY).stop();
    const before = tokens();
    const forge = (values: string[]): void => [first, second].forEach((node, at) => writeFileSync(tokenFile(node), values[at] ?? ''));
    forge(['9000000000000000000\n', '19999999999999998\n']);
    try {
      const report = JSON.parse(await succeeds(third, 'recover', backup, '--identity', identity, '--json')) as { confirmation: string };
      expect(JSON.parse(await succeeds(third, 'recover', '--confirm', report.confirmation, '--revoke-tokens', '--json'))).toMatchObject({
        takeover: { epoch: 2, machines: 2, inMaintenance: ['rescued'] },
        differences: expect.arrayContaining([expect.objectContaining({ kind: 'implausible-epoch', subject: first.name }), expect.objectContaining({ kind: 'not-taken-over', subject: second.name })]),
      });
      expect(await accessIn(third)).toEqual([false, false]);
    } finally {
      forge(before);
      await new Stack(third, REPOSITORY).stop();
    }
  }, TEST_MS);
});

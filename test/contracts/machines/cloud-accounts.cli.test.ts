// `accounts`, `catalogue` and `doctor` over the real API and the test cloud. The tests build on each other.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { run } from '@holdfast/cli';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { CliContext } from '../../../services/cli/src/context.js';
import { checkClouds } from '../../../services/cli/src/system/doctor-clouds.js';
import { inProject } from '../api/api.people-support.js';
import { AccountScene } from './cloud-accounts.scene.js';

jest.setTimeout(120_000);

let scene: AccountScene, home: string, token: string, env: NodeJS.ProcessEnv;

beforeAll(async () => {
  scene = await AccountScene.open('hetzner');
  token = scene.cloud.front.credentials.first['token']!;
  home = mkdtempSync(join(tmpdir(), 'holdfast-accounts-'));
  await scene.api.app.listen(0, '127.0.0.1');
  writeFileSync(join(home, 'admin-token'), scene.api.token);
  env = { HOLDFAST_HOME: home, HOLDFAST_CONFIG_DIR: home, HOLDFAST_API_URL: await scene.api.app.getUrl(), NO_COLOR: '1' };
});
afterEach(() => scene.cloud.clearFaults());
afterAll(() => scene.close().finally(() => rmSync(home, { recursive: true })));

const holdfast = async (line: string, typed = '', isTTY = false): Promise<{ code: number; out: string; err: string }> => {
  const said = { out: '', err: '' };
  const to = (name: 'out' | 'err') => ({ isTTY, write: (text: string) => void (said[name] += text) });
  const code = await run(line.split(' '), { out: to('out'), err: to('err'), in: Object.assign(new PassThrough().end(typed), { isTTY }), env });
  expect(said.out + said.err).not.toContain(token);
  return { code, ...said };
};

const doctor = () => checkClouds(new CliContext({ out: new PassThrough(), err: new PassThrough(), in: new PassThrough(), env }, { isLocal: true }));

it('takes a token from a file of Windows, standard input or a hidden prompt', async () => {
  writeFileSync(join(home, 'token'), `\ufeff${token}\r\n`, 'utf16le');
  expect(await holdfast(`accounts add main --provider Hetzner --credentials-file ${join(home, 'token')}`)).toMatchObject({ code: 0 });
  expect(await holdfast('accounts rotate main', `HCLOUD_TOKEN=${token}\n`)).toMatchObject({ code: 0, out: expect.stringContaining('revoke the old') });
  expect(await holdfast('accounts rotate main', ` ${token}\r`, true)).toMatchObject({ code: 0, err: expect.stringContaining('API token: ') });
  expect((await holdfast('accounts list')).out).toMatch(/^main\thetzner\t\S+Z\t\S+Z\n$/);
  expect((await holdfast('accounts show main')).out).toContain('Clusters  none');
});

it('says what is wrong, without repeating a token that was given as a file', async () => {
  expect(await holdfast(`accounts rotate main --credentials-file ${token}`)).toMatchObject({
    code: 2,
    err: expect.stringContaining('cannot be read (ENOENT)'),
  });
  expect(await holdfast('accounts rotate main')).toMatchObject({ code: 2, err: expect.stringContaining('Standard input: It holds no credentials') });
  expect(await holdfast('accounts add main --provider hetzner', token)).toMatchObject({ code: 2, err: expect.stringContaining('accounts rotate main') });
});

it('shows regions, and sizes with prices, currency and date', async () => {
  const { region, size } = scene.cloud.front.example;
  expect((await holdfast('catalogue regions --account main')).out).toContain(`${region}\t`);
  const { out, err } = await holdfast(`catalogue sizes --account main --region ${region}`, '', true);
  expect(out).toMatch(new RegExp(`^${size} .*GiB +0\\.\\d{4} EUR +\\d+\\.\\d\\d EUR +yes$`, 'm'));
  expect(err).toMatch(/floating address: .* EUR per month\.\nPrices are without tax, as of \d{4}-/);
});

it('doctor tells refused credentials from a cloud that is down, and is silent without accounts', async () => {
  expect(await doctor()).toMatchObject([{ what: 'cloud account main', verdict: 'good' }]);
  scene.cloud.faults.refusesCredentials = true;
  expect(await doctor()).toMatchObject([{ verdict: 'bad', advice: 'Run: ./holdfast accounts rotate main' }]);
  scene.cloud.faults.isDown = true;
  expect(await doctor()).toMatchObject([{ verdict: 'note', found: expect.stringContaining('not checked') }]);
  expect(await holdfast('accounts remove main')).toMatchObject({ code: 0 });
  expect(await doctor()).toEqual([]);
});

it('doctor finds what is billed in any project, and its command deletes it', async () => {
  await scene.api.post('/projects', { name: 'shop' });
  const { id } = (await scene.add('main', { token }, inProject('shop'))).body;
  await scene.server(id, 'cl-0000000000000001', 'quarantined');
  const lost = await scene.server(id, 'cl-0000000000000002', 'unknown');
  const command = `--project shop accounts delete-resource main server ${lost.id}`;
  expect((await doctor()).slice(0, 2)).toMatchObject([
    { what: 'cloud account main of project shop', verdict: 'note', found: expect.stringMatching(/quarantined-server .* still billed/) },
    { verdict: 'bad', found: expect.stringContaining(lost.name), advice: expect.stringContaining(`./holdfast ${command}`) },
  ]);
  expect((await holdfast('--project shop accounts resources main')).out).toMatch(new RegExp(`^server\t${lost.id}\t.*\tunknown$`, 'm'));
  expect(await holdfast(`${command} --yes`)).toMatchObject({ code: 2, err: expect.stringContaining(`--confirm ${lost.name}`) });
  expect(await holdfast(command, `${lost.name}\n`, true)).toMatchObject({ code: 0 });
  expect(await scene.servers()).toEqual(['quarantined-server']);
});

it('tells the price of a deployment whose plan was not asked for', async () => {
  const { region, size } = scene.cloud.front.example;
  const { code, err } = await holdfast(`--project shop clusters deploy shop --engine postgresql --provider hetzner --region ${region} --size ${size}`);
  expect([code, err]).toEqual([0, expect.stringMatching(/^Cost change: .* EUR per month/m)]);
  expect((await holdfast('--project shop clusters show shop')).out).not.toMatch(/^Machines .*HOST/m);
});

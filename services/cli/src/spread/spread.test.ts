// What needs no server. The commands run on real ones in test/machines/three-servers.ssh.test.ts.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { X509Issuer } from '@holdfast/infra/certificates';
import { afterAll, describe, expect, it } from '@jest/globals';
import { run } from '../run.js';
import { addressOf } from './checks.js';
import { loginOf } from './server.js';
import { changedSettings, initialSettings, pathsOf, type SettingOptions } from './settings.js';
import { archiveOf } from './software.js';

const folder = mkdtempSync(join(tmpdir(), 'holdfast-spread-'));
afterAll(() => rmSync(folder, { recursive: true }));

const fileWith = (text: string): string => {
  const file = join(mkdtempSync(join(folder, 'file-')), 'file');
  writeFileSync(file, text);
  return file;
};

const outcomeOf = async (line: string, home = join(folder, 'empty')): Promise<unknown> => {
  const [out, err] = [new PassThrough(), new PassThrough()];
  const exitCode = await run([...line.split(' '), '--json'], {
    out,
    err,
    in: new PassThrough().end(),
    env: { HOLDFAST_HOME: home, HOLDFAST_CONFIG_DIR: home },
  });
  return [exitCode, (JSON.parse(String(out.read())) as { code: string }).code];
};

it.each([
  ['spread a.invalid b.invalid', 'three-servers-needed'],
  ['spread a.invalid,b.invalid,c.invalid d.invalid', 'three-servers-needed'],
  ['spread a.invalid b.invalid admin@A.invalid:22', 'same-server'],
  ['spread a.invalid b.invalid https://c.invalid', 'malformed-command'],
  ['spread a.invalid b.invalid c.invalid', 'malformed-command'],
  ['spread a.invalid b.invalid c.invalid --key -', 'invalid-host-key'],
  ['members', 'members-unknown'],
])('control-plane %s is refused with %s', async (line, code) => {
  expect(await outcomeOf(`control-plane ${line}`)).toEqual([2, code]);
});

it('an installation whose store was set aside is not reset', async () => {
  const home = join(folder, 'moving');
  mkdirSync(join(home, 'event-store.moved'), { recursive: true });
  expect(await outcomeOf('reset', home)).toEqual([2, 'installation-moved']);
});

it.each(['status', 'logs'])('%s on a computer without services points to the members', async (command) => {
  const home = mkdtempSync(join(folder, 'laptop-'));
  writeFileSync(join(home, 'members.json'), '[]');
  const err = new PassThrough();
  await run([command], { out: new PassThrough(), err, in: new PassThrough().end(), env: { HOLDFAST_HOME: home, HOLDFAST_CONFIG_DIR: home } });
  expect(String(err.read())).toContain('control-plane members');
});

describe("the commands for this computer's own backups", () => {
  const target = `--to ${tmpdir()} --recipient age1abc`;
  const homeWith = (...names: string[]): string => {
    const home = mkdtempSync(join(folder, 'laptop-'));
    for (const name of names) writeFileSync(join(home, name), '[]');
    return home;
  };

  it.each([`backup ${target}`, `schedule ${target}`, 'unschedule'])('are refused where only members are known: %s', async (line) => {
    expect(await outcomeOf(`control-plane ${line}`, homeWith('members.json'))).toEqual([2, 'backups-on-members']);
  });

  it.each([
    [[], 'nothing-to-back-up'],
    [['members.json', 'keys'], 'nothing-to-back-up'],
    [['members.json', '.unconfirmed-recovery'], 'recovery-not-confirmed'],
  ])('act on a home with %j', async (names, code) => {
    expect(await outcomeOf(`control-plane backup ${target}`, homeWith(...names))).toEqual([2, code]);
  });
});

it('a server is read as SSH writes it', () => {
  expect(loginOf('admin@[2001:db8::5]:2222')).toEqual({ user: 'admin', host: '2001:db8::5', port: 2222 });
  expect(loginOf('2001:db8::5')).toEqual({ user: 'root', host: '2001:db8::5', port: 22 });
});

it('a server behind NAT needs the network', async () => {
  const measured = { networks: ['172.17.0.1/16', '10.0.0.5/24'] };
  await expect(addressOf('203.0.113.5', measured, undefined)).rejects.toThrow('--network');
  expect(await addressOf('203.0.113.5', measured, '10.0.0.0/8')).toBe('10.0.0.5');
  await expect(addressOf('203.0.113.5', measured, '10.0.0.0/')).rejects.toThrow('must be a range');
});

describe('settings', () => {
  const change = (options: SettingOptions, env = {}) => changedSettings(initialSettings(env), { recipient: 'age1abc', ...options });

  it("take the environment's variables, without this computer's own", () => {
    const env = { PATH: '/bin', HOLDFAST_HOME: '/home', HOLDFAST_API_PORT: '1', HOLDFAST_NOTIFY: 'alerts', HOLDFAST_TERMINALS: 'none' };
    const settings = change({ settings: fileWith('HOLDFAST_TERMINALS=\r\nHOLDFAST_AUDIT_CHECKPOINTS="/mnt/audit"\r\n') }, env);
    expect(settings.environment).toEqual({ HOLDFAST_NOTIFY: 'alerts', HOLDFAST_AUDIT_CHECKPOINTS: '/mnt/audit' });
    expect(pathsOf(settings)).toEqual(['/mnt/audit']);
  });

  it('take those of OpenTelemetry, whose files every member must have', () => {
    const env = { HOLDFAST_OTLP: 'logs', OTEL_EXPORTER_OTLP_ENDPOINT: 'https://collector.invalid', OTEL_EXPORTER_OTLP_CERTIFICATE: '/etc/ca.pem' };
    const settings = change({ settings: fileWith('OTEL_EXPORTER_OTLP_LOGS_CLIENT_KEY=/etc/key.pem') }, env);
    expect([settings.environment, pathsOf(settings)]).toMatchObject([env, ['/etc/ca.pem', '/etc/key.pem']]);
  });

  it.each([
    ['HOLDFAST_HOME=/srv', 'cannot be set'],
    ['OTEL_EXPORTER_OTLP_ENDPIONT=x', 'unknown settings'],
    ['HOLDFAST_OTLP=logs', 'OTEL_EXPORTER_OTLP_ENDPOINT must be'],
    ['HOLDFAST_NOTIFY=everything', 'HOLDFAST_NOTIFY'],
    ['TEMPORAL_ADDRESS=localhost:7233', 'loopback'],
    ['HOLDFAST_DATABASE_URL=postgresql://db.invalid/holdfast', 'your own PostgreSQL'],
    ['HOLDFAST_NOTIFI=alerts', 'unknown settings: HOLDFAST_NOTIFI'],
    ['HOLDFAST_PROVIDERS=docker,ssh', 'Members cannot offer docker'],
    ['HOLDFAST_PROVIDERS="ssh, local"', 'Members cannot offer local'],
    ['words', 'NAME=VALUE'],
  ])('refuse %s', (line, cause) => {
    expect(() => change({ settings: fileWith(line) })).toThrow(cause);
  });

  it('accept the providers of a converted installation, and those of members in a file', () => {
    const env = { HOLDFAST_PROVIDERS: 'docker,ssh' };
    expect(() => change({ settings: fileWith('HOLDFAST_NOTIFY=alerts') }, env)).not.toThrow();
    expect(change({ settings: fileWith('HOLDFAST_PROVIDERS=ssh,aws') }, env).environment).toEqual({ HOLDFAST_PROVIDERS: 'ssh,aws' });
  });

  it('take a certificate only with its key and name', async () => {
    const request = { name: 'api', addresses: ['a.invalid'], issuedAt: new Date(), expiresAt: new Date('2999-01-01') };
    const authority = await new X509Issuer().makeAuthority(request);
    const { certificate, key } = await new X509Issuer().issue(authority, request);
    expect(change({ name: 'a.invalid', certificate: fileWith(certificate + key) }).apiCertificate).toContain(certificate);
    expect(() => change({ name: 'b.invalid', certificate: fileWith(certificate + key) })).toThrow('not issued for');
    expect(() => change({ name: 'a.invalid', certificate: fileWith(certificate + authority.key) })).toThrow('another certificate');
    const own = change({ name: 'a.invalid', certificate: fileWith(certificate + key) });
    expect(changedSettings(own, { certificate: 'none' }).apiCertificate).toBeUndefined();
  });

  it('refuse a certificate that no member would load', () => {
    const { stdout } = spawnSync('openssl', 'req -x509 -newkey rsa:512 -nodes -keyout - -subj /CN=a.invalid'.split(' '), { encoding: 'utf8' });
    expect(() => change({ name: 'a.invalid', certificate: fileWith(stdout) })).toThrow('too small');
  });
});

it('an archive that lacks a file cannot be unpacked', async () => {
  const file = fileWith('content');
  const pieces: Uint8Array[] = [];
  const read = async (): Promise<void> => {
    for await (const piece of archiveOf([file, `${file}.absent`])) pieces.push(piece);
  };
  await expect(read()).rejects.toThrow('absent');
  expect(spawnSync('gzip', ['--test'], { input: Buffer.concat(pieces) }).status).not.toBe(0);
});

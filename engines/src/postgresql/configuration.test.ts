import type { EngineCredentials } from '@holdfast/domain';
import {
  conninfoOf,
  renderHba,
  renderMainConfig,
  renderPassfile,
  renderSharedConfig,
  renderSyncConfig,
  renderUpstreamConfig,
  SHARED_SETTINGS,
  synchronousStandbyNames,
  withoutOwnedSettings,
} from './configuration.js';
import { NotASyncPolicy } from '../kit/node-errors.js';

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;
const mainConfig = (memoryBytes: number, diskTotalBytes: number, diskFreeBytes = diskTotalBytes): Map<string, string> => {
  const text = renderMainConfig({ memoryBytes, diskTotalBytes, diskFreeBytes, hbaPath: '/m/pg_hba.conf', identPath: '/m/pg_ident.conf', includes: ["/m/it's.conf"] });
  return new Map(
    text
      .split('\n')
      .filter((line) => line.includes(' = '))
      .map((line) => line.split(' = ') as [string, string]),
  );
};

describe('the main configuration', () => {
  it('scales memory with the machine, within bounds', () => {
    expect(mainConfig(4 * GIB, 100 * GIB).get('shared_buffers')).toBe("'1024MB'");
    expect(mainConfig(16 * MIB, 100 * GIB).get('shared_buffers')).toBe("'16MB'");
    expect(mainConfig(1024 * GIB, 100 * GIB).get('shared_buffers')).toBe("'16384MB'");
  });

  it('lets a lost replica hold back a tenth of the disk at most, and a third of what is free', () => {
    const keep = (...disk: [totalBytes: number, freeBytes?: number]): string | undefined => mainConfig(GIB, ...disk).get('max_slot_wal_keep_size');
    expect(keep(100 * GIB)).toBe("'10240MB'");
    expect(keep(100 * GIB, 9 * GIB)).toBe("'3072MB'");
    expect(keep(GIB)).toBe("'256MB'");
  });

  it('is ready on a single node for replicas, subscribers and archiving: none of them needs a restart later', () => {
    const settings = mainConfig(GIB, 20 * GIB);
    expect(settings.get('wal_level')).toBe("'logical'");
    expect(settings.get('archive_mode')).toBe("'on'");
    expect(settings.get('archive_command')).toBe("'true'");
  });

  it('leaves out what must not be lower than on the primary: a replica takes that from its upstream', () => {
    for (const name of SHARED_SETTINGS) expect([...mainConfig(GIB, GIB).keys()]).not.toContain(name);
    expect(renderSharedConfig({ max_connections: '500' })).toBe("max_connections = '500'\n");
  });

  it('includes its other files with quotes in their paths', () => {
    expect(mainConfig(GIB, GIB).get('include_if_exists')).toBe("'/m/it''s.conf'");
  });
});

describe('the upstream configuration', () => {
  it('names host, port, user, passfile and node, and never a password', () => {
    const settings = { host: '127.0.0.2', port: 5432, user: "re'pl", passfilePath: '/m/pass file', nodeName: 'pg-3f9a1c', slotName: 'pg_3f9a1c' };
    expect(conninfoOf(settings)).toContain("host='127.0.0.2' port='5432' user='re\\'pl' passfile='/m/pass file' application_name='pg-3f9a1c'");
    const text = renderUpstreamConfig(settings);
    expect(text).toContain("user=''re\\\\''pl''");
    expect(text).toContain("primary_slot_name = 'pg_3f9a1c'");
    expect(text).not.toContain('password');
  });
});

describe('the rule for commits', () => {
  it.each([
    [{ required: 0, among: [] }, ''],
    [{ required: 0, among: ['a'] }, ''],
    [{ required: 1, among: ['pg-a', 'pg-b'] }, 'ANY 1 ("pg-a","pg-b")'],
    [{ required: 2, among: ['a', 'b', 'a'] }, 'ANY 2 ("a","b")'],
    [{ required: 1, among: ['o"dd'] }, 'ANY 1 ("o""dd")'],
  ])('%j is %p', (policy, names) => {
    expect(synchronousStandbyNames(policy)).toBe(names);
  });

  it.each([
    { required: 1, among: [] },
    { required: 2, among: ['a', 'a'] },
    { required: -1, among: ['a'] },
    { required: 0.5, among: ['a'] },
  ])('%j is refused, because no commit could meet it', (policy) => {
    expect(() => synchronousStandbyNames(policy)).toThrow(NotASyncPolicy);
  });

  it('is one quoted line', () => {
    expect(renderSyncConfig({ required: 1, among: ["a'b"] })).toBe(`synchronous_standby_names = 'ANY 1 ("a''b")'\n`);
  });
});

const credentials: EngineCredentials = {
  superuser: { user: 'postgres', password: 's' },
  replication: { user: 'repl"1', password: 'a:b\\c' },
  application: { user: 'app', password: 'a', database: 'app' },
};

describe('who may connect', () => {
  // The rule for a node's own backups is in source-address.test.ts.
  const lines = renderHba(credentials, ['127.0.0.0/8'])
    .split('\n')
    .filter((line) => line.startsWith('host') && !line.includes(' samehost '));

  it('lets nobody in without SCRAM, and only from the given networks', () => {
    for (const line of lines) expect(line).toMatch(/ 127\.0\.0\.0\/8 (scram-sha-256|reject)$/);
  });
  it('lets the role that endpoints ask with into one database only', () => {
    expect(lines.slice(0, 2)).toEqual(['host postgres "holdfast_check" 127.0.0.0/8 scram-sha-256', 'host all "holdfast_check" 127.0.0.0/8 reject']);
  });
  it('keeps the replication user out of every database but the one pg_rewind needs, before others are let in', () => {
    expect(lines.slice(2)).toEqual([
      'host replication "repl""1" 127.0.0.0/8 scram-sha-256',
      'host postgres "repl""1" 127.0.0.0/8 scram-sha-256',
      'host all "repl""1" 127.0.0.0/8 reject',
      'host all all 127.0.0.0/8 scram-sha-256',
    ]);
  });
  it('escapes the passfile', () => {
    expect(renderPassfile(credentials.replication)).toBe('*:*:*:repl"1:a\\:b\\\\c\n');
  });
});

describe('settings made by ALTER SYSTEM', () => {
  it('stay, but for those that the driver owns', () => {
    const text = "# Do not edit\nwork_mem = '8MB'\nPrimary_Conninfo = 'host=old'\nport = '1'\nsynchronous_standby_names = ''\n";
    expect(withoutOwnedSettings(text)).toBe("# Do not edit\nwork_mem = '8MB'\n");
  });
});

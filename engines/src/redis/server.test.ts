import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { LAYOUT, NOBODY, renderRole, SINGLE_LOG } from './layout.js';
import { STARTER } from './server.js';

const CONFIG = 'masteruser "holdfast_replication:vk-1"\n';
const PRIMARY = { 'server.conf': CONFIG, 'role.conf': renderRole({ role: 'primary' }), 'users.acl': 'user app on #aa\nuser holdfast_replication:vk-2 on #aa\n' };
const THIS_BOOT = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8');
const KILLED = { ...PRIMARY, 'running.pid': '42\n', boot: 'another\n' };
const CLOSED = `--replicaof ${NOBODY.host} ${NOBODY.port} --replica-serve-stale-data no`;

describe('the starter of a Valkey or Redis server', () => {
  let folder = '';
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-starter-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));
  const path = (name: string): string => join(folder, name);

  /** Runs it with a `sleep` that is short and says how long it was to be, and a server that prints its options and ends after `seconds`. */
  const started = (files: Readonly<Record<string, string>> = {}, seconds = 0): string => {
    const server = `#!/bin/sh\ntrap 'echo "asked to stop"; exit 0' TERM\nshift 3\necho "serves $*"\n${`/bin/sleep 0.1\n`.repeat(seconds * 10)}`;
    const programs = { sleep: '#!/bin/sh\necho "waits $1"\n/bin/sleep 0.1\n', server };
    for (const [name, text] of Object.entries({ ...files, ...programs, [LAYOUT.starter]: STARTER })) {
      mkdirSync(dirname(path(name)), { recursive: true });
      writeFileSync(path(name), text, { mode: 0o755 });
    }
    const said = execFileSync('sh', [LAYOUT.starter, 'server', 'server.conf'].map(path), { env: { PATH: `${folder}:/usr/bin:/bin` }, encoding: 'utf8', stdio: 'pipe' });
    return said.split('\n').filter((line) => /^(?:serves|waits|asked)/.test(line)).join('; ').trim();
  };

  it('opens a primary that was stopped cleanly, and one without replicas in any case', () => {
    expect(started(PRIMARY)).toBe('serves');
    expect(existsSync(path(LAYOUT.running))).toBe(true);
    expect(started({ ...KILLED, 'users.acl': 'user app on #aa\n' })).toBe('serves');
    expect(existsSync(path(LAYOUT.closed))).toBe(false);
  });

  it('closes a primary with replicas after a power cut, and it stays so over clean stops', () => {
    expect(started(KILLED)).toBe(`serves ${CLOSED}`);
    rmSync(path(LAYOUT.running));
    expect(started()).toBe(`serves ${CLOSED}`);
    rmSync(path(LAYOUT.closed));
    rmSync(path(LAYOUT.running));
    expect(started()).toBe('serves');
    expect(started({ ...KILLED, 'role.conf': renderRole({ role: 'fenced', position: 'a:1' }) })).toBe(`serves ${CLOSED}`);
  });

  it("includes people's parameters, and notes the time of the last write", () => {
    const log = `${LAYOUT.data}/${SINGLE_LOG}`;
    expect(started({ ...PRIMARY, [LAYOUT.parameters]: '', [log]: '' })).toBe(`serves --include ${path(LAYOUT.parameters)}`);
    utimesSync(path(log), 7, 7);
    started(KILLED);
    expect([LAYOUT.lastWrite, LAYOUT.closed].map((name) => statSync(path(name)).mtimeMs)).toEqual([7000, 7000]);
  });

  it('closes no replica, and not one that became a replica', () => {
    const replica = { 'role.conf': renderRole({ role: 'replica', upstream: { host: '127.0.0.2', port: 6379 } }) };
    expect(started({ ...KILLED, ...replica })).toBe('serves');
    expect(started({ ...KILLED, ...replica, [LAYOUT.closed]: '' })).toBe('serves');
  });

  it('opens a primary whose process alone died when nobody has for a minute, unless somebody is about to', () => {
    expect(started({ ...KILLED, boot: THIS_BOOT }, 30).split('; ').sort()).toEqual(['asked to stop', `serves ${CLOSED}`, 'waits 60']);
    rmSync(path(LAYOUT.running));
    expect(started()).toBe('serves');
    // What `reopenPrimary` does first.
    writeFileSync(path(LAYOUT.closed), '');
    expect(started()).toBe(`serves ${CLOSED}`);
  });

  it('does not open one by itself once the machine was restarted: what its disk did not have is gone', () => {
    expect(started({ ...KILLED, [LAYOUT.closed]: '', [LAYOUT.opensByItself]: '' })).toBe(`serves ${CLOSED}`);
    expect(existsSync(path(LAYOUT.opensByItself))).toBe(false);
  });

  it.each([
    ['waits 15; serves', 'b2 127.0.0.3:6379@16379 slave a1 0 0 1 connected'],
    ['serves', 'b2 127.0.0.3:6379@16379 slave,fail a1 0 0 1 connected'],
    ['serves', 'b2 127.0.0.3:6379@16379 slave c3 0 0 1 connected'],
  ])('lets the primary of a shard wait for its successor after a power cut, where it has one: %s', (said, other) => {
    const member = { 'server.conf': 'masteruser "holdfast_replication"\n', 'role.conf': renderRole({ role: 'member' }), 'running.pid': '42\n', 'users.acl': 'user holdfast_replication on #aa\n' };
    expect(started({ ...member, 'data/nodes.conf': `a1 127.0.0.2:6379@16379 myself,master - 0 0 1 connected 0-5460\n${other}\n` })).toBe(said);
    // Its process died since, and the machine did not.
    expect(started()).toBe('serves');
  });
});

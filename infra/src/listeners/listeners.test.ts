import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { listenersCommand, parseListeners } from './index.js';

const SERVER = `const server = require('net').createServer().listen(0, '127.0.0.1', () => console.log(server.address().port));
  require('dgram').createSocket('udp4').bind(0, '127.0.0.1');`;

describe('the listeners of a machine', () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast [listeners]*'));
  const server = spawn(process.execPath, ['-e', SERVER], { cwd: folder });
  let listener;
  beforeAll(async () => {
    listener = { protocol: 'tcp', address: '127.0.0.1', port: Number(String((await once(server.stdout, 'data'))[0])), isOwn: true };
  });
  afterAll(() => {
    server.kill();
    rmSync(folder, { recursive: true });
  });
  const listed = (cwd, scope, pids) => {
    const [program, ...args] = listenersCommand(pids);
    return parseListeners(execFileSync(program, args, { cwd, encoding: 'utf8' }), scope).listeners;
  };

  it('are found by their folder or their process, without the sockets of UDP clients', () => {
    expect(listed(folder, 'held')).toEqual([listener]);
    expect(listed('/', 'held', [server.pid])).toEqual([listener]);
    expect(listed('/usr/share', 'held')).toEqual([]);
    expect(listed('/usr/share', 'machine')).toContainEqual(listener);
  });

  it('have readable IPv6 addresses and an owner, and malformed lines are left out', () => {
    const lines = ['account 999', 'ephemeral 32768', 'socket tcp 0000000000000000FFFF00000100007F:1538 999 0', `socket udp ${'0'.repeat(32)}:128B 0 0`];
    expect(parseListeners([...lines, 'socket tcp \u001b[2J:0016 0 0', 'device lvm', 'device crypt'].join('\n'), 'machine')).toEqual({
      listeners: [
        { protocol: 'tcp', address: '::ffff:127.0.0.1', port: 5432, isOwn: true },
        { protocol: 'udp', address: '::', port: 4747, isOwn: false },
      ],
      isDiskEncrypted: true,
    });
  });
});

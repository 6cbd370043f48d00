import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { holdsSoon } from '../support/holds-soon.js';
import { onServer } from '../support/servers/mysql-asker.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster, targetOf } from '../support/truth.js';

let stack;

jest.setTimeout(600_000);

beforeAll(async () => {
  stack = await TestStack.start();
});
afterAll(() => stack.stop());

const doctor = async () => {
  const { exitCode, stdout } = await stack.cli('doctor', '--security', '--json');
  return { exitCode, findings: JSON.parse(stdout).findings };
};
const found = async (name) => (await stack.api.get(`/clusters/${name}/security`)).body.findings.filter(({ check }) => check !== 'disk');

const plantInMysql = async (cluster) =>
  onServer(await targetOf(stack, cluster, cluster.nodes[0]), async (connection) => {
    for (const statement of ['CREATE USER eve', 'GRANT ALL ON *.* TO eve', 'CREATE USER locked ACCOUNT LOCK', 'CREATE ROLE readers']) {
      await connection.query(statement);
    }
  });

describe.each([
  ['postgresql', ['superusers'], (cluster) => onNode(stack, cluster, cluster.nodes[0], (client) => client.query('create role eve superuser'))],
  ['mariadb', ['passwordless', 'superusers'], plantInMysql],
  ['mysql', ['passwordless', 'superusers'], plantInMysql],
  [
    'valkey',
    ['passwordless', 'superusers'],
    async (cluster) => onRedisServer(await targetOf(stack, cluster, cluster.nodes[0]), (ask) => ask('ACL', 'SETUSER', 'eve', 'on', 'nopass', '+@all')),
  ],
])('a cluster of %s', (engine, checks, plant) => {
  it('has no finding when it is new, and then shows an account that an intruder has left', async () => {
    await stack.deploy(engine, { engine, version: undefined, mode: 'single', nodes: 1, noBackups: true });
    await holdsSoon(async () => expect(await found(engine)).toEqual([]));
    const cluster = await readCluster(stack, engine);
    const { listeners } = (await stack.api.get(`/clusters/${engine}/security`)).body;
    const [{ address, port }] = cluster.nodes;
    for (const each of [address, cluster.endpoint.address]) expect(listeners).toContainEqual(expect.objectContaining({ address: each, port }));
    await plant(cluster);
    expect(await found(engine)).toMatchObject(checks.map((check) => ({ check, verdict: 'bad', found: expect.stringMatching(/: eve$/) })));
  });
});

it('names a port that Holdfast has not opened, a key that all may read, and an old secret', async () => {
  const { id, nodes } = await readCluster(stack, 'postgresql');
  const { keys, machinesDirectory } = stack.configuration;
  const listen = `require('net').createServer().listen(9999, '${nodes[0].address}', () => console.log('listening'))`;
  const cwd = join(machinesDirectory, 'machines', nodes[0].id, 'data');
  const { uid, gid } = statSync(cwd);
  const intruder = spawn(process.execPath, ['-e', listen], { cwd, uid, gid });
  try {
    await once(intruder, 'spawn');
    await once(intruder.stdout, 'data');
    chmodSync(keys.codec, 0o644);
    await stack.store.pool.query(`update secrets.secrets set changed_at = now() - interval '400 days' where reference = $1`, [`cluster/${id}/authority`]);
    const { exitCode, findings } = await doctor();
    expect(exitCode).toBe(1);
    for (const finding of [
      { what: `postgresql (${nodes[0].name})`, verdict: 'bad', found: expect.stringContaining(`opens no port: ${nodes[0].address}:9999`) },
      { verdict: 'bad', advice: `Run: chmod o= ${keys.codec}` },
      { what: 'secrets of cluster postgresql', advice: 'Run: ./holdfast clusters rotate-ca postgresql' },
      ...['api', 'temporal', 'event-store', 'worker', 'projector'].map((part) => ({ what: `ports of ${part}`, verdict: 'good' })),
    ]) {
      expect(findings).toContainEqual(expect.objectContaining(finding));
    }
  } finally {
    intruder.kill();
  }
});

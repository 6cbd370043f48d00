import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import { type EngineNode } from '@holdfast/domain';
import { GROUP_REPLICATION_CHECK, GroupReplicationEngine } from '@holdfast/engines/mysql';
import { findEngine } from '@holdfast/engines/specs';
import { keepingEvents } from './engine-group-replication.events.js';
import { losingEachOther } from './engine-group-replication.links.js';
import { admittingMembers } from './engine-group-replication.logins.js';
import { applyingLate } from './engine-groups.stale-reads.js';
import { addressBehind, ask, connectTo, cutPower, hindrancesOf, inOneSession, MYSQL_CREDENTIALS, MYSQL_PARAMETER, PORT, rowsOf, SERVICE } from './engine-mysql.harness.js';
import { request } from '../../machines/machine.harness.js';
import { localHarness } from '../../machines/machine.local-harness.js';
import { multiPrimaryEngineContract } from '../multi-primary-engine.contract.js';
import { TEST_TIMEOUT_MS, third, type GroupContext } from '../multi-primary-engine.contract-context.js';
import type { GroupHarness } from '../multi-primary-engine.harness.js';

/** Small enough for four servers beside other tests. */
const MEMORY_BYTES = 128 * 1024 * 1024;
const PEER_PORTS = findEngine('mysql')?.traits?.peerPorts?.['multi-primary'] ?? [];

/** In the files it starts by, in the server's list of members, and in what it was told since it started. */
const tracesOf = async (gone: EngineNode, on: EngineNode): Promise<string[]> => {
  const files = await Promise.all(['group.json', 'server.cnf'].map((file) => on.machine.readFile(file)));
  const rows = await ask(on, 'SELECT MEMBER_HOST, MEMBER_PORT FROM performance_schema.replication_group_members');
  const accounts = await ask(on, 'SELECT User, Host FROM mysql.user');
  const told = await ask(on, "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('group_replication_group_seeds', 'group_replication_ip_allowlist')");
  const lines = [...files.flatMap((text) => text.split('\n')), ...[...rows, ...accounts, ...told].map((row) => JSON.stringify(row))];
  const ownGroupAddress = /^loose_group_replication_local_address=(.*)$/m.exec(await gone.machine.readFile('server.cnf'))?.[1] ?? '';
  const words = [gone.machine.address, gone.name, ownGroupAddress].map((word) => new RegExp(`(?<![\\w.])${word.replaceAll('.', '\\.')}(?![\\w.])`));
  return lines.filter((line) => words.some((word) => word.test(line)));
};

export const onLocalMachines = async (version = '9.7'): Promise<GroupHarness> => {
  const local = await localHarness();
  return {
    engine: new GroupReplicationEngine(),
    credentials: MYSQL_CREDENTIALS,
    parameter: MYSQL_PARAMETER,
    createNode: async (name) => ({ machine: await local.provider.create(request([PORT, ...PEER_PORTS], name)), name, port: PORT, engineVersion: version, memoryBytes: MEMORY_BYTES }),
    connect: async (node) => rowsOf(await connectTo(node.machine.address, node.port)),
    cutPower: (node) => cutPower(local, node),
    powerOn: ({ machine }) => local.provider.reboot(machine.id),
    tracesOf,
    logOf: ({ machine }) => machine.serviceLog(SERVICE, 100),
    kill: async ({ machine }) => void process.kill((await machine.serviceStatus(SERVICE)).pid ?? NaN, 'SIGKILL'),
    check: { ...GROUP_REPLICATION_CHECK, password: MYSQL_CREDENTIALS.checkPassword ?? '', provesPassword: true },
    createEndpoint: (ports) => local.provider.create(request(ports)),
    addressBehind,
    stepOut: async (node) => void (await ask(node, 'STOP GROUP_REPLICATION')),
    stepIn: async (node) => void (await ask(node, 'START GROUP_REPLICATION')),
    hindrances: hindrancesOf(GROUP_REPLICATION_CHECK, 'SET sql_log_bin = 0'),
    hinder: async (node, statements) => void (await inOneSession(node, statements)),
    limitConnections: async (node, connections) => void (await ask(node, `SET GLOBAL max_connections = ${connections}`)),
    // Making a data directory takes longer than this.
    midJoinMs: 1_500,
    switchesToTls: true,
    destroy: local.destroy,
  };
};

/** Longer than a probe waits, and shorter than the group takes to expel a member. */
const BUSY_MS = 3_000;

const beingBusy = (context: GroupContext): void => {
  it('tells a member of a new one although it answers slowly', async () => {
    const { harness, members } = context;
    const [busy] = third(context);
    const added = await harness.createNode('announced');
    const { pid = NaN } = await busy.machine.serviceStatus(SERVICE);
    process.kill(pid, 'SIGSTOP');
    const thawed = delay(BUSY_MS).then(() => process.kill(pid, 'SIGCONT'));
    await Promise.all([harness.engine.rememberMembers(busy, [...members, added], harness.credentials), thawed]);
    const [told] = await ask(busy, 'SELECT @@global.group_replication_group_seeds AS seeds');
    expect(String(told?.['seeds']).split(',')).toHaveLength(members.length + 1);
  }, TEST_TIMEOUT_MS);
};

export const describeGroupReplication = (version: string): void =>
  multiPrimaryEngineContract(`MySQL ${version} with Group Replication`, () => onLocalMachines(version), (context) => {
    admittingMembers(context);
    beingBusy(context);
    losingEachOther(context);
    applyingLate(context, "SET SESSION group_replication_consistency = 'BEFORE'");
    keepingEvents(context);
  });

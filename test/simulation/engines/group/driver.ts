import type { EngineNode, MemberHealth, MultiPrimaryEngine, ServerAddress } from '@holdfast/domain';
import { ServerDidNotStart, WrongNodeState } from '../../../../engines/src/kit/node-errors.js';
import { mostAdvanced } from '../../../../engines/src/mysql/galera/galera.adapter.js';
import { findGroup, type Search } from '../../../../engines/src/mysql/group-start.js';
import { ask, commonDriver, probeOf } from '../../replicated/common.js';
import { Data } from '../../world/data.js';
import type { World } from '../../world/world.js';
import { answering, comparing, keepData, startAs } from '../servers.js';
import { Group, Member } from './member.js';

const JOIN_TIMEOUT_MS = 60_000;

const addressesOf = (nodes: readonly EngineNode[]): string[] => nodes.map(({ machine }) => machine.address);

/** Follows Galera's driver, and uses its rules for finding and starting a group. */
export const groupDriver = (world: World, engine: string): MultiPrimaryEngine => {
  const look = async (node: ServerAddress): Promise<MemberHealth> => ask(world, node, (member: Member) => member.health());
  const othersOf = (node: EngineNode, members: readonly EngineNode[]): Member[] =>
    members.filter(({ name }) => name !== node.name).flatMap((other) => answering<Member>(world, other) ?? []);

  const manage = async (node: EngineNode): Promise<Member> => {
    await node.machine.assertFencingToken();
    return world.manage<Member>(node);
  };

  const begin = (member: Member, members: readonly EngineNode[], history: number): void => {
    member.knows = addressesOf(members);
    new Group(member.data ?? new Data(), history).admit(member);
  };

  const join = async (node: EngineNode, members: readonly EngineNode[], signal: AbortSignal): Promise<void> => {
    signal.throwIfAborted();
    const member = await manage(node);
    if (member.takesWrites) return;
    const donor = othersOf(node, members).find(({ takesWrites }) => takesWrites);
    if (donor === undefined) throw new WrongNodeState(node.name, 'it cannot join: no member of its group has a majority.');
    if (member.joinsAt === undefined) {
      member.stop();
      if (member.history !== donor.history) keepData(member);
    }
    member.knows = addressesOf(members);
    startAs(member, node);
    await world.until(() => member.takesWrites || !member.answers, JOIN_TIMEOUT_MS, signal);
    if (!world.manage(node).takesWrites) throw new ServerDidNotStart(node.name, 'it has not joined its group.');
  };

  const startAnew = async (present: readonly EngineNode[], isWhole: boolean) => {
    for (const node of present) (await manage(node)).stop();
    const states = present.map((node) => {
      const { data, history } = world.manage<Member>(node);
      return { node, state: data && { history: String(history), number: data.log.length } };
    });
    const { node, state } = mostAdvanced(states);
    const first = await manage(node);
    startAs(first, node);
    begin(first, present, isWhole ? Number(state.history) : world.nextId());
    return first;
  };

  return {
    ...commonDriver(world, engine, (host, node) => new Member(host, node)),
    ...comparing(world),
    probe: (node) => probeOf(world, node, (server: Member) => server.health()),
    memberHealth: look,
    joinGroup: async (node, members, _, signal) => join(node, members, signal),

    async bootstrapGroup(node, members) {
      await world.spend(500);
      const member = await manage(node);
      if (member.takesWrites) return;
      const [running] = othersOf(node, members);
      if (running !== undefined) throw new WrongNodeState(node.name, `it cannot bootstrap a group: ${running.name} is already running.`);
      if (member.history !== undefined) throw new WrongNodeState(node.name, 'its group must be started as a whole.');
      startAs(member, node);
      begin(member, members, world.nextId());
    },

    async rememberMembers(node, members) {
      (await manage(node)).knows = addressesOf(members);
    },

    async leaveGroup(node) {
      await node.machine.assertFencingToken();
      world.command(node.machine).server?.stop();
    },

    discardData: async (node) => keepData(await manage(node)),

    async startGroup(members, _, signal, { lost = [], wrong = [] } = {}) {
      const server = { isRunning: async (node: EngineNode) => (await manage(node)).isRunning } as Search['server'];
      const { running, present, whole, missing } = await findGroup({ server, members, lost, wrong, signal, look });
      const { name, position } = running ?? (await startAnew(present, missing.length === 0));
      for (const node of present) await join(node, whole, signal);
      return { startedFrom: name, position, ...(missing.length > 0 && { missing }) };
    },
  };
};

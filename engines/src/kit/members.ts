import { type EngineNode, peerAddressOf, type ServerAddress } from '@holdfast/domain';
import { WrongNodeState } from './node-errors.js';

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Where Holdfast reaches a server. */
export const addressOf = (node: ServerAddress): Address => ({ host: node.machine.address, port: node.port });

/** Where the other nodes reach a server, and what they report about it. Holdfast may be unable to connect there. */
export const peerOf = ({ machine, port }: ServerAddress): Address => ({ host: peerAddressOf(machine), port });

/**
 * A server can report anybody's address. Returns those of members, each with the address at which Holdfast reaches that member.
 * Keeps all if no members are given.
 */
export const amongMembers = <T extends Address>(reported: readonly T[], members?: readonly ServerAddress[]): (T & { readonly reachedAt: Address })[] =>
  members?.flatMap(({ machine, port }) => {
    const found = reported.find((each) => each.host === peerAddressOf(machine) && each.port === port);
    return found === undefined ? [] : [{ ...found, reachedAt: { host: machine.address, port } }];
  }) ?? reported.map((each) => ({ ...each, reachedAt: each }));

/** Where Holdfast reaches the server that this node has reported. Undefined unless it is a member, since no other may be sent a password. */
export const findMember = ({ members = [] }: Pick<EngineNode, 'members'>, reported: Address): Address | undefined =>
  amongMembers([reported], members)[0]?.reachedAt;

export const requireMember = (node: Pick<EngineNode, 'name' | 'members'>, reported: Address): Address => {
  const address = findMember(node, reported);
  if (address !== undefined) return address;
  const stranger = `${reported.host}:${reported.port}, which is not a node of its cluster`;
  throw new WrongNodeState(node.name, `it replicates with ${stranger}, so Holdfast did not connect there. Identify that server, and repair the cluster.`);
};

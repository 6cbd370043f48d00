import type { ServerAddress } from '@holdfast/domain';

/** A replica reports its own address to the primary, so that can be anybody's. Keeps all if no members are given. */
export const amongMembers = <T extends { readonly host: string; readonly port: number }>(reported: readonly T[], members?: readonly ServerAddress[]): T[] =>
  members?.flatMap(({ machine, port }) => reported.find((replica) => replica.host === machine.address && replica.port === port) ?? []) ?? [...reported];

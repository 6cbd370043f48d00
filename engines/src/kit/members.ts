import type { ServerAddress } from '@holdfast/domain';

/** A replica reports its own address to the primary, so that can be anybody's. Keeps all if no members are given. */
export const amongMembers = <T extends { readonly host: string; readonly port: number }>(reported: readonly T[], members?: readonly ServerAddress[]): T[] =>
  reported.filter(({ host, port }) => members?.some((member) => member.machine.address === host && member.port === port) ?? true);

import { lookup } from 'node:dns/promises';
import { isIP, isIPv4 } from 'node:net';
import type { HostProblem, RegisteredHost } from '@holdfast/domain';

/** Returns all addresses of a name. Rejects if it has none, or if no DNS server answers. */
export type NameResolver = (name: string) => Promise<readonly string[]>;

export const resolveBySystem: NameResolver = async (name) => (await lookup(name, { all: true })).map(({ address }) => address);

export type Resolution = { readonly ipAddress: string; readonly problem?: undefined } | { readonly ipAddress?: undefined; readonly problem: HostProblem };

export const hasName = ({ address }: RegisteredHost): boolean => isIP(address) === 0;

/** A name must have one IPv4 address, or else one IPv6 address. */
export const resolveHost = async ({ address: name }: Pick<RegisteredHost, 'address'>, resolve: NameResolver): Promise<Resolution> => {
  const unresolved = (cause: string): Resolution => ({
    problem: {
      code: 'host-name-unresolved',
      detail: `The name ${name} does not resolve to an address (${cause}). Correct its DNS record, or register the host by its IP address.`,
    },
  });
  let all: readonly string[];
  try {
    all = [...new Set(await resolve(name))].sort();
  } catch (error) {
    return unresolved((error as NodeJS.ErrnoException).code ?? String(error));
  }
  const [ipAddress, ...others] = all.some(isIPv4) ? all.filter(isIPv4) : all;
  if (ipAddress === undefined) return unresolved('the answer is empty');
  if (others.length === 0) return { ipAddress };
  const detail = `The name ${name} resolves to several addresses (${all.join(', ')}), but a server listens on one. Register the host by one, or by a single-address name.`;
  return { problem: { code: 'host-name-ambiguous', detail } };
};

export const nameMoved = ({ id, address, ipAddress, assignment }: RegisteredHost, now: string): HostProblem => ({
  code: 'host-name-moved',
  detail: `The name ${address} now resolves to ${now}, but the host was checked at ${ipAddress}. ${
    assignment === undefined
      ? `To use the new address: holdfast hosts check ${id}.`
      : 'Its cluster keeps the former address. If the server has really moved, replace its node, and check the host again.'
  }`,
});

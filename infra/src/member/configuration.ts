import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { hostAndPort, MEMBER, MEMBER_PORTS } from './layout.js';

export interface Member {
  /** Never used again after a replacement. */
  readonly name: string;
  /** The IP address by which the other members reach it. */
  readonly address: string;
  /** The name or address by which clients reach it, if that is another. */
  readonly host?: string;
}

/** The content of `MEMBER.configuration`. It holds secrets: never to be logged. */
export interface MemberConfiguration {
  readonly name: string;
  /** Including this one. */
  readonly members: readonly Member[];
  readonly installation: string;
  /** `existing` for a replacement. */
  readonly etcdState: 'new' | 'existing';
  /** True on one member, which initializes the store or adopts the data in `MEMBER.store`. */
  readonly createsStore: boolean;
  readonly storePassword: string;
  /** The path of a watchdog device, or `none`. A named pipe selects Patroni's driver for tests. */
  readonly watchdog: string;
  /** The user's variables for the services. */
  readonly environment: Readonly<Record<string, string>>;
}

/** A member cannot be set up or changed. The message says what to do. */
export class MemberFailure extends Error {
  override readonly name = 'MemberFailure';
}

/** Returns undefined unless this process runs on a member. Reads the file at each call, since members are replaced. Throws MemberFailure. */
export const readMember = ({ HOLDFAST_MEMBER: file }: NodeJS.ProcessEnv): MemberConfiguration | undefined => (file ? readMemberFile(file) : undefined);

/** Throws MemberFailure. */
export const readMemberFile = (file: string = MEMBER.configuration): MemberConfiguration => {
  const refusal = (why: string): MemberFailure => new MemberFailure(`${file} cannot be used: ${why}. Correct the file, or replace this member.`);
  let given: Partial<MemberConfiguration>;
  try {
    given = { ...(JSON.parse(readFileSync(file, 'utf8')) as object) };
  } catch (error) {
    // The parser's message quotes the text, which holds secrets.
    throw refusal(error instanceof SyntaxError ? 'it is not JSON' : (error as Error).message);
  }
  const fault = faultOf(given);
  if (fault !== undefined) throw refusal(fault);
  return given as MemberConfiguration;
};

const matches = (value: unknown, pattern: RegExp): boolean => typeof value === 'string' && pattern.test(value);

/** The values end up in units and other programs' settings, so their characters are limited. */
const faultOf = ({ name, members, installation, etcdState, storePassword, watchdog, environment }: Partial<MemberConfiguration>): string | undefined => {
  const listed = (Array.isArray(members) ? members : []) as readonly (Member | null)[];
  const areDistinct = (key: keyof Member): boolean => new Set(listed.map((member) => member?.[key])).size === listed.length;
  const rules: readonly (readonly [boolean, string])[] = [
    [listed.length === 3, 'members must list three servers'],
    [listed.every((member) => matches(member?.name, /^[a-z0-9-]{1,40}$/)), "a member's name must be up to 40 lowercase letters, digits and hyphens"],
    [listed.every((member) => isIP(member?.address ?? '') !== 0), "a member's address must be an IP address"],
    [areDistinct('name') && areDistinct('address'), 'two members have the same name or address'],
    [listed.some((member) => member?.name === name), 'name must be that of a member'],
    [matches(installation, /^[\w-]+$/), 'installation must be letters and digits'],
    [etcdState === 'new' || etcdState === 'existing', 'etcdState must be new or existing'],
    [matches(storePassword, /^[!-~]{16,}$/), 'storePassword must be at least 16 printable characters'],
    [matches(watchdog, /^(?:none|\/[\w./-]+)$/), 'watchdog must be an absolute path, or none'],
    [environment instanceof Object && Object.values(environment).every((value) => typeof value === 'string'), 'environment must map names to strings'],
  ];
  return rules.find(([holds]) => !holds)?.[1];
};

/** Throws MemberFailure. */
export const memberNamed = ({ members }: MemberConfiguration, name: string): Member => {
  const member = members.find((each) => each.name === name);
  if (member === undefined) throw new MemberFailure(`There is no member ${name}. The members are ${members.map((each) => each.name).join(', ')}.`);
  return member;
};

export const STORE_USER = 'holdfast';

/** Also on loopback: while the store restarts, another account can listen on its port and ask for the password. */
export const STORE_TLS = { sslmode: 'verify-full', sslrootcert: MEMBER.authority, sslcert: MEMBER.certificate, sslkey: MEMBER.key } as const;

/** This member's copy of the store, with the password: never to be logged. */
export const storeUrlOf = ({ storePassword }: Pick<MemberConfiguration, 'storePassword'>, database = 'holdfast'): string =>
  `postgresql://${STORE_USER}:${encodeURIComponent(storePassword)}@127.0.0.1:${MEMBER_PORTS.store}/${database}?${new URLSearchParams(STORE_TLS).toString()}`;

export const gatewayUrlOf = ({ address, host = address }: Member): string => `https://${hostAndPort(host, MEMBER_PORTS.gateway)}`;

export const etcdPeerUrlOf = ({ address }: Member): string => `https://${hostAndPort(address, MEMBER_PORTS.etcdPeer)}`;

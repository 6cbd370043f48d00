// What all three members should be. Each keeps a copy that only root can read, so that any computer can manage them or finish an interrupted command.
import { randomBytes, randomUUID } from 'node:crypto';
import { DAY_MS, type Identity } from '@holdfast/domain';
import { X509Issuer } from '@holdfast/infra/certificates';
import { MEMBER, type MemberConfiguration } from '@holdfast/infra/member';
import type { Login } from './server.js';
import type { Settings } from './settings.js';

export const ROSTER_FILE = `${MEMBER.settings}/spread/roster.json`;
export const MEMBER_COUNT = 3;

/** Expired certificates would stop all members at once, so they outlast the servers. `upgrade` and `configure` issue new ones. */
const CERTIFICATE_YEARS = 10;
const AUTHORITY_YEARS = 50;

export interface RosterMember extends Login {
  /** Counts up, so that a replaced member's name is never used again. */
  readonly number: number;
  /** Where the other members reach it. */
  readonly address: string;
}

export interface Roster {
  readonly id: string;
  /** Raised by every change. The highest counts, since a member that was away has an older copy. */
  readonly generation: number;
  readonly members: readonly RosterMember[];
  readonly authority: Identity;
  readonly installation: string;
  readonly storePassword: string;
  /** Identifies the installation that was converted. */
  readonly source?: string;
  /** `empty`: etcd runs, and no member may create the store. `filled`: all have the keys, and the first may. */
  readonly stage: 'empty' | 'filled' | 'complete';
  /** Set until the last of `members` has joined in this one's place. */
  readonly replaced?: RosterMember | undefined;
  readonly settings: Settings;
}

export const nameOf = ({ number }: RosterMember): string => `member-${number}`;

const validFor = (years: number) => ({ issuedAt: new Date(), expiresAt: new Date(Date.now() + years * 365 * DAY_MS) });

export const newRoster = async (members: readonly RosterMember[], settings: Settings): Promise<Roster> => {
  const id = randomUUID();
  const installation = id.slice(0, 8);
  const authority = await new X509Issuer().makeAuthority({ name: `Holdfast ${installation}`, ...validFor(AUTHORITY_YEARS) });
  return { id, generation: 0, members, authority, installation, storePassword: randomBytes(24).toString('base64url'), stage: 'empty', settings };
};

export const newestOf = (rosters: readonly (Roster | undefined)[]): Roster | undefined =>
  rosters.filter((roster) => roster !== undefined).sort((one, other) => other.generation - one.generation)[0];

export const configurationOf = ({ members, installation, storePassword, stage, settings }: Roster, member: RosterMember): MemberConfiguration => ({
  name: nameOf(member),
  members: members.map((each) => ({ name: nameOf(each), address: each.address, host: each.host })),
  installation,
  etcdState: member.number > MEMBER_COUNT ? 'existing' : 'new',
  createsStore: member.number === 1 && stage !== 'empty',
  storePassword,
  watchdog: settings.watchdog,
  environment: settings.environment,
});

/** The files from which a member installs itself, beside those of `certify`. */
export const filesOf = (roster: Roster, member: RosterMember): Record<string, string> => ({
  ...(roster.settings.apiCertificate !== undefined && { [MEMBER.apiCertificate]: roster.settings.apiCertificate }),
  [MEMBER.configuration]: JSON.stringify(configurationOf(roster, member)),
  [`${MEMBER.home}/installation`]: roster.installation,
  [`${MEMBER.home}/backup-schedule.json`]: JSON.stringify(roster.settings.backups),
});

export const certify = async ({ authority, settings }: Roster, member: RosterMember): Promise<Record<string, string>> => {
  const addresses = [...new Set([member.address, '127.0.0.1', 'localhost', member.host, settings.name ?? member.host])];
  const { key, certificate } = await new X509Issuer().issue(authority, { name: nameOf(member), addresses, ...validFor(CERTIFICATE_YEARS) });
  return { [MEMBER.authority]: authority.certificate, [MEMBER.key]: key, [MEMBER.certificate]: certificate };
};

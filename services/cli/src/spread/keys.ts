// `secrets rotate` on three servers. A standby runs no service that a rotation could wait for, so it gets the new key before that is put to use.
import type { InstallationKey } from '@holdfast/domain';
import { MEMBER } from '@holdfast/infra/member';
import { CliFailure } from '../problem.js';
import type { AddedKey, KeyChanges, KeyOptions, Rotation } from '../secrets/key-changes.js';
import { refused } from '../system/own-backup.js';
import { lockAll } from './changes.js';
import type { Members } from './members.js';
import type { RosterMember } from './roster.js';

const AUDIT_KEYS = `${MEMBER.home}/keys/audit-signing.pub`;
const UPGRADE = 'Run first: ./holdfast control-plane upgrade';

export class MemberKeys implements KeyChanges {
  constructor(private readonly members: Members) {}

  /** Whichever member leads after an interruption has every key that is in use, so a repeat may overwrite the others' files. */
  async rotate(key: InstallationKey, { waitMs, reason }: KeyOptions): Promise<Rotation> {
    const { members } = this;
    await lockAll(members);
    const releases = await Promise.all(members.roster.members.map(async (member) => (await members.softwareOn(member)).release));
    if (new Set(releases).size > 1) throw refused('members-not-ready', `The members run different builds, which may not all read the new key. ${UPGRADE}`);
    const leader = await this.leader();
    const { keyId, resumed, files } = await this.ask<AddedKey>(leader, 'Adding the key', 'add-key', key);
    await this.copy(leader, files);
    members.session.context.say('All three members have the new key. Putting it to use …');
    const rotation = await this.ask<Rotation>(leader, 'Putting the key to use', 'use-key', key, keyId, String(waitMs), reason);
    await this.copy(leader, [...files, AUDIT_KEYS]);
    return { ...rotation, resumed };
  }

  async retire({ waitMs, reason }: KeyOptions): Promise<{ readonly retired: readonly string[] }> {
    return this.ask(await this.leader(), 'Retiring the keys', 'retire-keys', String(waitMs), reason);
  }

  private async leader(): Promise<RosterMember> {
    const leader = await this.members.leader();
    if (leader === undefined) throw refused('members-not-ready', 'No member leads, so no key can be changed. See: ./holdfast control-plane members');
    this.members.requirePresent([leader]);
    return leader;
  }

  private async ask<T>(member: RosterMember, what: string, ...argv: readonly string[]): Promise<T> {
    try {
      return JSON.parse(await this.members.tell(member, what, ...argv)) as T;
    } catch (error) {
      const isUnknown = error instanceof CliFailure && error.message.includes('Usage, as root');
      throw isUnknown ? refused('members-not-ready', `${member.host} runs a version of Holdfast that cannot change its keys. ${UPGRADE}`) : error;
    }
  }

  private async copy(from: RosterMember, paths: readonly string[]): Promise<void> {
    const { members } = this;
    const files: Record<string, string> = {};
    for (const path of paths) files[path] = `${await members.serverOf(from).run(`Reading ${path}`, ['as_owner', MEMBER.home, 'cat', path])}\n`;
    for (const member of members.roster.members.filter(({ number }) => number !== from.number)) await members.serverOf(member).put(files);
  }
}

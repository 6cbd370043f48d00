// Listing the members, and the changes that keep the same three.
import { machine } from 'node:os';
import { isNewer } from '@holdfast/infra/configuration';
import { allEnded } from '@holdfast/infra/waiting';
import { EXIT, type ExitCode } from '../problem.js';
import { refused } from '../system/own-backup.js';
import { architectureOf, requirePaths } from './checks.js';
import { updateContext } from './log-in.js';
import { describeProblems, isReady, requireWritable, type Members } from './members.js';
import { nameOf, type RosterMember } from './roster.js';
import { changedSettings, pathsOf, type SettingOptions } from './settings.js';
import { ownSoftware, uploadSoftware, type Software } from './software.js';

/** Fails unless all members are ready and one is active. */
export const list = async (members: Members): Promise<ExitCode> => {
  const statuses = await members.statuses();
  const rows = await allEnded(
    members.roster.members.map(async (member) => {
      const [status, absence] = [statuses.find(({ name }) => name === nameOf(member)), members.absent.get(member.number)];
      const { version, build } = (absence === undefined ? await members.installedOn(member) : undefined)?.software ?? {};
      const problems = [...(absence === undefined ? [] : [absence.message]), ...(status?.problems ?? ['It has not joined yet.'])];
      const state = { active: status?.isActive === true, ready: status !== undefined && isReady(status), store: status?.store };
      return { name: nameOf(member), host: member.host, address: member.address, ...state, version, build, problems };
    }),
  );
  members.session.context.rows(rows, [
    { header: 'member', cell: (row) => row.name },
    { header: 'host', cell: (row) => row.host },
    { header: 'active', cell: (row) => (row.active ? 'yes' : 'no') },
    { header: 'store', cell: (row) => row.store },
    { header: 'build', cell: (row) => row.build },
    { header: 'problems', cell: (row) => row.problems.join(' ') },
  ]);
  updateContext(members);
  const unready = rows.filter(({ ready }) => !ready).length;
  const remedy = unready === 1 ? 'Bring it back, or see: ./holdfast control-plane replace' : 'If two are lost for good, see: ./holdfast control-plane rescue';
  if (unready > 0) members.session.context.say(`${unready === 1 ? 'A member is not ready' : 'Holdfast needs two ready members'}. ${remedy} --help`);
  return rows.every(({ ready }) => ready) && rows.some(({ active }) => active) ? EXIT.ok : EXIT.failed;
};

export const move = async (members: Members, host: string): Promise<void> => {
  const member = members.named(host);
  members.requirePresent([member]);
  await members.lock(members.present);
  const unready = (await members.statuses()).filter((status) => status.name === nameOf(member) && !isReady(status));
  if (unready.length > 0) throw refused('members-not-ready', `${member.host} cannot take over. ${describeProblems(unready)}`);
  await members.moveTo(member);
  members.session.context.document({ active: member.host });
  members.session.context.print(`${member.host} is active.\n`);
};

export const upgrade = async (members: Members): Promise<ExitCode> => {
  const { context } = members.session;
  await lockAll(members);
  const software = await ownSoftware(context);
  // Only the leader's version has touched the store, so an upgrade that fails on a standby can be taken back.
  const leader = await members.leader();
  for (const member of leader === undefined ? members.present : [leader]) {
    const running = await members.softwareOn(member);
    if (isNewer(running, software)) {
      throw refused(
        'older-package',
        `${member.host} runs Holdfast ${running.version} ${running.committedAt}, whose events this older package may misread. Install a newer one.`,
      );
    }
    const architecture = await architectureOf(members.serverOf(member));
    if (architecture !== machine())
      throw refused('host-system-unsupported', `This computer's programs do not run on ${architecture}. Use one with that processor.`);
  }
  await uploadSoftware(context, software, members.servers);
  return roll(members, async () => software);
};

export const configure = async (members: Members, options: SettingOptions): Promise<ExitCode> => {
  const settings = changedSettings(members.roster.settings, options);
  await lockAll(members);
  await requirePaths(members.servers, pathsOf(settings));
  await allEnded(members.servers.map((server) => requireWritable(server, settings)));
  await members.save({ settings });
  return roll(members, (member) => members.softwareOn(member));
};

export const lockAll = async (members: Members): Promise<void> => {
  const { replaced, members: all } = members.roster;
  if (replaced !== undefined)
    throw refused('spread-incomplete', `A replacement was interrupted. Repeat: ./holdfast control-plane replace ${replaced.host} ${all.at(-1)?.host}`);
  await members.lock(all);
};

/** Changes one member at a time: first one that is not ready anyway, and last the leader, after it has handed over. */
const roll = async (members: Members, softwareOf: (member: RosterMember) => Promise<Software>): Promise<ExitCode> => {
  const statuses = await members.statuses();
  const turnOf = (member: RosterMember): number => {
    const status = statuses.find(({ name }) => name === nameOf(member));
    return status === undefined || !isReady(status) ? 0 : 1 + Number(status.store === 'leader');
  };
  const order = members.roster.members.toSorted((one, other) => turnOf(one) - turnOf(other));
  for (const member of order) {
    const software = await softwareOf(member);
    if (!(await members.isCurrent(member, software))) {
      await members.requireSpared(member);
      const successor = order.find((other) => other !== member);
      if (successor !== undefined && (await members.leader()) === member) await members.moveTo(successor);
      members.session.context.say(`Updating ${member.host} …`);
      await members.install(member, software);
    }
    await members.waitUntil('all members are ready', (all) => all.every(isReady));
  }
  await members.waitUntilWhole();
  return list(members);
};

// `control-plane replace`. The newcomer gets a new name, and etcd forgets the former member, which therefore can never lead or vote again.
import { basename } from 'node:path';
import { messageOf } from '@holdfast/domain';
import { MEMBER } from '@holdfast/infra/member';
import { insist } from '../context.js';
import type { ExitCode } from '../problem.js';
import { refused } from '../system/own-backup.js';
import { list } from './changes.js';
import { addressOf, alreadyMember, architectureOf, checkNewcomer, checkOnServer, measure, REMOVE_COMMAND, requirePaths } from './checks.js';
import type { Members } from './members.js';
import { nameOf, ROSTER_FILE, type Roster, type RosterMember } from './roster.js';
import { isSamePlace, loginOf, type Login } from './server.js';
import { pathsOf } from './settings.js';
import { copySoftware } from './software.js';
import { SHARED_FILES } from './source.js';

type Three = [RosterMember, RosterMember, RosterMember];

export const replace = async (members: Members, former: string, host: string, network: string | undefined): Promise<ExitCode> => {
  const login = loginOf(host, members.session.options.user);
  const { replaced } = members.roster;
  const [first, second, last] = members.roster.members as Three;
  if (replaced !== undefined && isSamePlace(last, login)) {
    await members.lock([first, second]);
    await members.session.lock([members.serverOf(last)]);
    members.absent.delete(last.number);
    await members.save({});
  } else {
    await begin(members, members.named(former), login, network);
  }
  await join(members);
  await members.save({ replaced: undefined });
  return list(members);
};

/** Checks and prepares the newcomer, and then records the replacement. */
const begin = async (members: Members, former: RosterMember, login: Login, network: string | undefined): Promise<void> => {
  const { session, roster } = members;
  const [first, second] = roster.members.filter((member) => member !== former) as Three;
  if ([first, second].some((member) => isSamePlace(member, login))) throw refused('same-server', `${login.host} is a member already. Name another server.`);
  await members.lock([first, second]);
  await members.requireSpared(former);
  const server = session.to(login);
  const measured = await measure(server);
  await session.lock([server]);
  const itsRoster = await server.readJson<Roster>(ROSTER_FILE);
  if (itsRoster?.id === roster.id) {
    const remedy = `The other two have all of it, so run there as root, and then repeat this command: ${REMOVE_COMMAND}`;
    throw refused('already-member', `${server.host} still has its data as a member. ${remedy}`);
  }
  if (itsRoster !== undefined) throw await alreadyMember(server, itsRoster);
  await checkNewcomer(session.context, server, measured, await architectureOf(members.serverOf(first)));
  await requirePaths([server], pathsOf(roster.settings));
  const number = Math.max(...roster.members.map((member) => member.number)) + 1;
  const newcomer = { ...server.login, number, address: await addressOf(server.host, measured, network) };
  await insist(session.context, `${server.host}, with the host key ${newcomer.fingerprint}, gets all of Holdfast's keys, and ${former.host} leaves for good.`);
  if ((await members.leader()) === former) await members.moveTo(first);
  const leader = await leaderOr(members, first);
  const software = await members.softwareOn(leader);
  await copySoftware(session.context, software, members.serverOf(leader), server);
  await checkOnServer(server, software, roster.settings);
  await members.save({ members: [first, second, newcomer], replaced: former });
};

/** After an interrupted upgrade, the leader has the version that fits the store. */
const leaderOr = async (members: Members, other: RosterMember): Promise<RosterMember> => (await members.leader()) ?? other;

const join = async (members: Members): Promise<void> => {
  const { context } = members.session;
  const [first, second, newcomer] = members.roster.members as Three;
  const [from, to] = [members.serverOf(first), members.serverOf(newcomer)];
  const leader = await leaderOr(members, first);
  const software = await members.softwareOn(leader);
  await copySoftware(context, software, members.serverOf(leader), to);
  context.say(`Admitting ${newcomer.host} …`);
  if ((await members.installedOn(newcomer)) === undefined) {
    const shared = (await from.existing(SHARED_FILES.map((name) => `${MEMBER.home}/${name}`))).map((path) => basename(path));
    await to.run('Copying the keys', ['merge', MEMBER.home], from.output('Reading the keys', ['pack', MEMBER.home, ...shared]));
  }
  await members.requireSpared(newcomer);
  // The replaced member must not lead when etcd forgets it: Patroni's failsafe mode would let it go on.
  if ((await members.leader()) === undefined) await members.moveTo(first);
  await wipeReplaced(members);
  for (const member of [first, second]) await members.install(member, await members.softwareOn(member));
  await members.tell(first, 'Changing the members of etcd', 'admit');
  await members.install(newcomer, software);
  await members.waitUntilWhole();
};

/** The server may be lost, or may have become something else since. */
const wipeReplaced = async (members: Members): Promise<void> => {
  const { replaced, id, members: all } = members.roster;
  if (replaced === undefined || all.some(({ address }) => address === replaced.address)) return;
  const server = members.serverOf(replaced);
  try {
    if ((await server.readJson<Roster>(ROSTER_FILE))?.id === id) await members.tell(replaced, `Removing ${nameOf(replaced)}`, 'remove');
  } catch (error) {
    const remedy = `If it returns, run there as root: ${REMOVE_COMMAND}`;
    members.session.context.say(`Warning: ${replaced.host} still has Holdfast's keys. ${messageOf(error)} ${remedy}`);
  }
};

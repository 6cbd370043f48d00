/*
 * `control-plane spread`. The roster's stage says where a repeated command continues.
 * 1. Check and upload. Start etcd on all three, which proves the network while the former installation still runs.
 * 2. Retire the former installation, and only then copy its keys and store. A new installation gets new keys.
 * 3. Let the first member start the store. Delete the former copy once all three have the store and a backup was taken.
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { machine, tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadAuditKey } from '@holdfast/infra/audit';
import { asOwnerOfHome, loadOrCreateKeyFile, ownerOfHome } from '@holdfast/infra/configuration';
import { MasterKeys } from '@holdfast/infra/secrets';
import { MEMBER, MEMBER_PORTS, MEMBER_UNITS } from '@holdfast/infra/member';
import { loadOrCreateCodecKeys, loadOrCreateSigningKeys } from '@holdfast/infra/temporal';
import { allEnded } from '@holdfast/infra/waiting';
import { insist, type CliContext } from '../context.js';
import { barredProvidersIn, providersOfMembers } from '../member/providers.js';
import { refused } from '../system/own-backup.js';
import { addressOf, alreadyMember, checkNewcomer, checkOnServer, measure, REMOVE_COMMAND, requirePaths } from './checks.js';
import { createToken, logIn } from './log-in.js';
import { Members } from './members.js';
import { MEMBER_COUNT, newestOf, newRoster, ROSTER_FILE, type Roster, type RosterMember } from './roster.js';
import { isSamePlace, loginOf, type Login, type Server } from './server.js';
import { Session, type AccessOptions } from './session.js';
import { changedSettings, initialSettings, pathsOf, type SettingOptions } from './settings.js';
import { archiveOf, ownSoftware, uploadSoftware, type Software } from './software.js';
import { SHARED_FILES, Source } from './source.js';

export interface SpreadOptions extends AccessOptions, SettingOptions {
  readonly network?: string;
  readonly new?: boolean;
}

const NETWORK_MS = 90_000;

export const spread = async (context: CliContext, hosts: readonly string[], options: SpreadOptions): Promise<void> => {
  const typed = hosts.flatMap((text) => text.split(',')).filter((text) => text !== '');
  const logins = requireThree(typed.map((text) => loginOf(text, options.user)));
  await Session.run(context, { ...options, via: typed[0] }, async (session) => {
    const local = options.new === true ? undefined : Source.find(context);
    const registered = (await local?.logins()) ?? [];
    const servers = logins.map((login) => session.to({ ...login, fingerprint: registered.find((each) => isSamePlace(each, login))?.fingerprint }));
    const members = new Members(session, await rosterFor(session, servers, local, options));
    const source = await sourceFor(members, local);
    if (members.roster.stage === 'complete')
      context.say('These servers run Holdfast already, and keep their settings. See: ./holdfast control-plane configure --help');
    else await build(members, source, options);
    await source?.discard();
    await logIn(members);
  });
};

const requireThree = (logins: readonly Login[]): readonly Login[] => {
  if (logins.length !== MEMBER_COUNT) {
    const why = logins.length < MEMBER_COUNT ? 'With fewer, the loss of one leaves no majority.' : 'Further servers can still run databases.';
    throw refused('three-servers-needed', `Name exactly three servers, not ${logins.length}. ${why}`);
  }
  const twice = logins.find((login, index) => logins.slice(0, index).some((other) => isSamePlace(login, other)));
  if (twice !== undefined) throw refused('same-server', `${twice.host} is named twice, and its loss would take two members. Name another server.`);
  return logins;
};

/** Checks and locks the servers, and returns their roster or a new one. Changes nothing. */
const rosterFor = async (session: Session, servers: readonly Server[], local: Source | undefined, options: SpreadOptions): Promise<Roster> => {
  const { context } = session;
  const measures = await allEnded(servers.map(measure));
  await session.lock(servers);
  const copies = await allEnded(servers.map((server) => server.readJson<Roster>(ROSTER_FILE)));
  const found = newestOf(copies);
  const isOfThese = found?.members.every((member) => servers.some(({ login }) => isSamePlace(login, member)));
  const members: RosterMember[] = [];
  for (const [index, server] of servers.entries()) {
    const [copy, measured = {}] = [copies[index], measures[index]];
    if (copy !== undefined && (copy.id !== found?.id || isOfThese !== true)) throw await alreadyMember(server, copy);
    if (copy !== undefined) continue;
    if (found !== undefined && found.stage !== 'empty')
      throw refused('not-a-member', `${server.host} is not a member, but another server is. See: ./holdfast control-plane replace --help`);
    await checkNewcomer(context, server, measured, machine());
    members.push({ ...server.login, number: index + 1, address: await addressOf(server.host, measured, options.network) });
  }
  if (found !== undefined) return found;
  if (local?.isRetired === true) {
    throw refused(
      'installation-moved',
      `The installation in ${local.home} has moved to other servers. To finish that, name those. For an empty installation, add: --new`,
    );
  }
  return { ...(await newRoster(members, local?.settings ?? initialSettings(context.env))), ...local?.inheritance };
};

/** Returns this computer's installation if it is the one that these members take over. */
const sourceFor = async (members: Members, local: Source | undefined): Promise<Source | undefined> => {
  const { roster } = members;
  const source = local?.isSourceOf(roster) === true ? local : undefined;
  if (source === undefined && roster.source !== undefined && roster.stage === 'empty') {
    throw refused('spread-incomplete', 'These servers wait for the data of another installation. Repeat the command on its computer, with its HOLDFAST_HOME.');
  }
  if (source?.isRetired === false && (roster.stage !== 'empty' || (await hasStore(members)))) {
    const remedy = `Only one may run. To keep the one on this computer, run on each server as root: ${REMOVE_COMMAND}`;
    throw refused('already-member', `These servers have another copy of the installation in ${source.home}. ${remedy}`);
  }
  return source;
};

const hasStore = async ({ servers }: Members): Promise<boolean> =>
  (await allEnded(servers.map((server) => server.has(`${MEMBER.store}/PG_VERSION`)))).includes(true);

const build = async (members: Members, source: Source | undefined, options: SpreadOptions): Promise<void> => {
  const { context } = members.session;
  const software = await prepare(members, source, options);
  const installAll = () =>
    allEnded(members.roster.members.map(async (member) => (await members.isCurrent(member, software)) || members.install(member, software)));
  if (members.roster.stage === 'empty') {
    context.say('Starting the members …');
    await installAll();
    const ports = `TCP ports ${MEMBER_PORTS.relay} to ${MEMBER_PORTS.etcdPeer} and ${MEMBER_PORTS.gateway}`;
    await members.waitUntil(`the servers reach each other on ${ports}`, (all) => all.every(({ hasEtcd, hasGateway }) => hasEtcd && hasGateway), NETWORK_MS);
    // The store is copied last, and may have run since.
    if (!(await hasStore(members))) await (source === undefined ? createKeys(members) : handOver(members, source));
    await members.save({ stage: 'filled' });
  }
  context.say('Starting the store and the services …');
  await installAll();
  const active = await members.waitUntilWhole();
  await createToken(members, active);
  const { to, recipient } = members.roster.settings.backups;
  await members.serverOf(active).run('The first backup', [MEMBER.command, 'control-plane', 'backup', '--to', to, '--recipient', recipient]);
  await members.save({ stage: 'complete' });
};

const prepare = async (members: Members, source: Source | undefined, options: SpreadOptions): Promise<Software> => {
  const {
    servers,
    session: { context },
  } = members;
  const settings = changedSettings(members.roster.settings, options);
  await requirePaths(servers, pathsOf(settings));
  await source?.check(context, servers);
  const providers = settings.environment['HOLDFAST_PROVIDERS'];
  if (barredProvidersIn(providers).length > 0) {
    context.say(`Members offer neither local nor docker, so HOLDFAST_PROVIDERS becomes ${providersOfMembers(providers)}. To change it, use --settings.`);
  }
  for (const { host, login } of servers) context.say(`${host} has the host key ${login.fingerprint}`);
  if (source?.isRetired === false) {
    await insist(context, `The installation in ${source.home} moves to these servers, and is deleted here. No cluster fails over while its store is copied.`);
  }
  const software = await ownSoftware(context);
  await uploadSoftware(context, software, servers);
  await allEnded(servers.map((server) => checkOnServer(server, software, settings)));
  await members.save({ settings });
  return software;
};

const handOver = async (members: Members, source: Source): Promise<void> => {
  const { context } = members.session;
  // Again, since the upload has taken a while.
  await source.check(context, members.servers);
  await source.retire(members.roster);
  context.say('The installation on this computer has stopped. If this command is interrupted, repeat it: until then, no cluster fails over.');
  await shareKeys(members, source.home);
  const first = members.serverOf(members.named('member-1'));
  await first.run('Stopping the empty store', ['systemctl', 'stop', MEMBER_UNITS.store]);
  await source.copyStore(first);
};

const createKeys = async (members: Members): Promise<void> => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-keys-'));
  await shareKeys(members, home).finally(() => rmSync(home, { recursive: true }));
};

/** Creates the missing keys first, or each member would create its own. */
const shareKeys = async ({ servers, session }: Members, home: string): Promise<void> => {
  const configuration = session.context.configuration({ HOLDFAST_HOME: home });
  const { keys } = configuration;
  const { first } = MasterKeys.loadPlain(configuration);
  asOwnerOfHome(home, keys.secrets, () => {
    loadOrCreateKeyFile(join(home, 'worker-host'));
    loadOrCreateCodecKeys(keys.codec);
    loadOrCreateSigningKeys(keys);
    loadAuditKey(keys, first);
  });
  const argv = ['--dereference', '-C', home, ...SHARED_FILES.filter((name) => existsSync(join(home, name)))];
  await allEnded(servers.map((server) => server.run('Copying the keys', ['merge', MEMBER.home], archiveOf(argv, ownerOfHome(home)))));
};

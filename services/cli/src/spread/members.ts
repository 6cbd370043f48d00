// The three members, and the steps that all commands share. Every step can be repeated.
import { digestOf } from '@holdfast/infra/digest';
import { MEMBER, type MemberStatus } from '@holdfast/infra/member';
import { allEnded, readUntil } from '@holdfast/infra/waiting';
import { CliFailure } from '../problem.js';
import { refused } from '../system/own-backup.js';
import { certify, configurationOf, filesOf, nameOf, newestOf, ROSTER_FILE, type Roster, type RosterMember } from './roster.js';
import { failed, isSamePlace, loginOf, type Server } from './server.js';
import type { Session } from './session.js';
import { DEFAULT_BACKUP_FOLDER, type Settings } from './settings.js';
import { memberCommand, type Software } from './software.js';

/** For the backups' folder: the account can put links there, and a network mount may refuse root. */
export const AS_ACCOUNT = ['runuser', '-u', MEMBER.account, '--'];

const INSTALLED_FILE = `${MEMBER.settings}/spread/installed.json`;
const WAIT_MS = 300_000;
const LOOK_EVERY_MS = 2_000;

/** What a member's last installation was made from. It has no digest until it has succeeded. */
interface Installed {
  readonly software: Software;
  readonly digest?: string;
  /** What its certificate was issued with. A new one restarts the services, which a new list of members alone must not. */
  readonly certified: string;
}

export const isReady = ({ store, hasEtcd, hasGateway }: MemberStatus): boolean => hasEtcd && hasGateway && (store === 'leader' || store === 'standby');

export const describeProblems = (statuses: readonly MemberStatus[]): string =>
  statuses.map(({ address, store, problems }) => `${address}: ${problems.join(' ') || `its store is ${store}.`}`).join(' ');

export class Members {
  /** By number: why a member cannot be used over SSH. */
  readonly absent = new Map<number, CliFailure>();

  constructor(
    readonly session: Session,
    public roster: Roster,
  ) {}

  /** Finds the members through any that answers. Throws CliFailure. */
  static async find(session: Session): Promise<Members> {
    const { known, options } = session;
    const copies = new Map<Server, Roster | CliFailure>();
    const ask = (servers: readonly Server[]) => allEnded(servers.map(async (server) => copies.set(server, copies.get(server) ?? (await rosterOn(server)))));
    const newest = (id: string | undefined) =>
      newestOf([...copies.values()].map((copy) => (copy instanceof CliFailure || copy.id !== (id ?? copy.id) ? undefined : copy)));
    const logins = known?.logins.map((login) => ({ ...login, user: options.user ?? login.user })) ?? [loginOf(options.via ?? '', options.user)];
    await ask(logins.map((login) => session.to(login)));
    let roster = newest(options.via === undefined ? known?.id : undefined);
    if (roster === undefined)
      throw (
        [...copies.values()].find((copy) => copy instanceof CliFailure) ??
        refused('members-unknown', 'These servers run another Holdfast now. Name one: --via HOST')
      );
    const members = new Members(session, roster);
    do {
      members.roster = roster;
      await ask(members.servers);
      roster = newest(roster.id) ?? roster;
    } while (roster.generation > members.roster.generation);
    for (const member of roster.members) {
      const copy = copies.get(members.serverOf(member));
      if (copy instanceof CliFailure) members.absent.set(member.number, copy);
      else if (copy?.id !== roster.id) members.absent.set(member.number, refused('not-a-member', `${member.host} belongs to another Holdfast.`));
    }
    if (members.present.length === 0) members.requirePresent(roster.members);
    session.remember(roster);
    return members;
  }

  get servers(): Server[] {
    return this.roster.members.map((member) => this.serverOf(member));
  }

  get present(): RosterMember[] {
    return this.roster.members.filter(({ number }) => !this.absent.has(number));
  }

  serverOf(member: RosterMember): Server {
    return this.session.to({ ...member, user: this.session.options.user ?? member.user });
  }

  /** Finds a member by its name, host or address. Throws CliFailure. */
  named(text: string, among = this.roster.members): RosterMember {
    const login = loginOf(text);
    const found = among.find((each) => isSamePlace(each, login)) ?? among.find((each) => [nameOf(each), each.host, each.address].includes(login.host));
    if (found === undefined) throw refused('not-a-member', `${text} is not a member. They are: ${this.roster.members.map(({ host }) => host).join(', ')}.`);
    return found;
  }

  /** Locks these members for a change. Throws CliFailure. */
  async lock(members: readonly RosterMember[]): Promise<void> {
    if (this.roster.stage === 'empty') throw refused('spread-incomplete', 'The installation was interrupted. Repeat: ./holdfast control-plane spread …');
    this.requirePresent(members);
    const servers = members.map((member) => this.serverOf(member));
    await this.session.lock(servers);
    const now = newestOf(await allEnded(servers.map((server) => server.readJson<Roster>(ROSTER_FILE))));
    if ((now?.generation ?? 0) > this.roster.generation) throw refused('members-busy', 'Another command has just changed the members. Repeat this one.');
  }

  /** Records a change on all members, before it is carried out. */
  async save(change: Partial<Roster>): Promise<void> {
    const members = (change.members ?? this.roster.members).map((member) => ({ ...member, fingerprint: this.serverOf(member).login.fingerprint }));
    this.roster = { ...this.roster, ...change, members, generation: this.roster.generation + 1 };
    for (const server of this.servers) await server.put({ [ROSTER_FILE]: JSON.stringify(this.roster) });
    this.session.remember(this.roster);
  }

  installedOn(member: RosterMember): Promise<Installed | undefined> {
    return this.serverOf(member).readJson<Installed>(INSTALLED_FILE);
  }

  async softwareOn(member: RosterMember): Promise<Software> {
    const installed = await this.installedOn(member);
    if (installed === undefined) throw failed('member-failed', `${INSTALLED_FILE} is missing on ${member.host}.`, 'Replace that member.');
    return installed.software;
  }

  async isCurrent(member: RosterMember, software: Software): Promise<boolean> {
    return (await this.installedOn(member))?.digest === this.digestFor(member, software);
  }

  /** Makes a member what the roster says. It restarts only what has changed, and does not wait for the others. */
  async install(member: RosterMember, software: Software): Promise<void> {
    const server = this.serverOf(member);
    const certified = digestOf([JSON.stringify(this.roster.settings), software.release]);
    const certificate = (await this.installedOn(member))?.certified === certified ? {} : await certify(this.roster, member);
    await server.put({ ...certificate, ...filesOf(this.roster, member), [INSTALLED_FILE]: JSON.stringify({ software, certified }) });
    if (this.roster.settings.apiCertificate === undefined) await server.run('Removing a former certificate', ['rm', '-f', MEMBER.apiCertificate]);
    await server.run('The installation', ['in_turn', ...memberCommand(software, 'install')]);
    const { to } = this.roster.settings.backups;
    if (to === DEFAULT_BACKUP_FOLDER) await server.run(`Creating ${to}`, ['install', '-d', '-m', '700', '-o', MEMBER.account, '-g', MEMBER.account, to]);
    await requireWritable(server, this.roster.settings);
    await server.put({ [INSTALLED_FILE]: JSON.stringify({ software, certified, digest: this.digestFor(member, software) }) });
  }

  /** Runs one of a member's own commands. */
  tell(member: RosterMember, what: string, ...argv: readonly string[]): Promise<string> {
    return this.serverOf(member).run(what, [`${MEMBER.programs}/member`, ...argv]);
  }

  /** A member that is cut off sees the others as down, so they are asked in turn until one has a quorum. */
  async statuses(): Promise<MemberStatus[]> {
    let [seen, failure]: [MemberStatus[] | undefined, unknown] = [undefined, undefined];
    for (const member of this.present) {
      try {
        seen = JSON.parse(await this.tell(member, 'Asking for the status', 'status')) as MemberStatus[];
        if (seen.some(({ hasEtcd }) => hasEtcd)) break;
      } catch (error) {
        failure = error;
      }
    }
    if (seen === undefined) throw failure;
    return seen;
  }

  async leader(): Promise<RosterMember | undefined> {
    const name = (await this.statuses()).find(({ store }) => store === 'leader')?.name;
    return this.roster.members.find((member) => nameOf(member) === name);
  }

  /** The time starts again while a copy of the store grows. Throws CliFailure. */
  async waitUntil(what: string, holds: (statuses: MemberStatus[]) => boolean, timeoutMs = WAIT_MS): Promise<MemberStatus[]> {
    let smallest = 0;
    const hasProgressed = async (): Promise<boolean> => {
      if (!(await this.statuses()).some(({ store }) => store === 'catching-up')) return false;
      const measuring = ['sh', '-c', 'du -sm "$1" | cut -f 1', 'sh', `${MEMBER.store}/base`];
      const before = smallest;
      smallest = Math.min(...(await allEnded(this.present.map((member) => this.serverOf(member).run('Measuring the store', measuring)))).map(Number));
      return smallest > before;
    };
    const statuses = await readUntil(() => this.statuses(), holds, { timeoutMs, intervalMs: LOOK_EVERY_MS, hasProgressed });
    if (holds(statuses)) return statuses;
    const next = `On the servers, see journalctl --unit 'holdfastcp-*' and ${MEMBER.home}/log. Then repeat the command.`;
    throw failed('members-not-ready', `Holdfast waited in vain until ${what}. ${describeProblems(statuses)}`, next);
  }

  /** Returns the active member. */
  async waitUntilWhole(): Promise<RosterMember> {
    const statuses = await this.waitUntil('all members are ready and one is active', (all) => all.every(isReady) && all.some(({ isActive }) => isActive));
    return this.named(statuses.find(({ isActive }) => isActive)?.name ?? '');
  }

  /** Returns when the member's API answers. */
  async moveTo(member: RosterMember): Promise<void> {
    this.session.context.say(`Making ${member.host} the active member …`);
    await this.tell(member, 'The move', 'move', nameOf(member));
    await this.waitUntil(`${member.host} is active`, (all) => all.some(({ name, isActive }) => isActive && name === nameOf(member)));
  }

  /** Throws CliFailure unless the two others can work without this member. */
  async requireSpared(member: RosterMember): Promise<void> {
    const others = this.roster.members.filter(({ number }) => number !== member.number).map(nameOf);
    const seen = (await this.statuses()).filter(({ name }) => others.includes(name));
    const unready = seen.filter((status) => !isReady(status));
    if (seen.length === others.length && unready.length === 0) return;
    throw refused(
      'member-needed',
      `Holdfast would stop without ${member.host}, since another member is not ready. ${describeProblems(unready)} Repair or replace that one first.`,
    );
  }

  requirePresent(members: readonly RosterMember[]): void {
    const cause = members.map(({ number }) => this.absent.get(number)).find((failure) => failure !== undefined);
    if (cause !== undefined) throw refused(cause.problem.code, `This command needs a member that cannot be used. ${cause.message}`);
  }

  private digestFor(member: RosterMember, software: Software): string {
    return digestOf([configurationOf(this.roster, member), JSON.stringify(this.roster.settings), software.release]);
  }
}

/** Tries the user's folders as the members' account. Throws CliFailure. */
export const requireWritable = async (server: Server, { backups, environment }: Settings): Promise<void> => {
  for (const to of [backups.to, environment['HOLDFAST_AUDIT_CHECKPOINTS']]) {
    if (to === undefined || to === DEFAULT_BACKUP_FOLDER) continue;
    await server.run(`Writing to ${to} as ${MEMBER.account}`, [...AS_ACCOUNT, 'sh', '-ec', 'file=$(mktemp -p "$1"); rm "$file"', 'sh', to]);
  }
};

const rosterOn = async (server: Server): Promise<Roster | CliFailure> => {
  try {
    return (await server.readJson<Roster>(ROSTER_FILE)) ?? refused('not-a-member', `${server.host} is not a member of a Holdfast on three servers.`);
  } catch (error) {
    if (error instanceof CliFailure) return error;
    throw error;
  }
};

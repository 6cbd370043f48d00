// Projects, their members and their roles. The permissions of each role are in the API's table of permissions.
import { ROLES } from '../grammar/terms.js';
import { accept, refuse, type Decision } from '../kernel/decision.js';
import type { RecordedFact } from '../kernel/fact.js';

/** Holds everything that was made without a project. It always exists. */
export const DEFAULT_PROJECT = 'default';

export { ROLES };
export type Role = (typeof ROLES)[number];

export type MemberKind = 'person' | 'service-account';

/** A person or a service account in one project. */
export interface Member {
  readonly id: string;
  readonly project: string;
  readonly kind: MemberKind;
  readonly name: string;
  readonly role: Role;
  /** False for a person who has not yet accepted the invitation. */
  readonly hasJoined: boolean;
}

interface MemberData {
  project: string;
  memberId: string;
  name: string;
  role: Role;
}

/** What happens to a project and its members, in stream `project-{name}`. */
export type ProjectEvent =
  | { type: 'ProjectCreated'; data: { project: string } }
  | { type: 'MemberInvited'; data: MemberData }
  | { type: 'InvitationAccepted'; data: MemberData & { issuer?: string } }
  | { type: 'ServiceAccountCreated'; data: MemberData }
  | { type: 'MemberRoleChanged'; data: MemberData & { formerRole: Role } }
  | { type: 'MemberRemoved'; data: MemberData };

/** `project` is absent if the session belongs to a token of the installation. */
interface SessionData {
  sessionId: string;
  project?: string;
}

/** What happens to a browser's session, in stream `session-{id}`. */
export type SessionEvent =
  | { type: 'SignInLinkCreated'; data: SessionData }
  | { type: 'SessionStarted'; data: SessionData & { method: SignInMethod } }
  /** The session has moved to this project. The fact does not name the former one, which this project's members must not learn. */
  | { type: 'SessionSwitched'; data: SessionData }
  | { type: 'SessionEnded'; data: SessionData };

export type SignInMethod = 'token' | 'link' | 'invitation' | 'oidc';

export const projectStream = (project: string): string => `project-${project}`;
export const sessionStream = (sessionId: string): string => `session-${sessionId}`;

/** Returns a name such as `token:ci` or `person:shop/alice`. It includes the project, so that nobody can appear as an actor of another project or of the installation. */
export const actorIn = (project: string, kind: MemberKind | 'token', name: string): string => `${kind}:${project === DEFAULT_PROJECT ? '' : `${project}/`}${name}`;

/** Takes a cluster's state, or the data of its first fact. */
export const projectOfCluster = ({ project = DEFAULT_PROJECT }: { readonly project?: string }): string => project;

/** Returns the project that a fact belongs to, or the cluster whose project that is. Returns neither for a fact of the installation. */
export const ownerOfFact = ({ stream, type, data }: Pick<RecordedFact, 'stream' | 'type' | 'data'>): { readonly project?: string; readonly clusterId?: string } => {
  if (/^(?:host|machine)-/.test(stream)) return {};
  const { project, clusterId = /^(?:cluster|health|backups|credentials)-(.+)/.exec(stream)?.[1] } = data as { project?: string; clusterId?: string };
  if (project !== undefined || type === 'ClusterRequested') return { project: projectOfCluster(data) };
  return clusterId === undefined ? {} : { clusterId };
};

export const isAtLeast = (role: Role, lowest: Role): boolean => ROLES.indexOf(role) >= ROLES.indexOf(lowest);

/**
 * Reports whether a caller may give a role, take it away, and end the tokens and sessions of those who have it.
 * @param own undefined for a token of the installation
 */
export const mayManage = (own: Role | undefined, other: Role): boolean => own === undefined || own === 'owner' || (own === 'admin' && !isAtLeast(other, 'admin'));

/** @param members the project's present members, as in all decisions here */
export const decideNewMember = (members: readonly Member[], member: Member): Decision<ProjectEvent> => {
  if (members.some(({ kind, name }) => kind === member.kind && name === member.name)) return refuse('conflict', 'name-in-use', `Project ${member.project} already has a member named ${member.name}. Choose another name, or remove that member first.`);
  if (member.kind === 'person') return accept({ type: 'MemberInvited', data: dataOf(member) });
  return member.role === 'owner' ? ownerIsPerson() : accept({ type: 'ServiceAccountCreated', data: dataOf(member) });
};

/** @param role undefined removes the member */
export const decideRole = (members: readonly Member[], member: Member, role: Role | undefined): Decision<ProjectEvent> => {
  if (role === member.role) return accept();
  if (role === 'owner' && member.kind !== 'person') return ownerIsPerson();
  const owners = members.filter((each) => each.role === 'owner' && each.hasJoined);
  if (owners.length === 1 && owners.some(({ id }) => id === member.id)) return refuse('conflict', 'last-owner', `${member.name} is the last owner of project ${member.project}. Make another person an owner first.`);
  if (role === undefined) return accept({ type: 'MemberRemoved', data: dataOf(member) });
  return accept({ type: 'MemberRoleChanged', data: { ...dataOf(member), role, formerRole: member.role } });
};

const ownerIsPerson = (): Decision<ProjectEvent> => refuse('invalid', 'owner-must-be-person', 'A service account cannot be an owner. Choose admin, operator or viewer.');

const dataOf = ({ project, id, name, role }: Member): MemberData => ({ project, memberId: id, name, role });

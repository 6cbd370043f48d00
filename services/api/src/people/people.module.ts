import { DEFAULT_PROJECT, mayManage, ROLES, type Decision, type MemberKind, type ProjectEvent, type Role } from '@holdfast/domain';
import type { MemberChange, MemberListing } from '@holdfast/infra/access';
import { Body, Controller, Delete, Get, Inject, Module, Param, Post, Put, Query, Req } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { originOf } from '../access/access-hook.js';
import { allows, permissionsOf } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers, Context, metaOf, reason, reasonQuery, type RequestContext } from '../http/requests.js';
import { asName } from '../http/values.js';
import { notFound, Problem, refused } from '../problems/problem.js';
import { requireSecondPerson } from '../proposals/second-person.js';
import { DeviceLoginsController } from './device-logins.controller.js';
import { OidcController } from './oidc.controller.js';
import { SessionsController } from './sessions.controller.js';

const role = z.enum(ROLES).meta({ id: 'Role' });

const projectBody = z
  .strictObject({ name: asName(z.string().regex(/^[a-z][a-z0-9-]{0,39}$/, 'Expected 1 to 40 letters, digits and hyphens, beginning with a letter.')), reason })
  .meta({ id: 'ProjectBody' });
const projectView = z.object({ name: z.string(), role: role.optional().meta({ description: 'Yours; absent for an installation token.' }) }).meta({ id: 'Project' });
const projectList = z.object({ items: z.array(projectView) }).meta({ id: 'ProjectList' });

const memberBody = z
  .strictObject({
    name: asName(z.string().regex(/^[a-z0-9][a-z0-9._@+'-]{0,99}$/, "Expected 1 to 100 letters, digits and the characters . _ @ + ' -."))
      .meta({ description: 'Identifies the actor in events. It may be an email address, but it is not verified and no mail is sent.' }),
    role,
    reason,
  })
  .meta({ id: 'MemberBody' });
const roleBody = z.strictObject({ role, reason }).meta({ id: 'RoleBody' });

const memberView = z
  .object({
    id: z.string(),
    name: z.string(),
    actor: z.string(),
    role,
    createdAt: z.iso.datetime(),
    createdBy: z.string().meta({ description: 'Actor.' }),
    invitationExpiresAt: z.iso.datetime().optional().meta({ description: 'Present until the person accepts the invitation.' }),
    identity: z.object({ issuer: z.string(), subject: z.string() }).optional().meta({ description: 'Who accepted the invitation, according to the OpenID provider. Needs the permission `member.write`.' }),
  })
  .meta({ id: 'Member' });
const memberList = z.object({ items: z.array(memberView) }).meta({ id: 'MemberList' });
const invitation = z.object({ url: z.string().meta({ description: 'Shown only once. Whoever opens it first, within 7 days, becomes the member.' }) }).meta({ id: 'Invitation' });

/** Projects, and the people and service accounts of the caller's project. */
@ApiTags('people')
@Controller('v1')
class PeopleController {
  constructor(@Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies) {}

  @Get('projects')
  @Answers(200, 'Lists the projects that you may act in. The header Holdfast-Project chooses one for a request.', projectList)
  async projects(@Context() { token }: RequestContext): Promise<z.infer<typeof projectList>> {
    const { members } = this.ports;
    if (token.session?.person !== undefined) return { items: (await members.of(token.session.person)).map((member) => ({ name: member.project, role: member.role })) };
    return { items: allows(token, 'project.manage') ? (await members.projects()).map((name) => ({ name })) : [{ name: token.project, role: token.role }] };
  }

  @Post('projects')
  @Answers(201, 'Creates a project without members. Invite its first owner next.', projectView)
  async createProject(@Context() context: RequestContext, @Body({ schema: projectBody }) { name, reason: why }: z.infer<typeof projectBody>): Promise<z.infer<typeof projectView>> {
    if (await this.ports.members.createProject(name, metaOf(context, why))) return { name };
    throw new Problem(409, 'name-in-use', `Project ${name} already exists${name === DEFAULT_PROJECT ? ', as in every installation' : ''}. Choose another name.`);
  }

  @Get('members')
  @Answers(200, 'Lists the people of the project by name, including invited ones.', memberList)
  members(@Context() context: RequestContext): Promise<z.infer<typeof memberList>> {
    return this.list(context, 'person');
  }

  @Post('members')
  @Answers(201, 'Invites a person. An owner can give any role, an admin only operator and viewer.', invitation)
  async invite(@Context() context: RequestContext, @Req() request: FastifyRequest, @Body({ schema: memberBody }) { reason: why, ...wish }: z.infer<typeof memberBody>): Promise<z.infer<typeof invitation>> {
    await this.awaitApproval(context, 'invite-member', wish, why);
    const added = accepted(await this.ports.members.add(changeBy(context, why), { ...wish, kind: 'person' }));
    return { url: `${originOf(request, this.ports)}/sign-in#invitation=${added.invitation}` };
  }

  @Put('members/:member')
  @Answers(204, 'Changes a person’s role, also for their tokens and sessions. The last owner cannot be demoted.')
  async changeRole(@Context() context: RequestContext, @Param('member') member: string, @Body({ schema: roleBody }) body: z.infer<typeof roleBody>): Promise<void> {
    const people = (await this.ports.members.list(context.project)).filter(({ kind }) => kind === 'person');
    const found = people.find(({ id, name }) => id === member || name === member);
    if (found === undefined) throw notFound('unknown-member', `There is no member ${member}.`);
    const input = { memberId: found.id, name: found.name, role: body.role };
    await this.awaitApproval(context, 'change-role', input, body.reason);
    accepted(await this.ports.members.changeRole(changeBy(context, body.reason), 'person', found.id, body.role));
  }

  @Delete('members/:member')
  @Answers(204, 'Removes a person with their tokens, sessions and open invitations, or withdraws an invitation. The last owner cannot be removed.')
  async remove(@Context() context: RequestContext, @Param('member') member: string, @Query({ schema: reasonQuery }) query: z.infer<typeof reasonQuery>): Promise<void> {
    accepted(await this.ports.members.changeRole(changeBy(context, query.reason), 'person', member, undefined));
  }

  @Get('service-accounts')
  @Answers(200, 'Lists the service accounts of the project by name.', memberList)
  serviceAccounts(@Context() context: RequestContext): Promise<z.infer<typeof memberList>> {
    return this.list(context, 'service-account');
  }

  @Post('service-accounts')
  @Answers(204, 'Creates a service account: a member for programs, whose tokens depend on no person.')
  async createServiceAccount(@Context() context: RequestContext, @Body({ schema: memberBody }) { reason: why, ...wish }: z.infer<typeof memberBody>): Promise<void> {
    accepted(await this.ports.members.add(changeBy(context, why), { ...wish, kind: 'service-account' }));
  }

  @Put('service-accounts/:account')
  @Answers(204, 'Changes a service account’s role, also for its tokens.')
  async changeServiceAccount(@Context() context: RequestContext, @Param('account') account: string, @Body({ schema: roleBody }) body: z.infer<typeof roleBody>): Promise<void> {
    accepted(await this.ports.members.changeRole(changeBy(context, body.reason), 'service-account', account, body.role));
  }

  @Delete('service-accounts/:account')
  @Answers(204, 'Removes a service account, and revokes its tokens.')
  async removeServiceAccount(@Context() context: RequestContext, @Param('account') account: string, @Query({ schema: reasonQuery }) query: z.infer<typeof reasonQuery>): Promise<void> {
    accepted(await this.ports.members.changeRole(changeBy(context, query.reason), 'service-account', account, undefined));
  }

  /** A new or promoted person can approve proposals, so one person alone must not make one. Throws 403. */
  private async awaitApproval(context: RequestContext, kind: 'invite-member' | 'change-role', input: { role: Role }, why?: string): Promise<void> {
    changeBy(context, why).authorize(context.token.role, input.role);
    await requireSecondPerson(this.ports, context, { kind, input, permissions: ['member.write'], reason: why });
  }

  private async list({ project, token }: RequestContext, wanted: MemberKind): Promise<z.infer<typeof memberList>> {
    const view = ({ project: _, kind: __, hasJoined: ___, identity, ...member }: MemberListing) => ({ ...member, identity: allows(token, 'member.write') ? identity : undefined });
    return { items: (await this.ports.members.list(project)).filter(({ kind }) => kind === wanted).map(view) };
  }
}

const changeBy = (context: RequestContext, why: string | undefined): MemberChange => ({
  project: context.project,
  meta: metaOf(context, why),
  byMemberId: context.token.member?.id,
  authorize: (own: Role | undefined, other: Role): void => {
    if (!mayManage(own, other)) throw new Problem(403, 'beyond-own-role', `The role ${own} cannot grant or revoke the role ${other}. Ask an owner.`);
    // Otherwise a limited token could invite its own holder, and so shed its limits.
    const beyond = permissionsOf({ role: other }).filter((permission) => !allows(context.token, permission));
    if (beyond.length > 0) throw new Problem(403, 'beyond-own-permissions', `The role ${other} has permissions that your token lacks: ${beyond.join(', ')}.`, { permissions: beyond });
  },
});

const accepted = <Result extends Decision<ProjectEvent>>(decision: Result): Result => {
  if (!decision.accepted) throw refused(decision.refusal);
  return decision;
};

@Module({ controllers: [PeopleController, SessionsController, OidcController, DeviceLoginsController] })
export class PeopleModule {}

import type { Role } from '@holdfast/domain';
import { ROLES } from '@holdfast/domain/grammar';
import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import { insist, type CliContext } from '../context.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine, showTime } from '../output/format.js';
import { malformed } from '../problem.js';
import { addPolicyCommands } from '../proposals/policies.js';

type Member = components['schemas']['Member'];
type Why = { reason?: string };

const roleOption = (): Option => new Option('--role <role>', "the member's role").choices(ROLES).makeOptionMandatory();

/** Runs a request, and reports it in one sentence. */
const report = async (context: CliContext, request: (api: HoldfastApi) => Promise<unknown>, document: object, sentence: string): Promise<void> => {
  await request(new HoldfastApi(context));
  context.document(document);
  context.print(`${escapeLine(sentence)}\n`);
};

const listProjects: Leaf<object> = {
  usage: 'list',
  summary: 'List the projects that your token may act in; --project or HOLDFAST_PROJECT chooses one',
  examples: ['./holdfast projects list', './holdfast clusters list --project shop'],
  run: async (context) => {
    const api = new HoldfastApi(context);
    const [page, { project }] = await Promise.all([api.GET('/v1/projects'), api.GET('/v1/session')]);
    context.rows(page.items, [{ header: 'name', cell: (row) => row.name }, { header: 'role', cell: (row) => row.role ?? 'installation' }, { header: 'chosen', cell: (row) => (row.name === project ? 'yes' : 'no') }], page);
  },
};

const createProject: Leaf<Why> = {
  usage: 'create <name>',
  summary: 'Create a project; needs an installation token',
  examples: ['./holdfast projects create shop'],
  options: [reasonOption()],
  run: async (context, [name = ''], { reason }) => {
    await report(context, (api) => api.POST('/v1/projects', { body: { name, reason } }), { name }, `Project ${name} was created.`);
    context.say(`Next: ./holdfast members invite NAME --role owner --project ${name}`);
  },
};

const stateOf = ({ invitationExpiresAt }: Member): string => {
  if (invitationExpiresAt === undefined) return 'active';
  return Date.parse(invitationExpiresAt) > Date.now() ? 'invited' : 'invitation expired';
};

const listing = (noun: 'members' | 'service-accounts', summary: string): Leaf<object> => ({
  usage: 'list',
  summary,
  examples: [`./holdfast ${noun} list`, `./holdfast ${noun} list --project shop --json`],
  run: async (context) => {
    const page = await new HoldfastApi(context).GET(`/v1/${noun}`);
    context.rows(
      page.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'role', cell: (row) => row.role },
        { header: 'state', cell: stateOf },
        { header: 'created', cell: (row) => showTime(row.createdAt, context.atTerminal) },
        { header: 'by', cell: (row) => row.createdBy },
      ],
      page,
      `This project has no ${noun.replace('-', ' ')}.`,
    );
  },
});

const invite: Leaf<Why & { role: Role }> = {
  usage: 'invite <name>',
  summary: 'Invite a person; the link is printed once, and works once within 7 days',
  examples: ['./holdfast members invite alice@example.org --role operator', './holdfast members invite bob --role owner --project shop'],
  options: [roleOption(), reasonOption()],
  run: async (context, [name = ''], { role, reason }) => {
    const invitation = await new HoldfastApi(context).POST('/v1/members', { body: { name, role, reason } });
    context.document(invitation);
    context.print(`${escapeLine(invitation.url)}\n`);
    context.say(`Send this link only to ${name}: whoever opens it first becomes the member.`);
  },
};

const createServiceAccount: Leaf<Why & { role: Role }> = {
  usage: 'create <name>',
  summary: 'Create a service account, whose tokens belong to no person',
  examples: ['./holdfast service-accounts create ci --role operator'],
  options: [roleOption(), reasonOption()],
  run: async (context, [name = ''], { role, reason }) => {
    await report(
      context,
      (api) => api.POST('/v1/service-accounts', { body: { name, role, reason } }),
      { name, role },
      `Service account ${name} was created.`,
    );
    context.say(`Next: ./holdfast tokens create ${name}-1 --service-account ${name}`);
  },
};

const settingRole = (noun: 'members' | 'service-accounts'): Leaf<Why & { role: Role }> => ({
  usage: 'change <name>',
  summary: 'Change the role; existing tokens and sessions get it immediately',
  examples: [`./holdfast ${noun} change ${noun === 'members' ? 'alice@example.org' : 'ci'} --role viewer`],
  options: [roleOption(), reasonOption()],
  run: (context, [name = ''], { role, reason }) => report(context, (api) => api.send('PUT', `/v1/${noun}/${encodeURIComponent(name)}`, { role, reason }), { name, role }, `${name} has the role ${role}.`),
});

const removing = (noun: 'members' | 'service-accounts', summary: string): Leaf<Why> => ({
  usage: 'remove <name>',
  summary,
  examples: [`./holdfast ${noun} remove ${noun === 'members' ? 'alice@example.org' : 'ci'} --yes --reason "no longer needed"`],
  options: [reasonOption()],
  run: async (context, [name = ''], { reason }) => {
    await insist(context, `Remove ${escapeLine(name)}, and revoke their tokens?`);
    const query = { reason };
    const remove = (api: HoldfastApi): Promise<unknown> =>
      noun === 'members' ? api.DELETE('/v1/members/{member}', { params: { path: { member: name }, query } }) : api.DELETE('/v1/service-accounts/{account}', { params: { path: { account: name }, query } });
    await report(context, remove, { removed: name }, `${name} was removed.`);
  },
});

const listSessions: Leaf<object> = {
  usage: 'list',
  summary: 'List signed-in browsers: yours, and those of the project if you manage its members',
  examples: ['./holdfast sessions list'],
  run: async (context) => {
    const page = await new HoldfastApi(context).GET('/v1/sessions');
    context.rows(
      page.items,
      [
        { header: 'id', cell: (row) => row.id },
        { header: 'actor', cell: (row) => row.actor },
        { header: 'by', cell: (row) => row.method },
        { header: 'started', cell: (row) => showTime(row.startedAt, context.atTerminal) },
        { header: 'address', cell: (row) => row.address },
        { header: 'browser', cell: (row) => row.userAgent },
      ],
      page,
      'No browsers are signed in.',
    );
  },
};

const endSessions: Leaf<{ all?: true }> = {
  usage: 'end [session]',
  summary: 'End a session, or all of yours',
  examples: ['./holdfast sessions end 9b0e6f2b8f8e7a11', './holdfast sessions end --all'],
  options: [new Option('--all', 'sign yourself out everywhere')],
  run: async (context, [session], { all }) => {
    if ((session === undefined) === (all === undefined)) throw malformed('Give either a session’s id or --all.');
    const api = new HoldfastApi(context);
    if (session !== undefined) await api.DELETE('/v1/sessions/{session}', { params: { path: { session } } });
    const { ended } = session === undefined ? await api.DELETE('/v1/sessions') : { ended: 1 };
    context.document({ ended });
    context.print(`Sessions ended: ${ended}.\n`);
  },
};

const signInLink: Leaf<object> = {
  usage: 'link',
  summary: 'Print a link that signs a browser in with your token; it works once, within 10 minutes',
  examples: ['./holdfast sessions link', './holdfast sessions link --project shop'],
  run: async (context) => {
    const link = await new HoldfastApi(context).POST('/v1/sign-in-links');
    context.document(link);
    context.print(`${escapeLine(link.url)}\n`);
  },
};

export const addPeopleCommands = (program: Command, running: Running): void => {
  const add = (noun: string, summary: string, ...leaves: Leaf<never>[]): Command => {
    const command = program.command(noun).summary(summary).description(`${summary}.`);
    for (const leaf of leaves) addLeaf(command, running, leaf);
    return command;
  };
  addPolicyCommands(add('projects', 'Projects: create, list, policies, policy', createProject, listProjects), running);
  add(
    'members',
    'Project members: invite, list, change, remove',
    invite,
    listing('members', 'List the members, including invited ones'),
    settingRole('members'),
    removing('members', 'Remove a person with their tokens and sessions, or withdraw an invitation'),
  );
  add(
    'service-accounts',
    'Accounts for programs: create, list, change, remove',
    createServiceAccount,
    listing('service-accounts', 'List the service accounts of the project'),
    settingRole('service-accounts'),
    removing('service-accounts', 'Remove a service account, and revoke its tokens'),
  );
  add('sessions', 'Signed-in browsers: link, list, end', signInLink, listSessions, endSessions);
};

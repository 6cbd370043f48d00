import { Alert, Code, Radio, Stack, Text, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, faultOf, send, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import LOWEST_ROLES from '../api/roles.generated.json';
import { Copyable, useSession } from '../parts/controls.js';
import { FormButton } from '../parts/form-button.js';
import { State, Time } from '../parts/format.js';
import { DataTable, Empty, Loaded, Page, Section } from '../parts/page.js';

type Member = Schemas['Member'];
type Role = Schemas['Role'];
type Kind = 'members' | 'service-accounts';

const ROLES: Readonly<Record<Role, string>> = {
  viewer: 'Sees clusters, operations and plans, and changes nothing.',
  operator: 'Also fails over, repairs, backs up, and sees the application’s password.',
  admin: 'Also creates, restores and deletes clusters, and manages operators and viewers.',
  owner: 'Also manages all members, and can delete a cluster with its backups.',
};
const ROLE_NAMES = Object.keys(ROLES) as Role[];

export const useMembers = (kind: Kind, enabled = true) =>
  useLive({ key: [kind], load: () => answer(api.GET(`/v1/${kind}`)), follows: ({ stream }) => stream.startsWith('project-'), enabled });

/** Returns why an admin cannot manage those who have this role. */
export const useRoleRefusal = (): ((role: Role) => string | undefined) => {
  const own = useSession().role;
  return (role) => (own === 'admin' && (role === 'admin' || role === 'owner') ? `Only an owner can manage an ${role}.` : undefined);
};

export const MembersPage = (): ReactNode => {
  const { project, permissions } = useSession();
  const invite = useChange((body: Schemas['MemberBody']) => answer(api.POST('/v1/members', { body })));
  const create = useChange((body: Schemas['MemberBody']) => answer(api.POST('/v1/service-accounts', { body })));
  const bodyOf = (form: (name: string) => string): Schemas['MemberBody'] => ({ name: form('name'), role: form('role') as Role });
  const inviteButton = (
    <FormButton
      label="Invite"
      variant="filled"
      title="Invite a person"
      verb="Create the link"
      permission="member.write"
      change={invite}
      submit={bodyOf}
      hint="You get a link to pass on. Holdfast sends no email."
      errorsAt={['name']}
    >
      <TextInput name="name" label="Name" description="Such as alice@example.org. The audit log shows it." required data-autofocus error={faultOf(invite.error, 'name')} />
      <RoleChoice kind="members" />
    </FormButton>
  );
  const createButton = (
    <FormButton
      label="Add service account"
      title="Add a service account"
      verb="Add"
      permission="member.write"
      change={create}
      submit={bodyOf}
      errorsAt={['name']}
    >
      <TextInput name="name" label="Name" required data-autofocus error={faultOf(create.error, 'name')} />
      <RoleChoice kind="service-accounts" />
    </FormButton>
  );
  return (
    <Page title="Members" description={`Who has access to the project ${project}.`} actions={<>{permissions.includes('project.manage') && <NewProject />}{inviteButton}</>}>
      {invite.isSuccess && <ShownOnce title={`Invitation for ${invite.variables.name}`} secret={invite.data.url} what="the link" close={invite.reset}>Send it only to this person: whoever opens it first, within 7 days, becomes the member.</ShownOnce>}
      <Section title="People">
        <MemberTable kind="members" label="People" empty={<Empty title="No members yet" />} />
      </Section>
      <Section title="Service accounts" description="Accounts for programs. Their tokens are not tied to a person." actions={createButton}>
        <MemberTable kind="service-accounts" label="Service accounts" empty={<Text c="dimmed">No service accounts yet.</Text>} />
      </Section>
      <Section title="Roles">
        <DataTable label="Roles" rows={ROLE_NAMES} keyOf={String} columns={{ Role: (role) => <Text fw={600} style={{ whiteSpace: 'nowrap' }}>{role}</Text>, 'What it may do': (role) => <RoleRights role={role} /> }} />
      </Section>
    </Page>
  );
};

/** A secret that the API shows this once. */
export const ShownOnce = ({ title, secret, what, close, children }: { title: string; secret: string; what: string; close: () => void; children: ReactNode }): ReactNode => (
  <Alert color="green" title={title} withCloseButton closeButtonLabel={`Hide ${what}`} onClose={close}>
    <Stack gap="xs">
      <Text>Copy {what} now: it cannot be shown again. {children}</Text>
      <Copyable text={secret} what={what} />
    </Stack>
  </Alert>
);

const RoleRights = ({ role }: { role: Role }): ReactNode => (
  <details>
    <summary style={{ cursor: 'pointer', minHeight: 24 }}>{ROLES[role]}</summary>
    {Object.entries(LOWEST_ROLES).map(([permission, lowest]) => lowest === role && <Code key={permission} display="inline-block" m={2}>{permission}</Code>)}
  </details>
);

const RoleChoice = ({ kind, present = 'viewer' }: { kind: Kind; present?: Role }): ReactNode => {
  const refusalOf = useRoleRefusal();
  return (
    <Radio.Group name="role" label="Role" defaultValue={present}>
      <Stack gap="xs" mt={6}>
        {ROLE_NAMES.map((role) => (kind === 'members' || role !== 'owner') && <Radio key={role} value={role} label={role} description={refusalOf(role) ?? ROLES[role]} disabled={refusalOf(role) !== undefined} />)}
      </Stack>
    </Radio.Group>
  );
};

const MemberTable = ({ kind, label, empty }: { kind: Kind; label: string; empty: ReactNode }): ReactNode => {
  const { actor } = useSession();
  return (
    <Loaded query={useMembers(kind)} lines={2}>
      {({ items }) => items.length === 0 ? empty : (
        <DataTable
          label={label}
          rows={items}
          keyOf={({ id }) => id}
          columns={{
            Name: (member) => <Text fw={600} title={member.identity && `${member.identity.subject} at ${member.identity.issuer}`}>{member.name}{member.actor === actor && ' (you)'}</Text>,
            Role: ({ role }) => role,
            State: ({ invitationExpiresAt: until }) => until === undefined ? <State look="good">Active</State> : Date.parse(until) > Date.now() ? <State look="waiting">Invited</State> : <State look="warning">Invitation expired</State>,
            Added: ({ createdAt, createdBy }) => <><Time at={createdAt} /> by {nameOf(createdBy)}</>,
            Actions: (member) => <MemberActions kind={kind} member={member} owners={items.filter(({ role, invitationExpiresAt }) => role === 'owner' && invitationExpiresAt === undefined)} />,
          }}
        />
      )}
    </Loaded>
  );
};

/** `person:shop/alice` → `alice`. */
export const nameOf = (actor: string): string => actor.replace(/^[a-z-]+:(?:.*\/)?/, '');

const MemberActions = ({ kind, member, owners }: { kind: Kind; member: Member; owners: readonly Member[] }): ReactNode => {
  const path = `/v1/${kind}/${member.id}`;
  const change = useChange((role: string) => send('PUT', path, { role }));
  const remove = useChange(() => send('DELETE', path));
  const whyNot = useRoleRefusal()(member.role) ?? (owners.length === 1 && owners.includes(member) ? 'This is the last owner. Appoint another owner first.' : undefined);
  const consequence = member.invitationExpiresAt === undefined ? 'Their tokens are revoked and their sessions end at once. This cannot be undone.' : 'The invitation’s link stops working.';
  return (
    <>
      <FormButton label="Change role" title={`Change the role of ${member.name}`} permission="member.write" whyNot={whyNot} change={change} submit={(form) => form('role')} hint="The new role applies to their tokens and sessions immediately.">
        <RoleChoice kind={kind} present={member.role} />
      </FormButton>
      <FormButton label="Remove" title={`Remove ${member.name}`} verb="Remove" permission="member.write" whyNot={whyNot} change={remove} submit={() => undefined} hint={consequence} />
    </>
  );
};

const NewProject = (): ReactNode => {
  const create = useChange(async (name: string) => {
    await answer(api.POST('/v1/projects', { body: { name } }));
    await answer(api.PUT('/v1/session', { body: { project: name } }));
    location.assign('/members');
  });
  return (
    <FormButton
      label="New project"
      title="Create a project"
      verb="Create"
      permission="project.manage"
      change={create}
      submit={(form) => form('name')}
      hint="A project has its own clusters and members. It cannot be renamed or deleted."
      errorsAt={['name']}
    >
      <TextInput name="name" label="Name" required data-autofocus error={faultOf(create.error, 'name')} />
    </FormButton>
  );
};

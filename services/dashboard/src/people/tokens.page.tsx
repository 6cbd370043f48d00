// What people and programs sign in with: tokens, and the sessions of browsers.
import { DAY_MS } from '@holdfast/domain/grammar';
import { Alert, Button, Checkbox, MultiSelect, NativeSelect, Text, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, faultOf, sessionEvents, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import { useSession } from '../parts/controls.js';
import { FormButton } from '../parts/form-button.js';
import { plural, State, Time } from '../parts/format.js';
import { DataTable, Empty, Loaded, Page, Problem, Section } from '../parts/page.js';
import { nameOf, ShownOnce, useMembers, useRoleRefusal } from './members.page.js';

type Token = Schemas['Token'];
type TokenBody = Schemas['TokenBody'];

const TOKENS = ['tokens'];
const SESSIONS = ['sessions'];
const LIFETIMES = [{ value: '7', label: 'In 7 days' }, { value: '30', label: 'In 30 days' }, { value: '90', label: 'In 90 days' }, { value: '', label: 'The maximum allowed' }];

const isValid = ({ revokedAt, expiresAt }: Token): boolean => revokedAt === undefined && (expiresAt === undefined || Date.parse(expiresAt) > Date.now());

export const TokensPage = (): ReactNode => {
  const { actor, permissions } = useSession();
  const tokens = useLive({ key: TOKENS, load: () => answer(api.GET('/v1/tokens')), follows: ({ stream }) => stream.startsWith('token-'), isVolatile: true });
  const own = tokens.data?.items.find((token) => token.actor === actor)?.holder ?? actor;
  const methods = useLive({ key: ['sign-in-methods'], load: () => answer(api.GET('/v1/sign-in-methods')) });
  const create = useChange((body: TokenBody) => answer(api.POST('/v1/tokens', { body })), TOKENS);
  const rotate = useChange((token: string) => answer(api.POST('/v1/tokens/{token}/rotate', { params: { path: { token } }, body: {} })), TOKENS);
  const needsToken = actor.startsWith('person:') && methods.isSuccess && methods.data.oidc === undefined && tokens.data?.items.some((token) => token.holder === actor && isValid(token)) === false;
  const createButton = (
    <FormButton label="Create token" variant="filled" title="Create a token" verb="Create" permission="token.write" change={create} submit={bodyOf}>
      <TokenFields error={create.error} />
    </FormButton>
  );
  return (
    <Page title="Tokens" description={`For the command line and for programs. A token never does more than its owner’s role allows.${permissions.includes('member.write') ? '' : ' These are yours.'}`} actions={createButton}>
      {needsToken && <Alert color="yellow" title="Create a token now">It is your only way to sign in again when this session ends.</Alert>}
      {create.isSuccess && <ShownOnce title={`Token ${create.variables.name}`} secret={create.data.token} what="the token" close={create.reset}>The command line reads it from the file that HOLDFAST_TOKEN_FILE names.</ShownOnce>}
      {rotate.isSuccess && <ShownOnce title={`Token ${rotate.data.name}`} secret={rotate.data.token} what="the token" close={rotate.reset}>The token that it replaces is revoked.</ShownOnce>}
      <Section title="All tokens">
        <Loaded query={tokens}>
          {({ items }) => items.length === 0 ? <Empty title="There is no token" /> : (
            <DataTable
              label="Tokens"
              rows={items}
              keyOf={({ id }) => id}
              columns={{
                Name: ({ name }) => <Text fw={600}>{name}</Text>,
                State: (token) => (isValid(token) ? <State look="good">Valid</State> : <State look="cancelled">{token.revokedAt === undefined ? 'Expired' : 'Revoked'}</State>),
                Holder: ({ holder }) => (holder === undefined ? 'the installation' : `${nameOf(holder)}${holder.startsWith('service-account:') ? ' (service account)' : ''}`),
                Permissions: ({ permissions: limit, holder }) => <Text maw={320}>{limit?.join(', ') ?? (holder === undefined ? 'all' : 'same as the role')}</Text>,
                Created: ({ createdAt }) => <Time at={createdAt} />,
                'Last used': ({ lastUsedAt }) => (lastUsedAt === undefined ? 'not recorded' : <Time at={lastUsedAt} />),
                Expires: ({ expiresAt }) => (expiresAt === undefined ? 'never' : <Time at={expiresAt} />),
                Actions: (token) => isValid(token) && (
                  <>
                    <FormButton label="Rotate" title={`Rotate ${token.name}`} verb="Rotate" permission="token.write" whyNot={whyNotRotated(token, actor, own)} change={rotate} submit={() => token.id} hint={ROTATION} />
                    <Revoke token={token} />
                  </>
                ),
              }}
            />
          )}
        </Loaded>
      </Section>
    </Page>
  );
};

const ROTATION = 'It is revoked immediately, and replaced by a token with the same owner, permissions and lifetime. Update the programs that use it. Tokens that it created stay valid.';

/** @param own the member who is signed in */
const whyNotRotated = ({ actor, holder }: Token, signedIn: string, own: string): string | undefined => {
  if (actor === signedIn) return 'You are signed in with it. Use ./holdfast tokens rotate.';
  return holder?.startsWith('person:') === true && holder !== own ? 'Only its owner can rotate it.' : undefined;
};

const bodyOf = (form: (name: string) => string): TokenBody => ({
  name: form('name'),
  ...(form('holder') !== '' && { serviceAccount: form('holder') }),
  ...(form('agent') !== '' && { agent: true }),
  ...(form('permissions') !== '' && { permissions: form('permissions').split(',') as TokenBody['permissions'] }),
  ...(form('days') !== '' && { expiresAt: new Date(Date.now() + Number(form('days')) * DAY_MS).toISOString() }),
});

const TokenFields = ({ error }: { error: Error | null }): ReactNode => {
  const { permissions } = useSession();
  const [isAgent, setAgent] = useState(false);
  const refusalOf = useRoleRefusal();
  const accounts = useMembers('service-accounts', permissions.includes('member.write') && permissions.includes('member.read')).data?.items ?? [];
  const holders = accounts.map(({ id, name, role }) => ({ value: id, label: `Service account ${name} (${role})`, disabled: refusalOf(role) !== undefined }));
  return (
    <>
      <TextInput name="name" label="Name" description="The audit log shows it. A name is never used twice." required data-autofocus error={faultOf(error, 'name')} />
      {holders.length > 0 && permissions.includes('member.write') && <NativeSelect name="holder" label="Holder" data={[{ value: '', label: 'You' }, ...holders]} />}
      {permissions.includes('proposal.create') && (
        <Checkbox
          name="agent"
          label="For an agent"
          description="It can read and propose changes for a person to approve. It sees no passwords."
          checked={isAgent}
          onChange={(event) => setAgent(event.currentTarget.checked)}
        />
      )}
      {!isAgent && (
        <MultiSelect
          name="permissions"
          label="Limit it to these permissions"
          description="If none is selected, it has all of its owner’s permissions."
          data={permissions}
          searchable
        />
      )}
      <NativeSelect name="days" label="Expires" data={LIFETIMES} defaultValue="90" />
    </>
  );
};

const Revoke = ({ token }: { token: Token }): ReactNode => {
  const revoke = useChange(() => answer(api.DELETE('/v1/tokens/{token}', { params: { path: { token: token.id } } })), TOKENS);
  const hint = `Programs and browsers that use it are refused at once.${useSession().actor === token.actor ? ' You are signed in with it.' : ''} This cannot be undone.`;
  return <FormButton label="Revoke" title={`Revoke ${token.name}`} verb="Revoke" permission="token.write" change={revoke} submit={() => undefined} hint={hint} />;
};

const METHODS = { token: 'a token', link: 'a sign-in link', invitation: 'an invitation', oidc: 'the OpenID provider' } as const;

export const SessionsPage = (): ReactNode => {
  const { project } = useSession();
  const sessions = useLive({ key: SESSIONS, load: () => answer(api.GET('/v1/sessions')), follows: ({ stream }) => /^(?:session|token)-/.test(stream) });
  const end = useChange((session: string) => answer(api.DELETE('/v1/sessions/{session}', { params: { path: { session } } })), SESSIONS);
  const endAll = useChange(async () => {
    await answer(api.DELETE('/v1/sessions'));
    sessionEvents.dispatchEvent(new Event('unauthenticated'));
  });
  return (
    <Page title="Sessions" description="Browsers that are signed in. Ending a session does not revoke a token." actions={<Button variant="default" loading={endAll.isPending} onClick={() => endAll.mutate()}>Sign out everywhere</Button>}>
      <Problem error={end.error ?? endAll.error} />
      <Loaded query={sessions}>
        {({ items }) => (
          <Section title={plural(items.length, 'session')}>
            <DataTable
              label="Sessions"
              rows={items}
              keyOf={({ id }) => id}
              columns={{
                Who: (session) => <Text fw={600}>{nameOf(session.actor)}{session.project !== project && ` in ${session.project}`}{session.isCurrent && ' (this browser)'}</Text>,
                'Signed in': ({ startedAt, method }) => <><Time at={startedAt} /> by {METHODS[method]}</>,
                From: ({ address, userAgent }) => <>{address}<Text size="xs" c="dimmed" maw={360} style={{ overflowWrap: 'anywhere' }}>{userAgent}</Text></>,
                Ends: ({ expiresAt }) => <Time at={expiresAt} />,
                Actions: ({ id, actor }) => <Button variant="default" aria-label={`End the session of ${nameOf(actor)}`} loading={end.isPending && end.variables === id} onClick={() => end.mutate(id)}>End</Button>,
              }}
            />
          </Section>
        )}
      </Loaded>
    </Page>
  );
};

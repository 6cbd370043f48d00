// The project's accounts at clouds, and what each holds.
import { Button, NativeSelect, Text, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { credentialFieldsOf, type CloudProviderId } from '../../../../domain/src/grammar/cloud-credentials.js';
import { answer, api, faultOf, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import { CLOUD_TITLES } from '../clouds/providers.js';
import { ActionButton } from '../parts/controls.js';
import { FormButton } from '../parts/form-button.js';
import { inWords, Sentence, State, Time, type Look } from '../parts/format.js';
import { DataTable, Empty, Link, Loaded, Page, Section, useUrlState } from '../parts/page.js';

type Account = Schemas['CloudAccount'];
type Resource = Schemas['CloudResource'];

const ACCOUNTS = ['cloud-accounts'];
const RESOURCES = ['cloud-resources'];
const LOOKS: Readonly<Record<Resource['standing'], Look>> = { 'in-use': 'good', quarantined: 'unknown', unknown: 'bad' };

export const AccountsPage = (): ReactNode => {
  const accounts = useLive({ key: ACCOUNTS, load: () => answer(api.GET('/v1/cloud-accounts')), follows: ({ stream }) => stream.startsWith('accounts-') });
  const [{ resources: opened }, changeUrl] = useUrlState();
  const shown = accounts.data?.items.find(({ name }) => name === opened);
  const columns = {
    Account: ({ name }: Account) => <Text fw={600}>{name}</Text>,
    Cloud: ({ provider }: Account) => CLOUD_TITLES[provider] ?? provider,
    Added: ({ createdAt }: Account) => <Time at={createdAt} />,
    Rotated: ({ rotatedAt }: Account) => (rotatedAt === undefined ? 'Never' : <Time at={rotatedAt} />),
    Actions: (account: Account) => (
      <>
        <ActionButton
          variant="default"
          permission="account.inspect"
          aria-label={`Resources of ${account.name}`}
          onClick={() => changeUrl({ resources: account.name })}
        >
          Resources
        </ActionButton>
        <Rotate account={account} />
        <Remove account={account} />
      </>
    ),
  };
  return (
    <Page title="Cloud accounts" description="Holdfast orders this project’s cloud machines with them." actions={<Add />}>
      <Section title="All accounts">
        <Loaded query={accounts}>
          {({ items }) =>
            items.length === 0 ? (
              <Empty title="There is no cloud account" />
            ) : (
              <DataTable label="Cloud accounts" rows={items} keyOf={({ id }) => id} columns={columns} />
            )
          }
        </Loaded>
      </Section>
      {shown !== undefined && <Resources account={shown} />}
    </Page>
  );
};

const CredentialInputs = ({ provider }: { provider: string }): ReactNode => (
  <>
    {credentialFieldsOf(provider).map(({ name, label, isOptional }) => (
      // The key empties the field with the choice of another cloud, which must not get this one's token.
      <TextInput key={provider + name} type="password" name={name} label={label} required={isOptional !== true} autoComplete="new-password" />
    ))}
    <Text size="xs" c="dimmed">
      <Sentence>{`Credentials are stored encrypted, and never shown again. For the permissions they need, see docs/reference/clouds/${provider}.md.`}</Sentence>
    </Text>
  </>
);

const credentialsIn = (provider: string, form: (name: string) => string): Schemas['CloudCredentials'] =>
  Object.fromEntries(credentialFieldsOf(provider).map(({ name }) => [name, form(name)]));

const Add = (): ReactNode => {
  const [provider, setProvider] = useState<CloudProviderId>('hetzner');
  const add = useChange((body: Schemas['AddCloudAccountBody']) => answer(api.POST('/v1/cloud-accounts', { body })), ACCOUNTS);
  const clouds = Object.entries(CLOUD_TITLES).map(([value, label]) => ({ value, label }));
  return (
    <FormButton
      label="Add account"
      variant="filled"
      title="Add a cloud account"
      verb="Check and add"
      permission="account.write"
      change={add}
      submit={(form) => ({ name: form('name'), provider, credentials: credentialsIn(provider, form) })}
      hint="The check orders nothing."
      errorsAt={['name']}
    >
      <TextInput name="name" label="Name" placeholder="main" required data-autofocus autoComplete="off" error={faultOf(add.error, 'name')} />
      <NativeSelect label="Cloud" data={clouds} value={provider} onChange={({ target }) => setProvider(target.value as CloudProviderId)} />
      <CredentialInputs provider={provider} />
    </FormButton>
  );
};

const Rotate = ({ account: { id, name, provider } }: { account: Account }): ReactNode => {
  const params = { path: { account: id } };
  const rotate = useChange((body: Schemas['RotateCloudAccountBody']) => answer(api.POST('/v1/cloud-accounts/{account}/rotate', { params, body })), ACCOUNTS);
  return (
    <FormButton
      label="Rotate"
      title={`Rotate the credentials of ${name}`}
      verb="Check and replace"
      permission="account.write"
      change={rotate}
      submit={(form) => ({ credentials: credentialsIn(provider, form) })}
      hint="They must open the same account. Afterwards, revoke the old ones in the cloud’s console."
    >
      <CredentialInputs provider={provider} />
    </FormButton>
  );
};

const Remove = ({ account: { id, name } }: { account: Account }): ReactNode => {
  const remove = useChange((account: string) => answer(api.DELETE('/v1/cloud-accounts/{account}', { params: { path: { account } } })), ACCOUNTS);
  const hint = 'Holdfast destroys its copy of the credentials. Nothing is changed at the cloud, so look at the account’s resources first.';
  return <FormButton label="Remove" title={`Remove ${name}`} verb="Remove" permission="account.write" change={remove} submit={() => id} hint={hint} />;
};

/** Follows no events, since each load counts against the cloud's rate limit. */
const Resources = ({ account: { id, name, rotatedAt } }: { account: Account }): ReactNode => {
  const params = { path: { account: id } };
  const resources = useLive({
    key: [...RESOURCES, id, rotatedAt],
    load: () => answer(api.GET('/v1/cloud-accounts/{account}/resources', { params })),
    isVolatile: true,
  });
  const columns = {
    Name: (row: Resource) => <Text style={{ overflowWrap: 'anywhere' }}>{row.name}</Text>,
    Kind: ({ kind }: Resource) => inWords(kind),
    Region: ({ region }: Resource) => region,
    Cluster: ({ cluster, standing }: Resource) =>
      cluster === undefined || standing === 'unknown' ? 'None' : <Link to={`/clusters/${cluster.id}`}>{cluster.name}</Link>,
    State: ({ standing }: Resource) => <State look={LOOKS[standing]}>{standing}</State>,
    Actions: (row: Resource) => row.standing === 'unknown' && <DeleteResource account={id} resource={row} />,
  };
  return (
    <Section
      title={`Resources of ${name}`}
      description="Everything with this installation’s labels. Servers and addresses are billed even if quarantined or unknown."
      actions={
        <Button variant="default" loading={resources.isFetching} onClick={() => void resources.refetch()}>
          Refresh
        </Button>
      }
    >
      <Loaded query={resources}>
        {({ items }) =>
          items.length === 0 ? (
            <Empty title="The account holds nothing for this installation" />
          ) : (
            <DataTable label="Resources" rows={items} keyOf={(row) => `${row.kind} ${row.id}`} columns={columns} />
          )
        }
      </Loaded>
    </Section>
  );
};

const DeleteResource = ({ account, resource: { kind, id, name } }: { account: string; resource: Resource }): ReactNode => {
  const params = { path: { account, kind, resource: id } };
  const remove = useChange(
    (confirm: string) => answer(api.DELETE('/v1/cloud-accounts/{account}/resources/{kind}/{resource}', { params, body: { confirm } })),
    RESOURCES,
  );
  const hint = `No cluster knows it${kind === 'server' ? ', but it may hold a live database' : ''}. Deleting it cannot be undone.`;
  return (
    <FormButton
      label="Delete"
      title={`Delete this ${kind}`}
      verb="Delete"
      permission="account.delete-resource"
      change={remove}
      submit={(form) => form('confirm')}
      hint={hint}
    >
      <TextInput name="confirm" label={`Type ${name} to confirm`} required data-autofocus autoComplete="off" />
    </FormButton>
  );
};

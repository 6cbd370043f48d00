import { HOUR_MS } from '@holdfast/domain/grammar';
import { Group, NativeSelect, PasswordInput, Text, Textarea, TextInput } from '@mantine/core';
import { useState, type ComponentProps, type ReactNode } from 'react';
import { answer, api, faultOf, type Cluster, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { isCloud, providerHas } from '../clouds/providers.js';
import { FormButton } from '../parts/form-button.js';
import { showDuration, showTime } from '../parts/format.js';
import { Row, Section } from '../parts/page.js';
import type { Backups } from './backups.js';

type Repository = Backups['repositories'][number];
type Kind = Repository['kind'];

export const KIND_TITLES: Readonly<Record<Kind, string>> = { s3: 'S3', borg: 'Borg', local: 'Folder' };

/** Where backups are stored, and when they are taken. */
export const Repositories = ({ cluster, backups: { repositories, isScheduled, isStandby } }: { cluster: Cluster; backups: Backups }): ReactNode => (
  <Section
    title="Repositories and schedules"
    description={repositories.length > 0 ? undefined : isScheduled ? 'The default repository is being set up.' : 'No repository is configured, so there are no automatic backups.'}
    actions={<Group gap="xs">{!isScheduled && cluster.status !== 'deleted' && <UseDefault cluster={cluster} />}<AddRepository cluster={cluster} /></Group>}
  >
    {repositories.length > 0 && (
      <div className="rows">
        {repositories.map((repository) => (
          <Row key={repository.url} title={KIND_TITLES[repository.kind]} description={<><Text ff="monospace" size="xs" style={{ overflowWrap: 'anywhere' }}>{repository.url}</Text>{describe(repository, isStandby)}</>}>
            {!repository.isRetired && cluster.status !== 'deleted' && <Schedule cluster={cluster} kind={repository.kind} />}
          </Row>
        ))}
      </div>
    )}
  </Section>
);

const NODE_ACCESS: Readonly<Record<Repository['nodeAccess'], string>> = {
  shared: 'Nodes have its whole login.',
  'own-cluster': 'Nodes reach only this cluster’s backups, but can delete them.',
  'append-only': 'Nodes reach only this cluster’s backups, and cannot destroy them.',
};

const describe = ({ isRetired, schedule, archivesLog, hasObjectLock, nodeAccess }: Repository, isStandby = false): string =>
  [
    isRetired ? 'Retired: its backups stay until they expire.' : schedule === undefined ? 'No schedule.' : `Backs up ${schedule.words}, and keeps ${schedule.keeps}. Next: ${isStandby ? 'when it takes over' : schedule.next.map(showTime).join('; ')}.`,
    archivesLog && 'The log is archived here.',
    hasObjectLock && 'Objects are locked against deletion.',
    NODE_ACCESS[nodeAccess],
  ].filter(Boolean).join(' ');

const INTERVALS = [1, 2, 3, 4, 6, 8, 12, 24, 48, 72, 168, 0].map((hours) => ({ value: String(hours * HOUR_MS), label: hours === 0 ? 'Never' : `Every ${showDuration(hours * HOUR_MS)}` }));

const Schedule = ({ cluster, kind }: { cluster: Cluster; kind: Kind }): ReactNode => {
  const change = useChange((body: Schemas['BackupScheduleBody']) => answer(api.PUT('/v1/clusters/{cluster}/backup-schedule', { params: { path: { cluster: cluster.id } }, body })));
  const submit = (form: (name: string) => string): Schemas['BackupScheduleBody'] => ({ kind, everyMs: Number(form('everyMs')) as 0, at: form('at') });
  return (
    <FormButton label="Set schedule" title={`Schedule of backups to ${KIND_TITLES[kind]}`} hint="Without any schedule, the log is no longer archived." permission="backup.configure" change={change} submit={submit}>
      <NativeSelect name="everyMs" label="Frequency" data={INTERVALS} defaultValue={String(24 * HOUR_MS)} data-autofocus />
      <TextInput name="at" type="time" label="Time of day, in UTC" required defaultValue="03:00" />
    </FormButton>
  );
};

const PLACES: Readonly<Record<Kind, string>> = { s3: 's3://bucket/prefix', borg: 'ssh://user@host/path, or a folder', local: 'A folder, or ssh://user@host/path' };

const AddRepository = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const change = useChange((body: Schemas['BackupRepositoryBody']) => answer(api.PUT('/v1/clusters/{cluster}/backup-repository', { params: { path: { cluster: cluster.id } }, body })));
  const hint = 'Holdfast tests the repository first. It replaces the default one and any of the same type, whose backups stay until they expire.';
  const title = `Add a backup repository to ${cluster.name}`;
  return <RepositoryForm label="Add repository" title={title} hint={hint} permission="backup.configure" change={change} provider={cluster.provider} />;
};

const UseDefault = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const change = useChange((id: string) => answer(api.POST('/v1/clusters/{cluster}/backup-repository/default', { params: { path: { cluster: id } } })));
  const texts = { label: 'Use the default', verb: 'Start backups', title: `Back up ${cluster.name} to the default repository`, hint: 'Immediately, then daily.' };
  return <FormButton {...texts} permission="backup.configure" change={change} submit={() => cluster.id} />;
};

type FormProps = Pick<ComponentProps<typeof FormButton<Schemas['BackupRepositoryBody']>>, 'label' | 'title' | 'hint' | 'permission' | 'change'>;

const LOGINS = [{ value: 'key', label: 'A permanent key' }, { value: 'role', label: 'The machines’ own role (for administrators)' }];

const S3Login = ({ canUseRole }: { canUseRole: boolean }): ReactNode => {
  const [login, setLogin] = useState('key');
  const [roleArn, setRoleArn] = useState('');
  return (
    <>
      {canUseRole && <NativeSelect name="login" label="Log in with" data={LOGINS} value={login} onChange={(event) => setLogin(event.target.value)} />}
      {login === 'role' && <TextInput name="metadataEndpoint" label="Metadata service of the nodes" description="Leave it empty on Amazon EC2." />}
      {login === 'key' && (
        <>
          <TextInput name="accessKeyId" label="Access key ID" required autoComplete="off" />
          <PasswordInput name="secretAccessKey" label="Secret access key" required autoComplete="off" />
        </>
      )}
      <TextInput
        name="roleArn"
        label="Role to assume"
        description="Optional."
        placeholder="arn:aws:iam::123456789012:role/backups"
        value={roleArn}
        onChange={(event) => setRoleArn(event.target.value)}
      />
      {roleArn.trim() !== '' && (
        <>
          <TextInput name="externalId" label="External ID" autoComplete="off" />
          <TextInput name="stsEndpoint" label="STS endpoint" description="Leave it empty for Amazon S3 and MinIO." />
        </>
      )}
    </>
  );
};

const CONFINEMENTS = [
  { value: '', label: 'As before; in a new repository, this same login' },
  { value: 'made', label: 'Confined, made by Holdfast (recommended)' },
  { value: 'given', label: 'Confined, with a key that you give' },
  { value: 'shared', label: 'This same login' },
];

/** @param takesKey only one cluster's bucket does */
const NodeLogin = ({ takesKey, needs }: { takesKey: boolean; needs: string }): ReactNode => {
  const [choice, setChoice] = useState('');
  return (
    <>
      <NativeSelect
        name="nodeLogin"
        label="Access of the nodes"
        description={`Unless they are confined, one node can delete the backups of every cluster here. ${needs}`}
        data={CONFINEMENTS.filter(({ value }) => takesKey || value !== 'given')}
        value={choice}
        onChange={(event) => setChoice(event.target.value)}
      />
      {takesKey && choice === 'given' && (
        <>
          <TextInput name="nodeAccessKeyId" label="Key ID of the nodes" required autoComplete="off" />
          <PasswordInput name="nodeSecretAccessKey" label="Secret of the nodes" required autoComplete="off" />
        </>
      )}
    </>
  );
};

/** @param provider the cluster's. `local` has a folder that needs no location; a cloud's machines have no shared folder and no role. */
export const RepositoryForm = ({ provider, needsUrl, change, ...button }: FormProps & { provider?: string; needsUrl?: true }): ReactNode => {
  const [kind, setKind] = useState<Kind>('s3');
  const [url, setUrl] = useState('');
  const example = kind !== 's3' && isCloud(provider) ? 'ssh://user@host/path' : PLACES[kind];
  const submit = (form: (name: string) => string): Schemas['BackupRepositoryBody'] => {
    const given = (name: string): string | undefined => form(name) || undefined;
    const login = { accessKeyId: given('accessKeyId'), secretAccessKey: given('secretAccessKey'), sshPrivateKey: given('sshPrivateKey')?.concat('\n') };
    const own = { machineRole: form('login') === 'role' || undefined, metadataEndpoint: given('metadataEndpoint') };
    const role = { roleArn: given('roleArn'), externalId: given('externalId'), stsEndpoint: given('stsEndpoint') };
    const place = { kind, url: given('url'), endpoint: given('endpoint'), region: given('region'), hostKey: given('hostKey'), remotePath: given('remotePath') };
    const confineNodes = given('nodeLogin') === undefined ? undefined : form('nodeLogin') !== 'shared';
    const nodes = { confineNodes, nodeAccessKeyId: given('nodeAccessKeyId'), nodeSecretAccessKey: given('nodeSecretAccessKey') };
    return { ...place, login: { ...login, ...own, ...role, ...nodes } };
  };
  return (
    <FormButton errorsAt={['url']} {...button} verb="Test and save" change={change} submit={submit}>
      <NativeSelect label="Type" data={Object.entries(KIND_TITLES).map(([value, label]) => ({ value, label }))} value={kind} onChange={(event) => setKind(event.target.value as Kind)} data-autofocus />
      <TextInput
        name="url"
        label="Location"
        placeholder={example}
        required={needsUrl ?? (kind !== 'local' || !providerHas(provider, 'sharesComputer'))}
        error={faultOf(change.error, 'url')}
        value={url}
        onChange={(event) => setUrl(event.target.value)}
      />
      {kind === 's3' && (
        <>
          <TextInput name="endpoint" label="Endpoint" description="Leave it empty for Amazon S3." placeholder="https://s3.example.org" />
          <TextInput name="region" label="Region" />
          <S3Login canUseRole={!isCloud(provider)} />
          <NodeLogin takesKey={provider !== undefined} needs="That needs versioning, and except on MinIO a second key." />
        </>
      )}
      {url.startsWith('ssh://') && (
        <>
          <TextInput name="hostKey" label="Server’s host key" placeholder="ssh-ed25519 AAAA…" required />
          <Textarea name="sshPrivateKey" label="SSH private key" required autoComplete="off" spellCheck={false} />
          {kind === 'borg' && <TextInput name="remotePath" label="Remote path" description="The name of Borg on the server." placeholder="borg" />}
          <NodeLogin takesKey={false} needs="Holdfast then adds a key to the account’s authorized_keys." />
        </>
      )}
    </FormButton>
  );
};

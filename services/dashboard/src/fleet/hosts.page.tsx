// The servers that the provider `ssh` makes nodes of.
import { Alert, Checkbox, NumberInput, SimpleGrid, Stack, Text, Textarea, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, faultOf, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import { ActionButton, Copyable } from '../parts/controls.js';
import { FormButton } from '../parts/form-button.js';
import { inWords, plural, Sentence, showBytes, State, type Look } from '../parts/format.js';
import { DataTable, Empty, Link, Loaded, Page, Problem, Section } from '../parts/page.js';
import { ControlPlaneSection } from './control-plane.js';
import { RotateKeys } from './host-keys.js';
import { EditPlace, labelsIn, Place, PlaceFields } from './host-place.js';

type Host = Schemas['Host'];

const HOSTS = ['hosts'];
const HOST_LOOKS: Readonly<Record<Host['status'], Look>> = { unchecked: 'unknown', refused: 'bad', free: 'good', 'in-use': 'good' };

const checkHost = (host: string, acceptKey?: string): Promise<Host> => answer(api.POST('/v1/hosts/{host}/check', { params: { path: { host } }, body: { acceptKey } }));

export const HostsPage = (): ReactNode => {
  const hosts = useLive({ key: HOSTS, load: () => answer(api.GET('/v1/hosts')), follows: ({ stream }) => stream.startsWith('host-') });
  const check = useChange((host: string) => checkHost(host), HOSTS);
  const actions = (host: Host): ReactNode => (
    <>
      <ActionButton variant="default" permission="host.write" aria-label={`Check ${host.id}`} loading={check.isPending && check.variables === host.id} onClick={() => check.mutate(host.id)}>Check</ActionButton>
      <EditPlace host={host} />
      <RotateKeys host={host} />
      <Remove host={host} />
    </>
  );
  return (
    <Page title="Hosts" description="Your own servers, which become the nodes of clusters with the provider ssh." actions={<AddHost check={check.mutate} />}>
      <Problem error={check.error} />
      {hosts.data?.items.map((host) => host.problems.length > 0 && <Problems key={host.id} host={host} />)}
      <Section title="All hosts">
        <Loaded query={hosts}>
          {({ items }) => items.length === 0 ? <Empty title="No server is registered" /> : (
            <DataTable label="Hosts" rows={items} keyOf={({ id }) => id} columns={{
              Host: (host) => <Address host={host} />, State: (host) => <HostState host={host} />,
              Zone: (host) => <Place host={host} />, Machine: (host) => <Measured host={host} />, Actions: actions }} />
          )}
        </Loaded>
      </Section>
      <ControlPlaneSection />
    </Page>
  );
};

const Address = ({ host: { address, ipAddress, port, user, fingerprint, jump, dataDirectory } }: { host: Host }): ReactNode => (
  <Stack gap={2}>
    <Text fw={600} style={{ overflowWrap: 'anywhere' }}>{address}</Text>
    <Text size="xs" c="dimmed">{user}, port {port}{ipAddress && `, at ${ipAddress}`}{jump && `, through ${jump.address}`}</Text>
    {dataDirectory !== undefined && <Text size="xs" c="dimmed" style={{ overflowWrap: 'anywhere' }}>Data in {dataDirectory}</Text>}
    {fingerprint !== undefined && <Copyable text={fingerprint} shown={`${fingerprint.slice(0, 19)}…`} what={`the fingerprint of ${address}`} />}
  </Stack>
);

const HostState = ({ host: { status, clusterId, problems } }: { host: Host }): ReactNode => (
  <Stack gap={2} align="flex-start">
    <State look={problems.length > 0 ? 'bad' : HOST_LOOKS[status]}>{status}</State>
    {clusterId !== undefined && <Link to={`/clusters/${clusterId}`} lh="24px">Open its cluster</Link>}
  </Stack>
);

const Problems = ({ host }: { host: Host }): ReactNode => (
  <Alert color="red" title={`The check of ${host.id} has failed`}>
    <Stack gap="xs" align="flex-start">
      {host.problems.map(({ code, detail }) => <Text key={code + detail} style={{ overflowWrap: 'anywhere' }}><Sentence>{detail}</Sentence></Text>)}
      {host.problems.some(({ code }) => code === 'host-key-changed') && <AcceptKey host={host} />}
    </Stack>
  </Alert>
);

const Measured = ({ host: { measured: { system, systemVersion = '', cpuCount, memoryBytes, diskFreeBytes } = {} } }: { host: Host }): ReactNode => (
  <>
    {system === undefined ? 'Unknown' : `${inWords(system)} ${systemVersion}`}
    <Text size="xs" c="dimmed">
      {[cpuCount !== undefined && plural(cpuCount, 'core'), memoryBytes !== undefined && `${showBytes(memoryBytes)} of memory`, diskFreeBytes !== undefined && `${showBytes(diskFreeBytes)} of disk free`].filter(Boolean).join(', ')}
    </Text>
  </>
);

const AddHost = ({ check }: { check: (host: string) => void }): ReactNode => {
  const add = useChange(async (body: Schemas['RegisterHostBody']) => check((await answer(api.POST('/v1/hosts', { body }))).id), HOSTS);
  const submit = (form: (name: string) => string): Schemas['RegisterHostBody'] => ({
    ...{ address: form('address'), port: Number(form('port')), user: form('user'), privateKey: `${form('privateKey')}\n` },
    ...{ zone: form('zone') || undefined, labels: labelsIn(form('labels')), dataDirectory: form('dataDirectory') || undefined },
    ...{ jump: form('jump') || undefined, jumpPrivateKey: form('jumpPrivateKey') === '' ? undefined : `${form('jumpPrivateKey')}\n` },
  });
  return (
    <FormButton
      label="Add host"
      variant="filled"
      title="Add a host"
      verb="Add and check"
      permission="host.write"
      change={add}
      submit={submit}
      hint="The check changes nothing on the server. Its host key is trusted on first use."
      errorsAt={['address', 'user', 'port', 'jump', 'zone', 'labels']}
    >
      <TextInput name="address" label="Address" description="A hostname or IP address that clients and other nodes can reach." required data-autofocus error={faultOf(add.error, 'address')} />
      <SimpleGrid cols={2}>
        <TextInput name="user" label="User" description="root, or one with sudo" defaultValue="root" required error={faultOf(add.error, 'user')} />
        <NumberInput name="port" label="Port" description="The SSH port" defaultValue={22} hideControls required error={faultOf(add.error, 'port')} />
      </SimpleGrid>
      <Textarea name="privateKey" label="Private key" description="Without a passphrase. It is stored encrypted, and never shown again." required rows={4} autoComplete="off" spellCheck={false} />
      <PlaceFields error={add.error} />
      <SimpleGrid cols={2}>
        <TextInput name="dataDirectory" label="Data directory" description="Such as a data disk’s mount point" placeholder="/var/lib" />
        <TextInput name="jump" label="Jump host" description="If SSH needs one" placeholder="admin@bastion:22" error={faultOf(add.error, 'jump')} />
      </SimpleGrid>
      <Textarea name="jumpPrivateKey" label="Jump host key" description="If it is a different key." rows={1} autoComplete="off" spellCheck={false} />
    </FormButton>
  );
};

const AcceptKey = ({ host: { id } }: { host: Host }): ReactNode => {
  const accept = useChange((key: string) => checkHost(id, key), HOSTS);
  return (
    <FormButton
      label="Accept a new key"
      title={`Accept a new key of ${id}`}
      verb="Accept and check"
      permission="host.write"
      change={accept}
      submit={(form) => form('acceptKey')}
      hint="Read the fingerprint on the server itself, with ssh-keygen -lf. Another server may be using its address."
      errorsAt={['acceptKey']}
    >
      <TextInput name="acceptKey" label="Fingerprint" placeholder="SHA256:…" required data-autofocus error={faultOf(accept.error, 'acceptKey')} />
    </FormButton>
  );
};

const Remove = ({ host: { id, status } }: { host: Host }): ReactNode => {
  const remove = useChange((isLost: boolean) => answer(api.DELETE('/v1/hosts/{host}', { params: { path: { host: id }, query: isLost ? { lost: 'true' } : {} } })), HOSTS);
  return (
    <FormButton label="Remove" title={`Remove ${id}`} verb="Remove" permission="host.write" change={remove} submit={(form) => form('lost') !== ''} hint="Holdfast forgets the server and destroys its copy of the private key. Nothing is changed on the server.">
      {status === 'in-use' && <Checkbox name="lost" label="The server is permanently lost" description="Its data is abandoned. Its node must have been removed from its cluster." />}
    </FormButton>
  );
};

import { Button, Checkbox, Group, NativeSelect, SimpleGrid, Stack, Text } from '@mantine/core';
import { IconDownload, IconKey } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { useState, type ReactNode } from 'react';
import { answer, api, saveFile, type Cluster, type Schemas } from '../api/client.js';
import { APPLICATION, LoginFields, passwordPermissionOf, type Login } from '../databases/login-fields.js';
import { ActionButton, Copyable } from '../parts/controls.js';
import { Sentence, Time } from '../parts/format.js';
import { Facts, Loaded } from '../parts/page.js';

type Connection = Schemas['Connection'];

interface Props {
  readonly cluster: Cluster;
  /** Shows only this user. */
  readonly user?: string;
  /** Begins with the first user's password. */
  readonly withPassword?: boolean;
}

/** How to connect, for a chosen user, database, address and driver. The API records who has seen a password, so one is loaded only on request. */
export const ConnectionDetails = ({ cluster, user: only, withPassword = false }: Props): ReactNode => {
  const [{ user, database, hasPassword }, setWish] = useState({ user: only ?? APPLICATION, database: APPLICATION, hasPassword: withPassword });
  const [choice, setChoice] = useState<Choice>({});
  const query = { user, password: hasPassword ? 'true' : 'false', ...(database !== APPLICATION && { database }) } as const;
  const connection = useQuery({
    queryKey: ['connection', cluster.id, query],
    queryFn: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/connection', { params: { path: { cluster: cluster.id }, query }, signal })),
    gcTime: 0,
  });
  const [hasDatabases, setHasDatabases] = useState(false);
  if (!hasDatabases && connection.data?.database !== undefined) setHasDatabases(true);
  const choose = (login: Login): void => setWish({ ...login, hasPassword: hasPassword && login.user === user });
  const addPassword = (
    <ActionButton
      size="compact-sm"
      variant="light"
      leftSection={<IconKey size={14} />}
      permission={passwordPermissionOf(user)}
      onClick={() => setWish({ user, database, hasPassword: true })}
    >
      Add the password
    </ActionButton>
  );
  return (
    <Stack gap="sm">
      {only === undefined && (
        <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
          <LoginFields cluster={cluster} login={{ user, database }} hasDatabases={hasDatabases} onChange={choose} />
        </SimpleGrid>
      )}
      <Loaded query={connection}>{(loaded) => <Texts connection={loaded} choice={choice} onChoice={setChoice} addPassword={addPassword} />}</Loaded>
    </Stack>
  );
};

interface Choice {
  readonly address?: string;
  readonly driver?: string;
}

interface TextsProps {
  readonly connection: Connection;
  readonly choice: Choice;
  readonly onChoice: (choice: Choice) => void;
  readonly addPassword: ReactNode;
}

const Texts = ({ connection, choice, onChoice, addPassword }: TextsProps): ReactNode => {
  const { user, password, whyNoPassword, authority, authorityFileName, formerValidUntil, addresses, sites } = connection;
  const [isVisible, setVisible] = useState(false);
  const address = addresses.find(({ name }) => name === choice.address) ?? addresses[0];
  const format = address?.formats.find(({ driver }) => driver === choice.driver) ?? address?.formats[0];
  if (address === undefined || format === undefined) return null;
  const encryption = address.hasPublicCertificate
    ? 'This address has a public certificate, so clients need no CA file.'
    : authority && `Connections are encrypted. Save the CA certificate as ${authorityFileName} where the client runs.`;
  return (
    <>
      <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
        <NativeSelect
          label="Address"
          data={addresses.map(({ name, title }) => ({ value: name, label: title }))}
          value={address.name}
          onChange={({ target }) => onChoice({ ...choice, address: target.value })}
        />
        <NativeSelect
          label="Driver"
          data={address.formats.map(({ driver, title }) => ({ value: driver, label: title }))}
          value={format.driver}
          onChange={({ target }) => onChoice({ ...choice, driver: target.value })}
        />
      </SimpleGrid>
      <Copyable block text={format.text} shown={isVisible ? format.text : format.masked} what="the connection string" />
      {[format.note, ...(address.warnings ?? []), oneNodeWarning(address, format)].map(
        (remark) =>
          remark && (
            <Text key={remark} size="xs">
              <Sentence>{remark}</Sentence>
            </Text>
          ),
      )}
      <Facts>
        {{
          'Login name': <Copyable text={user} what="the user" />,
          Password: password ? (
            <Copyable text={password} shown={isVisible ? password : '••••••••'} what="the password" />
          ) : whyNoPassword ? (
            <Sentence>{whyNoPassword}</Sentence>
          ) : (
            addPassword
          ),
          'Without a user': connection.userOptional && 'Clients may also send the password alone.',
          'All sites': sites && <Copyable text={sites.hosts.join()} what="the addresses of all sites" />,
          'Old password': formerValidUntil && (
            <>
              Valid until <Time at={formerValidUntil} exact />
            </>
          ),
        }}
      </Facts>
      <Group justify="space-between" gap="xs">
        {password === undefined ? (
          <Text size="xs" c="dimmed">
            The audit log records who views a password.
          </Text>
        ) : (
          <Checkbox label="Show the password" checked={isVisible} onChange={(event) => setVisible(event.target.checked)} />
        )}
        {authority !== undefined && (
          <Button variant="subtle" size="compact-sm" leftSection={<IconDownload size={16} />} onClick={() => saveFile(authorityFileName, authority)}>
            CA certificate
          </Button>
        )}
      </Group>
      {encryption && (
        <Text size="xs" c="dimmed">
          {encryption}
        </Text>
      )}
    </>
  );
};

type Address = Connection['addresses'][number];

const oneNodeWarning = ({ hosts, formats }: Address, format: Address['formats'][number]): string | undefined => {
  if (hosts === undefined || format.hasAllHosts) return undefined;
  const remedy = formats.some(({ hasAllHosts }) => hasAllHosts)
    ? 'The first drivers of the list name all nodes.'
    : 'Most clients of this engine take only one address: give the cluster a floating IP address or a DNS name.';
  return `This names one node, and stops working when the endpoint moves. ${remedy}`;
};

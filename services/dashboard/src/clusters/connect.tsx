import { Button, Checkbox, Group, NativeSelect, SegmentedControl, Stack, Text } from '@mantine/core';
import { IconDownload, IconKey } from '@tabler/icons-react';
import { useState, type ReactNode } from 'react';
import { answer, api, saveFile, type Cluster, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { ActionButton, Copyable } from '../parts/controls.js';
import { Time } from '../parts/format.js';
import { Facts, Problem, Section } from '../parts/page.js';
import { EndpointPlace } from './endpoint.js';

type Credentials = Schemas['Credentials'];
type Address = Credentials['readWrite'];

/** In place of a file, for libpq 16 and later. */
const SYSTEM_AUTHORITIES = 'system';

/** The addresses of a cluster, and its credentials on request: the API records who has seen them, so they are neither loaded in advance nor cached. */
export const Connect = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { id, endpoint, seeds } = cluster;
  const reveal = useChange((login: 'application' | 'administrator') => answer(api.GET('/v1/clusters/{cluster}/credentials', { params: { path: { cluster: id }, query: { login } } })));
  const publicNameAt = (port: number): string[] | undefined =>
    port === endpoint?.pooledPort && endpoint.publicCertificate ? [endpoint.publicCertificate.name] : undefined;
  const hostsAt = (port: number): string => (publicNameAt(port) ?? endpoint?.hosts ?? [endpoint?.host]).map((host) => `${host}:${port}`).join();
  const at = (port: number | undefined, what: string): ReactNode =>
    port !== undefined && <Copyable text={hostsAt(port)} shown={hostsAt(port).replaceAll(',', ', ')} what={`the ${what} address`} />;
  const whyNot = endpoint === undefined && (seeds ?? []).length === 0 ? 'The cluster has no addresses yet.' : undefined;
  return (
    <Section title="Connect" description={whyNot}>
      <Facts>
        {{
          [cluster.standby ? 'Read-write after a switch' : 'Read-write']: at(endpoint?.readWritePort, 'read-write'),
          'Read-only': at(endpoint?.readOnlyPort, 'read-only'),
          Pooled: at(endpoint?.pooledPort, 'pooled'),
          Network: cluster.private && 'Only the cloud’s private network',
          Endpoint: endpoint && <EndpointPlace endpoint={endpoint} />,
          'Seed nodes': seeds?.[0] && <Copyable text={seeds.join(',')} what="the seed nodes" />,
        }}
      </Facts>
      <Problem error={reveal.error} />
      {reveal.data && <Revealed name={cluster.name} credentials={reveal.data} />}
      <Group gap="xs">
        <ActionButton permission="credentials.read" whyNot={whyNot} variant="light" leftSection={<IconKey size={16} />} loading={reveal.isPending} onClick={() => (reveal.isSuccess ? reveal.reset() : reveal.mutate('application'))}>
          {reveal.isSuccess ? 'Hide credentials' : 'Show credentials'}
        </ActionButton>
        {reveal.variables !== 'administrator' && <ActionButton permission="credentials.administrator" whyNot={whyNot} variant="subtle" onClick={() => reveal.mutate('administrator')}>As administrator</ActionButton>}
      </Group>
      {!reveal.isSuccess && <Text size="xs" c="dimmed">The audit log records who views a password.</Text>}
    </Section>
  );
};

export const Revealed = ({ name, credentials }: { name: string; credentials: Credentials }): ReactNode => {
  const { user, password, database, authority, formerValidUntil, snippet } = credentials;
  const addresses: Record<string, Address | undefined> = { 'Read-write': credentials.readWrite, 'Read-only': credentials.readOnly, ...(credentials.pooled && { Pooled: credentials.pooled }) };
  const [addressName, setAddressName] = useState('Read-write');
  const [format, setFormat] = useState(snippet?.title ?? credentials.readWrite.drivers?.[0]?.title ?? 'URL');
  const [isVisible, setVisible] = useState(false);
  const certificateFile = snippet === undefined ? `${name}-ca.pem` : 'ca.pem';
  const address = addresses[addressName] ?? credentials.readWrite;
  const isPublic = address.hasPublicCertificate === true;
  const trusted = isPublic ? SYSTEM_AUTHORITIES : authority && certificateFile;
  const ofAllNodes = driverFormatsOf(address, certificateFile);
  const ofOneNode = snippet ? { [snippet.title]: snippet.text, URL: address.url } : formatsOf(credentials, address, trusted);
  const formats: Record<string, string | undefined> = address.drivers?.[0] === undefined ? ofOneNode : { ...ofAllNodes, URL: ofOneNode['URL'] };
  const text = formats[format] ?? '';
  const inUrl = /^[^:]+:\/\/[^:]*:([^@]*)@/.exec(credentials.readWrite.url)?.[1] ?? password;
  const masked = (secret: string): string => (isVisible ? secret : secret.replaceAll(inUrl, '••••••••').replaceAll(password, '••••••••'));
  return (
    <Stack gap="xs">
      <Facts>
        {{
          User: <Copyable text={user} what="the user" />,
          Password: <Copyable text={password} shown={masked(password)} what="the password" />,
          'Without a user': credentials.userOptional && 'Clients may also send the password alone.',
          Database: database && <Copyable text={database} what="the database" />,
          'All sites': credentials.sites && <Copyable text={credentials.sites.hosts.join()} what="the addresses of all sites" />,
          'Old password': formerValidUntil && <>Valid until <Time at={formerValidUntil} exact /></>,
        }}
      </Facts>
      <Group gap="xs" justify="space-between">
        <SegmentedControl size="xs" aria-label="Format" data={Object.keys(formats)} value={format} onChange={setFormat} />
        {snippet === undefined && (
          <NativeSelect
            size="xs" aria-label="Address" data={Object.keys(addresses)}
            value={addressName} onChange={({ target }) => setAddressName(target.value)}
          />
        )}
      </Group>
      <Copyable block text={text} shown={masked(text)} what="the connection string" />
      {address.warnings?.map((warning) => <Text key={warning} size="xs">{warning}</Text>)}
      {address.hosts !== undefined && !(format in ofAllNodes) && (
        <Text size="xs" c="dimmed">
          This names one node, and stops working when the endpoint moves.
          {address.drivers?.[0] === undefined && ' Most clients of this engine take only one address: give the cluster a floating IP address or a DNS name.'}
        </Text>
      )}
      <Group justify="space-between" gap="xs">
        <Checkbox label="Show the password" checked={isVisible} onChange={(event) => setVisible(event.target.checked)} />
        {authority !== undefined && <Button variant="subtle" size="compact-sm" leftSection={<IconDownload size={16} />} onClick={() => saveFile(certificateFile, authority)}>CA certificate</Button>}
      </Group>
      {isPublic && <Text size="xs" c="dimmed">This address has a public certificate, so clients need no CA file.</Text>}
      {authority !== undefined && !isPublic && <Text size="xs" c="dimmed">Connections are encrypted. Save the CA certificate as {certificateFile} where the client runs.</Text>}
    </Stack>
  );
};

/** All nodes, by the name of each client library that takes several. */
const driverFormatsOf = ({ drivers = [] }: Address, certificate: string): Record<string, string> =>
  Object.fromEntries(drivers.map(({ title, text, authorityParameter: name }) => [title, name === undefined ? text : `${text}&${name}=${certificate}`]));

/** By the name of the format. @param certificate the file of the certificate authority, where connections are encrypted */
const formatsOf = ({ user, password, database = '', seeds }: Credentials, { host, port, url }: Address, certificate: string | undefined): Record<string, string> => {
  const ifEncrypted = (text: string): string => (certificate === undefined ? '' : text);
  const variables = (prefix: string, more: string): string => `${prefix}HOST=${host}\n${prefix}PORT=${port}\n${prefix}USER=${user}\n${prefix}PASSWORD=${password}${more}`;
  if (url.startsWith('postgresql')) {
    const trust = certificate === SYSTEM_AUTHORITIES ? 'sslfactory=org.postgresql.ssl.DefaultJavaSSLFactory' : `sslrootcert=${certificate}`;
    const tls = ifEncrypted(`&sslmode=verify-full&${trust}`);
    const whole = `${url}${ifEncrypted(`&sslrootcert=${certificate}`)}`;
    const jdbc = `jdbc:postgresql://${new URL(url).host}/${database}?user=${user}&password=${encodeURIComponent(password)}${tls}`;
    return { URL: whole, psql: `psql '${whole}'`, '.env': variables('PG', `\nPGDATABASE=${database}${ifEncrypted(`\nPGSSLMODE=verify-full\nPGSSLROOTCERT=${certificate}`)}`), JDBC: jdbc };
  }
  if (url.startsWith('mysql')) {
    return { URL: url, mysql: `mysql -h ${host} -P ${port} -u ${user} -p${ifEncrypted(` --ssl-ca=${certificate}`)} ${database}`, '.env': variables('DB_', `\nDB_DATABASE=${database}`) };
  }
  return { URL: url, 'redis-cli': `redis-cli${seeds === undefined ? '' : ' -c'} -u '${url}'${ifEncrypted(` --cacert ${certificate}`)}`, '.env': variables('REDIS_', '') };
};

import { Checkbox, NativeSelect, SimpleGrid, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { faultOf, type Cluster, type Schemas } from '../api/client.js';
import { isCloud, providerHas } from '../clouds/providers.js';
import { modeOf } from '../clusters/modes.js';
import { ADDRESS_ON } from '../operations/forms/shared-fields.js';
import { useUrlState, type UrlState } from '../parts/page.js';

type Choice = Pick<Schemas['DeployClusterBody'], 'endpoint' | 'address' | 'dnsName' | 'addressOn' | 'private'>;
type Kind = Pick<Cluster, 'engine' | 'mode' | 'provider'>;

const PLACES = [
  { value: '', label: 'Automatic' },
  { value: 'nodes', label: 'On the nodes' },
  { value: 'machine', label: 'On a dedicated machine' },
];

const canChoose = (kind: Kind): boolean => !providerHas(kind.provider, 'isOnLoopback') && modeOf(kind).hasEndpoint;

/** The fields of a deployment that say where its endpoint is. */
export const endpointChoiceOf = (choices: UrlState, kind: Kind): Choice => {
  if (!canChoose(kind)) return {};
  const endpoint = (['nodes', 'machine'] as const).find((each) => each === choices['endpoint']);
  const privacy = isCloud(kind.provider) && choices['private'] !== undefined && { private: true as const };
  if (endpoint === 'machine') return { endpoint, ...privacy };
  const address = isCloud(kind.provider) ? undefined : choices['address']?.trim() || undefined;
  const addressOn = modeOf(kind).hasOnePrimary ? (['primary', 'replica'] as const).find((each) => each === choices['addressOn']) : undefined;
  return { ...privacy, endpoint, address, addressOn, dnsName: choices['dnsName']?.trim() || undefined };
};

export const EndpointChoice = ({ input, error }: { input: Choice & Kind; error: unknown }): ReactNode => {
  const [, change] = useUrlState();
  if (!canChoose(input)) return undefined;
  const field = (name: 'address' | 'dnsName', label: string, placeholder: string, description: string): ReactNode => (
    <TextInput
      {...{ label, placeholder, description }}
      spellCheck={false}
      defaultValue={input[name]}
      error={faultOf(error, name)}
      onChange={(event) => change({ [name]: event.target.value })}
    />
  );
  const onCloud = isCloud(input.provider);
  const floating = input.private === true ? 'with their private addresses' : 'and a floating IP address from the cloud';
  const when = onCloud ? floating : 'if you enter an address or a DNS name, or if no host is free';
  return (
    <>
      {onCloud && (
        <Checkbox
          label="No public database address"
          description="Clients connect only in the cloud’s private network. This cannot be changed later."
          checked={input.private === true}
          error={faultOf(error, 'private')}
          // The public address that was proposed would be refused.
          onChange={({ target }) => change({ private: target.checked ? 'yes' : undefined, allow: undefined, allowChosen: undefined })}
        />
      )}
      <NativeSelect
        label="Endpoint"
        description={`Where the proxy runs. Automatic uses the nodes ${when}.`}
        data={PLACES}
        value={input.endpoint ?? ''}
        error={faultOf(error, 'endpoint')}
        onChange={(event) => change({ endpoint: event.target.value || undefined })}
      />
      {input.endpoint !== 'machine' && (
        <SimpleGrid cols={{ base: 1, xs: 2 }}>
          {!onCloud && field('address', 'Floating IP address', '10.0.0.100', 'An unused address in the hosts’ network.')}
          {field('dnsName', 'DNS name', 'shop.db.example.com', 'Kept up to date by the DNS hook.')}
        </SimpleGrid>
      )}
      {input.endpoint !== 'machine' && modeOf(input).hasOnePrimary && (
        <NativeSelect
          label={ADDRESS_ON.label}
          description={ADDRESS_ON.hint}
          data={Object.entries({ '': ADDRESS_ON.fallback, ...ADDRESS_ON.choices }).map(([value, label]) => ({ value, label }))}
          value={input.addressOn ?? ''}
          error={faultOf(error, 'addressOn')}
          onChange={(event) => change({ addressOn: event.target.value || undefined })}
        />
      )}
    </>
  );
};

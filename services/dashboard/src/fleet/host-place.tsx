// The zones and labels of hosts, and the choice of hosts in a deployment.
import { NumberInput, SimpleGrid, Text, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, faultOf, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { FormButton } from '../parts/form-button.js';
import { showLabels, splitList } from '../parts/grammar.js';
import { useUrlState, type UrlState } from '../parts/page.js';

type Host = Schemas['Host'];
type Labels = Record<string, string>;

/** A label without a value gets an empty one, which the API refuses with the rule. */
export const labelsIn = (text: string): Labels => Object.fromEntries(splitList(text).map((pair) => [pair.replace(/=.*/, ''), pair.replace(/^[^=]*=?/, '')]));

export const Place = ({ host: { zone, labels } }: { host: Host }): ReactNode => (
  <>
    {zone ?? 'None'}
    <Text size="xs" c="dimmed" style={{ overflowWrap: 'anywhere' }}>
      {showLabels(labels)}
    </Text>
  </>
);

export const PlaceFields = ({ host, error }: { host?: Host; error: unknown }): ReactNode => (
  <SimpleGrid cols={2}>
    <TextInput name="zone" label="Zone" description="Its rack, room or site" defaultValue={host?.zone} error={faultOf(error, 'zone')} />
    <TextInput
      name="labels"
      label="Labels"
      description="Separated by commas"
      placeholder="disk=nvme"
      defaultValue={showLabels(host?.labels)}
      error={faultOf(error, 'labels')}
    />
  </SimpleGrid>
);

export const EditPlace = ({ host }: { host: Host }): ReactNode => {
  const save = useChange(
    (body: Schemas['HostSettingsBody']) => answer(api.PUT('/v1/hosts/{host}/settings', { params: { path: { host: host.id } }, body })),
    ['hosts'],
  );
  const submit = (form: (name: string) => string): Schemas['HostSettingsBody'] => ({
    zone: form('zone') || null,
    labels: { ...Object.fromEntries(Object.keys(host.labels ?? {}).map((name) => [name, null])), ...labelsIn(form('labels')) },
  });
  return (
    <FormButton
      errorsAt={['zone', 'labels']}
      label="Edit"
      title={`Zone and labels of ${host.id}`}
      verb="Save"
      permission="host.write"
      change={save}
      submit={submit}
      hint="No node moves. The new values apply to future nodes."
    >
      <PlaceFields host={host} error={save.error} />
    </FormButton>
  );
};

/** The placement fields of a deployment on hosts. */
export const placementOf = ({ hosts = '', hostLabels = '', zones = '' }: UrlState): Pick<Schemas['DeployClusterBody'], 'hosts' | 'hostLabels' | 'zones'> => ({
  ...(splitList(hosts).length > 0 && { hosts: splitList(hosts) }),
  ...(splitList(hostLabels).length > 0 && { hostLabels: labelsIn(hostLabels) }),
  ...(zones !== '' && { zones: Number(zones) }),
});

export const HostChoice = ({ error }: { error: unknown }): ReactNode => {
  const [choices, change] = useUrlState();
  const field = (name: string, label: string, description: string): ReactNode => (
    <TextInput
      {...{ label, description }}
      spellCheck={false}
      defaultValue={choices[name]}
      error={faultOf(error, name)}
      onChange={(event) => change({ [name]: event.target.value })}
    />
  );
  return (
    <SimpleGrid cols={{ base: 1, xs: 3 }}>
      {field('hosts', 'Hosts', 'Optional. List the primary first')}
      {field('hostLabels', 'Host labels', 'Optional, such as disk=nvme')}
      <NumberInput
        label="Zones"
        description="The minimum number"
        min={1}
        hideControls
        allowDecimal={false}
        defaultValue={choices['zones']}
        error={faultOf(error, 'zones')}
        onChange={(value) => change({ zones: String(value) })}
      />
    </SimpleGrid>
  );
};

import { Stack, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Fact, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import { ActionButton } from '../parts/controls.js';
import { Sentence, Time } from '../parts/format.js';
import { Link, Loaded, Problem, Row, Section } from '../parts/page.js';

type Policy = Schemas['Policy'];

/** The events that change a policy, or whether a cluster meets one. */
const TYPES = /^(?:Policy|(?:Second)?Repository|BackupSchedule|BackupRetention|AllowlistChanged|ReplicationChanged|SettingsChanged|ClusterDe)/;
const follows = ({ type }: Fact): boolean => TYPES.test(type);

export const Policies = (): ReactNode => {
  const policies = useLive({ key: ['policies'], load: () => answer(api.GET('/v1/policies')), follows });
  return (
    <Section title="Policies" description="A change that breaks a policy is refused. Clusters that already break it keep working.">
      <Loaded query={policies} lines={3}>
        {({ items }) => items.map((policy) => <PolicyRow key={policy.name} policy={policy} />)}
      </Loaded>
    </Section>
  );
};

const PolicyRow = ({ policy: { name, summary, enabled, endsAt, endedBy, violations } }: { policy: Policy }): ReactNode => {
  const params = { path: { policy: name } };
  const change = useChange((wanted: boolean) => answer(api.PUT('/v1/policies/{policy}', { params, body: { enabled: wanted } })));
  const button = (wanted: boolean, label: string): ReactNode => (
    <ActionButton
      permission={wanted && name !== 'approve-settings' ? 'settings.protect' : 'project.four-eyes'}
      aria-label={`${label}: ${name}`}
      variant="default"
      loading={change.isPending}
      onClick={() => change.mutate(wanted)}
    >
      {label}
    </ActionButton>
  );
  const ending = endsAt !== undefined && (
    <>
      {endedBy} has turned it off. It ends at <Time at={endsAt} exact />, or when a second owner confirms.
    </>
  );
  return (
    <Stack gap={4}>
      <Row title={`${name}: ${enabled ? 'on' : 'off'}`} description={ending || summary}>
        {(!enabled || endsAt !== undefined) && button(true, enabled ? 'Keep on' : 'Turn on')}
        {enabled && button(false, 'Turn off')}
      </Row>
      {enabled &&
        violations.map(({ cluster, detail }) => (
          <Text key={cluster.id} size="sm">
            <Link to={`/clusters/${cluster.id}`} underline="always">
              {cluster.name}
            </Link>
            : <Sentence>{detail}</Sentence>
          </Text>
        ))}
      {!enabled && violations.length > 0 && (
        <Text size="xs" c="dimmed">
          Not met by {violations.map(({ cluster }) => cluster.name).join(', ')}.
        </Text>
      )}
      <Problem error={change.error} />
    </Stack>
  );
};

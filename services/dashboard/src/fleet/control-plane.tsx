// The servers that run Holdfast itself. Nothing is shown unless it was spread over three.
import { Alert, Anchor, Stack, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';
import { Sentence, State } from '../parts/format.js';
import { DataTable, Problem, Section } from '../parts/page.js';

type ControlPlane = Schemas['ControlPlane'];

const load = (): Promise<ControlPlane> => answer(api.GET('/v1/control-plane'));

export const ControlPlaneSection = (): ReactNode => {
  const { data, error } = useLive({
    ...{ key: ['control-plane'], load, isVolatile: true },
    follows: ({ stream, type }) => /^(?:alerts|health)-/.test(stream) || type === 'OperationSucceeded',
  });
  if (data?.survivesAnyLoss === undefined) return <Problem error={error} />;
  const { members, risks, survivesAnyLoss } = data;
  return (
    <Section title="Holdfast’s own servers">
      <Stack>
        <Problem error={error} />
        <Alert color={survivesAnyLoss ? 'green' : 'red'} title={survivesAnyLoss ? 'Any one server can be lost' : 'The loss of one server may cause an outage'}>
          {risks.map(({ subject, project, detail, advice }) => (
            <Text key={`${project}/${subject}/${detail}`} style={{ overflowWrap: 'anywhere' }}>
              <b>{project === undefined || project === 'default' ? subject : `${subject} in ${project}`}:</b> <Sentence>{`${detail} ${advice}`}</Sentence>
            </Text>
          ))}
        </Alert>
        <DataTable
          label="Members"
          rows={members}
          keyOf={({ name }) => name}
          columns={{ Member: ({ name }) => name, Address: ({ url }) => <Anchor href={url}>{url}</Anchor>, State: (member) => <MemberState {...member} /> }}
        />
      </Stack>
    </Section>
  );
};

const MemberState = ({ isLeader, problem }: ControlPlane['members'][number]): ReactNode =>
  problem === undefined ? (
    <State look="good">{isLeader ? 'active' : 'standby'}</State>
  ) : (
    <Stack gap={2} align="flex-start">
      <State look="bad">unhealthy</State>
      <Text size="xs">{problem}</Text>
    </Stack>
  );

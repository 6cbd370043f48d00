import { Button, Group, Stack, Text } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { aboutCluster, useLive } from '../api/live.js';
import { Name, QueryText } from '../databases/server-text.js';
import { Copyable } from '../parts/controls.js';
import { inWords, plural, State, Time, type Look } from '../parts/format.js';
import { Facts, Loaded, Section } from '../parts/page.js';

type Finding = Schemas['Findings']['items'][number];

const LOOKS: Readonly<Record<Finding['severity'], Look>> = { critical: 'bad', warning: 'warning', info: 'pending' };
/** The rest opens on request, so that what follows on the tab stays within reach. */
const FIRST_SHOWN = 5;
const WRAPPING = { overflowWrap: 'anywhere' } as const;

/** The list is not read again with every check, so that no statement moves while somebody reaches for it. */
export const Findings = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [showsAll, setShowsAll] = useState(false);
  const query = useLive({
    key: ['findings', cluster.id],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/findings', { params: { path: { cluster: cluster.id } }, signal })),
    follows: aboutCluster(cluster.id),
    isVolatile: true,
  });
  const refresh = (
    <Button variant="default" onClick={() => void query.refetch()}>
      Refresh
    </Button>
  );
  const { checkedAt, databasesCheckedAt } = query.data ?? {};
  const description = (
    <>
      Trouble inside the databases, the most severe first.{' '}
      {checkedAt !== undefined && (
        <>
          Last check: <Time at={checkedAt} />.
        </>
      )}
      {databasesCheckedAt !== undefined && (
        <>
          {' '}
          Keys, bloat and indexes: <Time at={databasesCheckedAt} />.
        </>
      )}
    </>
  );
  return (
    <Section title="Findings" description={description} actions={refresh}>
      <Loaded query={query}>
        {({ items, omitted, unchecked }) => (
          <Stack gap="sm">
            {items.length === 0 && checkedAt !== undefined && <Text>No trouble was found{unchecked.length > 0 && ' in what was checked'}.</Text>}
            {items.length > 0 && (
              <div className="rows">
                {items.slice(0, showsAll ? undefined : FIRST_SHOWN).map((finding, at) => (
                  <FindingRow key={`${at} ${finding.title}`} finding={finding} />
                ))}
              </div>
            )}
            {!showsAll && items.length > FIRST_SHOWN && (
              <Group>
                <Button variant="default" onClick={() => setShowsAll(true)}>
                  Show all {items.length}
                </Button>
              </Group>
            )}
            {[...(omitted > 0 ? [`Left out: ${plural(omitted, 'lesser finding')}.`] : []), ...unchecked].map((sentence) => (
              <Text key={sentence} size="sm" c="dimmed" style={WRAPPING}>
                {sentence}
              </Text>
            ))}
          </Stack>
        )}
      </Loaded>
    </Section>
  );
};

const FindingRow = ({ finding }: { finding: Finding }): ReactNode => {
  const { severity, title, node, database, evidence, text, isTextHidden, advice, statement, command } = finding;
  return (
    <Stack component="article" aria-label={title} gap="xs" style={WRAPPING}>
      <Group gap="xs">
        <State look={LOOKS[severity]}>{inWords(severity)}</State>
        <Text fw={600}>{title}</Text>
      </Group>
      <Facts>
        {{
          Where: <Name>{[node, database === undefined ? undefined : `database ${database}`].filter(Boolean).join(', ')}</Name>,
          Evidence: evidence,
          Text: (text !== undefined || isTextHidden) && <QueryText text={text} />,
          Remedy: (
            <Stack gap={6}>
              {advice}
              {statement !== undefined && <Copyable block text={statement} what="the statement" />}
              {command !== undefined && <Copyable block text={command} what="the command" />}
            </Stack>
          ),
        }}
      </Facts>
    </Stack>
  );
};

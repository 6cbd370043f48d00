// The project's single points of failure, and the forecast for any one loss.
import { dataLossInWords, lossInWords, writesInWords } from '@holdfast/domain/grammar';
import { Button, Group, NativeSelect, Stack, Text, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';
import { inWords, plural, Sentence, State, type Look } from '../parts/format.js';
import { Link, Loaded, Page, Section, useUrlState } from '../parts/page.js';

type LossForecast = Schemas['LossForecast'];
type Forecast = LossForecast['clusters'][number];
type Kind = LossForecast['kind'];

const EXAMPLES: Readonly<Record<Kind, string>> = { server: 'shop-1', zone: 'rack-2', computer: 'laptop', repository: 's3://backups', holdfast: '' };
const KINDS = Object.keys(EXAMPLES) as Kind[];
const LOOKS: Readonly<Record<Forecast['writes'], Look>> = { none: 'pending', continue: 'good', pause: 'good', depends: 'warning', stop: 'bad' };
const DATA_LOOKS: Readonly<Record<Forecast['dataLoss'], Look>> = {
  nothing: 'good',
  'recent-writes': 'warning',
  backups: 'bad',
  'since-backup': 'bad',
  everything: 'bad',
};
const FATES: Readonly<Record<LossForecast['holdfast'], string>> = { runs: '', moves: 'Holdfast moves to another server.', stops: 'Holdfast stops.' };
const FIRST_SHOWN = 20;
const WRAPPING = { overflowWrap: 'anywhere' } as const;

/** Every answer reads the whole fleet, so it is not asked again with each event. */
const follows = (): boolean => false;

export const WhatIfPage = (): ReactNode => (
  <Page title="What if" description="What a loss would mean, by the rules that Holdfast applies to real failures. Asking changes nothing.">
    <OneLoss />
    <SinglePoints />
  </Page>
);

const OneLoss = (): ReactNode => {
  const [asked, ask] = useUrlState();
  const askedKind = KINDS.find((each) => each === asked['kind']);
  const [kind, setKind] = useState<Kind>(askedKind ?? 'server');
  const [name, setName] = useState(asked['name'] ?? '');
  const [round, setRound] = useState(0);
  const isNamed = kind !== 'holdfast';
  return (
    <Section title="One loss">
      <form
        onSubmit={(event) => {
          event.preventDefault();
          ask({ kind, name: isNamed ? name.trim() : undefined });
          setRound(round + 1);
        }}
      >
        <Group align="flex-end">
          <NativeSelect
            label="What is lost"
            value={kind}
            data={KINDS.map((value) => ({ value, label: inWords(value) }))}
            onChange={({ currentTarget }) => setKind(currentTarget.value as Kind)}
          />
          {isNamed && (
            <TextInput label="Name" required placeholder={EXAMPLES[kind]} value={name} onChange={({ currentTarget }) => setName(currentTarget.value)} />
          )}
          <Button type="submit">Ask</Button>
        </Group>
      </form>
      {askedKind !== undefined && <Answer kind={askedKind} name={asked['name']} round={round} />}
    </Section>
  );
};

const Answer = ({ kind, name, round }: { kind: Kind; name: string | undefined; round: number }): ReactNode => {
  const query = useLive({
    key: ['what-if', kind, name, round],
    load: ({ signal }) => answer(api.GET('/v1/what-if', { params: { query: { kind, name } }, signal })),
    follows,
    isVolatile: true,
  });
  return <Loaded query={query}>{(found) => <Loss found={found} />}</Loaded>;
};

const SinglePoints = (): ReactNode => {
  const query = useLive({ key: ['single-points'], load: ({ signal }) => answer(api.GET('/v1/single-points', { signal })), follows, isVolatile: true });
  const refresh = (
    <Button variant="default" onClick={() => void query.refetch()}>
      Refresh
    </Button>
  );
  return (
    <Section title="Single points of failure" description="Each alone would stop a cluster, or cost it its data or all its backups." actions={refresh}>
      <Loaded query={query}>
        {({ items, clustersChecked }) =>
          items.length === 0 ? (
            <Text>None was found in {plural(clustersChecked, 'cluster')}.</Text>
          ) : (
            <FirstFew
              what="single points"
              rows={items.map((found) => (
                <Loss key={`${found.kind} ${found.name}`} found={found} />
              ))}
            />
          )
        }
      </Loaded>
    </Section>
  );
};

const FirstFew = ({ what, rows }: { what: string; rows: readonly ReactNode[] }): ReactNode => {
  const [showsAll, setShowsAll] = useState(false);
  return (
    <>
      <div className="rows">{rows.slice(0, showsAll ? undefined : FIRST_SHOWN)}</div>
      {!showsAll && rows.length > FIRST_SHOWN && (
        <Group>
          <Button variant="default" onClick={() => setShowsAll(true)}>
            Show all {rows.length} {what}
          </Button>
        </Group>
      )}
    </>
  );
};

const Loss = ({ found }: { found: LossForecast }): ReactNode => {
  const title = `Without ${lossInWords(found)}`;
  return (
    <Stack component="article" aria-label={title} gap="xs" style={WRAPPING}>
      <Text fw={600}>{title}</Text>
      {found.kind !== 'holdfast' && found.holdfast !== 'runs' && <Text>{FATES[found.holdfast]}</Text>}
      {found.clusters.length === 0 && <Text>There is no cluster.</Text>}
      <FirstFew
        what="clusters"
        rows={found.clusters.map((forecast) => (
          <ClusterForecast key={forecast.id} forecast={forecast} />
        ))}
      />
    </Stack>
  );
};

const ClusterForecast = ({ forecast }: { forecast: Forecast }): ReactNode => {
  const { name, writes, dataLoss, needsPerson, detail, advice } = forecast;
  return (
    <Stack gap={4}>
      <Group gap="xs">
        <Link to={`/clusters/${name}`}>{name}</Link>
        <State look={LOOKS[writes]}>{writesInWords(forecast)}</State>
        <State look={DATA_LOOKS[dataLoss]}>{dataLossInWords(forecast)}</State>
        {needsPerson && <State look="warning">needs a person</State>}
      </Group>
      {[detail, advice].map(
        (text) =>
          text && (
            <Text key={text}>
              <Sentence>{text}</Sentence>
            </Text>
          ),
      )}
    </Stack>
  );
};

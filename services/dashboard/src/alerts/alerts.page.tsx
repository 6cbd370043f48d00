import { Button, Group, SegmentedControl, Select, Stack, Text, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import { Dialog } from '../operations/operation-controls.js';
import { ActionButton } from '../parts/controls.js';
import { inWords, showTime, State, Time, type Look } from '../parts/format.js';
import { Empty, Facts, Link, Loaded, Page, Problem, Section, useUrlState } from '../parts/page.js';
import { Channels, Rules } from './alert-settings.js';
import { AlertAdvice, nextStepOf } from './next-step.js';

type Alert = Schemas['Alert'];

const VIEWS = ['open', 'resolved', 'rules', 'channels'] as const;

export const AlertsPage = (): ReactNode => {
  const [{ view: wanted }, setUrl] = useUrlState();
  const view = VIEWS.find((each) => each === wanted) ?? 'open';
  return (
    <Page title="Alerts" description="One alert per cause. Channels are notified when it fires and when it resolves.">
      <SegmentedControl aria-label="View" size="xs" style={{ alignSelf: 'flex-start' }} value={view} data={VIEWS.map((value) => ({ value, label: inWords(value) }))} onChange={(value) => setUrl({ view: value, cursor: undefined })} />
      {view === 'rules' ? <Rules /> : view === 'channels' ? <Channels /> : <Alerts state={view} />}
    </Page>
  );
};

const Alerts = ({ state }: { state: 'open' | 'resolved' }): ReactNode => {
  const [{ cluster, cursor }, setUrl] = useUrlState();
  const [muted, setMuted] = useState<Alert>();
  const alerts = useLive({
    key: ['alerts', state, cluster, cursor],
    load: ({ minPosition, signal }) => answer(api.GET('/v1/alerts', { params: { query: { state, cluster, cursor, minPosition } }, signal })),
    follows: ({ stream }) => stream.startsWith('alerts-'),
  });
  return (
    <>
      <Loaded query={alerts}>
        {({ items, nextCursor }) => (
          <>
            {items.length === 0 && <Empty title={state === 'open' ? 'No alert is open' : 'No alert has ended yet'}>Clusters do not alert while stopped or in maintenance.</Empty>}
            {[...new Map(items.map((alert) => [alert.cluster.id, alert.cluster.name]))].map(([id, name]) => (
              <Section
                key={id} title={name}
                actions={id !== 'control-plane' && <Link to={`/clusters/${name}`} aria-label={`Open the cluster ${name}`}>Open the cluster</Link>}
              >
                <div className="rows">{items.map((alert) => alert.cluster.id === id && <AlertRow key={alert.id} alert={alert} mute={() => setMuted(alert)} />)}</div>
              </Section>
            ))}
            {nextCursor !== undefined && <Button variant="default" onClick={() => setUrl({ cursor: nextCursor }, { replace: false })}>Older alerts</Button>}
          </>
        )}
      </Loaded>
      <Dialog opened={muted !== undefined} onClose={() => setMuted(undefined)} title="Mute the alert">{muted && <MuteForm alert={muted} close={() => setMuted(undefined)} />}</Dialog>
    </>
  );
};

const lookOf = ({ state, severity }: Alert): Look => ({ firing: severity === 'critical' ? 'bad' : 'warning', acknowledged: 'waiting', muted: 'cancelled', resolved: 'good' } as const)[state];

const AlertRow = ({ alert, mute }: { alert: Alert; mute: () => void }): ReactNode => {
  const { id, state, title, measure, acknowledgedBy, mutedUntil, resolved, operationIds } = alert;
  const change = useChange((verb: 'acknowledge' | 'unmute') => answer(api.POST(`/v1/alerts/{alert}/${verb}`, { params: { path: { alert: id } }, body: {} })));
  const button = { permission: 'alert.answer', variant: 'default', size: 'xs' } as const;
  return (
    <Stack component="article" aria-label={title} gap="xs">
      <Group justify="space-between" gap="xs">
        <Group gap="xs"><State look={lookOf(alert)}>{state}</State><Text fw={600}>{title}</Text></Group>
        {resolved === undefined && (
          <Group gap="xs">
            <ActionButton {...button} whyNot={acknowledgedBy && `${acknowledgedBy} has acknowledged it.`} onClick={() => change.mutate('acknowledge')}>Acknowledge</ActionButton>
            <ActionButton {...button} onClick={state === 'muted' ? () => change.mutate('unmute') : mute}>{state === 'muted' ? 'Unmute' : 'Mute'}</ActionButton>
          </Group>
        )}
      </Group>
      <Problem error={change.error} />
      <Facts>
        {{
          Since: <><Time at={alert.since} /> · {alert.severity}</>,
          Value: measure && <>{measure.value} {measure.unit} against a limit of {measure.limit} {measure.unit}, <Time at={alert.describedAt} /></>,
          Evidence: alert.evidence,
          Operations: operationIds.length > 0 && <Group gap="xs">{operationIds.map((each) => <Link key={each} to={`/operations/${each}`}>{each}</Link>)}</Group>,
          'Acknowledged by': acknowledgedBy,
          ...(resolved === undefined
            ? { 'Muted until': mutedUntil && showTime(mutedUntil), 'What to do': <AlertAdvice alert={alert} />, ...nextStepOf(alert) }
            : { Ended: <><Time at={resolved.at} /> · {resolved.because}</> }),
        }}
      </Facts>
    </Stack>
  );
};

const HOURS = { 1: '1 hour', 8: '8 hours', 24: '1 day', 168: '7 days' };

const MuteForm = ({ alert, close }: { alert: Alert; close: () => void }): ReactNode => {
  const [hours, setHours] = useState('1');
  const [reason, setReason] = useState('');
  const mute = useChange(() => answer(api.POST('/v1/alerts/{alert}/mute', { params: { path: { alert: alert.id } }, body: { until: new Date(Date.now() + Number(hours) * 3_600_000).toISOString(), reason: reason || undefined } })));
  return (
    <Stack component="form" onSubmit={(event) => { event.preventDefault(); mute.mutate(undefined, { onSuccess: close }); }}>
      <Text>{alert.cluster.name}: {alert.title}. No notifications are sent while it is muted, even if it recurs. If it is still firing afterwards, a reminder is sent.</Text>
      <Select label="Duration" data={Object.entries(HOURS).map(([value, label]) => ({ value, label }))} value={hours} onChange={(value) => setHours(value ?? hours)} allowDeselect={false} />
      <TextInput label="Reason" value={reason} onChange={({ target }) => setReason(target.value)} maxLength={500} data-autofocus />
      <Problem error={mute.error} />
      <Group justify="flex-end">
        <Button variant="default" onClick={close}>Cancel</Button>
        <Button type="submit" loading={mute.isPending}>Mute</Button>
      </Group>
    </Stack>
  );
};

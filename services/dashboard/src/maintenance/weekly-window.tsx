import { Checkbox, Fieldset, Group, NativeSelect, Text, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, faultOf, send, type Cluster, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import { titleOfKind } from '../operations/declarations.js';
import { ActionButton } from '../parts/controls.js';
import { FormButton } from '../parts/form-button.js';
import { inWords, Sentence, showDuration, State, Time } from '../parts/format.js';
import { DRILL_KINDS, WEEKDAYS, writeDuration } from '../parts/grammar.js';
import { DataTable, Facts, Link, Loaded, Problem, Section } from '../parts/page.js';

const AUTO_UPDATES = { off: 'Off', on: 'On, unless they need downtime', 'with-downtime': 'On, even with downtime' } as const;
const LOOKS = { waiting: 'waiting', started: 'good', cancelled: 'cancelled', refused: 'bad' } as const;

export const WeeklyWindow = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { id, window } = cluster;
  const params = { path: { cluster: id } };
  const schedule = useLive({
    key: ['schedule', id],
    load: () => answer(api.GET('/v1/clusters/{cluster}/schedule', { params })),
    follows: ({ stream }) => stream === `cluster-${id}`,
  });
  const remove = useChange(() => answer(api.DELETE('/v1/clusters/{cluster}/window', { params })));
  const actions = (
    <>
      <WindowForm cluster={cluster} />
      {window && (
        <FormButton
          label="Remove window"
          verb="Remove"
          title="Remove the window"
          hint="This also ends automatic updates, reboots and drills."
          permission="cluster.maintain"
          change={remove}
          submit={() => undefined}
        />
      )}
    </>
  );
  return (
    <Section
      title="Maintenance window"
      description="A weekly period in which scheduled operations, automatic updates, reboots and drills start."
      actions={actions}
    >
      {window && (
        <Facts>
          {{
            Window: `${inWords(window.day)} ${window.time} ${window.timeZone}, for ${showDuration(window.lengthMs)}`,
            Next: <Time at={window.startsAt} exact />,
            'Automatic updates': AUTO_UPDATES[window.autoUpdate],
            'Recurring reboots': AUTO_UPDATES[window.autoReboot],
            ...(window.nextRebootAt !== undefined && {
              'Next reboot': (
                <>
                  <Time at={window.nextRebootAt} exact />, then every {window.rebootWeeks === 1 ? 'week' : `${window.rebootWeeks} weeks`}
                </>
              ),
            }),
            'Recurring drills': window.drills.length === 0 ? 'Off' : inWords(window.drills.join(', ')),
            ...(window.nextDrillAt !== undefined && {
              'Next drill': (
                <>
                  <Time at={window.nextDrillAt} exact />, then every {window.drillWeeks === 1 ? 'week' : `${window.drillWeeks} weeks`}
                </>
              ),
            }),
          }}
        </Facts>
      )}
      <Loaded query={schedule} lines={1}>
        {({ items }) => (items.length === 0 ? <Text c="dimmed">No operation is waiting for a window.</Text> : <Scheduled clusterId={id} items={items} />)}
      </Loaded>
    </Section>
  );
};

const WindowForm = ({ cluster: { id, window } }: { cluster: Cluster }): ReactNode => {
  const change = useChange((body: object) => send('PUT', `/v1/clusters/${id}/window`, body));
  const texts = [
    { name: 'time', label: 'Opens at', defaultValue: window?.time ?? '03:00' },
    { name: 'timeZone', label: 'Time zone', defaultValue: window?.timeZone ?? Intl.DateTimeFormat().resolvedOptions().timeZone },
    { name: 'lengthMs', label: 'Length', description: 'An operation may run past its end.', defaultValue: window ? writeDuration(window.lengthMs) : '2h' },
  ];
  const names = [...texts.map(({ name }) => name), 'rebootWeeks', 'drillWeeks'];
  const submit = (form: (name: string) => string): object => ({
    ...Object.fromEntries(['day', 'autoUpdate', 'autoReboot', ...names].map((name) => [name, form(name)])),
    rebootWeeks: Number(form('rebootWeeks')),
    drills: DRILL_KINDS.filter((drill) => form(drill) === 'on'),
    drillWeeks: Number(form('drillWeeks')),
  });
  return (
    <FormButton label="Set window" title="Maintenance window" permission="cluster.maintain" change={change} errorsAt={names} submit={submit}>
      <NativeSelect name="day" label="Day" data={WEEKDAYS.map((value) => ({ value, label: inWords(value) }))} defaultValue={window?.day} data-autofocus />
      {texts.map((text) => (
        <TextInput key={text.name} {...text} required error={faultOf(change.error, text.name)} />
      ))}
      <NativeSelect
        name="autoUpdate"
        label="Automatic updates"
        data={Object.entries(AUTO_UPDATES).map(([value, label]) => ({ value, label }))}
        defaultValue={window?.autoUpdate}
      />
      <NativeSelect
        name="autoReboot"
        label="Recurring reboots"
        description="One node at a time, and only while all are healthy. The first is in the next window."
        data={Object.entries(AUTO_UPDATES).map(([value, label]) => ({ value, label }))}
        defaultValue={window?.autoReboot}
      />
      <TextInput
        name="rebootWeeks"
        type="number"
        min={1}
        label="Weeks between reboots"
        defaultValue={window?.rebootWeeks ?? 1}
        required
        error={faultOf(change.error, 'rebootWeeks')}
      />
      <Fieldset legend="Recurring drills" variant="unstyled">
        <Group>
          {DRILL_KINDS.map((drill) => (
            <Checkbox key={drill} name={drill} label={inWords(drill)} defaultChecked={window?.drills.includes(drill)} />
          ))}
        </Group>
      </Fieldset>
      <TextInput
        name="drillWeeks"
        type="number"
        min={1}
        label="Weeks between drills"
        defaultValue={window?.drillWeeks ?? 4}
        required
        error={faultOf(change.error, 'drillWeeks')}
      />
    </FormButton>
  );
};

const Scheduled = ({ clusterId, items }: { clusterId: string; items: Schemas['Schedule']['items'] }): ReactNode => {
  const cancel = useChange((id: string) => send('POST', `/v1/clusters/${clusterId}/schedule/${id}/cancel`, {}));
  return (
    <>
      <Problem error={cancel.error} />
      <DataTable
        label="Scheduled operations"
        rows={[...items].reverse()}
        keyOf={({ id }) => id}
        columns={{
          Operation: ({ id, kind, node, state }) => (
            <>
              {state === 'started' ? <Link to={`/operations/${id}`}>{titleOfKind(kind)}</Link> : titleOfKind(kind)} {node}
            </>
          ),
          State: ({ state }) => <State look={LOOKS[state]}>{inWords(state)}</State>,
          When: ({ startsAt, changedAt }) => <Time at={startsAt ?? changedAt} exact />,
          By: ({ actor }) => actor,
          Why: ({ cause, reason }) => (cause === undefined ? reason : <Sentence>{cause}</Sentence>),
          Actions: ({ id, kind, state }) =>
            state === 'waiting' && (
              <ActionButton
                size="xs"
                variant="default"
                permission="operation.answer"
                aria-label={`Cancel ${titleOfKind(kind)}`}
                onClick={() => cancel.mutate(id)}
              >
                Cancel
              </ActionButton>
            ),
        }}
      />
    </>
  );
};

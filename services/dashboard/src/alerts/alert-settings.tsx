import { Alert, Button, Checkbox, Group, NativeSelect, NumberInput, PasswordInput, Stack, Text, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, beyondFields, faultOf, type Fact, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import { Dialog } from '../operations/operation-controls.js';
import { ActionButton, Copyable } from '../parts/controls.js';
import { showDuration, State, Time } from '../parts/format.js';
import { readDuration, splitList } from '../parts/grammar.js';
import { DataTable, Empty, Loaded, Problem, Row, Section } from '../parts/page.js';

type Rule = Schemas['AlertRule'];
type Channel = Schemas['AlertChannel'];

const isSetting = ({ stream }: Fact): boolean => stream.startsWith('alerting-');

export const Rules = (): ReactNode => {
  const rules = useLive({ key: ['alert-rules'], load: () => answer(api.GET('/v1/alert-rules')), follows: isSetting });
  const [edited, setEdited] = useState<Rule>();
  const columns: Record<string, (rule: Rule) => ReactNode> = {
    Rule: ({ name, summary }) => <><Text fw={600}>{name}</Text><Text c="dimmed">{summary}</Text></>,
    State: ({ enabled }) => <State look={enabled ? 'good' : 'stopped'}>{enabled ? 'on' : 'off'}</State>,
    Limit: ({ limit, unit }) => (unit === undefined ? '–' : `${limit} ${unit}`),
    'Minimum duration': ({ forSeconds }) => (forSeconds === 0 ? '–' : showDuration(forSeconds * 1000)),
    Actions: (rule) => <ActionButton permission="alert.configure" variant="default" size="xs" aria-label={`Change ${rule.name}`} onClick={() => setEdited(rule)}>Change</ActionButton>,
  };
  return (
    <Section title="Rules" description="They apply to all clusters of the project.">
      <Loaded query={rules}>{({ items }) => <DataTable label="Rules" rows={items} keyOf={({ name }) => name} columns={columns} />}</Loaded>
      <Dialog opened={edited !== undefined} onClose={() => setEdited(undefined)} title={`Change the rule ${edited?.name ?? ''}`}>{edited && <RuleForm rule={edited} close={() => setEdited(undefined)} />}</Dialog>
    </Section>
  );
};

const RuleForm = ({ rule, close }: { rule: Rule; close: () => void }): ReactNode => {
  const [enabled, setEnabled] = useState(rule.enabled);
  const [limit, setLimit] = useState<string | number | undefined>(rule.limit);
  const [seconds, setSeconds] = useState(String(rule.forSeconds));
  const params = { path: { rule: rule.name } };
  const duration = readDuration(seconds, 1_000);
  const body = { enabled, forSeconds: Math.round((duration.value ?? NaN) / 1_000), limit: limit === undefined ? undefined : Number(limit) };
  const save = useChange((isReset: boolean) => answer(isReset ? api.DELETE('/v1/alert-rules/{rule}', { params }) : api.PUT('/v1/alert-rules/{rule}', { params, body })));
  return (
    <Stack component="form" onSubmit={(event) => { event.preventDefault(); save.mutate(false, { onSuccess: close }); }}>
      <Checkbox label="Enabled" description={rule.summary} checked={enabled} onChange={({ target }) => setEnabled(target.checked)} />
      {rule.unit !== undefined && <NumberInput label={`Limit (${rule.unit})`} value={limit} onChange={setLimit} error={faultOf(save.error, 'limit')} hideControls required data-autofocus />}
      <TextInput label="Minimum duration (seconds)" value={seconds} onChange={({ target }) => setSeconds(target.value)} required
        error={duration.problem ?? faultOf(save.error, 'forSeconds')} />
      <Problem error={beyondFields(save.error, ['limit', 'forSeconds'])} />
      <Group justify="flex-end">
        <Button variant="default" disabled={rule.isDefault} onClick={() => save.mutate(true, { onSuccess: close })}>Restore the defaults</Button>
        <Button type="submit" loading={save.isPending}>Save</Button>
      </Group>
    </Stack>
  );
};

const KINDS = { webhook: 'Add a webhook', mail: 'Add email' } as const;

export const Channels = (): ReactNode => {
  // Whether a channel delivers is no fact, but it can change only with an alert.
  const channels = useLive({ key: ['alert-channels'], load: () => answer(api.GET('/v1/alert-channels')), follows: ({ stream }) => stream.startsWith('alert') });
  const [adding, setAdding] = useState<Channel['kind']>();
  const actions = (['webhook', 'mail'] as const).map((kind) => <ActionButton key={kind} permission="notifier.write" variant="default" onClick={() => setAdding(kind)}>{KINDS[kind]}</ActionButton>);
  return (
    <Section title="Channels" description="Each gets the project’s alerts, the ends of its operations, or both. Messages are queued while a channel is failing." actions={actions}>
      <Loaded query={channels}>
        {({ items }) => (items.length === 0 ? <Empty title="No notification channels yet" /> : <div className="rows">{items.map((channel) => <ChannelRow key={channel.id} channel={channel} />)}</div>)}
      </Loaded>
      <Dialog opened={adding !== undefined} onClose={() => setAdding(undefined)} title={KINDS[adding ?? 'mail']}>{adding && <ChannelForm kind={adding} close={() => setAdding(undefined)} />}</Dialog>
    </Section>
  );
};

const REPORTS: Readonly<Record<string, string>> = { alerts: 'Alerts', 'alerts,operations': 'Alerts and the end of each operation', operations: 'The end of each operation' };

const ChannelRow = ({ channel: { id, name, kind, target, reports, failing } }: { channel: Channel }): ReactNode => {
  const params = { path: { channel: id } };
  const [isRemoving, setRemoving] = useState(false);
  const test = useChange(() => answer(api.POST('/v1/alert-channels/{channel}/test', { params })), ['alert-channels']);
  const remove = useChange(() => answer(api.DELETE('/v1/alert-channels/{channel}', { params })));
  const button = { permission: 'notifier.write', variant: 'default', size: 'xs' } as const;
  return (
    <Stack gap="xs">
      <Row title={name} description={`${kind === 'mail' ? 'Email to' : 'Webhook at'} ${target} · ${REPORTS[reports.join()]}`}>
        <ActionButton {...button} aria-label={`Test ${name}`} whyNot={test.isPending ? 'The test is being sent.' : undefined} onClick={() => test.mutate()}>{test.isPending ? 'Sending' : 'Test'}</ActionButton>
        <ActionButton {...button} aria-label={`Remove ${name}`} onClick={() => setRemoving(true)}>Remove</ActionButton>
      </Row>
      {failing && <Alert color="orange" py="xs">Messages are queued; the first failed <Time at={failing.since} />. {failing.problem}</Alert>}
      {test.data && <Alert color={test.data.delivered ? 'green' : 'red'} py="xs">{test.data.delivered ? 'The receiver has accepted the test message.' : `The test message was not delivered. ${test.data.problem}`}</Alert>}
      <Problem error={test.error} />
      <Dialog opened={isRemoving} onClose={() => setRemoving(false)} title={`Remove the channel ${name}`}>
        <Stack>
          <Text>Its secrets are destroyed, and its queued messages are not sent.</Text>
          <Problem error={remove.error} />
          <Group justify="flex-end">
            <Button variant="default" onClick={() => setRemoving(false)} data-autofocus>Cancel</Button>
            <Button color="red" loading={remove.isPending} onClick={() => remove.mutate()}>Remove</Button>
          </Group>
        </Stack>
      </Dialog>
    </Stack>
  );
};

const ChannelForm = ({ kind, close }: { kind: Channel['kind']; close: () => void }): ReactNode => {
  const [fields, setFields] = useState({ name: '', url: '', from: '', to: '' });
  const [reports, setReports] = useState<Channel['reports']>(['alerts']);
  const { name, url, from, to } = fields;
  const add = useChange(() => answer(api.POST('/v1/alert-channels', { body: kind === 'webhook' ? { kind, name, url, reports } : { kind, name, url, reports, from, to: splitList(to) } })));
  const input = (field: keyof typeof fields) => ({
    ...{ value: fields[field], error: faultOf(add.error, field), required: true, autoComplete: 'off' },
    onChange: ({ target }: { target: { value: string } }) => setFields({ ...fields, [field]: target.value }),
  });
  if (add.data?.secret !== undefined) {
    return (
      <Stack>
        <Text>Requests are signed with this secret, as Standard Webhooks specifies. Give it to the receiver now: it cannot be shown again.</Text>
        <Copyable text={add.data.secret} what="the secret" block />
        <Group justify="flex-end"><Button onClick={close} autoFocus>Done</Button></Group>
      </Stack>
    );
  }
  return (
    <Stack component="form" onSubmit={(event) => { event.preventDefault(); add.mutate(undefined, { onSuccess: ({ secret }) => secret === undefined && close() }); }}>
      <TextInput label="Name" placeholder="on-call" {...input('name')} data-autofocus />
      {kind === 'webhook' ? (
        <TextInput label="URL" description="Only its host is shown again." placeholder="https://example.org/hook" {...input('url')} />
      ) : (
        <>
          <PasswordInput label="Mail server" description="Such as smtps://user:password@mail.example.org. It is not shown again." {...input('url')} />
          <TextInput label="Sender" placeholder="holdfast@example.org" {...input('from')} />
          <TextInput label="Recipients" description="Separated by commas." {...input('to')} />
        </>
      )}
      <NativeSelect
        label="Messages"
        data={Object.entries(REPORTS).map(([value, label]) => ({ value, label }))}
        value={reports.join()}
        onChange={({ target }) => setReports(target.value.split(',') as Channel['reports'])}
      />
      {Object.keys(fields).every((field) => faultOf(add.error, field) === undefined) && <Problem error={add.error} />}
      <Group justify="flex-end">
        <Button variant="default" onClick={close}>Cancel</Button>
        <Button type="submit" loading={add.isPending}>Add</Button>
      </Group>
    </Stack>
  );
};

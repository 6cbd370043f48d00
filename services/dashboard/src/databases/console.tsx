import { Group, NativeSelect, SimpleGrid, Stack, Switch, Text, Textarea } from '@mantine/core';
import { IconPlayerPlay } from '@tabler/icons-react';
import { useRef, useState, type ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { ActionButton, useRefusal } from '../parts/controls.js';
import { Problem, Section } from '../parts/page.js';
import { ConsoleResult } from './console-result.js';
import { APPLICATION, LoginFields, passwordPermissionOf, type Login } from './login-fields.js';

type Body = Schemas['StatementBody'];

const TIME_LIMITS = [
  { value: '5000', label: '5 s' },
  { value: '30000', label: '30 s' },
  { value: '300000', label: '5 min' },
];
const ROW_LIMITS = ['100', '1000', '10000'].map((value) => ({ value, label: Number(value).toLocaleString('en') }));
const DESCRIPTION = 'Runs one statement as a database user. The audit log records it without its literals.';

export const SqlConsole = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [isOpen, setOpen] = useState(false);
  const toggle = (
    <ActionButton permission="query.run" variant="default" onClick={() => setOpen(!isOpen)}>
      {isOpen ? 'Close the console' : 'Open the console'}
    </ActionButton>
  );
  return (
    <Section title="SQL console" description={DESCRIPTION} actions={toggle}>
      {isOpen && <Editor key={cluster.id} cluster={cluster} />}
    </Section>
  );
};

const Editor = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [login, setLogin] = useState<Login>({ user: APPLICATION, database: APPLICATION });
  const [{ node, limit, timeoutMs }, setLimits] = useState({ node: '', limit: '1000', timeoutMs: '30000' });
  const [write, setWrite] = useState(false);
  const [text, setText] = useState('');
  const field = useRef<HTMLTextAreaElement>(null);
  const run = useChange((body: Body) => answer(api.POST('/v1/clusters/{cluster}/statements', { params: { path: { cluster: cluster.id } }, body })));
  const whyNotWrite = useRefusal('query.write');
  const whyNot = useRefusal(passwordPermissionOf(login.user)) ?? (text.trim() === '' ? 'Enter a statement.' : undefined);

  const send = (explain?: Body['explain']): void => {
    if (whyNot !== undefined || run.isPending) return;
    const statement = text.slice(field.current?.selectionStart, field.current?.selectionEnd).trim() || text;
    // Measuring runs the statement, which nobody expects to write.
    run.mutate({
      statement,
      ...login,
      write: write && explain !== 'analyze',
      explain,
      limit: Number(limit),
      timeoutMs: Number(timeoutMs),
      ...(node && { node }),
    });
  };
  const select = (label: string, name: 'node' | 'limit' | 'timeoutMs', data: { value: string; label: string }[]): ReactNode => (
    <NativeSelect
      label={label}
      data={data}
      value={{ node, limit, timeoutMs }[name]}
      onChange={({ target }) => setLimits({ node, limit, timeoutMs, [name]: target.value })}
    />
  );
  const nodes = cluster.nodes.map(({ name, role }) => ({ value: name, label: `${name} (${role})` }));
  const action = { permission: 'query.run', whyNot, disabled: run.isPending };
  return (
    <Stack gap="sm">
      <SimpleGrid cols={{ base: 2, md: 5 }} spacing="sm">
        <LoginFields cluster={cluster} login={login} onChange={setLogin} />
        {select('Node', 'node', [{ value: '', label: 'The primary' }, ...nodes])}
        {select('Row limit', 'limit', ROW_LIMITS)}
        {select('Time limit', 'timeoutMs', TIME_LIMITS)}
      </SimpleGrid>
      <Textarea
        ref={field}
        label="Statement"
        description="Ctrl+Enter runs it, or only the selected text."
        rows={6}
        resize="vertical"
        spellCheck={false}
        autoCapitalize="off"
        styles={{ input: { fontFamily: 'var(--mantine-font-family-monospace)' } }}
        value={text}
        onChange={({ target }) => setText(target.value)}
        onKeyDown={({ key, ctrlKey, metaKey }) => key === 'Enter' && (ctrlKey || metaKey) && send()}
      />
      <Group justify="space-between" gap="xs">
        <Group gap="xs">
          <ActionButton {...action} {...(write && { color: 'red' })} loading={run.isPending} leftSection={<IconPlayerPlay size={16} />} onClick={() => send()}>
            {write ? 'Run and commit' : 'Run'}
          </ActionButton>
          <ActionButton {...action} variant="default" onClick={() => send('plan')}>
            Explain
          </ActionButton>
          <ActionButton {...action} variant="default" onClick={() => send('analyze')}>
            Explain and measure
          </ActionButton>
        </Group>
        <Switch label="Allow writes" checked={write} disabled={whyNotWrite !== undefined} onChange={({ target }) => setWrite(target.checked)} />
      </Group>
      <Text size="xs" c="dimmed">
        {write
          ? 'Each statement is committed at once, and cannot be undone.'
          : `Statements run in a read-only transaction. ${whyNotWrite ? `Writes: ${whyNotWrite}` : ''}`}
      </Text>
      <Problem error={run.error} />
      {run.data && <ConsoleResult result={run.data} isPlan={run.variables.explain !== undefined} />}
    </Stack>
  );
};

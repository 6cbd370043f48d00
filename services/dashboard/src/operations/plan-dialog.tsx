import { Button, Checkbox, Group, NativeSelect, NumberInput, SimpleGrid, Skeleton, Stack, Text, Textarea, TextInput, VisuallyHidden } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { notifications } from '@mantine/notifications';
import { useQuery } from '@tanstack/react-query';
import { useNavigate } from '@tanstack/react-router';
import { useEffect, useState, type ReactNode } from 'react';
import { faultOf, hasCode, send, type Schemas } from '../api/client.js';
import { queryClient, useChange } from '../api/live.js';
import { Copyable } from '../parts/controls.js';
import { inWords, Sentence } from '../parts/format.js';
import { readDuration, readLocalTime } from '../parts/grammar.js';
import { Problem } from '../parts/page.js';
import { ReadInput } from '../parts/read-input.js';
import { commandLineOf, declarationOf, newIdempotencyKey, requestOperation, requestPlan, subjectOf, titleOf, type Field, type Input, type OperationWish } from './declarations.js';
import { PlanComparison, PlanView, Warning, type Plan } from './plan-view.js';

const TYPING_MS = 250;

/**
 * The plan of an operation, and the request that agrees to it. The plan does not follow the facts: it must not change under the reader's eyes.
 * If it would differ by the time of the request, the API refuses, and `former` is the plan that was agreed to.
 */
export const usePlan = (wish: OperationWish, input: Input, accepted: (operation: Schemas['AcceptedOperation']['operation']) => void) => {
  const [idempotencyKey] = useState(newIdempotencyKey);
  const [settled] = useDebouncedValue(JSON.stringify(input), TYPING_MS);
  const isComplete = Object.entries(declarationOf(wish.command).input).every(([name, { required }]) => required !== true || (JSON.parse(settled) as Input)[name] !== undefined);
  const queryKey = ['plan', idempotencyKey, settled];
  const planned = useQuery({ queryKey, queryFn: () => requestPlan(wish, JSON.parse(settled) as Input), enabled: isComplete, gcTime: 0 });
  const [former, setFormer] = useState<{ plan: Plan; input: string }>();
  const request = useChange(async (reason: string) => {
    const { data } = planned;
    try {
      accepted((await requestOperation(wish, { ...input, planHash: data?.planHash, ...(reason !== '' && { reason }) }, idempotencyKey)).operation);
    } catch (error) {
      if (!hasCode(error, 'plan-changed') || data === undefined) throw error;
      setFormer({ plan: data.plan, input: settled });
      queryClient.setQueryData(queryKey, { ...data, plan: error.document['plan'], planHash: error.document['planHash'] });
    }
  });
  return { planned, request, isComplete, former: former?.input === settled ? former.plan : undefined, isCurrent: planned.isSuccess && settled === JSON.stringify(input) };
};

/** The content of the dialog that precedes every operation: its fields, its plan, the typed name, and the same as a command line. */
export const PlanDialog = ({ wish, close }: { wish: OperationWish; close: () => void }): ReactNode => {
  const declaration = declarationOf(wish.command);
  const navigate = useNavigate();
  const [input, setInput] = useState<Input>(wish.input ?? {});
  const [typed, setTyped] = useState('');
  const [reason, setReason] = useState('');
  const { planned, request, former, isComplete, isCurrent } = usePlan(wish, input, ({ id, cluster }) => {
    close();
    wish.onAccepted?.();
    // The pages of a cluster show its operation. From anywhere else, go to the operation.
    if (cluster.id === wish.cluster?.id && location.pathname.startsWith('/clusters/')) notifications.show({ title: titleOf(wish), message: 'The operation was accepted.', role: 'status' });
    else void navigate({ to: `/operations/${id}` });
  });
  // A key that is held down must not agree to a plan that has changed.
  useEffect(() => void (former && setTyped('')), [former]);
  // Each of these flags accepts a risk that the operation would otherwise refuse.
  const needsName = declaration.confirm || wish.typeName === true || Object.entries(input).some(([name, value]) => /^(?:allow[A-Z]|withoutSilent$)/.test(name) && value === true);
  const isReady = isCurrent && (!needsName || typed.trim() === subjectOf(wish));
  const offered = Object.entries(declaration.input).filter(([name]) => wish.ask?.includes(name) === true || !(name in (wish.input ?? {}) || wish.omit?.includes(name) === true));
  const isAsked = ([name, { required }]: [string, Field]): boolean => required === true || wish.ask?.includes(name) === true;
  const fields = (shown: typeof offered): ReactNode =>
    shown.map(([name, field]) => <FieldInput key={name} name={name} field={field} value={input[name]} error={faultOf(planned.error, name)} change={(value) => setInput({ ...input, [name]: value })} />);
  const further = offered.filter((each) => !isAsked(each));
  return (
    <form onSubmit={(event) => { event.preventDefault(); if (isReady && !request.isPending) request.mutate(reason.trim()); }}>
      <Stack gap="sm">
        <Text c="dimmed"><Sentence>{declaration.summary}</Sentence></Text>
        {wish.warning !== undefined && <Warning>{wish.warning}</Warning>}
        {fields(offered.filter(isAsked))}
        {former && planned.data && <PlanComparison before={former} now={planned.data.plan} />}
        {planned.data?.whyNotNow !== undefined && <Warning title="It would be refused now">{planned.data.whyNotNow}</Warning>}
        {planned.data && <PlanView plan={planned.data.plan} />}
        {planned.isPending && isComplete && <Skeleton height={240} role="status" aria-label="Making the plan" aria-busy />}
        <Problem error={planned.error} retry={() => void planned.refetch()} />
        {further.length > 0 && <Disclosure title="More options" open={planned.isError}>{fields(further)}</Disclosure>}
        <Disclosure title="The same on the command line">
          <Copyable block text={commandLineOf(wish, input, reason.trim())} what="the command" />
          {planned.data && <Text size="xs" c="dimmed" style={{ overflowWrap: 'anywhere' }}>Plan hash: {planned.data.planHash}</Text>}
        </Disclosure>
        <DialogFooter>
          {hasCode(request.error, 'approval-required') ? <ProposeInstead wish={wish} input={input} planHash={planned.data?.planHash} reason={reason.trim()} close={close} /> : <Problem error={request.error} />}
          <SimpleGrid cols={{ base: 1, xs: needsName ? 2 : 1 }} spacing="xs">
            {needsName && <TypedName name={subjectOf(wish)} value={typed} change={setTyped} />}
            <TextInput label="Reason (optional)" placeholder="Goes into the audit trail" autoFocus={!needsName} data-autofocus={!needsName || undefined} maxLength={500} value={reason} onChange={(event) => setReason(event.target.value)} />
          </SimpleGrid>
          <Group justify="flex-end" gap="xs">
            <Button variant="default" onClick={close}>Cancel</Button>
            <Button type="submit" color={wish.destroys && 'red'} disabled={!isReady} loading={request.isPending}>{titleOf(wish)}</Button>
          </Group>
        </DialogFooter>
      </Stack>
    </form>
  );
};

/** Offered when the project requires four eyes for the operation. */
const ProposeInstead = ({ wish, input, planHash, reason, close }: { wish: OperationWish; input: Input; planHash: string | undefined; reason: string; close: () => void }): ReactNode => {
  const navigate = useNavigate();
  const propose = useChange(async () => {
    const body = { operation: declarationOf(wish.command).name, cluster: wish.cluster?.id, input: { ...input, node: wish.node }, planHash, ...(reason !== '' && { reason }) };
    const { id } = await send<Schemas['Proposal']>('POST', '/v1/proposals', body);
    close();
    await navigate({ to: `/approvals/${id}` });
  });
  return (
    <>
      <Warning title="This needs a second person">The project requires four eyes, so nothing was done. If you propose it, it runs when somebody else approves.</Warning>
      <Problem error={propose.error} />
      <Button autoFocus loading={propose.isPending} onClick={() => propose.mutate()}>Propose it</Button>
    </>
  );
};

/** Stays in view while a long plan scrolls. */
const DialogFooter = ({ children }: { children: ReactNode }): ReactNode => <Stack gap="sm" className="dialog-footer">{children}</Stack>;

export const Disclosure = ({ title, open = false, children }: { title: string; open?: boolean; children: ReactNode }): ReactNode => (
  // Once opened by a refusal it stays open, since its fields are being used.
  <details ref={(element) => void (open && element?.setAttribute('open', ''))}>
    <summary>{title}</summary>
    <Stack gap="sm" mt={4}>{children}</Stack>
  </details>
);

/** The field into which the name is typed before a dangerous change. */
export const TypedName = ({ name, value, change, autoFocus = true }: { name: string; value: string; change: (value: string) => void; autoFocus?: boolean }): ReactNode => (
  <div>
    <TextInput label={<>Type <b>{name}</b> to confirm</>} autoFocus={autoFocus} data-autofocus autoComplete="off" autoCapitalize="off" spellCheck={false} value={value} onChange={(event) => change(event.target.value)} />
    <VisuallyHidden role="status">{value.trim() === name ? 'The name matches.' : ''}</VisuallyHidden>
  </div>
);

const MINUTE_MS = 60_000;

/** The input for one declared field. An empty input gives undefined, which leaves the choice to the API. */
const FieldInput = ({ name, field, value, error, change }: { name: string; field: Field; value: unknown; error: string | undefined; change: (value: unknown) => void }): ReactNode => {
  const common = { label: inWords(name.replace(/Ms$/, '')).replace(/^Tls/, 'TLS'), description: <Sentence>{field.description}</Sentence>, error, required: field.required };
  const linesOf = (text: string): string[] => text.split('\n').map((line) => line.trim()).filter(Boolean);
  switch (field.type) {
    case 'flag':
      return <Checkbox {...common} checked={value === true} onChange={(event) => change(event.target.checked || undefined)} />;
    case 'choice':
      return <NativeSelect {...common} data={[{ value: '', label: 'Default' }, ...(field.of ?? []).map(String)]} value={String((value as string | undefined) ?? '')} onChange={(event) => change(field.of?.find((choice) => String(choice) === event.target.value))} />;
    case 'number':
      return <NumberInput {...common} hideControls defaultValue={value as number | undefined} onChange={(given) => change(given === '' ? undefined : Number(given))} />;
    case 'duration': {
      const minutes = { label: `${common.label}, in minutes`, placeholder: '90, or 1h30m', defaultValue: typeof value === 'number' ? value / MINUTE_MS : '' };
      return <ReadInput {...common} {...minutes} read={(text) => readDuration(text, MINUTE_MS)} change={change} />;
    }
    case 'text':
      if (field.option?.endsWith('<time>') === true) {
        const time = { label: `Time, in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`, placeholder: '2026-11-21 12:00:01, or 10 minutes ago' };
        return <ReadInput {...common} {...time} defaultValue={value as string | undefined} read={readLocalTime} change={change} />;
      }
      return <TextInput {...common} placeholder={field.example?.toString()} autoComplete="off" value={(value as string | undefined) ?? ''} onChange={(event) => change(event.target.value || undefined)} />;
    case 'secret': {
      // A password field would drop the line breaks of a certificate.
      const Input = field.description.includes('PEM') ? Textarea : TextInput;
      return <Input {...common} {...(Input === TextInput && { type: 'password' })} autoComplete="off" onChange={({ target }: { target: { value: string } }) => change(target.value || undefined)} />;
    }
    case 'texts':
    case 'networks':
      return <Textarea {...common} placeholder="One on each line" defaultValue={(value as string[] | undefined)?.join('\n')} onChange={({ target }) => change(target.value.trim() === '' ? undefined : linesOf(target.value))} />;
    case 'pairs': {
      const pairsOf = (text: string): unknown => Object.fromEntries(linesOf(text).map((line) => [line.split('=')[0]?.trim(), line.split('=').slice(1).join('=').trim()]));
      const text = Object.entries(value ?? {}).map((pair) => pair.join('=')).join('\n');
      return <Textarea {...common} placeholder="One name=value on each line" defaultValue={text} onChange={({ target }) => change(target.value.trim() === '' ? undefined : pairsOf(target.value))} />;
    }
  }
};

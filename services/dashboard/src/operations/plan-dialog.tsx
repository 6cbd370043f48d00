import { Button, Group, SimpleGrid, Skeleton, Stack, Text, TextInput, VisuallyHidden } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { notifications } from '@mantine/notifications';
import { useQuery } from '@tanstack/react-query';
import { useNavigate } from '@tanstack/react-router';
import { useEffect, useState, type ReactNode } from 'react';
import { beyondFields, hasCode, send, type Schemas } from '../api/client.js';
import { queryClient, useChange } from '../api/live.js';
import { showCost } from '../clouds/cost.js';
import { emptied } from '../clouds/providers.js';
import { Copyable } from '../parts/controls.js';
import { Sentence } from '../parts/format.js';
import { Problem } from '../parts/page.js';
import { CloudInput } from './cloud-input.js';
import { commandLineOf, declarationOf, newIdempotencyKey, requestOperation, requestPlan, subjectOf, titleOf, type Input, type OperationWish } from './declarations.js';
import { FieldInput } from './field-input.js';
import { errorAt, formOf, isPlannable } from './fields.js';
import { InWindow } from './in-window.js';
import { PlanComparison, PlanView, Warning, type Plan } from './plan-view.js';

const TYPING_MS = 250;

/**
 * The plan of an operation, and the request that agrees to it. The plan does not follow the facts: it must not change under the reader's eyes.
 * If it would differ by the time of the request, the API refuses, and `former` is the plan that was agreed to.
 */
export const usePlan = (wish: OperationWish, input: Input, accepted: (operation: Schemas['AcceptedOperation']['operation'], inWindow: boolean) => void) => {
  const [idempotencyKey] = useState(newIdempotencyKey);
  const [settled] = useDebouncedValue(JSON.stringify(input), TYPING_MS);
  const isComplete = isPlannable(wish, JSON.parse(settled) as Input);
  const queryKey = ['plan', idempotencyKey, settled];
  const planned = useQuery({ queryKey, queryFn: () => requestPlan(wish, JSON.parse(settled) as Input), enabled: isComplete, gcTime: 0 });
  const [former, setFormer] = useState<{ plan: Plan; input: string }>();
  const [inWindow, setInWindow] = useState(false);
  const request = useChange(async (reason: string) => {
    const { data } = planned;
    try {
      const agreement = { planHash: data?.planHash, ...(reason !== '' && { reason }), ...(inWindow && { inWindow }) };
      accepted((await requestOperation(wish, { ...input, ...agreement }, idempotencyKey)).operation, inWindow);
    } catch (error) {
      if (!hasCode(error, 'plan-changed') || data === undefined) throw error;
      setFormer({ plan: data.plan, input: settled });
      queryClient.setQueryData(queryKey, { ...data, plan: error.document['plan'], planHash: error.document['planHash'] });
    }
  });
  const isCurrent = planned.isSuccess && settled === JSON.stringify(input);
  return { planned, request, isComplete, former: former?.input === settled ? former.plan : undefined, isCurrent, inWindow, setInWindow };
};

/** The content of the dialog that precedes every operation: its fields, its plan, the typed name, and the same as a command line. */
export const PlanDialog = ({ wish, close }: { wish: OperationWish; close: () => void }): ReactNode => {
  const declaration = declarationOf(wish.command);
  const navigate = useNavigate();
  const [entered, setEntered] = useState<Input>(wish.input ?? {});
  const { intro, fields, input } = formOf(wish, entered);
  const [typed, setTyped] = useState('');
  const [reason, setReason] = useState('');
  const { planned, request, former, isComplete, isCurrent, inWindow, setInWindow } = usePlan(wish, input, ({ id, cluster }, isScheduled) => {
    close();
    wish.onAccepted?.();
    if (isScheduled) return void navigate({ to: `/clusters/${cluster.name}/maintenance` });
    // The pages of a cluster show its operation. From anywhere else, go to the operation.
    if (cluster.id === wish.cluster?.id && location.pathname.startsWith('/clusters/')) notifications.show({ title: titleOf(wish), message: 'The operation was accepted.', role: 'status' });
    else void navigate({ to: `/operations/${id}` });
  });
  // A key that is held down must not agree to a plan that has changed.
  useEffect(() => void (former && setTyped('')), [former]);
  // Each of these flags accepts a risk that the operation would otherwise refuse.
  const needsName = declaration.confirm || wish.typeName === true || Object.entries(input).some(([name, value]) => /^(?:allow[A-Z]|withoutSilent$)/.test(name) && value === true);
  const isReady = isCurrent && (!needsName || typed.trim() === subjectOf(wish));
  const cost = planned.data?.plan.cost;
  const refusal = planned.error ?? request.error;
  const inputs = (shown: typeof fields): ReactNode =>
    shown.map((field) => {
      const change = (value: unknown): void => {
        if (request.isError) request.reset();
        setEntered({ ...entered, ...emptied(field.resets), [field.name]: value });
      };
      const props = { field, refusal, change, value: input[field.name] };
      if (field.fromCloud && wish.cluster) return <CloudInput key={field.name} {...props} cluster={wish.cluster} input={input} />;
      return <FieldInput key={field.name} {...props} cluster={wish.cluster} />;
    });
  const further = fields.filter(({ isMain }) => !isMain);
  const unplaced = (error: unknown): unknown =>
    fields.some(({ refusals = [] }) => refusals.some((code) => hasCode(error, code))) ? null : beyondFields(error, fields.map(({ name }) => name));
  // A refusal that no field shows may be one that a further option overrides.
  const needsFurther = unplaced(planned.error) !== null || further.some((field) => errorAt(refusal, field) !== undefined);
  return (
    <form onSubmit={(event) => { event.preventDefault(); if (isReady && !request.isPending) request.mutate(reason.trim()); }}>
      <Stack gap="sm">
        <Text c="dimmed"><Sentence>{intro}</Sentence></Text>
        {wish.warning !== undefined && <Warning>{wish.warning}</Warning>}
        {inputs(fields.filter(({ isMain }) => isMain))}
        {former && planned.data && <PlanComparison before={former} now={planned.data.plan} />}
        {planned.data?.whyNotNow !== undefined && <Warning title="This cannot run right now">{planned.data.whyNotNow}</Warning>}
        {planned.data && <PlanView plan={planned.data.plan} />}
        {planned.isPending && isComplete && <Skeleton height={240} role="status" aria-label="Preparing the plan" aria-busy />}
        <Problem error={unplaced(planned.error)} retry={() => void planned.refetch()} />
        {wish.cluster && <InWindow clusterId={wish.cluster.id} isOn={inWindow} change={setInWindow} />}
        {further.length > 0 && <Disclosure title="More options" open={needsFurther}>{inputs(further)}</Disclosure>}
        <Disclosure title="Equivalent command">
          <Copyable block text={commandLineOf(wish, input, reason.trim()) + (inWindow ? ' --in-window' : '')} what="the command" />
          {planned.data && <Text size="xs" c="dimmed" style={{ overflowWrap: 'anywhere' }}>Plan hash: {planned.data.planHash}</Text>}
        </Disclosure>
        <DialogFooter>
          {hasCode(request.error, 'approval-required') &&
            <ProposeInstead {...{ wish, input, inWindow, close }} planHash={planned.data?.planHash} reason={reason.trim()} />}
          {!hasCode(request.error, 'approval-required') && <Problem error={unplaced(request.error)} />}
          <SimpleGrid cols={{ base: 1, xs: needsName ? 2 : 1 }} spacing="xs">
            {needsName && <TypedName name={subjectOf(wish)} value={typed} change={setTyped} />}
            <TextInput label="Reason (optional)" placeholder="Saved in the audit log" autoFocus={!needsName} data-autofocus={!needsName || undefined} maxLength={500} value={reason} onChange={(event) => setReason(event.target.value)} />
          </SimpleGrid>
          <Group justify="flex-end" gap="xs">
            {cost && cost.items.length > 0 && <Text fw={600} mr="auto">Cost: {showCost(cost, 'exceptZero')}</Text>}
            <Button variant="default" onClick={close}>Cancel</Button>
            <Button type="submit" color={wish.destroys && 'red'} disabled={!isReady} loading={request.isPending}>{inWindow ? 'Schedule' : titleOf(wish)}</Button>
          </Group>
        </DialogFooter>
      </Stack>
    </form>
  );
};

type Proposing = { wish: OperationWish; input: Input; inWindow: boolean; planHash: string | undefined; reason: string; close: () => void };

/** Offered when the project requires four eyes for the operation. */
const ProposeInstead = ({ wish, input, inWindow, planHash, reason, close }: Proposing): ReactNode => {
  const navigate = useNavigate();
  const propose = useChange(async () => {
    const body = { operation: declarationOf(wish.command).name, cluster: wish.cluster?.id, input: { ...input, node: wish.node }, planHash, ...(reason !== '' && { reason }) };
    const { id } = await send<Schemas['Proposal']>('POST', '/v1/proposals', { ...body, ...(inWindow && { inWindow }) });
    close();
    await navigate({ to: `/approvals/${id}` });
  });
  return (
    <>
      <Warning title="Approval required">Nothing was changed. This project requires a second person’s approval: propose it, and it runs once approved.</Warning>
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

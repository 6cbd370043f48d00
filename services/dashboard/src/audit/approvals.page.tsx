import { Alert, Button, Code, Group, SimpleGrid, Stack, TextInput } from '@mantine/core';
import { useNavigate } from '@tanstack/react-router';
import { useState, type ReactNode } from 'react';
import { answer, api, hasCode, type Fact, type Schemas } from '../api/client.js';
import { aboutCluster, queryClient, useChange, useLive } from '../api/live.js';
import { Disclosure, TypedName } from '../operations/plan-dialog.js';
import { PlanComparison, PlanView, Warning } from '../operations/plan-view.js';
import { ActionButton, Copyable } from '../parts/controls.js';
import { Sentence, State, Time, useNow, type Look } from '../parts/format.js';
import { DataTable, Empty, Facts, Link, Loaded, Page, Problem, Row, Section, useParameter } from '../parts/page.js';
import { Policies } from './policies.js';

type Proposal = Schemas['Proposal'];
type ProposalRow = Schemas['ProposalRow'];

const LOOKS: Readonly<Record<Proposal['state'], Look>> = { open: 'waiting', approved: 'good', rejected: 'bad', withdrawn: 'cancelled', expired: 'cancelled', interrupted: 'warning' };

const aboutProposals = ({ stream }: Fact): boolean => stream.startsWith('proposals-');
const proposerOf = ({ actor, byAgent }: ProposalRow): string => (byAgent ? `${actor} (an agent)` : actor);
/** No fact says that a proposal has expired. */
const stateAt = ({ state, expiresAt }: ProposalRow, now: number): Proposal['state'] => (state === 'open' && Date.parse(expiresAt) <= now ? 'expired' : state);

const ProposalState = ({ proposal }: { proposal: ProposalRow }): ReactNode => {
  const state = stateAt(proposal, useNow());
  return <State look={LOOKS[state]}>{state}</State>;
};

export const ApprovalsPage = (): ReactNode => {
  const proposals = useLive({ key: ['proposals'], load: () => answer(api.GET('/v1/proposals')), follows: aboutProposals });
  const common = {
    Proposal: (row: ProposalRow) => <Link to={`/approvals/${row.id}`}>{row.title}</Link>,
    State: (row: ProposalRow) => <ProposalState proposal={row} />,
    By: proposerOf,
  };
  return (
    <Page title="Approvals" description="Scripts and people propose plans. Nothing happens until somebody else approves.">
      <Loaded query={proposals}>
        {({ items }) => {
          const [open, closed] = [items.filter(({ state }) => state === 'open'), items.filter(({ state }) => state !== 'open')];
          return (
            <>
              <Section title="Waiting">
                {open.length === 0
                  ? <Empty title="No proposals are waiting">An agent can only read and propose. <Link to="/tokens" underline="always">Create its token</Link>.</Empty>
                  : <DataTable label="Waiting" rows={open} keyOf={({ id }) => id} columns={{ ...common, Why: ({ reason }) => reason ?? '–', Expires: ({ expiresAt }) => <Time at={expiresAt} /> }} />}
              </Section>
              {closed.length > 0 && (
                <Section title="Earlier">
                  <DataTable label="Earlier" rows={closed} keyOf={({ id }) => id} columns={{ ...common, 'Decided by': ({ decision }) => decision?.actor ?? '–', When: ({ decision, expiresAt }) => <Time at={decision?.at ?? expiresAt} /> }} />
                </Section>
              )}
            </>
          );
        }}
      </Loaded>
      <FourEyes />
      <Policies />
    </Page>
  );
};

const FourEyes = (): ReactNode => {
  const setting = useLive({ key: ['four-eyes'], load: () => answer(api.GET('/v1/four-eyes')), follows: aboutProposals });
  const change = useChange((enabled: boolean) => answer(api.PUT('/v1/four-eyes', { body: { enabled } })));
  const button = (enabled: boolean, label: string): ReactNode => <ActionButton permission="project.four-eyes" variant="default" loading={change.isPending} onClick={() => change.mutate(enabled)}>{label}</ActionButton>;
  return (
    <Section title="Two-person approval" description="With four eyes on, dangerous operations need a second person. Failovers never wait.">
      <Loaded query={setting} lines={1}>
        {({ enabled, endsAt, endedBy }) => (
          <Row title={enabled ? 'On' : 'Off'} description={endsAt === undefined ? 'Turning it off needs a second owner, or takes effect after a day.' : <>{endedBy} has turned it off. It ends at <Time at={endsAt} exact />, or when a second owner confirms.</>}>
            {(!enabled || endsAt !== undefined) && button(true, enabled ? 'Keep on' : 'Turn on')}
            {enabled && button(false, 'Turn off')}
          </Row>
        )}
      </Loaded>
      <Problem error={change.error} />
    </Section>
  );
};

export const ProposalPage = (): ReactNode => {
  const id = useParameter('proposal');
  const key = ['proposal', id];
  const proposal = useLive({
    key,
    load: () => answer(api.GET('/v1/proposals/{proposal}', { params: { path: { proposal: id } } })),
    follows: (fact) => aboutProposals(fact) || (!fact.stream.startsWith('operation-') && aboutCluster(queryClient.getQueryData<Proposal>(key)?.cluster.id ?? '')(fact)),
  });
  const { data } = proposal;
  return (
    <Page title={data?.title ?? 'Proposal'} trail={[['Approvals', '/approvals']]} state={data && <ProposalState proposal={data} />}>
      <Loaded query={proposal}>{(loaded) => <Details key={id} proposal={loaded} />}</Loaded>
    </Page>
  );
};

const Details = ({ proposal }: { proposal: Proposal }): ReactNode => {
  const { state, reason, cluster, details, proposedAt, expiresAt, plan, planHash, newPlan, decision, request } = proposal;
  const isOtherApproved = decision?.planHash !== undefined && decision.planHash !== planHash;
  return (
    <>
      {state === 'interrupted' && <Warning title="Nothing was done">The API failed between the approval and the start of the operation. It has to be proposed again.</Warning>}
      <Section title="Request">
        <Facts>
          {{
            What: request?.summary,
            [request && cluster.id === undefined ? 'Project' : 'Cluster']: cluster.id === undefined ? cluster.name : <Link to={`/clusters/${cluster.id}`}>{cluster.name}</Link>,
            'Proposed by': <>{proposerOf(proposal)}, <Time at={proposedAt} /></>,
            Why: reason,
            Starts: proposal.inWindow && <Link to={`/clusters/${cluster.id}/maintenance`}>In the maintenance window after its approval</Link>,
            Input: details.length > 0 && <Input details={details} />,
            Expires: decision === undefined && <Time at={expiresAt} exact />,
            'Decided by': decision && <>{decision.actor}, <Time at={decision.at} />{decision.reason !== undefined && `: ${decision.reason}`}</>,
            Used: request && state === 'approved' && (request.usedAt ? <Time at={request.usedAt} /> : 'Not yet: its sender must repeat the request.'),
            Operation: !proposal.inWindow && decision?.operationId !== undefined &&
              <Link to={`/operations/${decision.operationId}`}>{isOtherApproved ? 'Open it; a newer plan than this one was approved' : 'Open it'}</Link>,
          }}
        </Facts>
      </Section>
      {newPlan && <PlanComparison before={plan} now={newPlan.plan} />}
      <SimpleGrid cols={{ base: 1, md: newPlan === undefined ? 1 : 2 }}>
        {!request && <Section title="Proposed plan"><PlanView plan={plan} /></Section>}
        {newPlan && <Section title="Plan now"><PlanView plan={newPlan.plan} /></Section>}
      </SimpleGrid>
      {state === 'open' && <Decide proposal={proposal} />}
    </>
  );
};

const Input = ({ details }: Pick<Proposal, 'details'>): ReactNode => (
  <Stack component="ul" aria-label="Input" gap={2} m={0} p={0} style={{ listStyle: 'none', overflowWrap: 'anywhere' }}>
    {details.flatMap(({ label, values }) => values.map((value, at) => <li key={`${label} ${at}`}>{label}: <Code>{value}</Code></li>))}
  </Stack>
);

/** The page follows the facts, so the plan can change while it is read. The button stays bound to the plan that the reader has acknowledged. */
const Decide = ({ proposal }: { proposal: Proposal }): ReactNode => {
  const { id, newPlan, nameToType, whyNot, isYours } = proposal;
  const { planHash } = newPlan ?? proposal;
  const navigate = useNavigate();
  const [acknowledged, acknowledge] = useState(planHash);
  const [typed, setTyped] = useState('');
  const [text, setText] = useState('');
  const [params, reason] = [{ path: { proposal: id } }, text.trim() || undefined];
  const decide = useChange(async (verb: 'approve' | 'permit' | 'reject' | 'withdraw') => {
    if (verb !== 'approve') return void (await answer(api.POST(`/v1/proposals/{proposal}/${verb}`, { params, body: { reason } })));
    try {
      const { operation } = await answer(api.POST('/v1/proposals/{proposal}/approve', { params, body: { planHash: acknowledged, confirm: typed.trim(), reason } }));
      await navigate({ to: proposal.inWindow ? `/clusters/${operation.cluster.id}/maintenance` : `/operations/${operation.id}` });
    } catch (error) {
      if (!hasCode(error, 'plan-changed')) throw error;
      await queryClient.invalidateQueries({ queryKey: ['proposal', id] });
    }
  });
  const approval = proposal.request ? 'permit' : 'approve';
  const start = `the operation starts ${proposal.inWindow ? 'in the next window' : 'at once'}, in your name`;
  const isUnread = acknowledged !== planHash;
  const refusal = whyNot ?? (isUnread ? 'Read the changed plan first.' : nameToType !== undefined && typed.trim() !== nameToType ? `Type ${nameToType} first.` : undefined);
  return (
    <Section title="Decision" description={`If you approve, ${proposal.request ? 'its sender can repeat the request once' : start}.`}>
      {whyNot !== undefined && <Alert color="gray" title="You cannot approve it now"><Sentence>{whyNot}</Sentence></Alert>}
      {isUnread && whyNot === undefined && (
        <Alert color="orange" title="The plan has changed while this page was open">
          <Button size="compact-sm" variant="default" onClick={() => acknowledge(planHash)}>I have read the changed plan</Button>
        </Alert>
      )}
      <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="xs">
        {nameToType !== undefined && whyNot === undefined && <TypedName name={nameToType} value={typed} change={setTyped} autoFocus={false} />}
        <TextInput label="Reason (optional)" placeholder="Saved in the audit log" maxLength={500} value={text} onChange={(event) => setText(event.target.value)} />
      </SimpleGrid>
      <Problem error={decide.error} />
      <Group gap="xs">
        <ActionButton permission="proposal.decide" whyNot={refusal} loading={decide.isPending} onClick={() => decide.mutate(approval)}>{newPlan === undefined ? 'Approve' : 'Approve the new plan'}</ActionButton>
        <ActionButton permission={isYours ? 'proposal.create' : 'proposal.decide'} variant="default" disabled={decide.isPending} onClick={() => decide.mutate(isYours ? 'withdraw' : 'reject')}>{isYours ? 'Withdraw' : 'Reject'}</ActionButton>
      </Group>
      <Disclosure title="Equivalent command">
        <Copyable text={`./holdfast proposals approve ${id} --plan-hash ${planHash}`} what="the command" />
      </Disclosure>
    </Section>
  );
};

import { Alert, Button, Grid, Group, Paper, Skeleton, Stack, Stepper, Text } from '@mantine/core';
import { useNavigate } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { answer, api, beyondFields } from '../api/client.js';
import { useLive } from '../api/live.js';
import { PlannedBackups } from '../backups/defaults.js';
import { showMachine } from '../clouds/cost.js';
import { useAccounts } from '../clouds/offers.js';
import { canWaitForReplica, useEngines } from '../clusters/cluster.js';
import { describeEngine } from '../clusters/engines.js';
import { commandLineOf, type OperationWish } from '../operations/declarations.js';
import { usePlan } from '../operations/plan-dialog.js';
import { PlanComparison, PlanView, type Plan } from '../operations/plan-view.js';
import { ActionButton, Copyable } from '../parts/controls.js';
import { showUsd } from '../parts/format.js';
import { Facts, Loaded, Page, Problem, Section, useUrlState } from '../parts/page.js';
import { useBucketChoice } from './bucket-choice.js';
import { CloudPrice } from './cloud-choice.js';
import { DeployForm, deploymentOf, fieldsWithErrors, type Catalogue, type Deployment } from './deploy-form.js';
import { EngineChoice } from './engine-choice.js';
import { useFleet } from './fleet.js';
import { modeOf } from '../clusters/modes.js';
import './fleet.css';

const WISH: OperationWish = { command: 'clusters deploy', verb: 'Deploy' };

/** Three screens: the engine, the configuration, the plan. All choices are in the address, so that they survive a reload and Back. */
export const DeployPage = (): ReactNode => {
  const [{ engine: engineId, step }, change] = useUrlState();
  const engines = useEngines();
  const accounts = useAccounts().data?.items ?? [];
  const machines = useLive({
    key: ['machine-catalogue'],
    load: async () => {
      const [providers, plans] = await Promise.all([answer(api.GET('/v1/catalogue/providers')), answer(api.GET('/v1/catalogue/plans'))]);
      return { providers: providers.items, plans: plans.items };
    },
  });
  const engine = engines.data?.items.find(({ id, deployable }) => id === engineId && deployable);
  const active = engine === undefined || step === undefined ? 0 : step === 'review' ? 2 : 1;
  return (
    <Page title="Deploy a cluster" trail={[['Clusters', '/']]}>
      <Stepper active={active} size="sm" iconSize={28} wrap={false} maw={640} allowNextStepsSelect={false} onStepClick={(index) => change({ step: index === 0 ? undefined : 'configure' }, { replace: false })} styles={{ content: { display: 'none' } }}>
        {['Engine', 'Configuration', 'Review'].map((label) => <Stepper.Step key={label} className="wizard-step" label={label} />)}
      </Stepper>
      {engine === undefined || active === 0
        ? <Loaded query={engines} lines={6}>{({ items }) => <EngineChoice engines={items} />}</Loaded>
        : <Loaded query={machines} lines={6}>{(rest) => <Configuration catalogue={{ ...rest, engine, accounts }} isReview={active === 2} />}</Loaded>}
    </Page>
  );
};

const Configuration = ({ catalogue, isReview }: { catalogue: Catalogue; isReview: boolean }): ReactNode => {
  const [choices, change] = useUrlState();
  const navigate = useNavigate();
  const bucket = useBucketChoice(catalogue.engine.id);
  const input = { ...deploymentOf(choices, catalogue), ...bucket.values };
  const { planned, request, former, isCurrent } = usePlan(WISH, input, ({ id }) => void navigate({ to: `/operations/${id}` }));
  const isTaken = useFleet().data?.rows.some(({ name, status }) => name === input.name && status !== 'deleted') === true && !request.isPending && !request.isSuccess;
  const go = (step: string | undefined): void => {
    if (request.isError) request.reset();
    change({ step }, { replace: false });
    scrollTo(0, 0);
  };
  return (
    <Grid>
      <Grid.Col span={{ base: 12, lg: 8 }}>
        {isReview ? (
          <Section title="The plan" description="Nothing has been done yet. The deployment runs exactly these steps.">
            {former && planned.data && <PlanComparison before={former} now={planned.data.plan} />}
            {planned.data && <PlanView plan={planned.data.plan} />}
            {planned.isPending && <Skeleton height={320} role="status" aria-label="Preparing the plan" aria-busy />}
            <Text fw={600}>Equivalent command</Text>
            <Copyable block text={commandLineOf(WISH, input)} what="the command" />
            {planned.data && <Text size="xs" c="dimmed" style={{ overflowWrap: 'anywhere' }}>Plan hash: {planned.data.planHash}</Text>}
          </Section>
        ) : <DeployForm catalogue={catalogue} input={input} error={planned.error} isTaken={isTaken} bucket={bucket.section(planned.error)} />}
      </Grid.Col>
      <Grid.Col span={{ base: 12, lg: 4 }}>
        <Stack pos="sticky" top={72} gap="xs">
          <Summary catalogue={catalogue} input={input} plan={isCurrent ? planned.data?.plan : undefined} isRefused={planned.isError} />
          <Problem
            error={request.error ?? beyondFields(planned.error, isReview ? [] : fieldsWithErrors(input))}
            retry={planned.isError ? () => void planned.refetch() : undefined}
          />
          {isTaken && isReview && <Alert color="red">A cluster with this name already exists.</Alert>}
          <Group gap="xs" grow preventGrowOverflow={false}>
            <Button variant="default" onClick={() => go(isReview ? 'configure' : undefined)}>Back</Button>
            <ActionButton
              permission={isReview ? 'cluster.create' : 'cluster.plan'}
              whyNot={isTaken || planned.isError ? 'Correct the configuration first.' : isReview && !isCurrent ? 'The plan is being prepared.' : undefined}
              loading={request.isPending}
              onClick={() => (isReview ? request.mutate('') : go('review'))}
            >
              {isReview ? `Deploy ${input.name}` : 'Review the plan'}
            </ActionButton>
          </Group>
        </Stack>
      </Grid.Col>
    </Grid>
  );
};

const promiseOf = ({ engine, mode, replication, replicasPerShard }: Deployment): string => {
  const { isSingleNode, agreesOnCommits, peers } = modeOf({ engine, mode });
  if (peers?.keepsCopies === true) return `The other nodes take over by themselves. ${describeEngine(engine)?.peers?.safeWrites}`;
  if (isSingleNode || peers || replicasPerShard === 0) return 'None. If a machine is lost, its data can only be restored from a backup.';
  if (agreesOnCommits) return 'The group keeps serving while a majority of its members is up.';
  return `A replica takes over if the primary fails. ${replication === 'sync' && canWaitForReplica(engine) ? 'Each commit waits for a replica.' : 'The latest writes can be lost.'}`;
};

const accessOf = (input: Deployment, isOnCloud: boolean): string => {
  if (input.private === true) return `${input.allow?.join(', ') ?? 'Every address'} in the cloud’s private network`;
  return input.allow?.join(', ') ?? (isOnCloud ? 'The whole internet' : 'Every address');
};

interface SummaryProps {
  readonly catalogue: Catalogue;
  readonly input: Deployment;
  /** Absent until there is one for exactly this input. */
  readonly plan: Plan | undefined;
  readonly isRefused: boolean;
}

const Summary = ({ catalogue: { engine, providers }, input, plan, isRefused }: SummaryProps): ReactNode => {
  const provider = providers.find(({ id }) => id === input.provider);
  const { perHourMicroUsd = 0, perMonthMicroUsd = 0 } = provider?.prices[input.plan ?? ''] ?? {};
  const size = plan?.machines?.[0] ? showMachine(plan.machines[0]) : (input.plan ?? input.size ?? 'the default size');
  const count = input.nodes ?? (input.shards ?? 0) * (1 + (input.replicasPerShard ?? 0));
  return (
    <Section title="Summary">
      <Facts>
        {{
          Engine: `${engine.title} ${input.version}`,
          Topology: modeOf(input).title,
          Nodes: `${count} × ${size}`,
          Location: provider?.cloud ? `${provider.title}, ${input.region}` : provider?.title,
          Account: input.account,
          Access: accessOf(input, Boolean(provider?.cloud)),
          Backups: <PlannedBackups input={input} />,
          Failover: <>{promiseOf(input)} {input.replication === 'sync' && engine.capabilities[input.version]?.syncPromise}</>,
        }}
      </Facts>
      <Paper bg="var(--page)" p="sm">
        {provider?.cloud ? <CloudPrice cost={plan?.cost} isRefused={isRefused} /> : (
          <>
            <Text><Text span fz={22} fw={650}>{showUsd(count * perMonthMicroUsd)}</Text> a month</Text>
            <Text size="xs" c="dimmed">{showUsd(count * perHourMicroUsd, 4)} an hour, for 730 hours.{perHourMicroUsd === 0 && ' The machines are your own.'}</Text>
          </>
        )}
      </Paper>
    </Section>
  );
};

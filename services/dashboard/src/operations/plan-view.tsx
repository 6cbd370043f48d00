import { Alert, Badge, Box, Divider, Group, Paper, SimpleGrid, Stack, Text, Title } from '@mantine/core';
import { IconAlertTriangle } from '@tabler/icons-react';
import { Fragment, type ReactNode } from 'react';
import type { Schemas } from '../api/client.js';
import { CostItems, showCost, showItem } from '../clouds/cost.js';
import { Sentence, showDuration } from '../parts/format.js';
import { DataTable } from '../parts/page.js';
import { declarationOf, MAKE_CLUSTERS } from './declarations.js';

export type Plan = Schemas['OperationPlan'];

const costOf = ({ cost }: Plan): string => (cost === undefined || cost.items.length === 0 ? 'No change' : showCost(cost, 'exceptZero'));

const pauseOf = ({ kind, expectedWritePauseMs, steps }: Plan): string => {
  if ([declarationOf('clusters upgrade --rehearse').name, declarationOf('schema rehearse').name].includes(kind)) return 'None: it runs on a copy';
  if (MAKE_CLUSTERS.includes(kind)) return 'None: the cluster has no clients yet';
  if ([declarationOf('standbys configure').name, declarationOf('standbys detach').name].includes(kind)) return 'None: the source is not paused';
  if (expectedWritePauseMs > 0) return `About ${showDuration(expectedWritePauseMs)}`;
  return steps.some(({ writes }) => writes !== 'possible') ? 'Clients cannot write while it runs' : 'None';
};

/** What a person must know before agreeing to a plan, by heading. */
export const promisesOf = (plan: Plan): Record<string, string> => ({
  'Write pause': pauseOf(plan),
  'Data at risk': plan.dataAtRisk,
  'How to undo': plan.undo,
  Cost: costOf(plan),
});

/** In a plan of an earlier release, every warning counts as a danger. */
const dangersOf = ({ warnings, dangers = warnings }: Plan): readonly string[] => dangers;

export const Warning = ({ title, children }: { title?: string; children: string }): ReactNode => (
  <Alert color="orange" title={title} icon={<IconAlertTriangle />} py="xs"><Sentence>{children}</Sentence></Alert>
);

/** Marks a step during which clients cannot write. */
export const WritesBadge = ({ writes }: { writes: Schemas['PlannedStep']['writes'] | undefined }): ReactNode =>
  writes === 'paused' && <Badge component="span" color="orange">Writes pause</Badge>;

export const PointOfNoReturn = (): ReactNode => <Divider label="Point of no return: later steps cannot be undone" labelPosition="left" variant="dashed" my={4} styles={{ label: { color: 'var(--mantine-color-dimmed)' } }} />;

const Heading = ({ children }: { children: string }): ReactNode => <Text size="xs" fw={600} c="dimmed" mb={2}>{children}</Text>;

const Changes = ({ plan: { changes = [] } }: { plan: Plan }): ReactNode =>
  changes.length > 0 && (
    <div>
      <Heading>Changes</Heading>
      <Stack component="ul" aria-label="Changes" gap={2} m={0} p={0} style={{ listStyle: 'none', overflowWrap: 'anywhere' }}>
        {changes.map(({ name, from, to }) => <li key={name}>{name}: {from} → <b>{to}</b></li>)}
      </Stack>
    </div>
  );

const Notes = ({ plan: { notes = [] } }: { plan: Plan }): ReactNode =>
  notes.length > 0 && (
    <div>
      <Heading>Notes</Heading>
      <Box component="ul" aria-label="Notes" m={0} pl="lg" fz="sm">
        {notes.map((note) => <li key={note}><Sentence>{note}</Sentence></li>)}
      </Box>
    </div>
  );

/** A plan: its impact and dangers, then what it changes, its notes and its steps. */
export const PlanView = ({ plan }: { plan: Plan }): ReactNode => (
  <Stack gap="sm">
    <SimpleGrid component="dl" cols={{ base: 1, xs: 2 }} spacing="xs" m={0}>
      {Object.entries(promisesOf(plan)).map(([name, text]) => (
        <Paper key={name} bg="var(--page)" px="sm" py={8}>
          <Text component="dt" size="xs" fw={600} c="dimmed">{name}</Text>
          <Text component="dd"><Sentence>{text}</Sentence></Text>
        </Paper>
      ))}
    </SimpleGrid>
    {dangersOf(plan).map((danger) => <Warning key={danger}>{danger}</Warning>)}
    <Changes plan={plan} />
    {plan.cost && <CostItems cost={plan.cost} />}
    <Notes plan={plan} />
    <Box mb={-12}><Heading>Steps</Heading></Box>
    <Stack component="ol" aria-label="Steps" gap={4} m={0} p={0} style={{ listStyle: 'none' }}>
      {plan.steps.map((step, index) => (
        <li key={step.name}>
          {step.afterPointOfNoReturn && plan.steps[index - 1]?.afterPointOfNoReturn === false && <PointOfNoReturn />}
          <Group gap="xs" wrap="nowrap" align="baseline">
            <Text c="dimmed" w={20} flex="none" ta="right" aria-hidden>{index + 1}</Text>
            <Box miw={0}>{step.title} <WritesBadge writes={step.writes} /></Box>
          </Group>
        </li>
      ))}
    </Stack>
  </Stack>
);

const linesOf = (plan: Plan): Record<string, readonly string[]> => ({
  ...Object.fromEntries(Object.entries(promisesOf(plan)).map(([name, text]) => [name, [text]])),
  'Cost items': plan.cost?.items.map(showItem) ?? [],
  Nodes: plan.nodesTouched,
  Warnings: plan.warnings,
  Steps: plan.steps.map(({ title }) => title),
});

/** What differs between the plan that was agreed to and the plan as it would be now. */
export const PlanComparison = ({ before, now }: { before: Plan; now: Plan }): ReactNode => {
  const [old, current] = [linesOf(before), linesOf(now)];
  const only = (lines: readonly string[] = [], other: readonly string[] = []): ReactNode => {
    const own = lines.filter((line) => !other.includes(line));
    return own.length === 0 ? '–' : own.map((line) => <Fragment key={line}>{line}<br /></Fragment>);
  };
  const differing = Object.keys(old).filter((name) => String(old[name]?.toSorted()) !== String(current[name]?.toSorted()));
  return (
    <Paper withBorder p="sm" role="alert" style={{ borderColor: 'var(--warning)' }}>
      <Title order={3}>The plan has changed, so nothing was run</Title>
      <Text c="dimmed">{differing.length === 0 ? 'Only the order or the details of its steps differ.' : 'This is what differs.'} Read the new plan, and confirm again.</Text>
      {differing.length > 0 && (
        <DataTable label="Differences" rows={differing} keyOf={String} columns={{ Part: (name) => <b>{name}</b>, Before: (name) => only(old[name], current[name]), Now: (name) => only(current[name], old[name]) }} />
      )}
    </Paper>
  );
};

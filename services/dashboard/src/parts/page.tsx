import { Alert, Anchor, Box, Button, Group, Paper, Skeleton, Stack, Table, Text, Title, VisuallyHidden, type AnchorProps } from '@mantine/core';
import { useDocumentTitle } from '@mantine/hooks';
import { IconAlertCircle } from '@tabler/icons-react';
import type { UseQueryResult } from '@tanstack/react-query';
import { Link as RouterLink, useNavigate, useParams, useSearch } from '@tanstack/react-router';
import { Fragment, useId, type ReactNode } from 'react';
import { ApiProblem, isApiAway } from '../api/client.js';
import { CopyButton } from './controls.js';
import { Sentence } from './format.js';

export type UrlState = Readonly<Record<string, string | undefined>>;

/** The search string, which holds a screen's filters. The setter changes the given names; an empty or undefined value removes one. */
export const useUrlState = (): [UrlState, (changes: UrlState, how?: { readonly replace?: boolean }) => void] => {
  const navigate = useNavigate();
  const change = (changes: UrlState, { replace = true } = {}): void => {
    const search = (before: UrlState): UrlState => Object.fromEntries(Object.entries({ ...before, ...changes }).filter(([, value]) => value !== undefined && value !== ''));
    void navigate({ to: '.', search, replace, resetScroll: false });
  };
  const state: unknown = useSearch({ strict: false });
  return [state as UrlState, change];
};

/** The value of `$name` in the route's path. */
export const useParameter = (name: string): string => {
  const parameters: unknown = useParams({ strict: false });
  return (parameters as UrlState)[name] ?? '';
};

/** A link within the dashboard. */
export const Link = ({ to, search, ...props }: AnchorProps & { to: string; search?: UrlState; children: ReactNode }): ReactNode => (
  <Anchor {...props} renderRoot={(root) => <RouterLink to={to} search={search} activeOptions={{ exact: true }} {...root} />} />
);

interface PageProps {
  readonly title: string;
  /** Shown above the title: the pages that lead here. */
  readonly trail?: readonly (readonly [label: string, to: string])[];
  /** Shown beside the title. */
  readonly state?: ReactNode;
  readonly description?: ReactNode;
  readonly actions?: ReactNode;
  readonly children: ReactNode;
}

/** A page with its heading, which also names the browser's tab. */
export const Page = ({ title, trail, state, description, actions, children }: PageProps): ReactNode => {
  useDocumentTitle(`${title} · Holdfast`);
  return (
    <Stack>
      <Group justify="space-between" align="flex-end">
        <Stack gap={2} miw={0}>
          {trail && (
            <Group component="nav" aria-label="Breadcrumbs" gap={6} c="dimmed">
              {trail.map(([label, to]) => <Fragment key={to}><Link to={to} c="dimmed" lh="24px">{label}</Link><span aria-hidden>/</span></Fragment>)}
            </Group>
          )}
          <Group gap="sm">
            <Title order={1} miw={0}>{title}</Title>
            {state}
          </Group>
          {description !== undefined && <Text component="div" c="dimmed">{description}</Text>}
        </Stack>
        {actions !== undefined && <Group gap="xs">{actions}</Group>}
      </Group>
      {children}
    </Stack>
  );
};

/** A titled card. */
export const Section = ({ title, description, actions, children }: Pick<PageProps, 'title' | 'description' | 'actions'> & { children?: ReactNode }): ReactNode => {
  const id = useId();
  return (
    <Paper component="section" aria-labelledby={id} withBorder p="md" miw={0}>
      <Stack gap="sm">
        <Group justify="space-between" align="flex-start" gap="xs">
          <Box flex="1 1 12rem">
            <Title order={2} id={id}>{title}</Title>
            {description !== undefined && <Text component="div" c="dimmed">{description}</Text>}
          </Box>
          {actions !== undefined && <Group gap="xs">{actions}</Group>}
        </Group>
        {children}
      </Stack>
    </Paper>
  );
};

/** Names and values. Those whose value is undefined or false are left out. */
export const Facts = ({ children }: { children: Readonly<Record<string, ReactNode>> }): ReactNode => (
  <dl className="facts">
    {Object.entries(children).map(([name, value]) => value !== undefined && value !== false && <Fragment key={name}><dt>{name}</dt><dd>{value}</dd></Fragment>)}
  </dl>
);

/** One setting: what it is on the left, its control on the right. Put several into an element of the class `rows`. */
export const Row = ({ title, description, children }: { title: string; description: ReactNode; children?: ReactNode }): ReactNode => (
  <Group justify="space-between" gap="xs">
    <Box flex="1 1 14rem" miw={0}>
      <Text fw={600}>{title}</Text>
      <Text component="div" c="dimmed">{description}</Text>
    </Box>
    <Group gap="xs">{children}</Group>
  </Group>
);

interface DataTableProps<T> {
  readonly label: string;
  readonly rows: readonly T[];
  readonly keyOf: (row: T) => string;
  /** By heading. The heading `Actions` is hidden, and its cells are aligned to the right. */
  readonly columns: Readonly<Record<string, (row: T) => ReactNode>>;
}

/** A table whose rows become cards on a phone. */
export const DataTable = <T,>({ label, rows, keyOf, columns }: DataTableProps<T>): ReactNode => (
  <Table className="data-table" aria-label={label} verticalSpacing="xs" borderColor="var(--line)">
    <Table.Thead>
      <Table.Tr>{Object.keys(columns).map((name) => <Table.Th key={name}>{name === 'Actions' ? <VisuallyHidden>{name}</VisuallyHidden> : name}</Table.Th>)}</Table.Tr>
    </Table.Thead>
    <Table.Tbody>
      {rows.map((row) => (
        <Table.Tr key={keyOf(row)}>
          {Object.entries(columns).map(([name, cell]) => (
            <Table.Td key={name} data-label={name}>
              {name === 'Actions' ? <Group gap={6} justify="flex-end">{cell(row)}</Group> : <Box maw="100%">{cell(row)}</Box>}
            </Table.Td>
          ))}
        </Table.Tr>
      ))}
    </Table.Tbody>
  </Table>
);

/** Shows a skeleton, the problem, or the data. Data that was loaded once stays on the screen, below the problem of a later attempt. */
export const Loaded = <T,>({ query, lines = 4, children }: { query: UseQueryResult<T>; lines?: number; children: (data: T) => ReactNode }): ReactNode => {
  const { data, error } = query;
  const isExplained = data !== undefined && isApiAway(error);
  return (
    <>
      {error !== null && !isExplained && <Problem error={error} retry={() => void query.refetch()} />}
      {data !== undefined && children(data)}
      {data === undefined && error === null && (
        <Stack gap="sm" role="status" aria-label="Loading" aria-busy>
          {Array.from({ length: lines }, (_, line) => <Skeleton key={line} height={32} />)}
        </Stack>
      )}
    </>
  );
};

const LIMIT_CODES = ['monthly-limit-exceeded', 'no-limit-in-currency', 'cost-unknown'];

/** What failed, why, and what identifies the request in the log. Shows nothing for a null error. */
export const Problem = ({ error, retry }: { error: unknown; retry?: () => void }): ReactNode => {
  if (error === null || error === undefined) return null;
  const { title = 'Something went wrong', code, correlationId, operationId } = error instanceof ApiProblem ? error.document : {};
  return (
    <Alert color="red" title={title} icon={<IconAlertCircle />}>
      <Stack gap={6} align="flex-start">
        <Text><Sentence>{error instanceof Error ? error.message : 'The cause is unknown.'}</Sentence></Text>
        {operationId !== undefined && <Link to={`/operations/${operationId}`} underline="always">Open the operation that is running</Link>}
        {LIMIT_CODES.includes(code ?? '') && <Link to="/" c="inherit" underline="always">See the project’s costs and limits</Link>}
        <Group gap="xs">
          {retry && <Button size="compact-sm" variant="default" onClick={retry}>Retry</Button>}
          {code !== undefined && <Text size="xs">Code: {code}</Text>}
          {correlationId !== undefined && <CopyButton text={correlationId} what="the id of the request" />}
        </Group>
      </Stack>
    </Alert>
  );
};

/** An empty list: one sentence and one button. */
export const Empty = ({ title, action, children }: { title: string; action?: ReactNode; children?: ReactNode }): ReactNode => (
  <Stack align="center" ta="center" gap="sm" py="xl">
    <Text fw={600} size="md">{title}</Text>
    {children !== undefined && <Text c="dimmed" maw={520}>{children}</Text>}
    {action}
  </Stack>
);

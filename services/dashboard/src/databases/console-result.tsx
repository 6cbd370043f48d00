import { Alert, Box, Button, Code, Group, Table, Text } from '@mantine/core';
import { IconAlertCircle } from '@tabler/icons-react';
import { useState, type ReactNode } from 'react';
import type { Schemas } from '../api/client.js';
import { plural } from '../parts/format.js';
import { Name, QueryText, visibleText } from './server-text.js';

type Result = Schemas['StatementResult'];

/** More would make the page slow. */
const CELLS_PER_PAGE_MAX = 5_000;
const ROWS_PER_PAGE_MAX = 100;
const SHORT_CHARACTERS = 160;
const LINES = { whiteSpace: 'pre-wrap', overflowWrap: 'anywhere' } as const;

export const ConsoleResult = ({ result, isPlan }: { result: Result; isPlan: boolean }): ReactNode => {
  const { columns, rows, error, notices } = result;
  return (
    <>
      {error && (
        <Alert color="red" title={`The statement failed (${error.code})`} icon={<IconAlertCircle />}>
          <Text style={LINES}>{visibleText(error.message)}</Text>
        </Alert>
      )}
      <Text role="status" size="sm">
        {summaryOf(result, isPlan)}
      </Text>
      {notices.length > 0 && (
        <Code block style={LINES}>
          {visibleText(notices.join('\n'))}
        </Code>
      )}
      {isPlan && columns.length === 1 ? (
        <Code block style={LINES}>
          {visibleText(rows.map(([line]) => line).join('\n'))}
        </Code>
      ) : (
        columns.length > 0 && (rows.length > 0 || !error) && <Rows result={result} />
      )}
    </>
  );
};

const summaryOf = ({ columns, rows, changedRows, cutAt, cutValues, durationMs, node, error }: Result, isPlan: boolean): string => {
  const returned = columns.length > 0 && !isPlan ? plural(rows.length, 'row') : 'Done';
  const outcome = error ? 'Ended' : changedRows === undefined ? returned : `${plural(changedRows, 'row')} changed`;
  return [
    `${outcome} in ${durationMs.toLocaleString('en')} ms on ${node}.`,
    cutAt && `Further rows are left out: ${cutAt === 'rows' ? 'this is the row limit' : 'a result has at most 1 MiB'}.`,
    cutValues > 0 && `Cut for length: ${plural(cutValues, 'value')}.`,
  ]
    .filter(Boolean)
    .join(' ');
};

const Rows = ({ result: { columns, rows } }: { result: Result }): ReactNode => {
  const [first, setFirst] = useState(0);
  const perPage = Math.min(ROWS_PER_PAGE_MAX, Math.ceil(CELLS_PER_PAGE_MAX / columns.length));
  const page = rows.slice(first, first + perPage);
  return (
    <>
      <Box role="group" aria-label="Rows of the result" tabIndex={0} mah={420} style={{ overflow: 'auto' }}>
        <Table aria-label="Result" stickyHeader withColumnBorders borderColor="var(--line)" ff="monospace" fz="xs">
          <Table.Thead>
            <Table.Tr>
              {columns.map((name, at) => (
                <Table.Th key={at} miw={100}>
                  <Name>{name}</Name>
                </Table.Th>
              ))}
            </Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {page.map((row, number) => (
              <Table.Tr key={first + number}>
                {row.map((value, at) => (
                  <Table.Td key={at} style={LINES}>
                    <Value value={value} />
                  </Table.Td>
                ))}
              </Table.Tr>
            ))}
          </Table.Tbody>
        </Table>
      </Box>
      {rows.length > perPage && (
        <Group gap="xs">
          <Button size="xs" variant="default" disabled={first === 0} onClick={() => setFirst(first - perPage)}>
            Previous rows
          </Button>
          <Button size="xs" variant="default" disabled={first + perPage >= rows.length} onClick={() => setFirst(first + perPage)}>
            Next rows
          </Button>
          <Text size="sm" c="dimmed">
            Rows {first + 1} to {first + page.length}
          </Text>
        </Group>
      )}
    </>
  );
};

const Value = ({ value }: { value: string | null }): ReactNode => {
  if (value === null)
    return (
      <Text span inherit c="dimmed" fs="italic">
        NULL
      </Text>
    );
  return value.length > SHORT_CHARACTERS ? <QueryText text={value} /> : visibleText(value);
};

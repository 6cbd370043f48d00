import { Code, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Schemas } from '../api/client.js';
import { plural, showDuration } from '../parts/format.js';
import { DataTable } from '../parts/page.js';

const VERDICTS = { invalid: 'Invalid', changed: 'Another plan', unknown: 'Not compared', same: 'The same plan' } as const;

export const block = (text: string | undefined): ReactNode =>
  text && (
    <Code block style={{ whiteSpace: 'pre-wrap', overflowWrap: 'anywhere' }}>
      {text}
    </Code>
  );

export const ComparedQueries = ({ queries: statements }: { queries: Schemas['Rehearsal']['statements'] }): ReactNode => {
  const differing = statements.filter(({ verdict }) => verdict !== 'same').map((statement, index) => ({ ...statement, key: String(index) }));
  return (
    <>
      <Text>
        {statements.length === 0
          ? 'No statements were compared.'
          : `Plans unchanged: ${statements.length - differing.length} of ${plural(statements.length, 'statement')}.`}
      </Text>
      {differing.length > 0 && (
        <DataTable
          label="Statements"
          rows={differing}
          keyOf={({ key }) => key}
          columns={{
            Verdict: ({ verdict }) => VERDICTS[verdict],
            Statement: ({ text, database, calls, totalMs }) => (
              <>
                {block(text)}
                {database}: {plural(calls, 'call')}, {showDuration(totalMs)}
              </>
            ),
            Before: ({ before }) => block(before?.join('\n')),
            After: ({ after, error }) => block(error ?? after?.join('\n')),
          }}
        />
      )}
    </>
  );
};

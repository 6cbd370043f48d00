import { Badge, VisuallyHidden } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api } from '../api/client.js';
import { useLive } from '../api/live.js';
import { useNow } from '../parts/format.js';

/** The number of proposals that wait for a decision; a question mark if it cannot be loaded. */
export const OpenApprovals = (): ReactNode => {
  const { data, isError } = useLive({
    key: ['proposals', 'open'],
    load: () => answer(api.GET('/v1/proposals', { params: { query: { state: 'open' } } })),
    follows: ({ stream }) => stream.startsWith('proposals-'),
  });
  // No fact says that a proposal has expired.
  const now = useNow();
  const count = data?.items.filter(({ expiresAt }) => Date.parse(expiresAt) > now).length ?? 0;
  if (!isError && count === 0) return null;
  return (
    <Badge component="span" color={isError ? 'gray' : undefined}>
      {isError ? '?' : count}
      <VisuallyHidden> waiting</VisuallyHidden>
    </Badge>
  );
};

import { Badge } from '@mantine/core';
import type { ReactNode } from 'react';
import { Link } from '../parts/page.js';

/** Each leads to the clusters that have it. */
export const Labels = ({ labels = {} }: { labels: Readonly<Record<string, string>> | undefined }): ReactNode =>
  Object.entries(labels)
    .map((pair) => pair.join('='))
    .sort()
    .map((label) => (
      <Link key={label} to="/" search={{ q: label }} ml={6} display="inline-flex" mih={24} maw="90%" style={{ alignItems: 'center', verticalAlign: 'middle' }}>
        <Badge component="span" color="gray" miw={0} title={label} style={{ cursor: 'inherit' }}>
          {label}
        </Badge>
      </Link>
    ));

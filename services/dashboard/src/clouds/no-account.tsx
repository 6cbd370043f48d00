import { Alert } from '@mantine/core';
import type { ReactNode } from 'react';
import { Link } from '../parts/page.js';

export const NoAccount = (): ReactNode => (
  <Alert color="yellow" title="This project has no account at this cloud">
    Regions, sizes and prices come from your account.{' '}
    <Link to="/accounts" c="inherit" underline="always">
      Add a cloud account
    </Link>
  </Alert>
);

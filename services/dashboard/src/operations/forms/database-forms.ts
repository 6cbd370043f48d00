import type { Form } from './form.js';
import { CLOUD_SIZE, HOSTS } from './shared-fields.js';

const DATABASE = { label: 'Database name' };
const USER = { label: 'User name' };

export const DATABASE_FORMS: Readonly<Record<string, Form>> = {
  'databases create': {
    intro: 'Creates an empty database.',
    fields: { database: DATABASE, owner: { label: 'Owner', hint: 'This user gets all privileges on it.', fallback: 'app, the application’s user' } },
  },
  'databases drop': { intro: 'Deletes the database with all its data, and disconnects its clients.', fields: { database: DATABASE } },
  'schema rehearse': {
    intro: 'Runs the statements on a temporary copy of the present data. This cluster is not changed.',
    fields: {
      sql: { label: 'SQL', hint: 'Paste what your migration tool prints.' },
      database: { label: 'Database', fallback: 'app' },
      user: { label: 'User', hint: 'It runs the statements, and owns what they create.', fallback: 'app' },
      ...HOSTS,
      ...CLOUD_SIZE,
    },
  },
  'schema apply': {
    intro: 'Runs the rehearsed statements on this cluster, after a restore point.',
    fields: {
      rehearsalId: false,
      lockTimeoutMs: { label: 'Lock timeout', hint: 'Clients of a table queue while a statement waits for its lock.', fallback: '2 seconds' },
      retryForMs: { label: 'Try a statement again for', fallback: '5 minutes' },
      again: { label: 'Run the file although it has run before', refusals: ['file-has-run'] },
      inDoubt: {
        label: 'The interrupted statement',
        fallback: 'Ask the server',
        choices: { applied: 'Has taken effect', 'not-applied': 'Has not taken effect' },
      },
    },
  },
  'users create': { intro: 'Creates a database user with a generated password and no privileges.', fields: { user: USER } },
  'users drop': { intro: 'Deletes the user, and ends its sessions.', fields: { user: USER } },
  'users reset-password': { intro: 'Generates a new password. The old one stops working immediately.', fields: { user: USER } },
};

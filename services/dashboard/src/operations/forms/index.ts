import { BACKUP_FORMS } from './backup-forms.js';
import { CLUSTER_FORMS } from './cluster-forms.js';
import { DATABASE_FORMS } from './database-forms.js';
import { OWN_FORM, type Form } from './form.js';
import { MAINTENANCE_FORMS } from './maintenance-forms.js';
import { MIGRATION_FORMS } from './migration-forms.js';
import { NODE_FORMS } from './node-forms.js';
import { ROW_FORMS } from './row-forms.js';
import { STANDBY_FORMS } from './standby-forms.js';

/** By command. test/dashboard-forms.test.ts fails when an operation or a field is missing; its dialog then shows the texts of the API. */
export const FORMS: Readonly<Record<string, Form | typeof OWN_FORM>> = {
  'clusters deploy': OWN_FORM,
  ...NODE_FORMS,
  ...CLUSTER_FORMS,
  ...MAINTENANCE_FORMS,
  ...BACKUP_FORMS,
  ...ROW_FORMS,
  ...MIGRATION_FORMS,
  ...DATABASE_FORMS,
  ...STANDBY_FORMS,
};

import type { PackageRecipe } from '@holdfast/domain';
import { PGDG, PLATFORMS } from '../packages.js';

/** No release of Debian or Ubuntu has a PgBouncer that applies PGOPTIONS, and Debian 12's has no prepared statements. */
export const POOL_RECIPE: PackageRecipe = {
  software: 'pgbouncer',
  packagings: [{ leading: 'pgbouncer', companions: [] }],
  versionParts: 2,
  programs: { in: '/usr/sbin' },
  units: ['pgbouncer.service', 'pgbouncer.socket'],
  accounts: ['postgres', 'ssl-cert'],
  fromMaker: [{ ...PLATFORMS, versions: ['1.26'], sources: [PGDG] }],
};

import { SHOWN_BY_CONTRACT, type CaptureTrait, type CatalogueEngine } from '@holdfast/domain';
import { CHANGE_CAPTURE } from './change-capture.js';

const BY_HAND = { version: '16', byHand: 'HOLDFAST_HYDRA' } as const;

/** What Hydra does not share with PostgreSQL. */
export const HYDRA: Omit<CatalogueEngine, 'capabilities'> = {
  id: 'hydra',
  title: 'Hydra',
  category: 'analytics',
  description: 'PostgreSQL with the extension columnar, for analytical queries. Its version is that of PostgreSQL.',
  versions: ['16'],
  tested: [
    { ...BY_HAND, suite: 'contract/engine-postgresql.variants hydra-16', shows: SHOWN_BY_CONTRACT.replicas },
    { ...BY_HAND, suite: 'contract/backups-postgresql hydra-16', shows: ['pointInTimeRecovery'] },
  ],
  unmaintained: {
    reason: 'Its last release, 1.1.2, dates from 2024 and builds only for PostgreSQL 16 and older.',
    instead: "PostgreSQL, or TimescaleDB with its vendor's licence for compressed columns",
  },
  howToInstall:
    'No package has its extension. Build columnar from github.com/hydradatabase/columnar and install it into the postgresql-16 of every host. ' +
    "For provider local, set HOLDFAST_HYDRA to that PostgreSQL's bin folder.",
};

export const NO_MIGRATION = 'Logical replication does not carry columnar tables, so a migration would miss their changes. Restore a dump into Hydra instead.';

export const HYDRA_CAPTURE: CaptureTrait = (cluster) => {
  const capture = CHANGE_CAPTURE(cluster);
  return 'whyNot' in capture ? capture : { ...capture, caveats: ['Changes to columnar tables are not captured.', ...capture.caveats] };
};

import { NOTHING_BUILT, type CatalogueEngine, type EngineCapabilities, type EngineTraits, type SnippetTarget } from '@holdfast/domain';
import { NO_REPLICATION_CHOICE, noMigration, refusalsOfOneNode, WITHOUT_COPIES, WITHOUT_PRIMARY } from '../../kit/spec/peers.js';
import { MARIADB_CLIENT } from './client.js';
import { CONTENTS } from './contents.js';
import { COLUMNSTORE_PARAMETERS, COLUMNSTORE_TUNING } from './columnstore-parameters.js';
import { COLUMNSTORE_TESTED } from './tested.js';

export const COLUMNSTORE_REFUSALS = refusalsOfOneNode('Holdfast runs ColumnStore on one node, because its clusters need shared storage.');

const RISKS =
  'ColumnStore recovers less reliably than InnoDB: a crash during INSERT … VALUES, UPDATE or DELETE can damage the table, and a power cut all tables. ' +
  'Load rows with LOAD DATA or INSERT … SELECT, and keep backups. It does not isolate users, so trust every login with all data.';

const snippet = ({ seeds: [seed], user, password, database, isEncrypted }: SnippetTarget): string =>
  [
    ...(isEncrypted ? ['import { readFileSync } from "node:fs";'] : []),
    'import mariadb from "mariadb";',
    '',
    'const connection = await mariadb.createConnection({',
    ...Object.entries({ host: seed?.host, port: seed?.port, user, password, database }).map(([name, value]) => `  ${name}: ${JSON.stringify(value)},`),
    ...(isEncrypted ? [`  ssl: { ca: readFileSync("ca.pem"), host: ${JSON.stringify(seed?.host)} },`] : []),
    '});',
    'await connection.query("CREATE TABLE IF NOT EXISTS sales (sold DATE, amount INT) ENGINE=ColumnStore");',
  ].join('\n');

const { severalHosts: _, ...CLIENT_OF_ONE_HOST } = MARIADB_CLIENT;

const TRAITS: EngineTraits = {
  ...WITHOUT_PRIMARY,
  contents: CONTENTS,
  shortName: 'cs',
  serverPort: 3306,
  adminPort: 3316,
  endpointPorts: { readWrite: 3306, readOnly: 3306 },
  peers: {
    modes: { single: { ...WITHOUT_COPIES, refusals: COLUMNSTORE_REFUSALS, warnings: { deploy: RISKS } } },
    shutsClientsOut: true,
    passwordRestarts: 1,
    memoryBytesMin: 1.5 * 1024 ** 3,
    safeWrites: 'An acknowledged bulk load survives a crash of the server, but only backups survive the loss of the node.',
    restoreGives:
      'A restore gives all databases, with their ColumnStore and InnoDB tables as of one moment, and their routines, events and users. ' +
      'Users that you created work on both the source and its copy.',
  },
  client: { ...CLIENT_OF_ONE_HOST, snippet: { title: 'Node.js, with the package mariadb', text: snippet } },
  parameters: COLUMNSTORE_PARAMETERS,
  tuning: COLUMNSTORE_TUNING,
  migration: noMigration('Holdfast cannot migrate into ColumnStore. Export each table as text, and load it with LOAD DATA LOCAL INFILE.'),
  hasDualPasswords: true,
  limitsOwnMemory: false,
  namedDatabases: true,
  administeredBy: 'users',
  prefersTrueToOn: true,
};

const ONLY_SINGLE: EngineCapabilities['modes'] = { ...NOTHING_BUILT.modes, single: 'works' };

export const COLUMNSTORE: CatalogueEngine = {
  id: 'columnstore',
  title: 'MariaDB ColumnStore',
  category: 'analytics',
  description: 'MariaDB with tables that are stored by column, for SQL reports. Its version is that of MariaDB.',
  versions: ['10.11'],
  endOfLife: { '10.11': '2028-02-16' },
  tested: COLUMNSTORE_TESTED,
  howToInstall:
    'Hosts get it from MariaDB’s package source, on Debian 12 or Ubuntu 22.04 for amd64. ' +
    'For provider local, install mariadb-plugin-columnstore, mariadb-backup and bubblewrap, or set HOLDFAST_COLUMNSTORE to the folder usr/bin of a build.',
  capabilities: {
    ...NOTHING_BUILT,
    modes: ONLY_SINGLE,
    encryption: ONLY_SINGLE,
    replication: NO_REPLICATION_CHOICE,
    pointInTimeRecovery: 'not-in-engine',
    extensions: 'not-in-engine',
    allowlist: 'works',
  },
  traits: TRAITS,
};

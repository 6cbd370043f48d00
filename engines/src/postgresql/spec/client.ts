import { versionPrintedIn, type ClientCommand, type ClientSpec, type ClientTarget } from '@holdfast/domain';
import { assignments } from '../../kit/spec/connection-texts.js';

/** The programs read such a name as a connection string, which could send the password elsewhere. They take the variable as a name. */
const isConnectionString = (database: string): boolean => /=|^postgres(?:ql)?:\/\//.test(database);

const commandOf = (program: string, { host, port, user, password, database, authorityFile }: ClientTarget, ...more: readonly string[]): ClientCommand => ({
  programs: [program],
  argv: [`--host=${host}`, `--port=${port}`, `--username=${user}`, ...(isConnectionString(database) ? [] : [`--dbname=${database}`]), ...more],
  env: {
    PGPASSWORD: password,
    ...(isConnectionString(database) && { PGDATABASE: database }),
    ...(authorityFile === undefined ? {} : { PGSSLMODE: 'verify-full', PGSSLROOTCERT: authorityFile }),
  },
});

const variablesOf = (target: ClientTarget): string => {
  const { host: PGHOST, port: PGPORT, user: PGUSER, database: PGDATABASE } = target;
  return assignments({ PGHOST, PGPORT, PGUSER, PGDATABASE, ...commandOf('psql', target).env }).join('\n');
};

/** Python reads JSON's strings and objects. */
const djangoSettingsOf = ({ host: HOST, port: PORT, user: USER, password: PASSWORD, database: NAME, authorityFile }: ClientTarget): string => {
  const OPTIONS = authorityFile && { sslmode: 'verify-full', sslrootcert: authorityFile };
  return `DATABASES = ${JSON.stringify({ default: { ENGINE: 'django.db.backends.postgresql', HOST, PORT, NAME, USER, PASSWORD, OPTIONS } }, undefined, 4)}`;
};

const majorIn = (printed: string): number => Number.parseInt(versionPrintedIn(printed), 10);

export const CLIENT: ClientSpec = {
  scheme: 'postgresql',
  encrypted: { scheme: 'postgresql', query: '?sslmode=verify-full', authorityParameter: 'sslrootcert' },
  // libpq tries one host after the other (PostgreSQL manual, 34.1.1.3). Without a timeout it waits about two minutes for a silent machine.
  findsPrimary: 'target_session_attrs=read-write&connect_timeout=2',
  severalHosts: [
    {
      driver: 'libpq',
      title: 'libpq',
      authorityParameter: 'sslrootcert',
      text: ({ hosts, user, password, database, isEncrypted }) =>
        `postgresql://${user}${password && `:${password}`}@${hosts}/${database}?connect_timeout=2${isEncrypted ? '&sslmode=verify-full' : ''}`,
    },
    {
      driver: 'jdbc',
      title: 'pgJDBC',
      note: 'The URL has neither user nor password: set them as properties.',
      systemAuthorities: 'sslfactory=org.postgresql.ssl.DefaultJavaSSLFactory',
      authorityParameter: 'sslrootcert',
      text: ({ hosts, database, isEncrypted }) => `jdbc:postgresql://${hosts}/${database}?connectTimeout=2${isEncrypted ? '&sslmode=verify-full' : ''}`,
    },
  ],
  formats: [
    { driver: 'env', title: '.env', text: variablesOf },
    { driver: 'django', title: 'Django', text: djangoSettingsOf },
  ],
  syntax: { nameQuote: '"', lineComment: String.raw`--[^\n\r]*`, databaseWords: ['database'] },
  // psql serves older servers too.
  session: {
    command: (target) => commandOf('psql', target),
    fits: (printed, version) => majorIn(printed) >= Number(version),
    sources: () => [['postgresql', 'any']],
  },
  // A dump of another major may hold statements that the server does not know.
  dump: {
    // The schema holds the administrator's functions, which the target server either already has or does not need.
    command: (target) => commandOf('pg_dump', target, '--exclude-schema=holdfast'),
    fits: (printed, version) => majorIn(printed) === Number(version),
    sources: (version) => [['postgresql', version]],
  },
};

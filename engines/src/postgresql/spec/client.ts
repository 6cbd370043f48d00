import { versionPrintedIn, type ClientCommand, type ClientSpec, type ClientTarget } from '@holdfast/domain';

const commandOf = (program: string, { host, port, user, password, database, authorityFile }: ClientTarget, ...more: readonly string[]): ClientCommand => ({
  programs: [program],
  argv: [`--host=${host}`, `--port=${port}`, `--username=${user}`, `--dbname=${database}`, ...more],
  env: { PGPASSWORD: password, ...(authorityFile === undefined ? {} : { PGSSLMODE: 'verify-full', PGSSLROOTCERT: authorityFile }) },
});

const majorIn = (printed: string): number => Number.parseInt(versionPrintedIn(printed), 10);

export const CLIENT: ClientSpec = {
  scheme: 'postgresql',
  encrypted: { scheme: 'postgresql', query: '?sslmode=verify-full' },
  // libpq tries one host after the other (PostgreSQL manual, 34.1.1.3). Without a timeout it waits about two minutes for a silent machine.
  findsPrimary: 'target_session_attrs=read-write&connect_timeout=2',
  severalHosts: [
    {
      driver: 'libpq',
      title: 'libpq',
      authorityParameter: 'sslrootcert',
      text: ({ hosts, user, password, database, isEncrypted }) =>
        `postgresql://${user}:${password}@${hosts}/${database}?connect_timeout=2${isEncrypted ? '&sslmode=verify-full' : ''}`,
    },
    {
      driver: 'jdbc',
      title: 'pgJDBC',
      authorityParameter: 'sslrootcert',
      text: ({ hosts, database, isEncrypted }) => `jdbc:postgresql://${hosts}/${database}?connectTimeout=2${isEncrypted ? '&sslmode=verify-full' : ''}`,
    },
  ],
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

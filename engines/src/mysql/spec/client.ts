import { versionPrintedIn, type ClientSpec, type ClientUse, type SeveralHostsDriver } from '@holdfast/domain';

const DUMP = ['--single-transaction', '--routines', '--triggers', '--events', '--hex-blob', '--default-character-set=utf8mb4', '--max-allowed-packet=1G'];

interface Programs {
  readonly software: 'mysql' | 'mariadb';
  readonly dump: readonly [program: string, ...options: string[]];
  /** The option that verifies the server's certificate and address. */
  readonly verify: string;
}

/** By default Connector/J takes the first host for the primary: it makes connections to the others read-only, and keeps trying to go back. */
const EQUAL_HOSTS = 'failOverReadOnly=false&secondsBeforeRetrySource=0&queriesBeforeRetrySource=0';

const SEVERAL_HOSTS: readonly SeveralHostsDriver[] = [
  {
    driver: 'connector-j',
    title: 'MySQL Connector/J',
    text: ({ hosts, database, isEncrypted }) =>
      `jdbc:mysql://${hosts}/${database}?connectTimeout=2000&${EQUAL_HOSTS}${isEncrypted ? '&sslMode=VERIFY_IDENTITY' : ''}`,
  },
  {
    driver: 'mariadb-j',
    title: 'MariaDB Connector/J',
    authorityParameter: 'serverSslCert',
    text: ({ hosts, database, isEncrypted }) =>
      `jdbc:mariadb:sequential://${hosts}/${database}?connectTimeout=2000${isEncrypted ? '&sslMode=verify-full' : ''}`,
  },
  // Its parameter `host`, since version 3.3. Without a comma it does not look for a port there.
  { driver: 'mariadb-c', title: 'MariaDB Connector/C', text: ({ hosts }) => (hosts.includes(',') ? hosts : `${hosts},`) },
];

const clientOf = ({ software, dump: [dump, ...dumpOptions], verify }: Programs): ClientSpec => {
  const use = (program: string, options: readonly string[]): ClientUse => ({
    command: ({ host, port, user, password, database, authorityFile }) => {
      const encrypted = authorityFile === undefined ? [] : [`--ssl-ca=${authorityFile}`, verify];
      return {
        programs: [program],
        argv: [`--host=${host}`, `--port=${port}`, `--user=${user}`, ...encrypted, ...options, database],
        env: { MYSQL_PWD: password },
      };
    },
    // MariaDB's programs identify themselves even under MySQL's names.
    fits: (printed, version) => (software === 'mariadb') === /mariadb/i.test(printed) && versionPrintedIn(printed) === version,
    sources: (version) => [[software, version]],
  });
  return {
    scheme: 'mysql',
    encrypted: { scheme: 'mysql', query: '?ssl-mode=VERIFY_IDENTITY' },
    severalHosts: SEVERAL_HOSTS,
    session: use(software, []),
    dump: use(dump, [...DUMP, ...dumpOptions]),
  };
};

/** A user without the global right PROCESS cannot dump tablespaces, which only MySQL has. */
export const MYSQL_CLIENT = clientOf({
  software: 'mysql',
  dump: ['mysqldump', '--no-tablespaces', '--set-gtid-purged=OFF'],
  verify: '--ssl-mode=VERIFY_IDENTITY',
});
export const MARIADB_CLIENT = clientOf({ software: 'mariadb', dump: ['mariadb-dump'], verify: '--ssl-verify-server-cert' });

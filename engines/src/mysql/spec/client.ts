import { versionPrintedIn, type ClientSpec, type ClientTarget, type ClientUse, type SeveralHostsDriver } from '@holdfast/domain';
import { assignments } from '../../kit/spec/connection-texts.js';

const DUMP = ['--single-transaction', '--routines', '--triggers', '--events', '--hex-blob', '--default-character-set=utf8mb4', '--max-allowed-packet=1G'];

interface Programs {
  readonly software: 'mysql' | 'mariadb';
  readonly dump: readonly [program: string, ...options: string[]];
  /** The option that verifies the server's certificate and address. */
  readonly verify: string;
}

/** By default Connector/J takes the first host for the primary: it makes connections to the others read-only, and keeps trying to go back. */
const EQUAL_HOSTS = 'failOverReadOnly=false&secondsBeforeRetrySource=0&queriesBeforeRetrySource=0';

const WITHOUT_LOGIN = 'The URL has neither user nor password: set them as properties.';

const SEVERAL_HOSTS: readonly SeveralHostsDriver[] = [
  {
    driver: 'connector-j',
    title: 'MySQL Connector/J',
    note: `${WITHOUT_LOGIN} Import the CA certificate into Java’s trust store.`,
    text: ({ hosts, database, isEncrypted }) =>
      `jdbc:mysql://${hosts}/${database}?connectTimeout=2000${hosts.includes(',') ? `&${EQUAL_HOSTS}` : ''}${isEncrypted ? '&sslMode=VERIFY_IDENTITY' : ''}`,
  },
  {
    driver: 'mariadb-j',
    title: 'MariaDB Connector/J',
    note: WITHOUT_LOGIN,
    authorityParameter: 'serverSslCert',
    text: ({ hosts, database, isEncrypted }) =>
      `jdbc:mariadb:sequential://${hosts}/${database}?connectTimeout=2000${isEncrypted ? '&sslMode=verify-full' : ''}`,
  },
  // Its parameter `host`, since version 3.3. Without a comma it does not look for a port there.
  {
    driver: 'mariadb-c',
    title: 'MariaDB Connector/C',
    note: 'This is only the parameter host.',
    text: ({ hosts }) => (hosts.includes(',') ? hosts : `${hosts},`),
  },
];

const variablesOf = ({ host, port, user, password, database }: ClientTarget): string =>
  assignments({ DB_HOST: host, DB_PORT: port, DB_USER: user, DB_PASSWORD: password, DB_DATABASE: database }).join('\n');

const clientOf = ({ software, dump: [dump, ...dumpOptions], verify }: Programs): ClientSpec => {
  const use = (program: string, options: readonly string[]): ClientUse => ({
    command: ({ host, port, user, password, database, authorityFile }) => {
      const encrypted = authorityFile === undefined ? [] : [`--ssl-ca=${authorityFile}`, verify];
      return {
        programs: [program],
        argv: [`--host=${host}`, `--port=${port}`, `--user=${user}`, ...encrypted, ...options, ...(database.startsWith('-') ? ['--'] : []), database],
        env: { MYSQL_PWD: password },
      };
    },
    // MariaDB's programs identify themselves even under MySQL's names.
    fits: (printed, version) => (software === 'mariadb') === /mariadb/i.test(printed) && versionPrintedIn(printed) === version,
    sources: (version) => [[software, version]],
  });
  return {
    scheme: 'mysql',
    encrypted: { scheme: 'mysql', query: '?ssl-mode=VERIFY_IDENTITY', authorityParameter: 'ssl-ca' },
    severalHosts: SEVERAL_HOSTS,
    formats: [{ driver: 'env', title: '.env', text: variablesOf }],
    syntax: { nameQuote: '`', lineComment: String.raw`(?:#|--(?=\s|$))[^\n]*`, databaseWords: ['database', 'schema'] },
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

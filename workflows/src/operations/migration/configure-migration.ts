import { MIGRATION_METHODS, SOURCE_TLS, topologyOf, writerOf, type ClusterShape, type Fault } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { isUrl, PROTOCOLS, readConnectionUrl, readHostAndPort } from '@holdfast/domain/grammar';
import { operation, type Expansion, type InputOf } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { reportNextStep, unlessIn } from '../shared/copies/migration-steps.js';
import { asDanger } from '../../lib/plan-review.js';

const FIELDS = {
  host: {
    type: 'text',
    required: true,
    fileOption: '--url-file <file>',
    description: 'The source’s DNS name or IP address, as seen from the nodes, or its URL: `postgres://user:password@host:5432/db`. Do not use a pooler.',
    example: 'db.example.org',
  },
  port: { type: 'number', description: 'The source’s port. Default: the engine’s standard port.' },
  user: { type: 'text', description: 'An account on the source. Validation names any privilege that it lacks. Optional for Valkey and Redis, which use the default user.' },
  password: { type: 'secret', description: 'The account’s password. It is never shown again.' },
  tls: { type: 'choice', of: SOURCE_TLS, description: 'TLS mode. Default: `verify-full`. `require` encrypts, but does not verify the server’s identity.' },
  authority: { type: 'secret', description: 'The source’s CA certificates, in PEM format. Default: those of the operating system.' },
  databases: { type: 'texts', option: '--database <name>', description: 'Databases to migrate. Default: all.' },
  excludedTables: { type: 'texts', option: '--exclude-table <name>', description: 'Tables whose rows are left out: `schema.table`, in MySQL and MariaDB `database.table`.' },
  method: { type: 'choice', of: MIGRATION_METHODS, description: 'Default: `live` if the source can replicate. `fast` copies the files of a PostgreSQL server of the same version, which must be trusted like root on the nodes; it needs the permission `backup.import`.' },
  protocol: { type: 'choice', of: PROTOCOLS, description: 'The source’s protocol, which must match the cluster. A URL sets it.' },
} as const;

/** Records where a database is. Nothing is contacted yet. It can be repeated until the migration has started. See docs/how-to/migrate-a-database.md. */
export const configureMigration = operation({
  name: 'configure-migration',
  summary: 'Sets the connection details of the source database to migrate into a cluster.',
  route: 'POST /v1/clusters/{cluster}/migrations',
  permission: 'migration.configure',
  // Foreign files can run programs on the nodes, as an imported backup can. No role in a project may do that: see engines/src/postgresql/README.md.
  furtherPermission: ({ method }) => (method === 'fast' ? 'backup.import' : undefined),
  command: 'migrations configure <cluster>',
  examples: [
    'shop --host db.example.org --user migrator --password-file - --wait',
    'shop --url-file - <<< "$DATABASE_URL"',
    'shop --host 10.0.0.5 --user migrator --password-file secret --authority-file ca.pem --database shop --exclude-table public.sessions',
  ],
  confirm: false,
  duringMigration: 'always',
  input: FIELDS,
  expand: (input) => expandSource(input),
  removes: ({ cluster }) => replacedSourceOf(cluster),
  refuse: ({ cluster, input }) => {
    const { protocol, refusal } = traitsOf(cluster.engine).migration;
    if (protocol === undefined && refusal !== undefined) return conflict('no-migration-here', refusal);
    if (!topologyOf(cluster).hasOnePrimary)
      return conflict('no-migration-here', `Cluster ${cluster.name} is ${cluster.mode}. Only a cluster with one primary can be migrated into.`);
    if (writerOf(cluster) !== undefined) return unlessIn(cluster, 'configured');
    const [first, ...more] = faultsOf(cluster, input);
    return first && invalid(first, ...more);
  },
  runbook: (given) => {
    const { cluster, input: { host, port = traitsOf(cluster.engine).serverPort, user, tls = 'verify-full', databases = [], excludedTables = [], method } } = given;
    const source = { host, port, tls, databases, excludedTables, ...(user !== undefined && { user }) };
    given.forwardStep('record-source', { title: `Record the source ${host}:${port}.`, deadline: '1m', do: ({ migration }) => migration.configureMigration({ source, ...(method && { wanted: method }) }) });
    reportNextStep(given);
    const risks = { 'verify-full': [], require: ['A server that impersonates the source gets its password.'], disable: ['All data travels unencrypted.'] }[tls];
    const chosen = databases.length === 0 ? [] : [`Only these databases are migrated: ${databases.join(', ')}.`];
    const warnings = [...[replacedSourceOf(cluster) ?? []].flat(), ...chosen, ...risks.map(asDanger)];
    return { nodesTouched: [], dataAtRisk: 'Nothing: no server is contacted.', warnings, undo: 'Configure another source, or cancel the migration.' };
  },
});

interface Source {
  readonly host: string;
  readonly port?: number;
  readonly user?: string;
  readonly password?: string;
  readonly protocol?: string;
  readonly tls?: string;
  readonly authority?: string;
  readonly databases?: readonly string[];
  readonly method?: string;
}

/** Spreads `host:port` or a connection URL over the fields. No fault repeats a value. */
const expandSource = (source: Source): Expansion => {
  const { fields, faults = [] } = isUrl(source.host) ? fromUrl(source) : agreeing(source, { ...readHostAndPort(source.host).value });
  const isPem = !source.authority || /-----BEGIN (?:TRUSTED )?CERTIFICATE-----/.test(source.authority);
  return { fields, faults: [...faults, ...(isPem ? [] : [fault('authority', 'Expected certificates in PEM format, each starting with BEGIN CERTIFICATE.')])] };
};

const fault = (field: string, detail: string): Fault => ({ field, code: 'invalid-source', detail });

/** A field that is also given by itself must have the same value. */
const agreeing = (source: Source, found: Partial<Source>): Required<Expansion> => ({
  fields: Object.fromEntries(Object.entries(found).filter(([, value]) => value !== undefined)),
  faults: (['port', 'user', 'password', 'protocol'] as const)
    .filter((field) => source[field] !== undefined && found[field] !== undefined && source[field] !== found[field])
    .map((field) => fault(field, `The host already names another ${field}. Give it only once.`)),
});

/** The URL's database and TLS mode are only defaults: it was written for an application, and may name a mode that Holdfast does not have. */
const fromUrl = (source: Source): Expansion => {
  const url = readConnectionUrl(source.host);
  if (url.problem !== undefined) return { faults: [fault('host', url.problem)] };
  const { database, tls: mode, namesAuthority, ...login } = url.value;
  // Such a text is the password to redis-cli, and the user to other clients. A user is recorded and shown.
  if (login.protocol === 'redis' && login.user !== undefined && (login.password ?? source.password ?? source.user) === undefined) {
    return { faults: [fault('host', 'The text before @ may be a user or a password. Write redis://:password@host, or name the user with --user.')] };
  }
  const tls = source.tls ?? mode;
  if (tls === 'unclear')
    return { faults: [fault('tls', 'Holdfast does not support the TLS mode in the URL. Set tls (--tls) to verify-full, require or disable.')] };
  if (namesAuthority && source.authority === undefined) {
    return { faults: [fault('authority', 'The URL names a file of CA certificates. Give its content as authority (--authority-file).')] };
  }
  const databases = source.databases ?? (database === undefined || source.method === 'fast' ? undefined : [database]);
  return agreeing(source, { ...login, tls, databases });
};

const replacedSourceOf = (cluster: ClusterShape): string | undefined => {
  const source = writerOf(cluster) === undefined ? undefined : cluster.migration?.source;
  return source && `The previous source ${source.host}:${source.port} is replaced, with its password, CA certificates and choice of databases and tables.`;
};

const HOST = /^(?:[A-Za-z0-9_](?:[A-Za-z0-9_.-]{0,252})|(?=[^.]*:[^.]*:)[0-9A-Fa-f:.]{2,45})$/;
const NAME = /^[^\p{Cc}\p{Cs}]{1,200}$/u;

const faultsOf = (cluster: ClusterShape, { host, port, user, databases = [], excludedTables = [], method, protocol }: InputOf<typeof FIELDS>): Fault[] => {
  const { hasTables, copiesFiles, protocol: spoken, refusal } = traitsOf(cluster.engine).migration;
  if (refusal !== undefined) return [{ field: 'host', code: 'invalid-source', detail: refusal }];
  const own = [cluster.endpoint, ...cluster.nodes].flatMap((place) => [place?.address, place?.addresses?.peers]);
  const rules: readonly (readonly [field: string, holds: boolean, detail: string])[] = [
    ['host', HOST.test(host), 'Expected a DNS name or an IP address, with or without a port, or a URL such as postgres://user@host:5432/db.'],
    ['host', protocol === undefined || protocol === spoken, `A ${protocol} source cannot be migrated into ${cluster.engine}.`],
    ['host', !own.includes(host), `${host} is an address of ${cluster.name} itself.`],
    ['port', port === undefined || (Number.isInteger(port) && port >= 1 && port <= 65_535), 'Expected a port from 1 to 65535.'],
    ['user', user === undefined ? !hasTables : NAME.test(user), 'Expected the name of an account on the source.'],
    ['databases', databases.every((name) => NAME.test(name)), 'Expected names of databases.'],
    ['excludedTables', excludedTables.every((name) => NAME.test(name) && /.\../.test(name)), 'Expected names with a dot, such as public.sessions.'],
    ['databases', hasTables || databases.length + excludedTables.length === 0, `All keys of ${cluster.engine} are migrated; nothing can be chosen or left out.`],
    ['method', method !== 'fast' || copiesFiles, 'Only PostgreSQL supports the fast method.'],
    ['method', method !== 'fast' || databases.length + excludedTables.length === 0, 'The fast method copies the whole server; nothing can be chosen or left out.'],
  ];
  return rules.flatMap(([field, holds, detail]) => (holds ? [] : [{ field, code: 'invalid-source', detail }]));
};

// The schema of a cluster file. See docs/reference/cluster-file.md.
import {
  AUTO_UPDATES,
  BACKUP_INTERVALS_HOURS,
  CLUSTER_MODES,
  CLUSTER_NAME_PATTERN,
  CLUSTER_NAME_RULE,
  DELAY_MS_MAX,
  FAILOVERS_PER_HOUR_MAX,
  MAX_LAG_RANGE_MS,
  NODES_MAX,
  DRILL_KINDS,
  DRILL_WEEKS_MAX,
  DRILL_WEEKS_RULE,
  REBOOT_WEEKS_MAX,
  REBOOT_WEEKS_RULE,
  REPOSITORY_KINDS,
  SQL_NAME_CHARACTERS_MAX,
  WINDOW_LENGTH_MS,
  type RepositoryLocation,
} from '@holdfast/domain';
import { cleanName, HOUR_MS, readSize, readTimeOfDay, readTimeZone, readWeekday, splitLists } from '@holdfast/domain/grammar';
import { CONSENTS, deployCluster, SQL_OBJECTS_MAX, type ClusterDocument, type Consent } from '@holdfast/workflows/operations';
import { z } from 'zod';
import { location, login } from '../backups/repository-input.js';
import { RETENTION_FIELDS } from '../views/retention.view.js';
import { cleanLocation } from '../http/repository-location.js';
import { boundedList } from '../http/values.js';
import { fieldsOf as requestFieldsOf, networks } from '../operations/operation-request.js';
import { Problem } from '../problems/problem.js';
import { readLocalTime } from '../schedule/schedule.module.js';
import { addFault, between, distinctList, duration, fieldsOf, filled, offOr, onOrOff, readAs } from './file-values.js';
import { isRecord, secretSource, size, wholeNumber, wholeNumbers, wordOf, wordOr, wordOrSwitch } from './file-values.js';

export const DOCUMENTS_MAX = 1000;
const PARAMETERS_MAX = 200;

type Shape = Record<string, z.ZodType>;

/** Takes fields from the schema of a request, with their descriptions. */
const taken = (shape: Readonly<Shape>, names: readonly string[]): Shape =>
  Object.fromEntries(
    names.map((name) => {
      const field = shape[name] as z.ZodType;
      const schema = field instanceof z.ZodOptional ? (field.unwrap() as z.ZodType) : field;
      const description = field.description ?? schema.description;
      return [name, description === undefined ? schema : schema.meta({ description })];
    }),
  );

const ofDeployment = (...names: string[]): Shape => taken(requestFieldsOf(deployCluster), names);

const text = z.string().max(1000);
const scalar = z.union([text, z.number(), z.boolean()], { error: 'Expected a text, a number or a boolean.' });
const count = (least: number): z.ZodType => wholeNumber(z.int().min(least).max(NODES_MAX));

/** A list, or one text with commas. */
const wordList = (list: z.ZodType<unknown, string[]>): z.ZodType =>
  boundedList(z.union([z.array(text), z.string()], { error: 'Expected a list of texts.' }))
    .transform((given) => splitLists([given].flat()))
    .pipe(list);

const sqlName = z.string().min(1).max(SQL_NAME_CHARACTERS_MAX);
const absent = onOrOff.meta({ description: 'Drops it. Nothing else does.' });

const user = fieldsOf({ name: sqlName.meta({ description: 'Used exactly as written. Holdfast generates the password.' }) }, { absent });

const database = fieldsOf(
  { name: sqlName.meta({ description: 'Used exactly as written.' }) },
  { owner: sqlName.meta({ description: 'The user who gets all privileges on it. Default: `app`. It cannot be changed later.' }), absent },
);

const repositoryLogin = fieldsOf(
  {},
  {
    ...{ accessKeyId: secretSource, secretAccessKey: secretSource, sshPrivateKey: secretSource },
    ...{ nodeAccessKeyId: secretSource, nodeSecretAccessKey: secretSource },
    confineNodes: onOrOff.meta({ description: 'Nodes get a login that reaches only their cluster’s backups. Default: as before, or off.' }),
    machineRole: onOrOff.meta({ description: 'S3, instead of a key: the control plane and each node use their own role. Needs `project.manage`.' }),
    ...taken(login.shape, ['metadataEndpoint', 'roleArn', 'externalId', 'stsEndpoint']),
  },
);

const PLACE_FIELDS = ['url', 'hostKey', 'remotePath', 'endpoint', 'region'];

/** One pattern that also looks for the `@` would take quadratic time. */
const holdsPassword = (address: string): boolean => /:\/\/[^/@:]*:/.test(address.slice(0, address.lastIndexOf('@') + 1));

const cleanRepository = (given: Record<string, unknown>, context: z.RefinementCtx): unknown => {
  const unfit = given['kind'] === 'default' ? Object.keys(given).filter((name) => !['kind', 'every', 'at'].includes(name)) : [];
  for (const name of unfit) addFault(context, 'conflicting-values', 'The default repository takes only every and at.', name);
  const withPassword = ['url', 'endpoint'].filter((name) => holdsPassword(String(given[name])));
  for (const name of withPassword) addFault(context, 'secret-in-file', 'The address holds a password. Give the login under login instead.', name);
  try {
    return withPassword.length > 0 ? given : cleanLocation(given as unknown as RepositoryLocation);
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    return addFault(context, error.code, error.detail, 'url');
  }
};

const intervalLimit = (ms: number): string | undefined =>
  ms === 0 || BACKUP_INTERVALS_HOURS.includes(ms / HOUR_MS) ? undefined : 'Expected off, or 1, 2, 3, 4, 6, 8 or 12 hours, or 1, 2, 3 or 7 days.';

/** YAML 1.1 reads `12:30` without quotes as the number 750. */
const timeText = z.preprocess((given, context) => {
  if (typeof given === 'number') addFault(context, 'wrong-type', 'Expected a time in quotes, such as "03:00".');
  return given;
}, z.string());

const PLACE: Shape = {
  ...taken(location.shape, PLACE_FIELDS),
  pathStyle: onOrOff.meta({ description: 'S3: the bucket is named in the path, and not in the host name.' }),
  checksums: onOrOff.meta({ description: '`false` for services that refuse CRC32 headers.' }),
  login: repositoryLogin.meta({ description: 'Sent when the repository is new or differs. A stored login cannot be compared.' }),
};

const secondRepository = fieldsOf({ kind: wordOf(REPOSITORY_KINDS) }, PLACE).transform(cleanRepository);

const repository = fieldsOf(
  { kind: wordOf([...REPOSITORY_KINDS, 'default']).meta({ description: '`default` is the default repository of the project or the installation.' }) },
  {
    ...PLACE,
    every: duration(intervalLimit).meta({ description: 'Time between backups, such as `1d`, or `off`.' }),
    at: readAs(timeText, readTimeOfDay).meta({ description: 'Time of day in UTC.' }),
  },
).transform(cleanRepository);

const window = fieldsOf(
  {},
  {
    day: readAs(z.string(), readWeekday).meta({ description: 'Such as `sunday`. A new window needs a day and a time.' }),
    time: readAs(timeText, readLocalTime).meta({ description: 'When it opens, in its time zone.' }),
    timeZone: readAs(z.string(), readTimeZone).meta({ description: 'An IANA name. Default: UTC.' }),
    length: duration(between(WINDOW_LENGTH_MS.min, WINDOW_LENGTH_MS.max, 'A window lasts between 15 minutes and 24 hours.')).meta({
      description: 'Default: `2h`.',
    }),
    autoUpdate: wordOrSwitch(AUTO_UPDATES, 'on').meta({ description: 'Whether pending updates are installed in each window. Default: `off`.' }),
    autoReboot: wordOrSwitch(AUTO_UPDATES, 'on').meta({ description: 'Whether all nodes are rebooted in turn, every `rebootWeeks`. Default: `off`.' }),
    rebootWeeks: wholeNumber(z.int().min(1, REBOOT_WEEKS_RULE).max(REBOOT_WEEKS_MAX, REBOOT_WEEKS_RULE)).meta({ description: 'Default: 1.' }),
    drills: z.array(wordOf(DRILL_KINDS)).max(DRILL_KINDS.length).meta({ description: 'The drills that run every `drillWeeks`. Default: none.' }),
    drillWeeks: wholeNumber(z.int().min(1, DRILL_WEEKS_RULE).max(DRILL_WEEKS_MAX, DRILL_WEEKS_RULE)).meta({ description: 'Default: 4.' }),
  },
);

const captureDatabase = sqlName.meta({ description: 'Default: `app`.' });
const publication = fieldsOf({ name: sqlName.meta({ description: 'It covers all tables of its database.' }) }, { database: captureDatabase });
const slot = fieldsOf(
  { name: sqlName.meta({ description: 'Each consumer needs its own.' }) },
  { database: captureDatabase, plugin: sqlName.meta({ description: 'Default: `pgoutput`.' }) },
);

const capture = fieldsOf(
  {},
  {
    publications: boundedList(z.array(publication).max(100)).meta({ description: 'PostgreSQL. Those that are not listed are left alone.' }),
    slots: distinctList(slot, 'name', 'slot', 100).meta({ description: 'PostgreSQL. Those that are not listed are left alone.' }),
  },
);

const unlimited = (): undefined => undefined;

const SETTINGS: Shape = {
  terminationProtection: onOrOff.meta({ description: 'Refuses to delete the cluster or drop a database.' }),
  supportLevel: wholeNumber(z.literal([1, 2, 3])).meta({
    description: 'Without `backupRetention`: keeps backups for 7, 14 or 30 days. Changed once a month at most.',
  }),
  autoFailover: onOrOff.meta({ description: 'Lets a replica take over automatically from a lost primary.' }),
  maxLossBytes: size(unlimited).meta({ description: 'The most log that an automatic failover may lose, such as `16MB`.' }),
  failoversPerHour: wholeNumber(z.int().min(1).max(FAILOVERS_PER_HOUR_MAX)).meta({
    description: 'After so many within an hour, automatic failover is turned off.',
  }),
  replaceAfterMs: duration(unlimited, 1).meta({ description: 'A node is replaced when it has been unreachable for this long, such as `30m`; 0: never.' }),
  maxLagMs: duration(between(MAX_LAG_RANGE_MS.min, MAX_LAG_RANGE_MS.max, 'The lag limit must be between 1 second and 7 days.'), 1).meta({
    description: 'A replica that is further behind leaves the read-only address.',
  }),
  diskLimitBytes: size(between(0, 16 * 1024 ** 4, 'A disk has at most 16 TiB.')).meta({
    description: 'Clouds: each disk grows automatically up to this size; 0: never.',
  }),
  alternativeNames: wordList(z.array(z.string().max(255)).max(100)).meta({ description: 'All further DNS names and addresses for the certificates.' }),
};

export const clusterName = readAs(text, (given) =>
  CLUSTER_NAME_PATTERN.test(cleanName(given)) ? { value: cleanName(given) } : { problem: `A cluster’s name is ${CLUSTER_NAME_RULE}.` },
);

const disk = readAs(z.union([text, z.number()], { error: 'Expected a size such as 200GB.' }), (given) => {
  const { problem } = readSize(String(given));
  return problem === undefined ? { value: String(given).trim() } : { problem };
});

/** The size is checked first: a huge map would get an error for each entry. */
const pairs = (value: z.ZodType, entriesMax: number): z.ZodType =>
  z.preprocess(
    (given, context) => {
      if (isRecord(given) && Object.keys(given).length > entriesMax) addFault(context, 'too-big', `Expected at most ${entriesMax} entries.`);
      return given;
    },
    z.record(text, filled(value)),
  );

export const clusterDocument = fieldsOf(
  { name: clusterName.meta({ description: 'Identifies the cluster. Another name is another cluster.' }) },
  {
    standbyOf: clusterName.meta({ description: 'Creates the cluster as a standby of this one. It never switches sites or detaches a standby.' }),
    delay: duration(between(0, DELAY_MS_MAX, 'A delay is at most 7 days.')).meta({ description: 'How late a standby applies commits, such as `4h`, or 0.' }),
    ...ofDeployment('engine'),
    version: z.union([text, z.number()], { error: 'Expected a version such as "18".' }).meta({ description: 'Major version. A newer one is an upgrade.' }),
    mode: wordOf(CLUSTER_MODES).meta({ description: 'The topology. Default: chosen by the number of nodes.' }),
    nodes: count(1).meta({ description: 'Number of nodes, including the primary.' }),
    shards: count(1).meta({ description: 'Mode `sharded`: number of shards.' }),
    replicasPerShard: count(0).meta({ description: 'Mode `sharded`: replicas of each shard.' }),
    replication: wordOf(['async', 'sync']).meta({ description: 'With `sync`, commits wait for one replica.' }),
    ...ofDeployment('provider', 'region', 'plan', 'account', 'size'),
    disk: disk.meta({ description: 'Clouds: the least size of each disk, such as `200GB`.' }),
    private: onOrOff.meta({ description: 'Clouds: clients connect only in the cloud’s private network.' }),
    endpoint: wordOf(['nodes', 'machine']).meta({ description: 'Where the proxy runs.' }),
    addressOn: wordOf(['primary', 'replica']).meta({ description: 'Whether an endpoint on nodes follows the primary, or stays in a switchover.' }),
    ...ofDeployment('address', 'dnsName', 'hosts'),
    ...wholeNumbers(ofDeployment('zones') as Record<string, z.ZodNumber>),
    ...ofDeployment('bucket', 'bucketEndpoint', 'bucketRegion', 'bucketKeyId', 'locale', 'encoding'),
    labels: pairs(scalar.transform(String), 100).meta({ description: 'All labels of the cluster. Others are removed.' }),
    hostLabels: pairs(scalar.transform(String), 100).meta({ description: 'Provider ssh: labels that the hosts must have.' }),
    priorities: pairs(wordOf(['preferred', 'normal', 'never']), 100).meta({ description: 'By node name. Nodes that are not listed are left alone.' }),
    bucketSecret: secretSource,
    parameters: pairs(scalar, PARAMETERS_MAX).meta({ description: 'All server parameters that differ from Holdfast’s defaults. Others are reset.' }),
    extensions: wordList(z.array(text).max(100)).meta({ description: 'PostgreSQL: extensions to install, such as `postgis`. None is ever removed.' }),
    users: distinctList(user, 'name', 'user', SQL_OBJECTS_MAX).meta({ description: 'Database users. Those that are not listed are left alone.' }),
    databases: distinctList(database, 'name', 'database', SQL_OBJECTS_MAX).meta({ description: 'Those that are not listed are left alone.' }),
    allowlist: wordList(networks).meta({ description: 'All addresses and ranges that may connect. An empty list allows any address.' }),
    pool: wordOrSwitch(['transaction', 'session', 'off'], 'transaction').meta({ description: 'PostgreSQL: the mode of the pooled address, or `off`.' }),
    acme: onOrOff.meta({ description: 'Whether the pooled address has a public certificate for `dnsName`.' }),
    cdc: offOr(capture, 'Expected on, off, or publications and slots.', {}).meta({ description: 'Change data capture, or `off`. `on` gives only its login.' }),
    backups: fieldsOf(
      {
        repositories: distinctList(repository, 'kind', 'repository of the kind', REPOSITORY_KINDS.length + 1).meta({
          description: 'At most one of each kind. With an empty list, a new cluster gets no backups.',
        }),
      },
      {},
    ).meta({ description: 'Where and when the cluster is backed up. No backup is ever deleted.' }),
    backupRetention: wordOr('preset', fieldsOf({}, wholeNumbers(RETENTION_FIELDS)), 'Expected preset, or days and counts of backups.').meta({
      description: 'How long scheduled backups are kept, or `preset` for the support level’s days. Shortening it deletes backups.',
    }),
    secondRepository: offOr(secondRepository, 'Expected off, or a repository with its kind and url.').meta({
      description: 'Gets a copy of all backups and the log, or `off`.',
    }),
    window: offOr(window, 'Expected off, or a window with a day and a time.').meta({ description: 'The weekly maintenance window, or `off`.' }),
    ...SETTINGS,
  },
).meta({ id: 'ClusterDocument', description: 'A cluster as it should be. A field that is left out is left alone.' });

const clusters = distinctList(clusterDocument, 'name', 'cluster', DOCUMENTS_MAX).meta({ description: 'Clusters that are not listed are left alone.' });
const $schema = text.meta({ description: 'For editors. It is ignored.' });

export interface ComparisonBody {
  readonly clusters: readonly ClusterDocument[];
  readonly allow?: readonly Consent[];
}

const allow = z.array(z.enum(CONSENTS).meta({ id: 'Consent' })).max(100);

export const comparisonBody = fieldsOf({ clusters }, { allow: allow.meta({ description: 'What the caller agrees to.' }), $schema }).meta({
  id: 'ComparisonBody',
});

/** As `comparisonBody`, for documents that are already checked. */
export const bodyAroundDocuments = fieldsOf({ clusters: distinctList(z.unknown(), 'name', 'cluster', DOCUMENTS_MAX) }, { allow, $schema });

/** In draft 7, which editors know best. */
export const clusterFileSchema = (): Record<string, unknown> => ({
  ...z.toJSONSchema(fieldsOf({ clusters }, { $schema }).meta({ title: 'Holdfast cluster file' }), {
    io: 'input',
    target: 'draft-7',
    // Strict validators refuse this keyword of OpenAPI.
    override: ({ jsonSchema }) => void delete jsonSchema['example'],
  }),
  // They hold values for YAML's anchors, and the CLI does not send them.
  patternProperties: { '^x-': {} },
});

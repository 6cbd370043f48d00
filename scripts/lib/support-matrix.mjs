// The page docs/reference/support-matrix.generated.md, from the catalogue and its evidence.
import { fileSuites } from './suites.mjs';

/** The suite for each feature in which the server has no part. */
export const SHARED_SUITES = { allowlist: 'e2e/restrict-access' };

const HOST_SYSTEMS = [
  ['Debian 12', '`machines/machine.ssh`', 'the contract of machines, and every other suite'],
  ['Debian 13', '`machines/machine.ssh debian-13`', 'the contract of machines, and a power cut of PostgreSQL'],
  [
    'Ubuntu 24.04, 26.04',
    '`machines/machine.ssh like-ubuntu`',
    '**Ubuntu itself was not run.** The contract of machines ran on Debian testing with uutils, sudo-rs, systemd 262 and needrestart',
  ],
];

const REPOSITORIES = [
  ['MinIO', '`contract/repositories s3`', 'the contract of repositories; in further suites versions, object lock, policies and roles'],
  ['Garage 2.2', '`contract/repositories s3-garage`', 'the contract of repositories, except a full disk. Garage has no versions, object lock or roles'],
  ['Borg 1.2', '`contract/repositories borg-ssh`', 'the contract of repositories; in a further suite relative paths and restricted servers'],
];

const CHANGES = [
  ['resize on `local`: PostgreSQL, Valkey, shards', 'works', '`e2e/resize-cluster`'],
  ['resize elsewhere; growing disks', '**preview**', '`clouds/aws.cluster-resize`, with a stand-in for `df`. No mounted file system has grown in a test'],
  ['update of PostgreSQL over SSH and on `local`', 'works', '`machines/updates.ssh`, `contract/local-updates`'],
  ['update of Valkey on `local`', 'works', '`e2e/update-kills`'],
  ['update of other engines, in Docker and on clouds', '**preview**', 'none'],
  ['live upgrade on `local`', 'works', '`contract/major-upgrade-postgresql`, `contract/live-upgrade-*`, `e2e/major-upgrade`'],
  ['live and offline upgrade of PostgreSQL over SSH', 'works', '`machines/major-upgrade.ssh`, with a stand-in for the maker’s package source'],
  ['other live upgrades', '**preview**', 'none'],
  ['upgrade in place on `local`', 'works', '`contract/major-upgrade-in-place`, `contract/pg-upgrade`, `e2e/major-upgrade-in-place`'],
  ['other upgrades in place, and those of groups or sharded Redis', '**preview**', 'only the drivers of groups'],
  ['offline upgrade of TimescaleDB', '**preview**', '`contract/major-upgrade-timescaledb built`, by hand, from source. In CI only its refusal, and 17 to 17'],
  ['live upgrade of TimescaleDB', '–', 'logical replication does not carry the new chunks of hypertables'],
  ['rehearsal on `local`: PostgreSQL, sharded Valkey', 'works', '`e2e/rehearsal`'],
  ['other rehearsals', '**preview**', '`contract/statement-planner`'],
];

const CELLS = { works: 'works', preview: '**preview**', 'not-built': 'not built', 'not-in-engine': '–' };

const table = (header, rows) => [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
const nameOf = ({ engine, version }) => `${engine.title} ${version}`;

/** A row for each version, and a column for each feature that `isWanted`. */
const featureTable = (versions, { featuresOf, FEATURE_TITLES }, isWanted) => {
  const features = Object.keys(FEATURE_TITLES).filter(isWanted);
  const rows = versions.map((each) => {
    const support = Object.fromEntries(featuresOf(each.engine, each.version));
    return [nameOf(each), ...features.map((feature) => CELLS[support[feature]])];
  });
  return table(['engine', ...features.map((feature) => FEATURE_TITLES[feature].replace(/^(?:the|mode) /, ''))], rows);
};

const noticeRows = (versions, { choicesNeedingPreview, unmaintainedNoticeOf }) =>
  versions
    .map((each) => [nameOf(each), choicesNeedingPreview(each.engine, each.version).join(', '), unmaintainedNoticeOf(each.engine, each.version) ?? ''])
    .filter(([, ...notices]) => notices.some((notice) => notice !== ''));

const evidenceRows = (versions, { FEATURE_TITLES, providerOf }) => {
  const tiers = new Map(fileSuites({}).map(({ name, tier }) => [name, tier]));
  const runs = ({ suite, byHand, standIn }) => {
    if (byHand !== undefined) return `by hand, on a server built outside the project and named by \`${byHand}\``;
    const when = tiers.get(suite) === 'first' ? 'in every run of CI' : 'by hand';
    return standIn === undefined ? when : `${when}, on ${standIn}`;
  };
  return versions.flatMap((each) =>
    (each.engine.tested ?? [])
      .filter(({ version }) => version === each.version)
      .map((evidence) => {
        const shows = evidence.shows.map((feature) => FEATURE_TITLES[feature]).join(', ');
        return [nameOf(each), providerOf(evidence), `\`${evidence.suite}\``, shows, runs(evidence)];
      }),
  );
};

/** @param domain the exports of the workspace `domain` */
export const supportMatrix = (engines, domain) => {
  const versions = engines
    .filter(({ notDeployable }) => notDeployable === undefined)
    .flatMap((engine) => engine.versions.map((version) => ({ engine, version })));
  const isMode = (feature) => domain.CLUSTER_MODES.includes(feature);
  const isEncryption = (feature) => feature.startsWith('encryption:');
  const limits = [...engines, ...domain.PROVIDERS].flatMap(({ title, notDeployable, untested }) => {
    const limit = notDeployable ?? untested;
    return limit === undefined ? [] : [[title, limit]];
  });
  const parts = [
    '# Support matrix',
    'Generated by `scripts/generate-api-client.mjs` from the catalogue and the suites. [Compatibility](compatibility.md) explains it.',
    '`works`: a suite has passed on that real server, or for ClickHouse on its library. `preview`: built, but tested only in part.',
    'A dash: the engine has no such thing.',
    '## Modes',
    featureTable(versions, domain, isMode),
    '## Capabilities',
    featureTable(versions, domain, (feature) => !isMode(feature) && !isEncryption(feature)),
    '## Encryption',
    featureTable(versions, domain, isEncryption),
    '## Previews and end of life',
    table(['engine', 'needs `--preview` for', 'maintenance'], noticeRows(versions, domain)),
    '## Resizing, updating and upgrading',
    table(['what', 'standing', 'suite'], CHANGES),
    '## Other engines, and providers',
    table(['name', 'limit'], limits),
    '## Operating systems of hosts',
    'See [operating systems](../how-to/add-servers.md).',
    table(['system', 'suite', 'what ran'], HOST_SYSTEMS),
    '## Servers of backup repositories',
    '**Amazon S3 itself was not run.** See [set up a repository](../how-to/set-up-a-repository.md).',
    table(['server', 'suite', 'what ran'], REPOSITORIES),
    'Only x86-64 has a pinned rclone. **arm64 uses the distribution’s package, and was not run.**',
    '## Evidence',
    `Run a suite with \`./holdfast test 'SUITE'\`. The server has no part in the allowlist, so \`${SHARED_SUITES.allowlist}\` shows it for every engine.`,
    table(['engine', 'provider', 'suite', 'shows', 'runs'], evidenceRows(versions, domain)),
  ];
  return `${parts.join('\n\n')}\n`;
};

// The page docs/reference/support-matrix.generated.md, from the catalogue and its evidence.
import { gateSuites } from './gate.mjs';
import { BUILDS, NOT_RUN, STAND_INS } from './stand-ins.mjs';
import { fileSuites } from './suites.mjs';

/** The suite for each feature in which the server has no part. */
export const SHARED_SUITES = { allowlist: 'e2e/restrict-access' };

const BY_HAND = 'tested by hand';
const IN_GATE = new Set(gateSuites(fileSuites({})).map(({ name }) => name));

/**
 * The cells `standing` and `suite` of something that these suites show together.
 * @type {(...suites: string[]) => string[]}
 */
const shownBy = (...suites) => [suites.every((suite) => IN_GATE.has(suite)) ? 'works' : BY_HAND, suites.map((suite) => `\`${suite}\``).join(', ')];

const HOST_SYSTEMS = [
  ['Debian 12', ...shownBy('machines/machine.ssh'), 'the contract of machines, and every other suite'],
  ['Debian 13', ...shownBy('machines/machine.ssh debian-13'), 'the contract of machines, and a power cut of PostgreSQL'],
  [
    'Ubuntu 24.04, 26.04',
    ...shownBy('machines/machine.ssh like-ubuntu'),
    '**Ubuntu itself was not run.** The contract of machines ran on Debian testing with uutils, sudo-rs, systemd 262 and needrestart',
  ],
];

const REPOSITORIES = [
  ['MinIO', ...shownBy('contract/repositories s3'), 'the contract of repositories; in further suites versions, object lock, policies and roles'],
  [
    'Garage 2.2',
    ...shownBy('contract/repositories s3-garage'),
    'the contract of repositories, except a full disk. Garage has no versions, object lock or roles',
  ],
  ['Borg 1.2', ...shownBy('contract/repositories borg'), 'the contract of repositories'],
  ['Borg 1.2 over SSH', ...shownBy('contract/repositories borg-ssh'), 'the contract of repositories; in a further suite relative paths and restricted servers'],
];

const CHANGES = [
  ['resize on `local`: PostgreSQL, Valkey, shards', ...shownBy('journey/postgresql', 'journey/valkey', 'journey/shards')],
  ['resize elsewhere; growing disks', '**preview**', '`clouds/aws.cluster-resize`, with a stand-in for `df`; `contract/file-system-growth`'],
  ['update of PostgreSQL over SSH and on `local`', ...shownBy('machines/updates.ssh', 'contract/local-updates')],
  ['update of Valkey on `local`', ...shownBy('e2e/update-kills')],
  ['update of other engines, in Docker and on clouds', '**preview**', 'none'],
  ['live upgrade on `local`: PostgreSQL, MySQL, Valkey', ...shownBy('journey/postgresql', 'journey/mysql', 'journey/valkey')],
  ['live upgrade on `local`: MariaDB', ...shownBy('contract/live-upgrade-mysql mariadb-10.11-11.8')],
  ['live upgrade on `local`: Redis', ...shownBy('e2e/major-upgrade redis')],
  ['live and offline upgrade of PostgreSQL over SSH, with a stand-in for the maker’s package source', ...shownBy('machines/major-upgrade.ssh')],
  ['other live upgrades', '**preview**', 'none'],
  ['upgrade in place on `local`: PostgreSQL, MySQL, Valkey', ...shownBy('journey/postgresql', 'journey/mysql', 'journey/valkey')],
  ['upgrade in place on `local`: MariaDB', ...shownBy('contract/major-upgrade-in-place mariadb-10.11-11.8')],
  ['upgrade in place on `local`: Redis, sharded Valkey', ...shownBy('contract/major-upgrade-in-place redis-7-8', 'e2e/major-upgrade-in-place shards')],
  ['other upgrades in place, and those of groups or sharded Redis', '**preview**', 'the drivers of groups, `journey/galera`, `journey/shards`'],
  ['offline upgrade of TimescaleDB', '**preview**', '`contract/major-upgrade-timescaledb built`, by hand, from source'],
  ['live upgrade of TimescaleDB', '–', 'logical replication does not carry the new chunks of hypertables'],
  ['rehearsal on `local`: PostgreSQL', ...shownBy('journey/postgresql')],
  ['rehearsal on `local`: sharded Valkey', ...shownBy('e2e/rehearsal valkey-sharded')],
  ['schema change: PostgreSQL, MySQL, MariaDB', ...shownBy('journey/postgresql', 'journey/mysql', 'journey/ssh', 'journey/cloud')],
  ['forecasts of `what-if`: one primary', ...shownBy('journey/postgresql', 'journey/ssh')],
  ['other rehearsals', '**preview**', '`contract/statement-planner`, `journey/mysql`, `journey/valkey`, `journey/galera`, `journey/shards`'],
  ['drills: PostgreSQL, MySQL, Valkey', ...shownBy('journey/postgresql', 'journey/mysql', 'journey/valkey')],
];

const CELLS = { works: 'works', preview: '**preview**', 'not-built': 'not built', 'not-in-engine': '–' };

const table = (header, rows) => [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
const nameOf = ({ engine, version }) => `${engine.title} ${version}`;

/** @typedef {import('@holdfast/domain').Evidence} Evidence */

/** What the chapters of a mode run, where the engine has it. None tries a client outside the allowlist. */
const IN_CHAPTERS = {
  single: [],
  'primary-replica': ['async', 'sync', 'onlineAdd', 'pointInTimeRecovery', 'pool', 'extensions', 'changeCapture'],
  'multi-primary': ['onlineAdd', 'pointInTimeRecovery'],
  sharded: ['async', 'sync', 'onlineAdd', 'sharding'],
};

/**
 * What a journey shows on the version that it deploys. Only the catalogue's own evidence ends a preview.
 * @type {(journey: import('../../test/journeys/table.js').Journey, support: Record<string, string>) => Evidence}
 */
const evidenceOfJourney = ({ name, versions, provider, mode }, support) => ({
  version: versions[0],
  suite: `journey/${name}`,
  provider,
  shows: [mode, `encryption:${mode}`, ...IN_CHAPTERS[mode]].filter((feature) => support[feature] === 'works'),
});

/** @type {(engine: import('@holdfast/domain').CatalogueEngine, version: string, journeys: object[], domain: object) => Evidence[]} */
const evidenceOf = (engine, version, journeys, { featuresOf }) => {
  const { id, tested = [] } = engine;
  const support = Object.fromEntries(featuresOf(engine, version));
  const standIn = tested.find((each) => each.version === version)?.standIn;
  const own = journeys.filter((journey) => journey.engine === id).map((journey) => ({ ...evidenceOfJourney(journey, support), standIn }));
  return [...tested, ...own].filter((each) => each.version === version);
};

/** @type {(row: { engine: import('@holdfast/domain').CatalogueEngine, evidence: Evidence[] }, feature: string) => boolean} */
const isInGate = ({ engine, evidence }, feature) =>
  evidence.some(({ suite, shows }) => IN_GATE.has(suite) && shows.includes(feature)) ||
  (engine.traits?.peers === undefined && IN_GATE.has(SHARED_SUITES[feature]) && evidence.some(({ suite }) => IN_GATE.has(suite)));

/** A row for each version, and a column for each feature that `isWanted`. */
const featureTable = (versions, { featuresOf, FEATURE_TITLES }, isWanted) => {
  const features = Object.keys(FEATURE_TITLES).filter(isWanted);
  const rows = versions.map((each) => {
    const support = Object.fromEntries(featuresOf(each.engine, each.version));
    return [nameOf(each), ...features.map((feature) => (support[feature] === 'works' && !isInGate(each, feature) ? BY_HAND : CELLS[support[feature]]))];
  });
  return table(['engine', ...features.map((feature) => FEATURE_TITLES[feature].replace(/^(?:the|mode) /, ''))], rows);
};

const noticeRows = (versions, { choicesNeedingPreview, unmaintainedNoticeOf }) =>
  versions
    .map((each) => [nameOf(each), choicesNeedingPreview(each.engine, each.version).join(', '), unmaintainedNoticeOf(each.engine, each.version) ?? ''])
    .filter(([, ...notices]) => notices.some((notice) => notice !== ''));

const evidenceRows = (versions, { FEATURE_TITLES, providerOf }) => {
  const runs = ({ suite, byHand, standIn }) => {
    if (byHand !== undefined) return `by hand, on a server built outside the project and named by \`${byHand}\``;
    const when = IN_GATE.has(suite) ? 'in the gate' : 'by hand';
    return standIn === undefined ? when : `${when}, on ${standIn}`;
  };
  return versions.flatMap((each) =>
    each.evidence.map((evidence) => {
      const shows = evidence.shows.map((feature) => FEATURE_TITLES[feature]).join(', ');
      return [nameOf(each), providerOf(evidence), `\`${evidence.suite}\``, shows, runs(evidence)];
    }),
  );
};

/** @param domain the exports of the workspace `domain` */
export const supportMatrix = (engines, domain, journeys) => {
  const versions = engines
    .filter(({ notDeployable }) => notDeployable === undefined)
    .flatMap((engine) => engine.versions.map((version) => ({ engine, version, evidence: evidenceOf(engine, version, journeys, domain) })));
  const isMode = (feature) => domain.CLUSTER_MODES.includes(feature);
  const isEncryption = (feature) => feature.startsWith('encryption:');
  const limits = [...engines, ...domain.PROVIDERS].flatMap(({ title, notDeployable, untested }) => {
    const limit = notDeployable ?? untested;
    return limit === undefined ? [] : [[title, limit]];
  });
  const parts = [
    '# Support matrix',
    'Generated by `scripts/generate-api-client.mjs` from the catalogue and the suites. See also [previews](compatibility.md#previews).',
    '`works`: the gate (`./holdfast test gate`) runs it on that real server, or for ClickHouse on its library.',
    'Tested by hand: a suite outside the gate has passed on some commit. It needs no flag, and the API and the CLI call it `works` too.',
    '`preview`: built, but tested only in part.',
    'Not built: the engine can do it, but Holdfast cannot. A dash: the engine has no such thing.',
    '## Stand-ins',
    table(['never run', 'what stands in', 'what that does not show'], STAND_INS),
    'Nothing stands in for these:',
    table(['subject', 'not run'], NOT_RUN),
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
    table(['system', 'standing', 'suite', 'what ran'], HOST_SYSTEMS),
    '## Servers of backup repositories',
    '**Amazon S3 itself was not run.** See [set up a repository](../how-to/set-up-a-repository.md).',
    table(['server', 'standing', 'suite', 'what ran'], REPOSITORIES),
    'Only x86-64 has a pinned rclone. **arm64 uses the distribution’s package, and was not run.**',
    '## Builds',
    'A standing holds for a version, not for each build. These ran on Debian 12.',
    table(['engine', 'builds'], BUILDS),
    '## Evidence',
    `Run a suite with \`./holdfast test 'SUITE'\`. The server has no part in the allowlist, so \`${SHARED_SUITES.allowlist}\` shows it for every engine.`,
    table(['engine', 'provider', 'suite', 'shows', 'runs'], evidenceRows(versions, domain)),
  ];
  return `${parts.join('\n\n')}\n`;
};

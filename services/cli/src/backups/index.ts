import { rmSync, writeFileSync } from 'node:fs';
import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { secretIn, textIn } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { reasonOption, type Leaf, type Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine, millisecondsOf, showBytes, showDuration, type Column } from '../output/format.js';
import { CliFailure, EXIT, malformed } from '../problem.js';
import { CONFINEMENT_OPTIONS, confinementOf, NODE_ACCESS_WORDS, type ConfinementOptions } from './confinement.js';
import { setDefault, showDefaults, unsetDefault } from './defaults.js';
import { awaitFirstBackup } from './first-backup.js';
import { hold, releaseHold, retention } from './retention.js';
import { ROLE_OPTIONS, roleOf, s3Login, type RoleOptions } from './s3-login.js';

type Backups = components['schemas']['Backups'];

/** The API talks to the repository before it answers. */
const REPOSITORY_TIMEOUT_MS = 15 * 60_000;
const TESTING = { text: 'Testing the repository. The first time, Holdfast installs the programs for it, which can take minutes …', afterMs: 4_000 };
const SSH_KEY = new Option('--ssh-key <file>', 'ssh://: a private key without a passphrase; nodes get a copy unless they are confined');
const KINDS_OF_RESTORE = {
  inspect: 'starts a read-only copy, without creating a cluster',
  'in-place': 'replaces the data of the cluster, which keeps its name and addresses',
};

export const addBackupCommands = async (program: Command, running: Running, verb?: string): Promise<void> => {
  const summary = 'Backups: create, list, show, restore, configure, schedule, verify, download';
  const noun = program.command('backups').summary(summary).description(`${summary}.`);
  const defaults = [showDefaults, setDefault<RepositoryOptions>(configure.options ?? [], putRepository), unsetDefault, useDefault];
  const keeping = [retention, hold, releaseHold, configureSecond, stopSecond];
  await addWithOperations(noun, running, verb, [show, list, withWait(configure), schedule, ...defaults, forget, recoveryFile, download, importBackups, ...keeping]);
  const named = (name: string): Command | undefined => noun.commands.find((command) => command.name() === name);
  for (const [name, effect] of Object.entries(KINDS_OF_RESTORE)) {
    // Only for the help: `run` turns these options into the commands of the same name.
    named('restore')?.option(`--${name}`, `${effect}; takes the options of ./holdfast backups ${name} instead of these`);
    named(name)?.showHelpAfterError(`backups restore --${name} ${effect}. For its options, see ./holdfast backups ${name} --help.`);
  }
};

const withWait = <Options>(leaf: Leaf<Options>): Leaf<Options> => ({
  ...leaf,
  options: [...(leaf.options ?? []), new Option('--wait', 'wait for the first backup'), new Option('--no-wait', 'do not wait for it (default)')],
});

const COLUMNS: readonly Column<Backups['items'][number]>[] = [
  { header: 'backup', cell: (row) => row.id },
  { header: 'data as of', cell: (row) => row.at },
  { header: 'repository', cell: (row) => row.repository },
  { header: 'kind', cell: (row) => `${row.origin}, ${row.parentId === undefined ? 'full' : 'incremental'}` },
  { header: 'size', cell: (row) => showBytes(row.dataBytes) },
  { header: 'stored', cell: (row) => showBytes(row.storedBytes) },
  { header: 'took', cell: (row) => showDuration(row.durationMs) },
  { header: 'verification', cell: ({ proof }) => proof && `${proof.outcome} ${proof.at}` },
  { header: 'kept as', cell: (row) => row.keptAs },
  { header: 'copied', cell: ({ isCopied }) => (isCopied === undefined ? undefined : isCopied ? 'yes' : 'no') },
];

const list: Leaf<object> = {
  usage: 'list <cluster>',
  summary: 'List the backups of a cluster, even a deleted one',
  examples: ['./holdfast backups list shop'],
  run: async (context, [cluster = '']) => {
    const view = await read(context, cluster);
    context.rows(view.items, COLUMNS, view, 'This cluster has no backups.');
  },
};

const show: Leaf<object> = {
  usage: 'show <cluster>',
  summary: 'Show the restorable time ranges, repositories, schedules and problems',
  examples: ['./holdfast backups show shop'],
  run: async (context, [cluster = '']) => {
    const view = await read(context, cluster);
    print(context, view, view.inspection !== undefined && context.options.json !== true && (await givesRowsBack(context, cluster)));
  },
};

/** Only for a hint, so a cluster that cannot be read does not fail the command. */
const givesRowsBack = async (context: CliContext, cluster: string): Promise<boolean> => {
  const found = await new HoldfastApi(context).GET('/v1/clusters/{cluster}', { params: { path: { cluster } } }).catch((failure: unknown) => {
    if (!(failure instanceof CliFailure)) throw failure;
    // A deleted cluster keeps its backups, but has no rows to compare.
    if (failure.exitCode !== EXIT.refused) context.say(`Warning: the cluster could not be read, so a hint may be missing. ${failure.message}`);
    return undefined;
  });
  if (found === undefined || found.standby || found.upgrade) return false;
  const [{ hasRowComparison }, { findTraits }] = await Promise.all([import('@holdfast/domain'), import('@holdfast/engines/specs')]);
  const traits = findTraits(found.engine);
  return traits !== undefined && hasRowComparison({ traits }, found);
};

type RepositoryOptions = RoleOptions & ConfinementOptions & {
  endpoint?: string; region?: string; pathStyle?: boolean; checksums: boolean; sshKey?: string; hostKey?: string; remotePath?: string; reason?: string;
};

const putRepository = async <View>(context: CliContext, path: string, [kind, url]: readonly string[], options: RepositoryOptions): Promise<View> => {
  const { endpoint, region, pathStyle, checksums, sshKey, hostKey, remotePath, reason } = options;
  // For another kind than s3, the API says why it takes no role.
  const own = { ...roleOf(options), ...loginFor(context, kind, sshKey, options) };
  const canConfine = kind === 's3' ? endpoint !== undefined && (options.machineRole ?? options.roleArn) === undefined : sshKey !== undefined;
  const login = { ...own, ...(await confinementOf(context, options, canConfine)) };
  const body = { kind, url, endpoint, region, pathStyle, hostKey, remotePath, login, reason, ...(!checksums && { checksums }) };
  return new HoldfastApi(context, REPOSITORY_TIMEOUT_MS, TESTING).send<View>('PUT', path, body);
};

const useDefault: Leaf<{ reason?: string }> = {
  usage: 'use-default <cluster>',
  summary: 'Enable daily backups to the default repository, starting now',
  examples: ['./holdfast backups use-default shop'],
  options: [reasonOption()],
  run: async (context, [cluster = ''], { reason }) =>
    print(context, await new HoldfastApi(context, REPOSITORY_TIMEOUT_MS, TESTING).send('POST', `${pathOf(cluster)}/backup-repository/default`, { reason })),
};

const configure: Leaf<RepositoryOptions & { wait?: boolean }> = {
  usage: 'configure <cluster> <s3|borg|local> [url]',
  summary: "Set the cluster's backup repository and start daily backups, or update its credentials",
  examples: [
    'AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=… ./holdfast backups configure shop s3 s3://bucket/holdfast --endpoint https://s3.example.org',
    './holdfast backups configure shop s3 s3://bucket/holdfast --region eu-central-1 --machine-role',
    './holdfast backups configure shop borg ssh://backup@vault.example.org/srv/borg --ssh-key id_backup --host-key "ssh-ed25519 AAAA…"',
    './holdfast backups configure shop borg /mnt/backups',
    './holdfast backups configure shop local /mnt/backups     # has a schedule if it replaces the default, with a retention, or from support level 2',
  ],
  options: [
    new Option('--endpoint <url>', 's3: the URL of an S3-compatible service'),
    new Option('--region <region>', 's3: the bucket’s region'),
    new Option('--path-style', 's3: use path-style URLs (default with --endpoint)'),
    new Option('--no-path-style', 's3: use virtual-hosted-style URLs'),
    new Option('--no-checksums', 's3: for services that refuse CRC32 headers'),
    ...ROLE_OPTIONS,
    ...CONFINEMENT_OPTIONS,
    SSH_KEY,
    new Option('--host-key <key>', 'ssh://: the server’s public key'),
    new Option('--remote-path <program>', 'borg over ssh://: the name or path of Borg on the server (default: borg)'),
    reasonOption(),
  ],
  run: async (context, [cluster = '', ...place], options) => {
    const [kind = ''] = place;
    const before = options.wait === true ? await read(context, cluster) : undefined;
    const configured = await putRepository<Backups>(context, `${pathOf(cluster)}/backup-repository`, place, options);
    const view = before === undefined ? configured : await awaitFirstBackup(context, new HoldfastApi(context), kind.toLowerCase(), before, configured);
    print(context, view);
    const { name } = view.cluster;
    if (view.keptUntil !== undefined) context.print('Done          The credentials were tested and updated.\n');
    else if (view.repositories.some((each) => each.kind === kind && !each.isRetired && each.schedule === undefined)) {
      context.print(`Next          No backup was started: support level 1 has no schedule for a local repository.
  manually    ./holdfast backups create ${name} --to local
  every day   ./holdfast backups retention ${name} --days 7 && ./holdfast backups schedule ${name} local --every 1d
`);
    }
  },
};

const configureSecond: Leaf<RepositoryOptions> = {
  usage: 'configure-second <cluster> <s3|borg|local> <url>',
  summary: 'Copy all backups and the log to a second repository, or update its credentials',
  examples: ['AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=… ./holdfast backups configure-second shop s3 s3://other-bucket/holdfast --region eu-west-1'],
  options: configure.options ?? [],
  run: async (context, [cluster = '', ...place], options) => print(context, await putRepository(context, `${pathOf(cluster)}/second-repository`, place, options)),
};

const stopSecond: Leaf<{ reason?: string }> = {
  usage: 'stop-second <cluster>',
  summary: 'Stop copying to the second repository; its copies stay until their backups expire',
  examples: ['./holdfast backups stop-second shop'],
  options: [reasonOption()],
  run: async (context, [cluster = ''], { reason }) =>
    print(context, await new HoldfastApi(context).send('DELETE', `${pathOf(cluster)}/second-repository`, { reason })),
};

const schedule: Leaf<{ every: number; at?: string; reason?: string }> = {
  usage: 'schedule <cluster> <s3|borg|local>',
  summary: 'Set how often the cluster is backed up to a repository',
  examples: ['./holdfast backups schedule shop s3 --every 1d --at 02:30', './holdfast backups schedule shop local --every 6h', './holdfast backups schedule shop borg --every never'],
  options: [
    new Option('--every <duration>', '1h to 7d, or never; without any schedule the log is no longer archived').makeOptionMandatory().argParser((text) => (/^\s*never\s*$/i.test(text) ? 0 : millisecondsOf(text))),
    new Option('--at <HH:MM>', 'time of day in UTC (default: 03:00)'),
    reasonOption(),
  ],
  run: async (context, [cluster = '', kind], { every: everyMs, at, reason }) => print(context, await new HoldfastApi(context).send('PUT', `${pathOf(cluster)}/backup-schedule`, { kind, everyMs, at, reason })),
};

const forget: Leaf<{ reason?: string }> = {
  usage: 'forget <cluster> <repository-id>',
  summary: 'Forget a lost repository and its backups that have no copy, without deleting any files',
  examples: ['./holdfast backups forget shop cl-1f2e3d4c5b6a7988-70cbb870'],
  options: [reasonOption()],
  run: async (context, [cluster = '', repositoryId], { reason }) => print(context, await new HoldfastApi(context).send('POST', `${pathOf(cluster)}/backup-repository/forget`, { repositoryId, reason })),
};

const recoveryFile: Leaf<object> = {
  usage: 'recovery-file <cluster> <file>',
  summary: 'Save the key needed to restore backups without this installation; it is shown once',
  examples: ['./holdfast backups recovery-file shop shop.recovery.json'],
  run: async (context, [cluster = '', file = '']) => {
    // Created first, since the API shows the content only once.
    withFile(file, () => writeFileSync(file, '', { flag: 'wx', mode: 0o600 }));
    try {
      writeFileSync(file, `${JSON.stringify(await new HoldfastApi(context).send('POST', `${pathOf(cluster)}/recovery-file`, {}), undefined, 2)}\n`, { flush: true });
    } catch (error) {
      rmSync(file);
      throw error;
    }
    context.document({ file });
    context.print(`Saved ${file}. Keep it secret and store it on another computer: it decrypts all backups of ${cluster}.\n`);
  },
};

const NEEDS_KEYS = "# Needs the keys of the newest recovery file: jq -r '.key, .formerKeys[]?.key' RECOVERY_FILE > backup.key";

const download: Leaf<{ backup: string }> = {
  usage: 'download <cluster>',
  summary: 'Print a script that fetches and decrypts a backup with standard tools; S3 links expire after an hour',
  examples: ['./holdfast backups download shop --backup b-6f2b8f8e7a11 > download.sh'],
  options: [new Option('--backup <backup>', 'its id').makeOptionMandatory()],
  run: async (context, [cluster = ''], { backup }) => {
    const api = new HoldfastApi(context, REPOSITORY_TIMEOUT_MS);
    const answer = await api.POST('/v1/clusters/{cluster}/backups/{backup}/download', { params: { path: { cluster, backup } } });
    context.document(answer);
    const lines = answer.items.map(({ name, command }) => `${command} > ${name.replaceAll(/[^\w.-]/g, '-')}\n`);
    context.print(`#!/bin/bash\n${NEEDS_KEYS}\nset -euo pipefail\numask 077\n${lines.join('')}`);
  },
};

const importBackups: Leaf<RoleOptions & ConfinementOptions & { sshKey?: string; fromSecond?: true }> = {
  usage: 'import <file>',
  summary: "Import another installation's backups from its recovery file",
  examples: ['AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=… ./holdfast backups import shop.recovery.json', './holdfast backups import shop.recovery.json --ssh-key id_backup'],
  options: [...ROLE_OPTIONS, SSH_KEY, ...CONFINEMENT_OPTIONS, new Option('--from-second', 'read the second repository, with its login, instead of the first')],
  run: async (context, [file = ''], { sshKey, fromSecond, ...role }) => {
    const confinement = await confinementOf(context, role, false);
    const body = withFile(file, () => {
      const { secondRepositories, ...rest } = { ...(JSON.parse(textIn(file)) as { secondRepositories?: unknown } | null) };
      if (fromSecond && secondRepositories === undefined) throw malformed(`${file} names no second repository. Use a file that was saved after configuring it.`);
      const saved: unknown = { ...rest, ...(fromSecond && { repositories: secondRepositories }) };
      if (!isRecoveryFile(saved)) throw malformed(`${file} is not a recovery file. Give the file that ./holdfast backups recovery-file has saved.`);
      if (role.machineRole !== true && saved.repositories.some(({ login }) => login?.machineRole === true))
        throw malformed(`${file} asks for this installation's own cloud role. Check its endpoints, then add --machine-role.`);
      const repositories = saved.repositories.map(({ location, ...each }) =>
        ({ ...each, location, login: each.login ?? { ...loginFor(context, location.kind, location.hostKey && sshKey, role), ...confinement } }));
      return { ...saved, repositories };
    });
    const view = await new HoldfastApi(context, REPOSITORY_TIMEOUT_MS, TESTING).send<Backups>('POST', '/v1/backups/import', body);
    print(context, view);
    context.print(`Next          ./holdfast backups restore ${view.cluster.id} --name ${view.cluster.name}\n`);
  },
};

/** Checks what is needed to choose the logins. The API checks the rest. */
const isRecoveryFile = (content: unknown): content is components['schemas']['RecoveryFile'] => {
  const { repositories } = (content ?? {}) as { repositories?: ({ location?: { kind?: unknown } | null } | null)[] };
  return Array.isArray(repositories) && repositories.every((each) => typeof each?.location?.kind === 'string');
};

const loginFor = (context: CliContext, kind: string | undefined, sshKey: string | undefined, role: RoleOptions): object =>
  kind === 's3' ? s3Login(context, role) : { sshPrivateKey: sshKey && withFile(sshKey, () => secretIn(sshKey)) };

const pathOf = (cluster: string): string => `/v1/clusters/${encodeURIComponent(cluster)}`;

const read = (context: CliContext, cluster: string): Promise<Backups> => {
  return new HoldfastApi(context).GET('/v1/clusters/{cluster}/backups', { params: { path: { cluster } } });
};

const EARLIER_MAX = 10;

export const print = (context: CliContext, view: Backups, hasRows: boolean = false): void => {
  const { cluster, summary, problem, restorable, repositories, operationId, isStandby } = view;
  const nextOf = (times: readonly string[]): string => (isStandby ? 'when it takes over' : times.map((time) => time.slice(0, 16).replace('T', ' ')).join(', '));
  const needsFile = view.needsRecoveryFile && (!isStandby || view.items.length > 0);
  const lines = [
    `Cluster       ${cluster.name} (${cluster.id})`,
    `Backups       ${summary}`,
    ...(view.restoreGives === undefined ? [] : [`Restores      ${view.restoreGives}`]),
    problem && `Problem       since ${problem.since}: ${problem.text}`,
    view.versionWarning && `Warning       ${view.versionWarning}`,
    operationId && `Running       ./holdfast operations watch ${operationId}`,
    ...restorable.slice(-EARLIER_MAX - 1, -1).reverse().map(({ from, to }) => `Earlier       ${from === to ? `only ${from}` : `${from} to ${to}`}`),
    restorable.length > EARLIER_MAX + 1 && `              and more, back to ${restorable[0]?.from}: ./holdfast backups list ${cluster.name}`,
    ...repositories.flatMap(({ kind, url, isRetired, archivesLog, hasObjectLock, nodeAccess, schedule: runs }) => [
      `Repository    ${kind}, ${url}${kind === 's3' ? `, ${hasObjectLock ? 'with' : 'no'} object lock` : ''}${isRetired ? ', no longer written to' : ''}${archivesLog ? ', with point-in-time recovery' : ''}`,
      runs && `              ${runs.words}, keeps ${runs.keeps}; next: ${nextOf(runs.next)}`,
      nodeAccess in NODE_ACCESS_WORDS && `              ${NODE_ACCESS_WORDS[nodeAccess]}`,
    ]),
    // The API may be of an earlier release.
    ...((view as Partial<Backups>).secondRepositories ?? []).flatMap(secondLines),
    view.keyRotatedAt && `Key           replaced at ${view.keyRotatedAt}; former keys kept for older backups: ${view.formerKeyCount}`,
    ...inspectionLines(view, hasRows),
    needsFile && `To do         ./holdfast backups recovery-file ${cluster.name} ${cluster.name}.recovery.json   (without it the backups are lost with this installation)`,
  ];
  context.document(view);
  context.print(lines.map((line) => (line ? `${escapeLine(line)}\n` : '')).join(''));
};

const secondLines = ({ kind, url, isRetired, hasObjectLock, restorable, lagMs, uncopiedCount, listedAt }: Backups['secondRepositories'][number]): string[] => {
  const reach = lagMs === undefined ? 'has no backup yet' : `restorable up to ${restorable.at(-1)?.to}, ${showDuration(lagMs)} behind`;
  return [
    `Second        ${kind}, ${url}${hasObjectLock ? ', with object lock' : ''}${isRetired ? ', no longer written to' : ''}`,
    `              ${reach}; backups that it lacks: ${uncopiedCount}; last seen: ${listedAt ?? 'not yet'}`,
  ];
};

const inspectionLines = ({ cluster, inspection }: Backups, hasRows: boolean): string[] => {
  if (inspection === undefined) return [];
  const { at, node, host, port, until, searched, moments, restoreCommand } = inspection;
  return [
    `Inspection    of ${at}, on ${node} (${host}:${port}) until ${until}`,
    `  connect     ./holdfast psql ${cluster.name} --inspection backup`,
    `  restore     ${restoreCommand}`,
    ...(hasRows ? [`  some rows   ./holdfast rows compare ${cluster.name} --table TABLE`] : []),
    `  step        ./holdfast backups inspect ${cluster.name} --forward 10s, --back 10s, or --at TIME`,
    ...moments.map(({ before, what }) => `              --at ${before}  just before ${what}`),
    `              ${searched}`,
  ];
};

/** A syntax error is not quoted, since it may show a secret. */
const withFile = <R>(file: string, work: () => R): R => {
  try {
    return work();
  } catch (error) {
    if (error instanceof CliFailure) throw error;
    throw malformed(error instanceof SyntaxError ? `${file} is not JSON.` : `${file} cannot be used: ${(error as Error).message}`);
  }
};

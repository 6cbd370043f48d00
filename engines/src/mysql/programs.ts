import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { chmod, mkdir, readdir, rename, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { SoftwareNotAvailable } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';
import {
  aptPolicy, askProgram, candidateIn, debianSuite, findProgram, hasApt, installedFromConda, installFolder, isDebian, isExecutable, offeredByConda,
  ORIGINS, runProgram, ToolInstallFailed, unpackedVersions, unpackFromSource, unpackPackage, unpackPackages, unpackWithoutNeeds, writeStarter,
  writeStarterWithLoader, type CondaBuild, type ListOffered, type LocalPrograms, type OfferedSoftware, type Report,
} from '@holdfast/infra/toolchain';
import { addUpgradeProgram, GALERA_LIBRARY, isFromSuite, MARIADB_SUITE, serverOptions, unpackMariadbSuite } from './mariadb-suite.js';

/**
 * Server and client as they are packaged: Debian unstable and Ubuntu from 26.04, Ubuntu before, and the vendor's repository
 * (packages.debian.org, packages.ubuntu.com, https://dev.mysql.com/doc/refman/8.4/en/linux-installation-debian.html).
 */
const MYSQL_PACKAGES: readonly (readonly [string, string])[] = [
  ['mysql-server-core', 'mysql-client-core'],
  ['mysql-server-core-8.4', 'mysql-client-core-8.4'],
  ['mysql-server-core-8.0', 'mysql-client-core-8.0'],
  ['mysql-community-server-core', 'mysql-community-client-core'],
];
/** Debian has MySQL only in unstable. The version is verified after unpacking. */
const UNSTABLE = { suite: 'sid', version: '9.7' } as const;
/** Ubuntu's AppArmor profile confines the server to the package's folders, so it could not use a node's. */
const CONFINEMENT = { program: '/usr/sbin/mysqld', profile: '/etc/apparmor.d/usr.sbin.mysqld' } as const;
const ASK_MS = 60_000;
const CONDA_BUILDS: readonly CondaBuild[] = ['8.4', '8.0'].map((version) => {
  return { software: 'mysql', version, packages: [`mysql-server=${version}`, `mysql-client=${version}`], server: 'mysqld' };
});

/**
 * MySQL: the server on this computer in the version it tells, then what its package sources have, then Debian's unstable suite, then conda-forge. The
 * latter three are installed into the tools when they are first asked for; the system is left as it is.
 */
const offeredMysql: ListOffered = async (tools) => {
  const folder = (version: string): string => join(tools, 'mysql-family', `mysql-${version}`);
  const offer = (version: string, fetch: (report: Report) => Promise<unknown>): OfferedSoftware => ({ version, binDirectory: join(folder(version), 'bin'), fetch });
  const own = await systemMysql((version) => folder(`${version}-of-the-system`));
  const packaged = hasApt() ? await packagedMysql() : [];
  const unstable = hasApt() && (await isDebian());
  return [
    ...(own ? [own] : []),
    ...packaged.map(({ version, names }) => offer(version, (report) => unpackOwn(folder(version), version, names, report))),
    ...(unstable ? [offer(UNSTABLE.version, (report) => unpackUnstable(folder(UNSTABLE.version), report))] : []),
    ...CONDA_BUILDS.flatMap((build) => offeredByConda(build, tools) ?? []),
  ];
};

const unpackedMysql = (tools: string): OfferedSoftware[] => [
  ...CONDA_BUILDS.flatMap((build) => installedFromConda(build, tools) ?? []),
  ...unpackedVersions(join(tools, 'mysql-family'), 'mysql', join('bin', 'mysqld')).map((version) => {
    return { version, binDirectory: join(tools, 'mysql-family', `mysql-${version}`, 'bin') };
  }),
];

/** Collects the system's server and clients in one folder. They are started by their original paths, from which the server locates its files. */
const systemMysql = async (folderOf: (version: string) => string): Promise<OfferedSoftware | undefined> => {
  const [server, client] = [findProgram('mysqld'), findProgram('mysql')];
  if (server === undefined || client === undefined || (server === CONFINEMENT.program && existsSync(CONFINEMENT.profile))) return undefined;
  const version = mysqlVersionIn((await askProgram([server, '--no-defaults', '--version'], { timeoutMs: ASK_MS })).text);
  if (version === undefined) return undefined;
  const folder = folderOf(version);
  return { version, binDirectory: join(folder, 'bin'), fetch: () => startSystem(folder, server, client) };
};

/** Clients are added to an existing folder: an earlier version may have written it, and the user may have installed one since. */
const startSystem = async (folder: string, server: string, client: string): Promise<void> => {
  await installFolder(folder, join('bin', 'mysqld'), async (made) => {
    await mkdir(join(made, 'bin'));
    for (const [name, program] of Object.entries({ mysqld: server, mysql: client })) await writeSystemStarter(made, name, program);
  });
  for (const name of ['mysqldump', 'mysqlbinlog'].filter((wanted) => !existsSync(join(folder, 'bin', wanted)))) {
    // One that lies beside the client or the server is of their version.
    const program = [client, server].map((known) => join(dirname(known), name)).find(isExecutable) ?? findProgram(name);
    if (program !== undefined) await writeSystemStarter(folder, name, program);
  }
};

const writeSystemStarter = async (folder: string, name: string, program: string): Promise<void> => {
  const draft = join(folder, 'bin', `.${randomUUID()}`);
  await writeFile(draft, `#!/bin/sh\nexec ${quoteForShell([program])} "$@"\n`);
  await chmod(draft, 0o755);
  await rename(draft, join(folder, 'bin', name));
};

/** From `mysqld  Ver 8.0.46-0ubuntu0.24.04.1 for Linux on x86_64 ((Ubuntu))`; MariaDB has a program of this name, too, and says so. */
export const mysqlVersionIn = (text: string): string | undefined => (/mariadb/i.test(text) ? undefined : /\bVer (\d+\.\d+)\./.exec(text)?.[1]);

const packagedMysql = async (): Promise<readonly { version: string; names: readonly string[] }[]> => {
  const text = await aptPolicy(MYSQL_PACKAGES.map(([server]) => server));
  return MYSQL_PACKAGES.flatMap((names) => {
    const version = candidateIn(text, names[0]);
    return version === undefined ? [] : [{ version, names }];
  });
};

const unpackOwn = (folder: string, version: string, names: readonly string[], report: Report): Promise<void> =>
  installFolder(folder, join('bin', 'mysqld'), async (made, scratch) => {
    for (const name of names) {
      report(`Unpacking ${name} into the tools folder …`);
      await unpackPackage(name, made, join(scratch, 'apt'), report);
    }
    await finish(made, version, writeStarter);
  });

const unpackUnstable = (folder: string, report: Report): Promise<void> =>
  installFolder(folder, join('bin', 'mysqld'), async (made, scratch) => {
    report(`Unpacking MySQL ${UNSTABLE.version} from Debian ${UNSTABLE.suite} into the tools folder …`);
    await unpackFromSource(await debianSuite(UNSTABLE.suite), MYSQL_PACKAGES[0] ?? [], made, join(scratch, 'apt'), report);
    await finish(made, UNSTABLE.version, writeStarterWithLoader);
  });

/** Writes the wrapper scripts and verifies the version, which may have changed in the suite. */
const finish = async (made: string, version: string, write: typeof writeStarter): Promise<void> => {
  const server = await write(made, 'mysqld', 'usr/sbin/mysqld', await ownFiles(made));
  for (const client of ['mysql', 'mysqldump', 'mysqlbinlog']) await write(made, client, `usr/bin/${client}`);
  const { exitCode, text } = await runProgram([server, '--no-defaults', '--version'], { timeoutMs: ASK_MS });
  const found = exitCode === 0 ? mysqlVersionIn(text) : undefined;
  if (found === undefined) throw new ToolInstallFailed(`The unpacked MySQL does not start: ${text.trim()}`);
  if (found !== version) throw new SoftwareNotAvailable('mysql', version, [found]);
};

/** Options that tell the server where its own files are, since it was not built for this folder. They come after --defaults-file. */
const ownFiles = async (made: string): Promise<string[]> => {
  const messages = (await readdir(join(made, 'usr', 'share'))).find((name) => existsSync(join(made, 'usr', 'share', name, 'charsets', 'Index.xml')));
  if (messages === undefined) throw new ToolInstallFailed('The unpacked MySQL has no error message file.');
  const share = `usr/share/${messages}`;
  return ['--basedir=usr', `--lc-messages-dir=${share}`, `--character-sets-dir=${share}/charsets`, '--plugin-dir=usr/lib/mysql/plugin'];
};

/** Taken from this computer's own package sources, whatever the release. */
const SERVER_PACKAGE = 'mariadb-server-core';
const MARIADB_PACKAGES = [SERVER_PACKAGE, 'mariadb-client-core', 'mariadb-backup', 'galera-4'];
/** What the scripts of a state transfer run besides (https://mariadb.com/kb/en/mariadb-backup-sst-method/), where a small system lacks it. */
const TRANSFER_PACKAGES = ['socat', 'lsof', 'procps'];
/** Needed only for the state transfer scripts; its other files and dependencies are for a system-wide server. */
const SCRIPTS_PACKAGE = 'mariadb-server';
/** Program and where its package has it. */
const PROGRAMS: readonly (readonly [string, string])[] = [
  ['mariadbd', 'usr/sbin/mariadbd'],
  ['mariadb', 'usr/bin/mariadb'],
  ['mariadb-backup', 'usr/bin/mariadb-backup'],
  ['mbstream', 'usr/bin/mbstream'],
  ['mariadb-install-db', 'usr/bin/mariadb-install-db'],
];

/** MariaDB as this computer's sources have it, then Debian 13's, unpacked into the tools when it is first asked for: the system is left as it is. */
const offeredMariadb: ListOffered = async (tools) => {
  const version = hasApt() ? candidateIn(await aptPolicy([SERVER_PACKAGE]), SERVER_PACKAGE) : undefined;
  const hasSuites = hasApt() && (await isDebian());
  return [
    ...(version === undefined ? [] : [mariadbOffer(tools, version)]),
    ...(hasSuites ? [mariadbOffer(tools, MARIADB_SUITE.version, unpackMariadbSuite)] : []),
  ];
};

const unpackedMariadb = (tools: string): OfferedSoftware[] =>
  unpackedVersions(join(tools, 'mysql-family'), 'mariadb', GALERA_LIBRARY).map((version) => mariadbOffer(tools, version));

const mariadbOffer = (tools: string, version: string, unpack = unpackMariadb): OfferedSoftware => {
  const folder = join(tools, 'mysql-family', `mariadb-${version}`);
  return { version, binDirectory: join(folder, 'bin'), fetch: (report) => unpack(folder, report).then(() => addClients(folder, report)) };
};

const unpackMariadb = (folder: string, report: Report): Promise<void> =>
  installFolder(folder, GALERA_LIBRARY, async (made, scratch) => {
    report('Unpacking MariaDB into the tools folder …');
    await unpackPackages([...MARIADB_PACKAGES, ...TRANSFER_PACKAGES], made, join(scratch, 'apt'), report);
    await unpackWithoutNeeds([SCRIPTS_PACKAGE], made, join(scratch, 'apt'), report);
    for (const [name, path] of PROGRAMS) await writeStarter(made, name, path, mariadbFiles(made)[name]);
    const tried = await runProgram([join(made, 'bin', 'mariadbd'), '--no-defaults', '--version'], { timeoutMs: ASK_MS });
    if (tried.exitCode !== 0) throw new ToolInstallFailed(`The unpacked MariaDB does not start: ${tried.text.trim()}`);
    await symlink(join('..', 'usr', 'lib', 'galera', 'libgalera_smm.so'), join(made, GALERA_LIBRARY));
  });

/** Added to the folder instead of replacing it: servers may run from one that an earlier version has unpacked. */
const addClients = async (folder: string, report: Report): Promise<void> => {
  await addUpgradeProgram(folder);
  if (isFromSuite(folder)) return;
  for (const name of ['mariadb-binlog', 'mariadb-dump']) {
    const [starter, program] = [join(folder, 'bin', name), `client/usr/bin/${name}`];
    // Earlier versions wrote a starter for a mariadb-dump that they had not unpacked.
    if (existsSync(starter) && readFileSync(starter, 'utf8').includes(program)) continue;
    await installFolder(join(folder, 'client'), `usr/bin/${name}`, async (made, scratch) => void (await unpackWithoutNeeds(['mariadb-client'], made, join(scratch, 'apt'), report)));
    await rename(await writeStarter(folder, `.${name}-${process.pid}`, program), starter);
  }
};

/** Options that tell a program where its own files are, since it was not built for this folder. They come after --defaults-file. */
const mariadbFiles = (made: string): Readonly<Record<string, string[]>> => ({
  mariadbd: serverOptions(made),
  'mariadb-install-db': ['--basedir=usr'],
});

export const MYSQL_PROGRAMS: LocalPrograms = {
  offered: { mariadb: offeredMariadb, mysql: offeredMysql },
  unpacked: { mariadb: unpackedMariadb, mysql: unpackedMysql },
  folders: {
    'mysql-family': (folder) => [folder.replace('-of-the-system', '').replace('-', ' '), folder.endsWith('-of-the-system') ? ORIGINS.system : ORIGINS.package],
  },
};

// Java on this computer: the system's, or else one that is fetched into the tools.
import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { mkdir, readdir, readlink, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { rootCertificates } from 'node:tls';
import { hasApt, unpackPackage } from './apt.js';
import { findProgram, isExecutable, readProgram, type Report } from './command.js';
import { installedFromConda, offeredByConda } from './conda.js';
import { aptPolicy, candidateIn, installFolder, writeStarter, type OfferedSoftware } from './install-folder.js';

/** In order of preference. Engines are tested on the first. */
export const JAVA_VERSIONS = ['17', '21'];
const AUTHORITIES = '/etc/ssl/certs/ca-certificates.crt';
const JVMS = '/usr/lib/jvm';

const packageOf = (version: string): string => `openjdk-${version}-jre-headless`;

const ofSystem = (version: string): OfferedSoftware | undefined => {
  const onPath = findProgram('java');
  const packaged = existsSync(JVMS) ? readdirSync(JVMS).map((name) => join(JVMS, name)) : [];
  const home = [...packaged, ...(onPath === undefined ? [] : [join(realpathSync(onPath), '..', '..')])]
    .filter((folder) => isExecutable(join(folder, 'bin', 'java')) && existsSync(join(folder, 'release')))
    .find((folder) => /^JAVA_VERSION="(\d+)/m.exec(readFileSync(join(folder, 'release'), 'utf8'))?.[1] === version);
  return home === undefined ? undefined : { version, binDirectory: join(home, 'bin') };
};

/** A package links to its configuration in /etc, which is here within the folder. */
export const relink = async (root: string, folder: string): Promise<void> => {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) await relink(root, path);
    const target = entry.isSymbolicLink() ? await readlink(path) : '';
    if (!target.startsWith('/')) continue;
    await rm(path);
    await symlink(relative(dirname(path), join(root, target)), path);
  }
};

const number = (value: number, bytes: number): Buffer => Buffer.from(value.toString(16).padStart(2 * bytes, '0'), 'hex');
const sized = (content: Buffer, bytes: number): Buffer[] => [number(content.length, bytes), content];

/**
 * Installing the packages would give Java the system's certificate authorities, which Maven needs. keytool takes a second for each,
 * so this writes the JKS file: a header, the entries, and the place of a digest that Java checks only if it is given a password.
 */
const writeTruststore = async (path: string): Promise<void> => {
  const pems = existsSync(AUTHORITIES) ? (readFileSync(AUTHORITIES, 'utf8').match(/-----BEGIN CERTIFICATE[^]+?END CERTIFICATE-----/g) ?? []) : rootCertificates;
  const entries = pems.flatMap((pem, at) => {
    const [alias, type, certificate] = [Buffer.from(`ca${at}`), Buffer.from('X.509'), new X509Certificate(pem).raw];
    return [number(2, 4), ...sized(alias, 2), number(0, 8), ...sized(type, 2), ...sized(certificate, 4)];
  });
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, Buffer.concat([number(0xfeedfeed, 4), number(2, 4), number(pems.length, 4), ...entries, Buffer.alloc(20)]));
};

export const unpackJava = (version: string, folder: string, report: Report): Promise<void> =>
  installFolder(folder, 'bin/java', async (made, scratch) => {
    report(`Unpacking Java ${version} into the tools folder …`);
    await unpackPackage(packageOf(version), made, join(scratch, 'apt'), report);
    await relink(made, join(made, JVMS));
    await writeTruststore(join(made, 'etc/ssl/certs/java/cacerts'));
    const home = (await readdir(join(made, JVMS))).find((name) => name.startsWith(`java-${version}-`));
    await readProgram([await writeStarter(made, 'java', `${JVMS.slice(1)}/${home}/bin/java`), '--version'], { timeoutMs: 60_000 });
  });

const offerOf = async (version: string, tools: string): Promise<OfferedSoftware | undefined> => {
  const build = { software: 'java', version, packages: [`openjdk=${version}`], server: 'java' };
  const folder = join(tools, `java-${version}`);
  const unpacked: OfferedSoftware = { version, binDirectory: join(folder, 'bin'), fetch: (report) => unpackJava(version, folder, report) };
  const installed = ofSystem(version) ?? (existsSync(folder) ? unpacked : installedFromConda(build, tools));
  if (installed !== undefined) return installed;
  const isPackaged = hasApt() && candidateIn(await aptPolicy([packageOf(version)]), packageOf(version)) !== undefined;
  return isPackaged ? unpacked : offeredByConda(build, tools);
};

/** Only the most preferred version that can be had. */
export const offeredJava = async (tools: string): Promise<readonly OfferedSoftware[]> => {
  for (const version of JAVA_VERSIONS) {
    const offer = await offerOf(version, tools);
    if (offer !== undefined) return [offer];
  }
  return [];
};

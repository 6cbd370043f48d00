// What the owner of a released cluster finds on each node. docs/how-to/release-a-cluster.md describes the files.
import {
  allKeysOf,
  authorityReference,
  certificateNames,
  identityIn,
  loginOf,
  peerAddressOf,
  placesToRecover,
  readBackupKeys,
  repositoryOf,
  SHOWN_LOGINS,
  timeOf,
  userPasswordReference,
  type Backup,
  type BackupKeys,
  type ClusterBackups,
  type EngineCredentials,
  type EngineNode,
  type ExistingCluster,
  type Secrets,
} from '@holdfast/domain';
import { quoteForShell } from '@holdfast/domain/grammar';
import { inEra } from '../backups/archived-log.js';
import { findSecret, type OpenCluster } from '../cluster/cluster-access.js';
import { partOf } from '../cluster/engine-drivers.js';

type Files = Readonly<Record<string, string>>;

const asJson = (value: object): string => `${JSON.stringify(value, undefined, 2)}\n`;

/** The files that are the same on all nodes. */
export const sharedOwnerFiles = async (secrets: Secrets, cluster: ExistingCluster, backups: ClusterBackups): Promise<Files> => {
  const logins = [
    ...SHOWN_LOGINS.map((login) => loginOf(cluster, login)),
    ...(cluster.userPasswords ?? []).map(({ user }) => ({ user, reference: userPasswordReference(cluster.id, user) })),
  ];
  const passwords = await Promise.all(logins.map(async ({ user, reference }) => [user, await findSecret(secrets, reference)] as const));
  const authority = await findSecret(secrets, authorityReference(cluster.id));
  return {
    'passwords.json': asJson(Object.fromEntries(passwords)),
    ...(authority !== undefined && { 'ca.pem': identityIn(authority).certificate, 'ca.key': identityIn(authority).key }),
    ...(backups.repositories.length > 0 && backupFiles(cluster.name, backups, await readBackupKeys(secrets, cluster.id, backups))),
  };
};

/** Without the repositories' logins, which other clusters may share. */
const backupFiles = (cluster: string, state: ClusterBackups, keys: BackupKeys): Files => {
  const linesOf = (backup: Backup): string[] => {
    const { id, location } = repositoryOf(state, backup);
    const about = [timeOf(backup), backup.id, backup.parentId ?? 'full', backup.proof?.outcome ?? 'unverified', `${location.url.replace(/\/$/, '')}/${id}`];
    return backup.parts.map(({ objects: [data] }) => `${[...about, data?.name, inEra('log/', backup.era ?? 0)].join('\t')}\n`);
  };
  return {
    'backup.key': allKeysOf(keys)
      .map(({ key }) => `${key}\n`)
      .join(''),
    'backups.tsv': state.backups.flatMap(linesOf).join(''),
    'recovery.json': asJson({ cluster, ...keys, ...placesToRecover(state) }),
  };
};

/** Variables for a shell. The former password is for a server that is lost before it gets the new one. */
export const nodeSettingsFile = (
  open: OpenCluster,
  { name, machine, port }: EngineNode,
  ours: EngineCredentials,
  theirs: EngineCredentials,
  poolPassword: string | undefined,
): Files => {
  const member = open.cluster.nodes.find((node) => node.name === name);
  const replication = partOf(open, 'handOver').replicationPasswordOf?.(theirs) ?? theirs.replication.password;
  const settings = {
    NODE: name,
    ADDRESS: peerAddressOf(machine),
    PORT: String(port),
    // A renewal must not take them from the node's certificate, which the database's account can replace.
    CERTIFICATE_NAMES: certificateNames(open.cluster, member).flatMap(alternativeNames).join(','),
    PASSWORD: theirs.superuser.password,
    FORMER_PASSWORD: ours.superuser.password,
    REPLICATION_PASSWORD: replication,
    ...(poolPassword !== undefined && { POOL_PASSWORD: poolPassword }),
  };
  const lines = Object.entries(settings).map(([variable, value]) => `${variable}=${quoteForShell([value])}\n`);
  return { 'node.env': lines.join('') };
};

/** In OpenSSL's syntax. An address is also listed as a name, where clients of PostgreSQL before 15 look for it. */
const alternativeNames = (name: string): string[] => [...(/^[\d.]+$|:/.test(name) ? [`IP:${name}`] : []), `DNS:${name}`];

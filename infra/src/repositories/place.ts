import { lookup } from 'node:dns/promises';
import { allKeysOf, confinesNodes, OBJECT_NAME, RepositoryFailed, type RepositoryAccess, type RepositoryKind, type RepositoryLocation, type RepositoryLogin } from '@holdfast/domain';
import { isLinkLocal } from '../networks/index.js';
import { quoteForShell, readScript } from '../scripts/index.js';
import { awsProfile, DEFAULT_REGION, rcloneConfiguration, roleEnvironment, S3_CREDENTIAL, usesRole } from './s3-login.js';

/** An access whose every value is safe to write into scripts and configuration files. */
export interface Place extends RepositoryAccess {
  /** The folder, or `bucket/prefix`, in which the clusters lie. */
  readonly base: string;
  readonly ssh?: { readonly user: string; readonly host: string; readonly port: string };
  /** The login is that of confined nodes. */
  readonly isConfined?: true;
}

const PART = String.raw`\w[\w.-]*`;
const HOST = String.raw`[A-Za-z0-9][\w.-]*|\[[0-9A-Fa-f:.]+\]`;
const PREFIX = new RegExp(`^(?=.{0,200}$)(${PART}/)*(${PART})?$`);
const FOLDER_URL = /^((?:\/[\p{L}\p{N} _.+@=,-]+)+)\/?$/u;
const SSH_URL = new RegExp(String.raw`^ssh://(${PART})@(${HOST})(?::(\d{1,5}))?((?:/[\w.-]+)+)/?$`);
const S3_URL = new RegExp(`^s3://([a-z0-9][a-z0-9.-]{2,62}(?:/${PART})*)/?$`);
const ENDPOINT = new RegExp(String.raw`^https?://(${HOST})(:\d{1,5})?(/${PART})*/?$`);
const HOST_KEY = /^(ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp\d+) [A-Za-z0-9+/]+=*( [ -~]*)?$/;
const ROLE_ARN = /^arn:[\w-]+:[\w+=,.@:/-]{1,2000}$/;
/** Borg's forms of a path below the account's working or home folder. */
const RELATIVE_START = /^(ssh:\/\/[^/]+)(\/[.~])(?=\/\w|\/\.[\w-])/;

/** Throws RepositoryFailed, which never repeats the refused value: it may be a secret in the wrong field. */
export const readPlace = (access: RepositoryAccess): Place => {
  const { location, login } = access;
  match(access.clusterId, /^\w[\w-]*$/, 'A cluster id consists of letters, digits and hyphens.');
  const keyRule = 'The backup key is malformed. Copy it again from the recovery file.';
  for (const { id, key } of allKeysOf(access)) match(`${id} ${key}`, /^\w[\w-]* AGE-SECRET-KEY-1[0-9A-Z]{58}$/, keyRule);
  const isBorgOverSsh = location.kind === 'borg' && location.url.startsWith('ssh:');
  const relative = (isBorgOverSsh ? RELATIVE_START.exec(location.url)?.[2] : undefined) ?? '';
  const url = relative === '' ? location.url : location.url.replace(RELATIVE_START, '$1');
  if (location.remotePath !== undefined) {
    match(isBorgOverSsh ? location.remotePath : '', /^[\w/.~][\w./-]*$/, "The remote path is for Borg over SSH: the name or path of the server's program.");
  }
  match(url, /^(?!.*\/\.\.?(\/|$))/, 'The address of a repository must not contain . or .. as a folder.');
  if (location.kind === 's3') {
    const [, base = ''] = match(location.url, S3_URL, 'Write the address of an S3 repository as s3://bucket/prefix.');
    if (location.endpoint !== undefined) checkEndpoint(location.endpoint, 'S3');
    match(location.region ?? DEFAULT_REGION, /^[\w-]+$/, 'Write the region like eu-central-1.');
    checkS3Login(login);
    checkNodeKey(login);
    return { ...access, base };
  }
  if (usesRole(access)) throw new RepositoryFailed('repository-refused', 'Roles are for S3 repositories only.');
  refuseIf((login.nodeAccessKeyId ?? login.nodeSecretAccessKey) !== undefined, 'A key for the nodes is for S3 repositories only.');
  const sharing = 'Nodes cannot be confined in a shared folder, since all are the same user there. Use ssh://user@host/path, or a bucket.';
  refuseIf(confinesNodes(login) && !location.url.startsWith('ssh:'), sharing);
  const rule = 'Write the address of the repository as /path or ssh://user@host:port/path, with letters, digits, dots, underscores and hyphens.';
  if (!location.url.startsWith('ssh:')) return { ...access, base: match(location.url, FOLDER_URL, rule)[1] ?? '' };
  const [, user = '', host = '', port = '22', base = ''] = match(url, SSH_URL, rule);
  match(location.hostKey?.trim(), HOST_KEY, "A repository over SSH needs the server's public key. Copy it from /etc/ssh/ssh_host_ed25519_key.pub on the server.");
  match(login.sshPrivateKey, /^\s*-----BEGIN [A-Z ]*PRIVATE KEY-----/, 'A repository over SSH needs a private key without a passphrase.');
  return { ...access, base: relative + base, ssh: { user, host: withoutBrackets(host), port } };
};

const checkEndpoint = (endpoint: string, service: string): unknown =>
  match(URL.canParse(endpoint) ? endpoint : '', ENDPOINT, `Write the ${service} endpoint as https://host or https://host:port.`);

const refuseIf = (isWrong: boolean, rule: string): void => {
  if (isWrong) throw new RepositoryFailed('repository-refused', rule);
};

const checkNodeKey = ({ confineNodes, nodeAccessKeyId, nodeSecretAccessKey }: RepositoryLogin): void => {
  if ((nodeAccessKeyId ?? nodeSecretAccessKey) === undefined) return;
  for (const value of [nodeAccessKeyId, nodeSecretAccessKey]) match(value, S3_CREDENTIAL, "The nodes' key needs an id and a secret, without spaces or quotes.");
  refuseIf(confineNodes === false, 'A key for the nodes is used only if they are confined.');
};

const checkS3Login = ({ accessKeyId, secretAccessKey, machineRole, metadataEndpoint, roleArn, externalId, stsEndpoint }: RepositoryLogin): void => {
  const keyRule = 'An S3 repository needs an access key id and a secret access key, without spaces or quotes.';
  if (machineRole !== true) for (const value of [accessKeyId, secretAccessKey]) match(value, S3_CREDENTIAL, keyRule);
  refuseIf(machineRole === true && (accessKeyId ?? secretAccessKey) !== undefined, "Log in either with an access key or with the machines' own role.");
  refuseIf(machineRole !== true && metadataEndpoint !== undefined, "A metadata endpoint is used only with the machines' own role.");
  refuseIf(roleArn === undefined && (externalId ?? stsEndpoint) !== undefined, 'An external id and an STS endpoint are used only with a role to assume.');
  if (roleArn !== undefined) match(roleArn, ROLE_ARN, 'Write the role like arn:aws:iam::123456789012:role/backups.');
  if (externalId !== undefined) match(externalId, /^[\w+=,.@:/-]{2,1224}$/, 'An external id has 2 to 1,224 letters, digits and characters of _+=,.@:/-.');
  if (stsEndpoint !== undefined) checkEndpoint(stsEndpoint, 'STS');
  if (metadataEndpoint !== undefined) checkEndpoint(metadataEndpoint, 'metadata');
};

const NAME_RULE = 'Object names are relative paths of at most 200 letters, digits, dots, underscores and hyphens. No part begins with a dot or a hyphen.';
export const checkedName = (name: string): string => match(name, OBJECT_NAME, NAME_RULE)[0];
export const checkedPrefix = (prefix: string): string => match(prefix, PREFIX, NAME_RULE)[0];

const match = (value: string | undefined, pattern: RegExp, rule: string): RegExpExecArray => {
  const found = pattern.exec(value ?? '');
  if (!found) throw new RepositoryFailed('repository-refused', rule);
  return found;
};

const withoutBrackets = (host: string): string => host.replace(/^\[|\]$/g, '');

/** The hosts that a user has named, and that the control plane connects to. */
export const serversOf = ({ ssh, location, login }: Place): string[] => {
  if (location.kind !== 's3') return ssh === undefined ? [] : [ssh.host];
  return [location.endpoint, login.stsEndpoint].flatMap((endpoint) => (endpoint === undefined ? [] : [withoutBrackets(new URL(endpoint).hostname)]));
};

export const refuseLinkLocal = async (place: Place): Promise<void> => {
  for (const host of serversOf(place)) await refuseLinkLocalHost(place.location, host);
};

const refuseLinkLocalHost = async (location: RepositoryLocation, host: string): Promise<void> => {
  const addresses = await lookup(host, { all: true }).catch((cause: unknown) => {
    throw failure(location, 'repository-unreachable', 'Looking up the server', String(cause));
  });
  if (addresses.some(({ address }) => isLinkLocal(address))) throw new RepositoryFailed('repository-refused', `${host} is a link-local or metadata address. Use the regular address of the repository's server.`);
};

const ADVICE: Readonly<Record<RepositoryFailed['code'], string>> = {
  'repository-unreachable': 'Check that the repository is running and can be reached from there, then try again.',
  'repository-refused': "Check the login and its permissions, and over SSH the server's host key. A folder must be writable for the machines' user.",
  'repository-missing': 'Check the address, and that the bucket exists or the folder is mounted there.',
  'repository-full': 'Free up space in the repository, or delete backups that are no longer needed.',
  'object-missing': 'Use another backup.',
  'object-damaged': "The object was changed, or the key is not this cluster's. Use another backup, and have the storage checked.",
};

export const failure = (location: RepositoryLocation, code: RepositoryFailed['code'], doing: string, reason: string): RepositoryFailed =>
  new RepositoryFailed(code, `${doing} failed (repository ${location.url}): ${reason.trim().replaceAll(/\s+/g, ' ').replace(/\.$/, '')}. ${ADVICE[code]}`);

export const PROGRAM = 'repository';
const PROGRAM_SCRIPT = readScript(import.meta.url, 'scripts/repository.sh');
const PAGE_SCRIPT = readScript(import.meta.url, 'scripts/page.pl');
const GATED_STORE = readScript(import.meta.url, 'scripts/store-gated.sh');
const STORE_FILES: Readonly<Record<RepositoryKind, Record<string, string>>> = {
  local: { store: readScript(import.meta.url, 'scripts/store-folder.sh') },
  s3: { store: readScript(import.meta.url, 'scripts/store-s3.sh') },
  borg: { 'skip-bytes.pl': readScript(import.meta.url, 'scripts/skip-bytes.pl'), store: readScript(import.meta.url, 'scripts/store-borg.sh') },
};

/**
 * The program and all that it reads, by file name.
 * @param ensure installs a software, and returns the folder of its programs
 * @param machine the id of the machine that runs it
 * @param cache Borg's cache; beside the program by default
 */
export const programFiles = async (place: Place, ensure: (software: string) => Promise<{ binDirectory: string }>, machine: string, cache = ''): Promise<Readonly<Record<string, string>>> => {
  const { kind } = place.location;
  const settings: Record<string, string> = { cluster: place.clusterId, base: kind === 'borg' && place.ssh ? `ssh://repository${place.base}` : place.base, machine, cache };
  const keys = allKeysOf(place);
  settings['key_ids'] = keys.map(({ id }) => id).join(' ');
  const isRenewing = usesRole(place) && machine !== 'control-plane';
  if (isRenewing) settings['role_environment'] = roleEnvironment(place);
  if (place.location.remotePath !== undefined) settings['remote_path'] = place.location.remotePath;
  for (const [software, isNeeded] of Object.entries({ age: true, borg: kind === 'borg', rclone: kind === 's3', ssh: place.ssh !== undefined })) {
    settings[`${software}_bin`] = isNeeded ? (await ensure(software)).binDirectory : '';
  }
  return {
    // In this order, so that a running transfer can read whatever it writes.
    keys: keys.map(({ id, key }) => `# ${id}\n${key}\n`).join(''),
    key: `${place.key}\n`,
    ...sshFiles(place),
    ...(kind === 's3' ? await s3Files(place, isRenewing) : {}),
    settings: Object.entries(settings).map(([name, value]) => `${name}=${quoteForShell([value])}\n`).join(''),
    ...(machine === 'control-plane' && { 'page.pl': PAGE_SCRIPT }),
    ...STORE_FILES[kind],
    ...(kind === 'local' && place.isConfined && { store: GATED_STORE }),
    [PROGRAM]: PROGRAM_SCRIPT,
  };
};

export const modeOf = (file: string): number => (file === PROGRAM ? 0o700 : 0o600);

const sshFiles = ({ ssh, location: { hostKey = '' }, login: { sshPrivateKey = '' } }: Place): Record<string, string> =>
  ssh === undefined
    ? {}
    : {
        ssh_key: `${sshPrivateKey.trim()}\n`,
        known_hosts: `repository ${hostKey.trim()}\n`,
        ssh_config: `HostName ${ssh.host}
Port ${ssh.port}
User ${ssh.user}
IdentityFile ssh_key
IdentitiesOnly yes
IdentityAgent none
HostKeyAlias repository
UserKnownHostsFile known_hosts
GlobalKnownHostsFile /dev/null
StrictHostKeyChecking yes
UpdateHostKeys no
BatchMode yes
ConnectTimeout 20
ServerAliveInterval 15
LogLevel ERROR
`,
      };

/** Nodes get and renew a role's credentials themselves. The control plane's may come from files and variables that its program cannot read. */
const s3Files = async (place: Place, isRenewing: boolean): Promise<Record<string, string>> => {
  const { accessKeyId = '', secretAccessKey = '', sessionToken } = place.login;
  if (isRenewing) return { 'aws.conf': awsProfile(place), 'rclone.conf': rcloneConfiguration(place, undefined) };
  const credentials = usesRole(place) ? await (await import('./s3-credentials.js')).credentialsOf(place) : { accessKeyId, secretAccessKey };
  return { 'aws.conf': '', 'rclone.conf': rcloneConfiguration(place, { ...credentials, ...(sessionToken !== undefined && { sessionToken }) }) };
};

/** Turns the program's report into an error. */
export const programFailure = (place: Place, doing: string, stderr: string): RepositoryFailed => {
  const { location, login } = place;
  const secrets = [...allKeysOf(place).map(({ key }) => key), login.secretAccessKey];
  const text = secrets.reduce<string>((rest, secret) => (secret ? rest.replaceAll(secret, '***') : rest), stderr);
  const [, code = 'repository-unreachable', reason = text] = new RegExp(`^(${Object.keys(ADVICE).join('|')}): (.*)`, 'ms').exec(text) ?? [];
  return failure(location, code as RepositoryFailed['code'], doing, reason.trim() === '' ? 'The transfer was killed' : reason);
};

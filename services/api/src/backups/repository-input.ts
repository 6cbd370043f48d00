import { keepingConfinement, repositoryLoginReference, type Repository, type RepositoryLocation, type RepositoryLogin, type Secrets } from '@holdfast/domain';
import { cleanPem } from '@holdfast/domain/grammar';
import { z } from 'zod';
import { allows } from '../access/permissions.js';
import type { RequestContext } from '../http/requests.js';
import { cleanedBy, trimmed } from '../http/values.js';
import { Problem } from '../problems/problem.js';
import { repositoryKind } from '../views/backups.view.js';

export const text = trimmed(
  z
    .string()
    .min(1)
    .max(2_000)
    .regex(/^[^\p{Cc}\p{Cs}]*$/u, 'Expected one line of text.'),
);

export const location = z.strictObject({
  kind: repositoryKind,
  url: text.meta({ description: '`s3://bucket/prefix`; for `local` and `borg`, `ssh://user@host:port/path` or a folder that the nodes and Holdfast share.' }),
  hostKey: text.optional().meta({ description: 'Over SSH: the server’s public key.' }),
  remotePath: text.optional().meta({ description: 'Borg over SSH: the name or path of the program on the server. Default: `borg`.' }),
  endpoint: text.optional().meta({ description: 'The URL of an S3-compatible service.' }),
  region: text.optional(),
  pathStyle: z.boolean().optional(),
  checksums: z.boolean().optional().meta({ description: '`false` for services that refuse CRC32 headers.' }),
});

const TEMPORARY = 'Temporary credentials expire, and backups would then stop. Use a permanent access key, a role to assume, or the machines’ own role.';

/** Amazon's temporary keys begin with ASIA. */
const isPermanent = (id: string): boolean => !/^ASIA[A-Z0-9]{16,}$/.test(id);

export const login = z
  .strictObject({
    accessKeyId: text.refine(isPermanent, TEMPORARY),
    secretAccessKey: text,
    sessionToken: z
      .string()
      .refine(() => false, TEMPORARY)
      .meta({ description: 'Always refused, since it would expire.' }),
    machineRole: z.boolean().meta({ description: 'S3, instead of a key: the control plane and each node use their own role. Needs `project.manage`.' }),
    metadataEndpoint: text.meta({ description: 'With `machineRole`: the URL of the nodes’ instance metadata service, if it is not the usual one.' }),
    roleArn: text.meta({ description: 'S3: a role to assume with the key or the machine’s role. Its credentials are renewed.' }),
    externalId: text,
    stsEndpoint: text.meta({ description: 'Default: Amazon’s for Amazon’s buckets, and otherwise the repository’s endpoint.' }),
    confineNodes: z.boolean().meta({ description: 'Nodes get a login that reaches only their cluster’s backups. Default: as before, or false.' }),
    nodeAccessKeyId: text.refine(isPermanent, TEMPORARY).meta({ description: 'S3: the key of confined nodes, where Holdfast cannot make one. It is tested.' }),
    nodeSecretAccessKey: text,
    sshPrivateKey: cleanedBy(cleanPem, z.string().max(20_000)),
  })
  .partial();

/** The control plane's role belongs to the installation. Whoever may use it can reach every bucket, and assume every role, that trusts it. */
export const refuseBorrowedRole = ({ token }: RequestContext, { machineRole }: RepositoryLogin): void => {
  if (machineRole !== true || allows(token, 'project.manage')) return;
  const advice = 'Use an access key, or ask the installation’s administrator to set up this repository.';
  throw new Problem(403, 'forbidden', `The machines’ own role needs an installation token with the permission project.manage. ${advice}`);
};

/** A folder is opened on the control plane's computer, where the files of all projects are. */
export const refuseOwnFolder = ({ token }: RequestContext, { kind, url }: RepositoryLocation): void => {
  if (token.role === undefined || kind === 's3' || url.startsWith('ssh:')) return;
  throw new Problem(403, 'forbidden', 'A repository in a folder of your choice needs an installation token. Use S3, or a server over SSH.');
};

export const confinedLoginOf = (clusterId: string, repository: Repository | undefined): string | undefined =>
  repository?.hasConfinedNodes && repositoryLoginReference(clusterId, repository.id);

/** @param reference of the login that the given one replaces, if that confines the nodes */
export const replacing = async (secrets: Pick<Secrets, 'get'>, reference: string | undefined, given: RepositoryLogin): Promise<RepositoryLogin> =>
  reference === undefined ? given : keepingConfinement(given, JSON.parse(await secrets.get(reference)) as RepositoryLogin);

/** What an approver sees of a repository: its location, and the parts of its login that say where that is used. */
export const shownOf = (place: RepositoryLocation, { machineRole, roleArn, stsEndpoint, metadataEndpoint, ...nodes }: RepositoryLogin): object => ({
  ...place,
  ...{ machineRole, roleArn, stsEndpoint, metadataEndpoint, confineNodes: nodes.confineNodes, nodeAccessKeyId: nodes.nodeAccessKeyId },
});

import { Option } from 'commander';
import type { CliContext } from '../context.js';
import { malformed } from '../problem.js';

export interface RoleOptions {
  readonly machineRole?: true;
  readonly metadataEndpoint?: string;
  readonly roleArn?: string;
  readonly externalId?: string;
  readonly stsEndpoint?: string;
}

export const ROLE_OPTIONS: readonly Option[] = [
  new Option('--machine-role', 's3: log in with the cloud roles of the control plane and the nodes, instead of a key; for administrators'),
  new Option('--metadata-endpoint <url>', 's3: the nodes’ instance metadata service, if it is not the usual one'),
  new Option('--role-arn <arn>', 's3: a role to assume with the key or the machine’s role; its credentials are renewed'),
  new Option('--external-id <id>', 's3: the external id that this role asks for'),
  new Option('--sts-endpoint <url>', 's3: where to assume it (default: Amazon, or the --endpoint of another service)'),
];

export const roleOf = ({ machineRole, metadataEndpoint, roleArn, externalId, stsEndpoint }: RoleOptions): object => ({
  machineRole,
  metadataEndpoint,
  roleArn,
  externalId,
  stsEndpoint,
});

export const s3Login = ({ env }: CliContext, options: RoleOptions): object => {
  if (options.machineRole) return roleOf(options);
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN: sessionToken } = env;
  if (sessionToken) {
    const advice = 'Use --machine-role, or unset it and give a permanent key. With either, --role-arn assumes a role.';
    throw malformed(`AWS_SESSION_TOKEN is set, so these credentials are temporary, and backups would stop when they expire. ${advice}`);
  }
  if (!(accessKeyId && secretAccessKey)) throw malformed('Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment. Or use --machine-role.');
  return { accessKeyId, secretAccessKey, ...roleOf(options) };
};

// The ways to log in to a bucket: an access key or the machine's own role, and with either a further role to assume.
import type { RepositoryAccess, RepositoryLocation } from '@holdfast/domain';

export const DEFAULT_REGION = 'us-east-1';
/** The longest that Amazon allows when one role assumes another. */
export const SESSION_SECONDS = 3600;
export const SESSION_NAME = 'holdfast';
/** Printable characters, except those that quote or substitute in rclone's configuration. */
export const S3_CREDENTIAL = /^(?!.*(["`]|%\())[!-~]+$/;

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expiration?: Date;
}

export type S3Access = Pick<RepositoryAccess, 'location' | 'login'>;

export const usesRole = ({ login }: S3Access): boolean => login.machineRole === true || login.roleArn !== undefined;

export const usesPathStyle = ({ pathStyle, endpoint }: RepositoryLocation): boolean => pathStyle ?? endpoint !== undefined;

export const isAmazon = ({ endpoint }: RepositoryLocation): boolean => endpoint === undefined || /\.amazonaws\.com(\.cn)?$/.test(new URL(endpoint).hostname);

/** Other services answer STS requests at their S3 endpoint, and must not be mistaken for Amazon. */
export const stsEndpointOf = ({ location, login }: S3Access): string => {
  const { endpoint, region = DEFAULT_REGION } = location;
  if (login.stsEndpoint !== undefined) return login.stsEndpoint;
  if (endpoint !== undefined && !isAmazon(location)) return endpoint;
  return `https://sts.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`;
};

const lines = (settings: Readonly<Record<string, string | number | boolean | undefined>>, equals: string): string =>
  Object.entries(settings)
    .map(([name, value]) => (value === undefined ? '' : `${name}${equals}${value}\n`))
    .join('');

/** @param credentials fixed ones; without them rclone gets and renews its own, as `awsProfile` says */
export const rcloneConfiguration = ({ location }: S3Access, credentials: S3Credentials | undefined): string =>
  `[repository]\n${lines(
    {
      type: 's3',
      provider: usesPathStyle(location) ? 'Other' : 'AWS',
      endpoint: location.endpoint ?? '',
      region: location.region ?? DEFAULT_REGION,
      force_path_style: usesPathStyle(location),
      env_auth: credentials === undefined,
      access_key_id: credentials?.accessKeyId,
      secret_access_key: credentials?.secretAccessKey,
      session_token: credentials?.sessionToken,
      no_check_bucket: true,
      use_multipart_etag: false,
      no_head: true,
      // Additions of Amazon's newer SDK that other services refuse. Content-MD5 still protects each upload.
      use_data_integrity_protections: false,
      sign_accept_encoding: false,
      use_x_id: false,
    },
    ' = ',
  )}`;

/** For Amazon's SDK within rclone. rclone's own `role_arn` would ask STS before every request, and only Amazon's. */
export const awsProfile = ({ location, login }: S3Access): string => {
  const { machineRole, roleArn, externalId, accessKeyId, secretAccessKey } = login;
  const own = `[default]\nregion=${location.region ?? DEFAULT_REGION}\n`;
  if (roleArn === undefined) return own;
  const role = own + lines({ role_arn: roleArn, external_id: externalId, role_session_name: SESSION_NAME, duration_seconds: SESSION_SECONDS }, '=');
  if (machineRole === true) return `${role}credential_source=Ec2InstanceMetadata\n`;
  return `${role}source_profile=key\n[profile key]\n${lines({ aws_access_key_id: accessKeyId, aws_secret_access_key: secretAccessKey }, '=')}`;
};

/** The variables with which a node's rclone finds the role, separated by spaces. None is a secret. */
export const roleEnvironment = (access: S3Access): string =>
  lines(
    {
      AWS_EC2_METADATA_DISABLED: access.login.machineRole !== true,
      AWS_EC2_METADATA_SERVICE_ENDPOINT: access.login.metadataEndpoint,
      AWS_ENDPOINT_URL_STS: stsEndpointOf(access),
    },
    '=',
  )
    .trim()
    .replaceAll('\n', ' ');

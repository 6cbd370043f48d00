import { readUrl } from './connection-url.js';
import type { Reading } from './reading.js';

/** A place in S3, as repositories store it. */
export interface S3Location {
  /** `s3://bucket/prefix`. */
  readonly url: string;
  /** Absent for Amazon's service. */
  readonly endpoint?: string;
  readonly region?: string;
  readonly pathStyle?: boolean;
}

const AMAZON = /^(?:(.+)\.)?s3(?:\.dualstack)?(?:[.-]([a-z]{2}(?:-[a-z]+)+-\d))?\.amazonaws\.com$/;

/** Services that put the bucket before their own host name. The groups are the bucket, the service's host and its region. */
const VIRTUAL_HOSTS: readonly RegExp[] = [
  /^(.+)\.(s3\.([a-z\d-]+)\.(?:backblazeb2\.com|wasabisys\.com|scw\.cloud|io\.cloud\.ovh\.net))$/,
  /^(.+)\.(([a-z\d-]+)\.(?:digitaloceanspaces|your-objectstorage|linodeobjects)\.com)$/,
  /^(.+)\.(s3(?:-fips|(?=\.cn-))\.([a-z\d-]+)\.amazonaws\.com(?:\.cn)?)$/,
  /^(.+)\.(storage\.googleapis\.com|s3\.wasabisys\.com|[\da-f]{32}\.r2\.cloudflarestorage\.com)$/,
];

/** Reads `s3://bucket/prefix`, or a bucket's address as `https://…`. At a service that is not known here, the path begins with the bucket. */
export const readS3Location = (text: string): Reading<S3Location> => {
  if (/^s3:\/\//i.test(text.trim())) return { value: { url: `s3${text.trim().slice(2)}` } };
  const url = readUrl(text);
  if (url.problem !== undefined || !/^https?$/.test(url.value.scheme))
    return { problem: 'Write the address as s3://bucket/prefix or https://host/bucket/prefix.' };
  const { scheme, port, user, password, path, parameters } = url.value;
  const host = url.value.host.toLowerCase();
  if (user + password !== '' || parameters.size > 0)
    return { problem: 'The address has a login or a query. Give the access key separately, and leave the query out.' };
  if (host.endsWith('console.aws.amazon.com')) return { problem: 'This is a page of the AWS console. Use its button "Copy S3 URI".' };
  const amazon = AMAZON.exec(host);
  const [, bucket, service = host, region = amazon?.[2]] = VIRTUAL_HOSTS.map((pattern) => pattern.exec(host)).find((found) => found !== null) ?? [];
  const parts = [bucket ?? amazon?.[1] ?? '', ...path.split('/')].filter((part) => part !== '');
  if (parts.length === 0) return { problem: 'The address names no bucket. Write it as https://host/bucket/prefix.' };
  const endpoint = `${scheme}://${service.includes(':') ? `[${service}]` : service}${port === undefined ? '' : `:${port}`}`;
  return {
    value: {
      url: `s3://${parts.join('/')}`,
      ...(amazon === null && { endpoint }),
      ...(region !== undefined && { region }),
      ...(bucket !== undefined && { pathStyle: false }),
    },
  };
};

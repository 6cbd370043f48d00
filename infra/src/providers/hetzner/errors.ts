import { CloudRefused, CloudUnavailable, type CloudRefusalCode } from '@holdfast/domain';
import type { RestAnswer } from '../cloud/rest-client.js';
import type { ApiError } from './api-types.js';

const REFUSALS: Readonly<Record<string, CloudRefusalCode>> = {
  unauthorized: 'cloud-credentials-refused',
  token_readonly: 'cloud-credentials-refused',
  forbidden: 'cloud-credentials-refused',
  resource_limit_exceeded: 'cloud-quota-reached',
  resource_unavailable: 'cloud-no-capacity',
  placement_error: 'cloud-no-capacity',
};

const REMEDIES: Readonly<Record<CloudRefusalCode, string>> = {
  'cloud-credentials-refused': 'Create a token with the permission Read & Write in the Hetzner Console, under Security.',
  'cloud-quota-reached': 'Delete what you do not need, or ask for a higher limit in the Hetzner Console.',
  'cloud-no-capacity': 'Choose another size or region, or try again later.',
  'cloud-request-refused': 'Check the project in the Hetzner Console.',
};

export const errorIn = ({ status, body }: RestAnswer): ApiError =>
  (body as { error?: ApiError } | null | undefined)?.error ?? { code: `status ${status}`, message: 'no reason given' };

/** @param what completes "Hetzner …" */
export const refusalOf = (what: string, { code, message }: ApiError): CloudRefused => {
  const refusal = REFUSALS[code] ?? 'cloud-request-refused';
  return new CloudRefused(refusal, `Hetzner ${what}: ${message} (${code}). ${REMEDIES[refusal]}`);
};

/** For what may work later, unless its code says otherwise. */
export const failureOf = (what: string, error: ApiError): CloudRefused | CloudUnavailable =>
  error.code in REFUSALS ? refusalOf(what, error) : new CloudUnavailable(`Hetzner ${what}: ${error.message} (${error.code}). Try again later.`);

export const nameTaken = (entity: string, name: string): CloudRefused =>
  new CloudRefused(
    'cloud-request-refused',
    `The ${entity.replace('_', ' ')} ${name} already exists at Hetzner with other labels, so Holdfast leaves it alone. Restore its labels, rename it or delete it.`,
  );

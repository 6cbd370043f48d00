import { isAbsolute } from 'node:path';

/** The CA from which clusters may get public certificates; see docs/how-to/use-a-public-certificate.md. */
export interface AcmeSettings {
  readonly directory: string;
  readonly email?: string;
  /** Trusted for the connection to the CA, in place of the usual roots. */
  readonly caFile?: string;
  /** External account binding. */
  readonly binding?: { readonly keyId: string; readonly keyFile: string };
}

/** Returns undefined without a directory. There is no default: choosing a CA accepts its terms, and publishes the clusters' names. */
export const readAcmeSettings = (env: NodeJS.ProcessEnv, Failure: new (message: string) => Error): AcmeSettings | undefined => {
  const { HOLDFAST_ACME_DIRECTORY: directory, HOLDFAST_ACME_EMAIL: email, HOLDFAST_ACME_CA_FILE: caFile } = env;
  const { HOLDFAST_ACME_EAB_KEY_ID: keyId, HOLDFAST_ACME_EAB_KEY_FILE: keyFile } = env;
  if (!directory) return undefined;
  if (!URL.canParse(directory) || !/^https:\/\/[^@/]+(?:\/|$)/.test(directory)) {
    throw new Failure('HOLDFAST_ACME_DIRECTORY must be the https URL of an ACME directory, without a user or password.');
  }
  if (email && !/^[^\s@,]+@[^\s@,]+$/.test(email)) throw new Failure(`HOLDFAST_ACME_EMAIL is ${JSON.stringify(email)}; give one mail address.`);
  if (caFile && !isAbsolute(caFile)) throw new Failure('HOLDFAST_ACME_CA_FILE must be an absolute path.');
  const binding = keyId && keyFile && isAbsolute(keyFile) ? { keyId, keyFile } : undefined;
  if (binding === undefined && (keyId || keyFile)) {
    throw new Failure('External account binding needs both HOLDFAST_ACME_EAB_KEY_ID and an absolute path in HOLDFAST_ACME_EAB_KEY_FILE.');
  }
  return { directory, ...(email && { email }), ...(caFile && { caFile }), ...(binding && { binding }) };
};

import { randomUUID } from 'node:crypto';
import { SecretNotFound, type AcmeAuthority, type CertificateIssuer, type Identity, type Secrets } from '@holdfast/domain';

export class MemorySecrets implements Secrets {
  readonly values = new Map<string, { readonly current: string; next?: string }>();

  async ensure(reference: string, make = async (): Promise<string> => randomUUID()): Promise<string> {
    const current = this.values.get(reference)?.current ?? (await make());
    if (!this.values.has(reference)) this.values.set(reference, { current });
    return this.find(reference).current;
  }

  async put(reference: string, current: string): Promise<void> {
    this.values.set(reference, { current });
  }

  async replace(reference: string, replaced: string | undefined, current: string): Promise<boolean> {
    if (this.values.get(reference)?.current !== replaced) return false;
    this.values.set(reference, { current });
    return true;
  }

  async get(reference: string): Promise<string> {
    return this.find(reference).current;
  }

  async prepareNext(reference: string): Promise<string> {
    return (this.find(reference).next ??= randomUUID());
  }

  async activateNext(reference: string): Promise<void> {
    const next = this.values.get(reference)?.next;
    if (next !== undefined) this.values.set(reference, { current: next });
  }

  async destroy(prefix: string): Promise<void> {
    for (const reference of this.values.keys()) if (reference.startsWith(prefix)) this.values.delete(reference);
  }

  private find(reference: string): { readonly current: string; next?: string } {
    const secret = this.values.get(reference);
    if (secret === undefined) throw new SecretNotFound(reference);
    return secret;
  }
}

const identityFor = (request: object): Identity => ({ key: `${randomUUID()}\n`, certificate: `-----BEGIN CERTIFICATE-----\n${JSON.stringify(request)}\n` });

const fieldIn = (certificate: string, field: string): string | undefined => new RegExp(`"${field}":"(.*?)"`).exec(certificate)?.[1];

/** Real certificates, which contracts use, count as issued by any. */
export const isIssuedBy = (certificate: string, authorities: string): boolean => {
  const issuer = fieldIn(certificate, 'issuer');
  return issuer === undefined || authorities.includes(`"name":"${issuer}"`);
};

export const PLAIN_ACME: AcmeAuthority = {
  directory: 'simulated',
  order: async (name) => ({ ...identityFor({ name }), name, issuedAt: new Date().toISOString(), expiresAt: '2099-01-01T00:00:00.000Z' }),
};

/** A certificate is the text of its request. Real keys are made on other threads, whose timing no seed repeats. */
export const PLAIN_ISSUER: CertificateIssuer = {
  makeAuthority: async (request) => identityFor(request),
  issue: async ({ certificate }, request) => identityFor({ ...request, issuer: fieldIn(certificate, 'name') }),
  importAuthority: async (given) => given,
  describe: ({ certificate }) => ({ subject: 'CN=simulated', fingerprint: certificate, expiresAt: '2099-01-01T00:00:00.000Z' }),
};

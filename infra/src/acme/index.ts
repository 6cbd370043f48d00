// Orders certificates with acme-client, and proves names by DNS-01 through the operator's hook.
import { createHash, createPrivateKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { Agent } from 'node:https';
import { AcmeFailed, messageOf, type AcmeAuthority, type PublicIdentity, type Secrets, type TxtChange } from '@holdfast/domain';
import type * as Acme from 'acme-client';
import type { AcmeSettings } from '../configuration/acme.js';
import { allowTlsToAddresses } from '../networks/tls-addresses.js';

const REQUEST_MS = 30_000;
/** About four minutes for a validation, and again for the issuance. */
const POLLING = { backoffAttempts: 28, backoffMin: 500, backoffMax: 10_000 };
/** For a CA that does not say how long its limit lasts. */
const LIMITED_MS = 15 * 60_000;
const DETAIL_CHARACTERS_MAX = 500;

export interface AcmeParts {
  readonly settings: AcmeSettings;
  readonly secrets: Pick<Secrets, 'ensure'>;
  /** Returns how the hook has failed, if it has. */
  readonly hook: { apply(change: TxtChange): Promise<string | undefined> };
}

export class AcmeClient implements AcmeAuthority {
  readonly directory: string;
  /** By name: the CA's last refusal for a rate limit. It is not asked again before the time that it gave. */
  private readonly limits = new Map<string, RateLimited>();

  constructor(private readonly parts: AcmeParts) {
    this.directory = parts.settings.directory;
  }

  async order(name: string): Promise<PublicIdentity> {
    try {
      const limit = this.limits.get(name);
      if (limit !== undefined && Date.now() < limit.untilMs) throw limit;
      this.limits.delete(name);
      const acme = await loadLibrary(this.parts.settings);
      const key = makeKey();
      const [, csr] = await acme.crypto.createCsr({ altNames: [name] }, key);
      return checked(name, key, await this.obtain(await this.logIn(acme), name, csr));
    } catch (error) {
      if (error instanceof RateLimited) this.limits.set(name, error);
      throw failureOf(error, `${new URL(this.directory).host} issued no certificate for ${name}`);
    }
  }

  /** Registers only a key that the CA does not know, since some CAs accept a binding only once. */
  private async logIn({ Client }: typeof Acme): Promise<Acme.Client> {
    const { directory: directoryUrl, email, binding } = this.parts.settings;
    const reference = `acme-account/${createHash('sha256').update(directoryUrl).digest('hex').slice(0, 16)}`;
    const options = { directoryUrl, accountKey: await this.parts.secrets.ensure(reference, async () => makeKey()), ...POLLING };
    const contact = email === undefined ? {} : { contact: [`mailto:${email}`] };
    const known = new Client(options);
    try {
      await known.createAccount({ onlyReturnExisting: true, ...contact });
      return known;
    } catch (error) {
      if (!(error instanceof NoAccount)) throw error;
    }
    const hmacKey = binding && (await readSetting('HOLDFAST_ACME_EAB_KEY_FILE', binding.keyFile)).trim();
    const client = new Client({ ...options, ...(binding && hmacKey && { externalAccountBinding: { kid: binding.keyId, hmacKey } }) });
    await client.createAccount({ termsOfServiceAgreed: true, ...contact });
    return client;
  }

  private async obtain(client: Acme.Client, name: string, csr: Buffer): Promise<string> {
    const order = await client.createOrder({ identifiers: [{ type: 'dns', value: name }] });
    for (const { status, challenges } of await client.getAuthorizations(order)) {
      if (status === 'valid') continue;
      const challenge = challenges.find(({ type }) => type === 'dns-01');
      if (challenge === undefined) throw new Error('it offers no DNS-01 challenge');
      // From the cluster's name and not from the CA's answer, so that no CA can have another record changed.
      await this.withRecord(`_acme-challenge.${name}`, await client.getChallengeKeyAuthorization(challenge), async () => {
        await client.completeChallenge(challenge);
        await client.waitForValidStatus(challenge);
      });
    }
    await client.finalizeOrder(order, csr);
    return client.getCertificate(await client.waitForValidStatus(order).then((done) => ({ ...order, ...done })));
  }

  private async withRecord(name: string, value: string, validate: () => Promise<void>): Promise<void> {
    const { hook } = this.parts;
    const advice = 'The DNS hook must know set-txt, and return only when all name servers have the record';
    try {
      const problem = await hook.apply({ action: 'set-txt', name, value });
      if (problem !== undefined) throw new AcmeFailed('dns-hook-failed', `The TXT record ${name} was not set: ${problem} ${advice}.`);
      await validate().catch((error: unknown) => {
        throw error instanceof Unreachable || error instanceof RateLimited ? error : new Error(`${sentenceOf(error)}. ${advice}`);
      });
    } finally {
      // The hook logs its failure. A record that stays proves nothing, and the next order replaces it.
      await hook.apply({ action: 'remove-txt', name, value });
    }
  }
}

class Unreachable extends Error {}
class NoAccount extends Error {}
class RateLimited extends Error {
  constructor(
    message: string,
    readonly untilMs: number,
  ) {
    super(message);
  }
}

/**
 * Loaded late, since most installations never need it. Its own retries are taken out: they sleep for as long as a CA asks, which may be days,
 * and hide the cause of a failed connection.
 */
const loadLibrary = async ({ caFile }: AcmeSettings): Promise<typeof Acme> => {
  const ca = caFile === undefined ? undefined : await readSetting('HOLDFAST_ACME_CA_FILE', caFile);
  const acme = await import('acme-client');
  allowTlsToAddresses();
  const { defaults, interceptors } = acme.axios;
  Object.assign(defaults, { timeout: REQUEST_MS, maxRedirects: 0, httpsAgent: ca === undefined ? undefined : new Agent({ ca }) });
  interceptors.request.clear();
  interceptors.response.clear();
  interceptors.response.use(
    (response) => {
      const { type = '', detail = `status ${response.status}` } = Object(response.data) as { type?: string; detail?: string };
      if (response.status === 429 || type.endsWith(':rateLimited')) throw new RateLimited(detail, retryTimeOf(String(response.headers['retry-after'])));
      if (response.status >= 500) throw new Unreachable(detail);
      if (type.endsWith(':accountDoesNotExist')) throw new NoAccount(detail);
      if (type.endsWith(':externalAccountRequired')) throw new Error(`${sentenceOf(detail)}. Set HOLDFAST_ACME_EAB_KEY_ID and HOLDFAST_ACME_EAB_KEY_FILE`);
      return response;
    },
    (error: NodeJS.ErrnoException) => Promise.reject(new Unreachable(error.message || error.code)),
  );
  return acme;
};

/** Retry-After is a number of seconds, or a date. */
const retryTimeOf = (header: string): number => (/^\d+$/.test(header) ? Date.now() + 1000 * Number(header) : Date.parse(header) || Date.now() + LIMITED_MS);

const readSetting = (variable: string, file: string): Promise<string> =>
  readFile(file, 'utf8').catch((error: unknown) => {
    throw new AcmeFailed('acme-refused', `The worker cannot read ${variable}: ${messageOf(error)}`);
  });

const makeKey = (): string => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ format: 'pem', type: 'pkcs8' }).toString();

/** A pool that cannot load a certificate keeps its former one, and only logs that. */
const checked = (name: string, key: string, certificate: string): PublicIdentity => {
  const leaf = new X509Certificate(certificate);
  if (!leaf.checkPrivateKey(createPrivateKey(key)) || leaf.checkHost(name) === undefined) throw new Error('its certificate is for another key or name');
  return { name, key, certificate, issuedAt: new Date(leaf.validFrom).toISOString(), expiresAt: new Date(leaf.validTo).toISOString() };
};

const sentenceOf = (error: unknown): string => messageOf(error).slice(0, DETAIL_CHARACTERS_MAX).replace(/\.$/, '');

const failureOf = (error: unknown, what: string): AcmeFailed => {
  if (error instanceof AcmeFailed) return error;
  if (error instanceof RateLimited) {
    return new AcmeFailed('acme-rate-limited', `${what}: ${sentenceOf(error)}. Try again after ${new Date(error.untilMs).toISOString()}.`);
  }
  if (!(error instanceof Unreachable)) return new AcmeFailed('acme-refused', `${what}: ${sentenceOf(error)}.`);
  return new AcmeFailed('acme-unreachable', `${what}: ${sentenceOf(error)}. Check HOLDFAST_ACME_DIRECTORY, and that the workers reach it.`);
};

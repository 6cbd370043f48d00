// Holdfast as a client of the OpenID provider: discovery, and where the client's secret is sent.
import type { OidcSettings } from '@holdfast/infra/configuration';
import * as client from 'openid-client';

const PROVIDER_TIMEOUT_SECONDS = 10;
const [BASIC, POST] = ['client_secret_basic', 'client_secret_post'] as const;
type SecretMethod = typeof BASIC | typeof POST;
type Tokens = Awaited<ReturnType<typeof client.authorizationCodeGrant>>;

/** It lists both methods, but does not undo the percent-encoding that RFC 6749 prescribes for the header. */
const GOOGLE = 'https://accounts.google.com';

/** In the order in which they are tried. The header is the standard's default, and discovery does not tell for which method a client is registered. */
export const secretMethodsOf = ({ issuer, token_endpoint_auth_methods_supported: listed = [] }: client.ServerMetadata): SecretMethod[] => {
  if (!listed.includes(POST)) return [BASIC];
  return issuer === GOOGLE || !listed.includes(BASIC) ? [POST, BASIC] : [BASIC, POST];
};

export class OidcClient {
  private methods: readonly SecretMethod[];
  private withPost: client.Configuration | undefined;

  private constructor(
    private readonly settings: OidcSettings,
    readonly configuration: client.Configuration,
  ) {
    this.methods = settings.clientSecret === undefined ? [BASIC] : secretMethodsOf(configuration.serverMetadata());
  }

  /** Throws if the provider cannot be reached, or its discovery document is invalid. */
  static async discover(settings: OidcSettings): Promise<OidcClient> {
    return new OidcClient(settings, await configure(settings, BASIC));
  }

  /** Exchanges the code in the provider's answer for tokens. If the provider refuses the client, tries the other method, and keeps it if it is accepted. */
  async redeem(answer: URL, checks: client.AuthorizationCodeGrantChecks): Promise<Tokens> {
    const [first = BASIC, second] = this.methods;
    try {
      return await this.redeemWith(first, answer, checks);
    } catch (error) {
      if (second === undefined || !refusesClient(error)) throw error;
    }
    try {
      const tokens = await this.redeemWith(second, answer, checks);
      this.methods = [second, first];
      return tokens;
    } catch (error) {
      // The client is accepted, but the first request has spent the code. The next sign-in will succeed.
      if (error instanceof client.ResponseBodyError && error.error === 'invalid_grant') this.methods = [second, first];
      throw error;
    }
  }

  private async redeemWith(method: SecretMethod, answer: URL, checks: client.AuthorizationCodeGrantChecks): Promise<Tokens> {
    // Discovered again rather than copied, because the library attaches its handling of Entra ID's issuers during discovery.
    const configuration = method === BASIC ? this.configuration : (this.withPost ??= await configure(this.settings, POST));
    return client.authorizationCodeGrant(configuration, answer, checks);
  }
}

/** By default the library trusts an ID token because of the TLS connection that delivered it. Here its signature is verified, too. */
const configure = ({ issuer, clientId, clientSecret }: OidcSettings, method: SecretMethod): Promise<client.Configuration> => {
  const withSecret = method === BASIC ? client.ClientSecretBasic : client.ClientSecretPost;
  return client.discovery(new URL(issuer), clientId, undefined, clientSecret === undefined ? client.None() : withSecret(clientSecret), {
    timeout: PROVIDER_TIMEOUT_SECONDS,
    // The configuration allows plain HTTP only on this computer.
    execute: [client.enableNonRepudiationChecks, ...(issuer.startsWith('http:') ? [client.allowInsecureRequests] : [])],
  });
};

/** A provider that ignores the header misses the client's id in the body, and calls that an invalid request. */
const refusesClient = (error: unknown): boolean =>
  error instanceof client.WWWAuthenticateChallengeError ||
  (error instanceof client.ResponseBodyError && (error.status === 401 || ['invalid_client', 'unauthorized_client', 'invalid_request'].includes(error.error)));

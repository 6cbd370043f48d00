import { createHmac, createSign, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { OidcSettings } from '@holdfast/infra/configuration';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';

const CLIENT = { clientId: 'holdfast', clientSecret: 'the-secret-of-the-client' };

/** How the provider falsifies the ID token that it has issued. What is left out stays true, and the signature is valid unless said otherwise. */
export interface Lie {
  readonly claims?: object;
  readonly signature?: 'other-key' | 'none' | 'client-secret' | 'left-out';
}

export type SecretMethod = 'client_secret_basic' | 'client_secret_post';

/** oidc-provider itself takes the secret in either place. Other providers do not. */
export interface Strictness {
  /** What the discovery document lists. */
  readonly lists: readonly SecretMethod[];
  readonly accepts: SecretMethod;
  /** Whether a request with the wrong method uses up the authorization code. */
  readonly spendsCode?: boolean;
}

/** oidc-provider on a free port. It requires PKCE, and signs in whoever `account` names without asking. */
export class OpenIdProvider {
  account = 'nobody';
  lie: Lie | undefined;
  /** How each request for tokens carried the secret. */
  readonly methodsSeen: SecretMethod[] = [];
  private readonly key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey;

  private constructor(
    private readonly server: Server,
    private readonly strictness: Strictness | undefined,
  ) {}

  static async start(holdfastOrigin: string, strictness?: Strictness): Promise<OpenIdProvider> {
    const started = new OpenIdProvider(createServer().listen(0, '127.0.0.1'), strictness);
    await once(started.server, 'listening');
    started.serve(holdfastOrigin);
    return started;
  }

  get settings(): OidcSettings {
    return { ...CLIENT, issuer: `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`, name: 'Example' };
  }

  async stop(): Promise<void> {
    this.server.close().closeAllConnections();
    await once(this.server, 'close');
  }

  private serve(holdfastOrigin: string): void {
    const provider = new Provider(this.settings.issuer, {
      clients: [{ client_id: CLIENT.clientId, client_secret: CLIENT.clientSecret, redirect_uris: [`${holdfastOrigin}/v1/oidc/callback`] }],
      jwks: { keys: [{ ...this.key.export({ format: 'jwk' }), kid: 'key' }] },
      cookies: { keys: ['key'] },
      pkce: { required: () => true },
      features: { devInteractions: { enabled: false } },
      findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
      ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    });
    const { strictness } = this;
    provider.use(async (context, next) => {
      if (context.path.startsWith('/interaction/')) {
        const grant = new provider.Grant({ accountId: this.account, clientId: CLIENT.clientId });
        grant.addOIDCScope('openid');
        return context.redirect(await provider.interactionResult(context.req, context.res, { login: { accountId: this.account }, consent: { grantId: await grant.save() } }));
      }
      const method = context.get('authorization') === '' ? 'client_secret_post' : 'client_secret_basic';
      if (context.path === '/token') this.methodsSeen.push(method);
      if (context.path === '/token' && strictness !== undefined && method !== strictness.accepts) {
        const code = new URLSearchParams(await text(context.req)).get('code') ?? '';
        if (strictness.spendsCode === true) await (await provider.AuthorizationCode.find(code))?.destroy();
        // RFC 6749, section 5.2, asks for a challenge if the client has used the header.
        if (method === 'client_secret_basic') context.set('www-authenticate', 'Basic realm="tokens"');
        return void Object.assign(context, { status: 401, body: { error: 'invalid_client' } });
      }
      await next();
      if (strictness !== undefined && context.path.startsWith('/.well-known/')) Object.assign(context.body as object, { token_endpoint_auth_methods_supported: strictness.lists });
      const body = context.body as { id_token?: string | undefined } | undefined;
      if (this.lie !== undefined && body?.id_token !== undefined) body.id_token = this.falsify(body.id_token, this.lie);
    });
    const handle = provider.callback();
    this.server.on('request', (request, response) => void handle(request, response));
  }

  private falsify(token: string, { claims, signature }: Lie): string | undefined {
    if (signature === 'left-out') return undefined;
    const header = { alg: signature === 'none' ? 'none' : signature === 'client-secret' ? 'HS256' : 'RS256', kid: 'key' };
    const payload = { ...JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString()), ...claims };
    const signed = [header, payload].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    if (signature === 'none') return `${signed}.`;
    if (signature === 'client-secret') return `${signed}.${createHmac('sha256', CLIENT.clientSecret).update(signed).digest('base64url')}`;
    const key: KeyObject = signature === 'other-key' ? generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey : this.key;
    return `${signed}.${createSign('sha256').update(signed).sign(key, 'base64url')}`;
  }
}

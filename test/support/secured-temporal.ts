import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Identity } from '@holdfast/domain';
import { X509Issuer } from '@holdfast/infra/certificates';
import { locateHaproxy } from '@holdfast/infra/toolchain';
import { accepts } from '../../services/cli/src/stack/probes.js';
import { eventually } from './api-client.js';
import { toolsDirectory } from './event-store-server.js';
import { freePort } from './free-ports.js';
import { TemporalProcess } from './temporal-process.js';

export const NAMESPACE = 'platform';
const SERVER_NAME = 'temporal.example.org';
/** The server's certificate names this address, and not the one in `env`. */
export const CERTIFIED_ADDRESS = '127.0.0.2';
/** `restricted` may not call the operator service, like every key of Temporal Cloud. */
export const API_KEYS = { full: 'key-of-an-administrator', restricted: 'key-of-a-writer' };
const GRPC = { permissionDenied: 7, unauthenticated: 16 };

/**
 * The real Temporal server behind a real HAProxy that requires TLS, a client certificate and an API key. The development server cannot
 * require them itself.
 */
export class SecuredTemporal {
  private readonly folder = mkdtempSync(join(tmpdir(), 'holdfast-secured-'));
  private proxy: ChildProcess | undefined;

  private constructor(
    readonly server: TemporalProcess,
    private readonly port: number,
  ) {}

  static async start(): Promise<SecuredTemporal> {
    const secured = new SecuredTemporal(await TemporalProcess.make(), await freePort());
    await Promise.all([secured.server.start(NAMESPACE), secured.writeCertificates()]);
    await secured.startProxy();
    return secured;
  }

  /** What a process needs to be let in. */
  get env() {
    return {
      TEMPORAL_ADDRESS: `127.0.0.1:${this.port}`,
      TEMPORAL_NAMESPACE: NAMESPACE,
      TEMPORAL_API_KEY: API_KEYS.full,
      TEMPORAL_TLS_SERVER_NAME: SERVER_NAME,
      TEMPORAL_TLS_SERVER_CA_CERT_PATH: this.file('authority.crt'),
      TEMPORAL_TLS_CLIENT_CERT_PATH: this.file('client.crt'),
      TEMPORAL_TLS_CLIENT_KEY_PATH: this.file('client.crt.key'),
    };
  }

  /** NAME.crt and NAME.crt.key, of authority, server, client, expired-client, other-authority and other-client. */
  file(name: string): string {
    return join(this.folder, name);
  }

  async remove(): Promise<void> {
    if (this.proxy?.kill('SIGKILL') === true) await once(this.proxy, 'exit');
    await this.server.remove();
    rmSync(this.folder, { recursive: true, force: true });
  }

  private async writeCertificates(): Promise<void> {
    const issuer = new X509Issuer();
    const day = (days: number): Date => new Date(Date.now() + days * 24 * 60 * 60_000);
    const request = (name: string, from = 0) => ({ name, addresses: [name], issuedAt: day(from), expiresAt: day(from + 1) });
    const [authority, other] = [await issuer.makeAuthority(request('authority')), await issuer.makeAuthority(request('other'))];
    const identities: Record<string, Identity> = {
      authority,
      server: await issuer.issue(authority, { ...request(SERVER_NAME), addresses: [SERVER_NAME, CERTIFIED_ADDRESS] }),
      client: await issuer.issue(authority, request('holdfast')),
      'expired-client': await issuer.issue(authority, request('holdfast', -2)),
      'other-authority': other,
      'other-client': await issuer.issue(other, request('holdfast')),
    };
    for (const [name, { certificate, key }] of Object.entries(identities)) {
      writeFileSync(this.file(`${name}.crt`), certificate);
      writeFileSync(this.file(`${name}.crt.key`), key);
    }
  }

  private async startProxy(): Promise<void> {
    const refuse = (code: number): string => `http-request return status 200 content-type application/grpc lf-string '%[str()]' hdr grpc-status ${code} hdr grpc-message 'Request unauthorized.'`;
    writeFileSync(this.file('haproxy.cfg'), `global
  maxconn 100
listen temporal
  mode http
  timeout connect 5s
  timeout client 5m
  timeout server 5m
  bind 127.0.0.1:${this.port},${CERTIFIED_ADDRESS}:${this.port} ssl crt ${this.file('server.crt')} ca-file ${this.file('authority.crt')} verify required alpn h2
  acl full req.fhdr(authorization) -m str 'Bearer ${API_KEYS.full}'
  acl restricted req.fhdr(authorization) -m str 'Bearer ${API_KEYS.restricted}'
  ${refuse(GRPC.unauthenticated)} if !full !restricted
  ${refuse(GRPC.permissionDenied)} if restricted { path_sub OperatorService }
  server temporal ${this.server.address} proto h2
`);
    const program = locateHaproxy(toolsDirectory());
    if (program === undefined) throw new Error('HAProxy is not installed. Run: ./holdfast install');
    this.proxy = spawn(program, ['-db', '-f', this.file('haproxy.cfg')], { stdio: ['ignore', 'ignore', 'inherit'] });
    await eventually('HAProxy accepts connections', 30_000, async () => (await accepts(this.port)) || undefined);
  }
}

import * as http from 'node:http';
import * as https from 'node:https';
import type { PasswordLogin, ServerAddress } from '@holdfast/domain';
import { keptConnections } from '@holdfast/infra/networks';
import { AnswerTooLarge, requireOwnListener, tlsTo, unprovenOr } from './connection-checks.js';
import { loginsToTry } from './either-password.js';
import { EngineNodeError, fieldOf, NodeNotAnswering } from './node-errors.js';

const TIMEOUT_MS = 60_000;
export const ANSWER_BYTES_MAX = 64 * 1024 ** 2;

export interface HttpCall {
  readonly method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  /** With its query. Servers log it, so it must hold no secret. */
  readonly path: string;
  /** Anything but text is sent as JSON. */
  readonly body?: string | object | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  /** For the whole call. Default: a minute. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface HttpAnswer {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly text: string;
}

/** Calls one server, over a connection that stays open until `close`. The server's certificate is verified before the login is sent. */
export class HttpSession {
  private readonly agent: http.Agent;

  /** @param identity a client key and certificate, PEM */
  constructor(
    private readonly server: ServerAddress,
    private readonly login?: PasswordLogin,
    identity?: { readonly key: string; readonly cert: string },
  ) {
    const tls = identity === undefined ? tlsTo(server) : { ...identity, ca: server.authority };
    this.agent = server.authority === undefined ? new http.Agent({ keepAlive: true }) : new https.Agent({ keepAlive: true, ...tls });
  }

  /** Returns an answer of any status. Throws NodeNotAnswering or ServerNotProven if there is none. */
  async call(call: HttpCall): Promise<HttpAnswer> {
    const [first, ...others] = this.login === undefined ? [] : loginsToTry(this.login);
    let answer = await this.callAs(first, call);
    // A server carries out nothing for a login that it refuses.
    for (const login of others) if (answer.status === 401) answer = await this.callAs(login, call);
    return answer;
  }

  close(): void {
    this.agent.destroy();
  }

  private async callAs(login: PasswordLogin | undefined, call: HttpCall): Promise<HttpAnswer> {
    const { server } = this;
    const timeoutMs = call.timeoutMs ?? TIMEOUT_MS;
    if (server.authority === undefined) await requireOwnListener(server);
    const timeout = AbortSignal.timeout(timeoutMs);
    try {
      return await this.read(await this.send(login, call, call.signal === undefined ? timeout : AbortSignal.any([timeout, call.signal])));
    } catch (error) {
      call.signal?.throwIfAborted();
      const known = unprovenOr(server, error, fieldOf(error, 'code'));
      if (known instanceof EngineNodeError || known instanceof AnswerTooLarge) throw known;
      const [why, code] = timeout.aborted ? [`no response within ${timeoutMs} ms`, 'ETIMEDOUT'] : [fieldOf(error, 'message'), fieldOf(error, 'code')];
      throw new NodeNotAnswering(server.name, `${server.machine.address}:${server.port}`, why, code);
    }
  }

  private send(login: PasswordLogin | undefined, { method = 'GET', path, body, headers }: HttpCall, signal: AbortSignal): Promise<http.IncomingMessage> {
    const { server, agent } = this;
    const text = typeof body === 'object' ? JSON.stringify(body) : body;
    const options = {
      agent,
      signal,
      method,
      path,
      host: server.machine.address,
      port: server.port,
      auth: login && `${login.user}:${login.password}`,
      headers: {
        ...(typeof body === 'object' && { 'content-type': 'application/json' }),
        ...(text !== undefined && { 'content-length': Buffer.byteLength(text) }),
        ...headers,
      },
    };
    return new Promise((resolve, reject) => {
      const request = (server.authority === undefined ? http : https).request(options, resolve).on('error', reject);
      // After status 101, a request closes without a response or an error, and ignores its signal.
      request.on('close', () => reject(new Error('the connection was closed'))).end(text);
    });
  }

  private async read(response: http.IncomingMessage): Promise<HttpAnswer> {
    const pieces: Buffer[] = [];
    let bytes = 0;
    for await (const piece of response as AsyncIterable<Buffer>) {
      bytes += piece.length;
      if (bytes > ANSWER_BYTES_MAX) throw new AnswerTooLarge(`${this.server.name}: its server sent more than ${ANSWER_BYTES_MAX} bytes in one response.`);
      pieces.push(piece);
    }
    return { status: response.statusCode ?? 0, headers: response.headers, text: Buffer.concat(pieces).toString() };
  }
}

/** One call. Within an activity, it reuses the connection of an earlier one. It is never repeated here, since the server may have carried it out. */
export const callHttp = async (server: ServerAddress, login: PasswordLogin | undefined, call: HttpCall): Promise<HttpAnswer> => {
  const kept = keptConnections();
  const key = JSON.stringify(['http', server.name, server.machine.address, server.port, server.authority, login]);
  const session = (kept?.take(key) as HttpSession | undefined) ?? new HttpSession(server, login);
  try {
    const answer = await session.call(call);
    if (kept === undefined) session.close();
    else kept.keep(key, session);
    return answer;
  } catch (error) {
    session.close();
    throw error;
  }
};

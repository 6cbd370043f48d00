import type { EngineNode, PasswordLogin, ServerAddress } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { HttpSession, type HttpAnswer, type HttpCall } from '../kit/http.js';
import { EngineNodeError, NodeNotAnswering } from '../kit/node-errors.js';
import { LAYOUT } from './layout.js';

const REASON_LENGTH_MAX = 600;
/** The code of a server that runs, and has no cluster manager or users yet, or is overloaded. */
export const NOT_READY = 'not-ready';
const PASSING =
  /node_(?:closed|disconnected|not_connected)_exception|connect_transport|timeout_exception|failed_to_commit|not_(?:cluster_manager|master)_|not initialized/;

export class RequestRefused extends EngineNodeError {
  override readonly name = 'RequestRefused';
  constructor(
    nodeName: string,
    { method = 'GET', path }: HttpCall,
    readonly status: number,
    readonly reason: string,
  ) {
    super(nodeName, `OpenSearch answered ${method} ${path.replace(/\?.*/, '')} with status ${status}: ${reason}`);
  }
}

/** The REST API of one server. Throws NodeNotAnswering where waiting may help, and otherwise RequestRefused. */
export type Api = <Answer = unknown>(method: NonNullable<HttpCall['method']>, path: string, body?: object) => Promise<Answer>;

const reasonIn = (text: string): string => {
  const reasons = new Set([...text.matchAll(/"(?:reason|message)":"((?:[^"\\]|\\.)*)"/g)].map(([, reason]) => reason));
  return ([...reasons].join('; ') || text).slice(0, REASON_LENGTH_MAX);
};

export const apiOver =
  (server: ServerAddress, send: (call: HttpCall) => Promise<Pick<HttpAnswer, 'status' | 'text'>>): Api =>
  async <Answer>(method: NonNullable<HttpCall['method']>, path: string, body?: object): Promise<Answer> => {
    const { status, text } = await send({ method, path, body });
    if (status < 300) return JSON.parse(text || '{}') as Answer;
    if ([408, 429, 503, 504].includes(status) || (status === 500 && PASSING.test(text))) {
      throw new NodeNotAnswering(server.name, `${server.machine.address}:${server.port}`, reasonIn(text), NOT_READY);
    }
    throw new RequestRefused(server.name, { method, path }, status, reasonIn(text));
  };

type Limits = Pick<HttpCall, 'signal' | 'timeoutMs'>;

const inSession = <T>(node: EngineNode, session: HttpSession, work: (api: Api) => Promise<T>, limits: Limits): Promise<T> => {
  const api = apiOver(node, async (call) => {
    if (call.method !== 'GET') await node.machine.assertFencingToken();
    return session.call({ ...call, ...limits });
  });
  return work(api).finally(() => session.close());
};

export const withLogin = <T>(node: EngineNode, login: PasswordLogin, work: (api: Api) => Promise<T>, limits: Limits = {}): Promise<T> =>
  inSession(node, new HttpSession(node, login), work, limits);

/** For what the security plugin lets no user do: reading password hashes, and restoring the global state. */
export const withAdminCertificate = async <T>(node: EngineNode, work: (api: Api) => Promise<T>, limits: Limits = {}): Promise<T> => {
  const pem = await readIfThere(node.machine, LAYOUT.adminIdentity);
  if (pem === undefined) throw new NodeNotAnswering(node.name, `${node.machine.address}:${node.port}`, 'its server has never started', '');
  return inSession(node, new HttpSession(node, undefined, { key: pem, cert: pem }), work, limits);
};

/** For `catch`: turns a refusal with this status into undefined. */
export const unlessStatus =
  (status: number) =>
  (error: unknown): undefined => {
    if (error instanceof RequestRefused && error.status === status) return undefined;
    throw error;
  };

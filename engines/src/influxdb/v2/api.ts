import type { EngineNode } from '@holdfast/domain';
import { callHttp, type HttpCall } from '../../kit/http.js';
import { WrongNodeState } from '../../kit/node-errors.js';
import { tooLarge } from '../../kit/node-output.js';
import { LAYOUT, OPERATOR_TOKEN } from '../layout.js';

export interface Resource {
  readonly id: string;
  readonly name?: string;
  readonly orgID?: string;
  /** Of a login for `/query` and `/write`: its user name. */
  readonly token?: string;
  readonly permissions?: readonly { readonly resource: { readonly id?: string } }[];
}

const PAGE = 100;

/** The management API, as the operator. A path without a leading slash is below `/api/v2/`. */
export class Api {
  private constructor(
    private readonly node: EngineNode,
    private readonly token: string,
  ) {}

  static async on(node: EngineNode): Promise<Api> {
    await node.machine.assertFencingToken();
    return new Api(node, await node.machine.readFile(`${LAYOUT.data}/${OPERATOR_TOKEN}`));
  }

  async call<Answer = Resource>(method: NonNullable<HttpCall['method']>, route: string, body?: object): Promise<Answer> {
    const path = route.startsWith('/') ? route : `/api/v2/${route}`;
    const { status, text } = await callHttp(this.node, undefined, { method, path, body, headers: { authorization: `Token ${this.token}` } });
    // A backup may have replaced the token meanwhile.
    const current = status === 401 ? await Api.on(this.node) : this;
    if (current.token !== this.token) return current.call(method, route, body);
    // A search by name that finds nothing is answered with 404.
    if (status >= 300 && !(status === 404 && method === 'GET'))
      throw new WrongNodeState(this.node.name, `its server answered ${method} ${path} with status ${status}: ${text.trim().slice(0, 300)}`);
    return JSON.parse(text || '{}') as Answer;
  }

  async list(route: string, filter: Record<string, string> = {}): Promise<Resource[]> {
    const answer = await this.call<object>('GET', `${route}?${new URLSearchParams(filter).toString()}`);
    return (Object.values(answer).find(Array.isArray) as Resource[] | undefined) ?? [];
  }

  /**
   * Returns the ids on all pages.
   * @param by how the route is paged
   * @param bytesMax for the ids alone, since the server lists more than it stores, such as links
   */
  async listIds(route: string, by: 'after' | 'offset', bytesMax: number, filter: Record<string, string> = {}): Promise<string[]> {
    let bytes = 0;
    for (const all: string[] = []; ;) {
      const last = all.at(-1);
      const page = await this.list(route, { ...filter, limit: String(PAGE), ...(last && { [by]: by === 'after' ? last : String(all.length) }) });
      const ids = page.map(({ id }) => id);
      bytes += Buffer.byteLength(JSON.stringify(ids));
      if (bytes > bytesMax) throw tooLarge(this.node.name, `the list of ${route}`, bytesMax);
      all.push(...ids);
      if (page.length < PAGE) return all;
    }
  }

  /** Returns the id. */
  async ensure(route: string, fields: Record<string, string>, filter = fields): Promise<string> {
    return ((await this.list(route, filter))[0] ?? (await this.call<Resource>('POST', route, fields))).id;
  }
}

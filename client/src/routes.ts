// The types of each route's parameters, body and response. They need no other package, so they resolve wherever the library is installed.
import type { components, paths } from './schema.generated.js';

/** The API's named types, such as `Schemas['Cluster']`. */
export type Schemas = components['schemas'];

export interface RequestOptions {
  /** Such as `If-Match`. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** Identifies a change, also to a later run of the program. Random by default. */
  readonly idempotencyKey?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Overrides the client's option. */
  readonly timeoutMs?: number | undefined;
  /** Overrides the client's option. */
  readonly retryMs?: number | undefined;
}

type Values = Readonly<Record<string, string | number | boolean | undefined>>;

/** A request to any route. */
export interface Call extends RequestOptions {
  readonly params?: { readonly path?: Values | undefined; readonly query?: Values | undefined; readonly header?: Values | undefined } | undefined;
  readonly body?: unknown;
}

type Method = 'get' | 'post' | 'put' | 'delete';
type Json<Content> = Content extends { content: { 'application/json': infer Body } } ? Body : never;
type IsOptional<Fields> = Record<never, never> extends Fields ? true : false;

type ParamsOf<Route> = Route extends { parameters: infer Params } ? (IsOptional<Params> extends true ? { params?: Params } : { params: Params }) : never;
type BodyOf<Route> = Route extends { requestBody: infer Body }
  ? { body: Json<Body> }
  : Route extends { requestBody?: infer Body }
    ? { body?: Json<Body> }
    : never;
type CallOf<Route> = ParamsOf<Route> & BodyOf<Route> & RequestOptions;

export type PathWith<Verb extends Method> = { [Path in keyof paths]: paths[Path][Verb] extends { responses: object } ? Path : never }[keyof paths];

export type ArgumentsOf<Route> = IsOptional<CallOf<Route>> extends true ? [options?: CallOf<Route>] : [options: CallOf<Route>];

type ContentOf<Response> = Response extends { content: infer Content } ? Content[keyof Content] : undefined;

/** The body of a successful response. */
export type ResultOf<Route> = Route extends { responses: infer Responses } ? ContentOf<Responses[keyof Responses & (200 | 201 | 202 | 204)]> : never;

export type ListPath = { [Path in PathWith<'get'>]: ResultOf<paths[Path]['get']> extends { items: unknown[] } ? Path : never }[PathWith<'get'>];

export type ItemOf<Route> = ResultOf<Route> extends { items: (infer Item)[] } ? Item : never;

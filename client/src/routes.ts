// The types of each route's parameters, body and response. They need no other package, so they resolve wherever the library is installed.
import type { components, EngineName, NumericParameter, paths } from './schema.generated.js';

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

/** A query is sent as text, so its numbers and flags may be given as such or as strings. */
type QueryOf<Query> = { [Name in keyof Query]: Query[Name] | (Name extends NumericParameter ? number : never) | FlagOf<Query[Name]> };
type FlagOf<Value> = Value extends 'true' ? boolean : never;
type WithQuery<Params> = { [Place in keyof Params]: Place extends 'query' ? QueryOf<Params[Place]> : Params[Place] };

/** Passes a name that is known only at run time, such as a `string`. The API ignores case. */
type Checked<Engine extends string> = IsOptional<Record<Engine, true>> extends true ? Engine : Lowercase<Engine> extends EngineName ? Engine : never;
type WithEngine<Body, Engine> = Body extends readonly unknown[]
  ? WithEngine<Body[number], Engine>[]
  : { [Name in keyof Body]: Name extends 'engine' ? Engine : Name extends 'input' | 'clusters' ? WithEngine<Body[Name], Engine> : Body[Name] };
type CheckedBody<Body, Engine extends string> = WithEngine<Body, EngineName | (Engine extends unknown ? Checked<Engine> : never)>;

/** Where bodies name an engine. */
interface NamingEngine<Engine> {
  body?: { engine?: Engine; input?: { engine?: Engine }; clusters?: { engine?: Engine }[] };
}

type ParamsOf<Route> = Route extends { parameters: infer Params }
  ? IsOptional<Params> extends true
    ? { params?: WithQuery<Params> }
    : { params: WithQuery<Params> }
  : never;
type BodyOf<Route, Engine extends string> = Route extends { requestBody: infer Body }
  ? { body: CheckedBody<Json<Body>, Engine> }
  : Route extends { requestBody?: infer Body }
    ? { body?: CheckedBody<Json<Body>, Engine> }
    : never;
type CallOf<Route, Engine extends string> = ParamsOf<Route> & BodyOf<Route, Engine> & RequestOptions;

export type PathWith<Verb extends Method> = { [Path in keyof paths]: paths[Path][Verb] extends { responses: object } ? Path : never }[keyof paths];

/** No route takes the first branch. The compiler infers `Engine` from it, which it cannot do from a body that depends on the path. */
export type ArgumentsOf<Route, Engine extends string = string> = [Route] extends [never]
  ? [options: NamingEngine<Engine>]
  : IsOptional<CallOf<Route, string>> extends true
    ? [options?: CallOf<Route, Engine>]
    : [options: CallOf<Route, Engine>];

type ContentOf<Response> = Response extends { content: infer Content } ? Content[keyof Content] : undefined;

/** The body of a successful response. */
export type ResultOf<Route> = Route extends { responses: infer Responses } ? ContentOf<Responses[keyof Responses & (200 | 201 | 202 | 204)]> : never;

export type ListPath = { [Path in PathWith<'get'>]: ResultOf<paths[Path]['get']> extends { items: unknown[] } ? Path : never }[PathWith<'get'>];

export type ItemOf<Route> = ResultOf<Route> extends { items: (infer Item)[] } ? Item : never;

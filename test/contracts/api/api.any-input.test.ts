// Whatever a request holds, the answer is not a 5xx: values for every parameter and body of the OpenAPI document, well formed and not.
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import * as fc from 'fast-check';
import type { Arbitrary } from 'fast-check';
import '../../support/same-examples.js';
import { ApiHarness } from './api.harness.js';

type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';
interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
}
interface Operation {
  readonly parameters?: readonly { readonly name: string; readonly in: 'path' | 'query' | 'header'; readonly schema: Schema }[];
  readonly requestBody?: { readonly content: { readonly 'application/json': { readonly schema: Schema } } };
}

const document = JSON.parse(readFileSync(new URL('../../../services/api/openapi.generated.json', import.meta.url), 'utf8')) as {
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Record<string, Schema> };
};
const OPERATIONS = Object.entries(document.paths).flatMap(([path, item]) => Object.entries(item).map(([method, operation]) => [`${method.toUpperCase()} ${path}`, path, operation] as const));
const RUNS = 60;

let api: ApiHarness;
/** Names and ids of what is there, so that requests come further than to the first refusal. */
const known: string[] = ['postgresql', '18', 'local', 'SMALL-1C-1G', 'token:admin', 'primary-replica'];
beforeAll(async () => {
  api = await ApiHarness.open({ temporal: { answer: async () => undefined, check: async () => undefined,
    runOf: async () => undefined, decode: async (payloads) => [...payloads], encode: async (payloads) => [...payloads] } });
  api.project();
  const { operation } = (await api.post('/clusters', { name: 'fuzzed', engine: 'postgresql', version: '18', nodes: 3 })).body;
  const { nodes } = await api.facts.deployed(operation.cluster.id);
  known.push('fuzzed', operation.cluster.id, operation.id, `cluster-${operation.cluster.id}`, `operation-${operation.id}`, ...nodes.flatMap(({ id, name }) => [id, name]));
}, 60_000);
afterAll(() => api.close());

const HOSTILE = ['', '\0', 'a\0b', '%', '%00', '%zz', "'; drop table x; --", '../..', '\ud800', '\u202e', '__proto__', 'constructor', 'null', '-1', '1e999', '9'.repeat(40), 'x'.repeat(5000), '{}', '2001-01-01T00:00:00Z', '0000-01-01T00:00:00Z', '9999-12-31T23:59:59.999999999+23:59', 'e30', 'W10', 'bnVsbA', 'WyJhIl0', 'WzEsMl0', 'AA', 'WyJcdTAwMDAiLCJhIl0'];
const text = fc.oneof(
  fc.integer().map((at) => known[Math.abs(at) % known.length] ?? ''),
  fc.constantFrom(...HOSTILE),
  fc.string({ unit: 'binary', maxLength: 40 }),
);
const junk: Arbitrary<unknown> = fc.oneof(text, fc.double(), fc.boolean(), fc.constant(null), fc.constant([]), fc.constant({}), fc.jsonValue({ maxDepth: 2 }));

/** Mostly what the schema asks for, and now and then anything. */
const valueOf = (schema: Schema): Arbitrary<unknown> => fc.oneof({ weight: 6, arbitrary: wellFormed(schema) }, { weight: 1, arbitrary: junk });
const wellFormed = (schema: Schema): Arbitrary<unknown> => {
  if (schema.$ref !== undefined) return wellFormed(document.components.schemas[schema.$ref.split('/').at(-1) ?? ''] ?? {});
  const choices = schema.anyOf ?? schema.oneOf;
  if (choices !== undefined) return fc.oneof(...choices.map(valueOf));
  if (schema.const !== undefined) return fc.constant(schema.const);
  if (schema.enum !== undefined) return fc.constantFrom(...schema.enum);
  switch (schema.type) {
    case 'object': {
      const fields = Object.fromEntries(Object.entries(schema.properties ?? {}).map(([name, field]) => [name, valueOf(field)]));
      return fc.record(fields, { requiredKeys: [...(schema.required ?? [])] });
    }
    case 'array':
      return fc.array(valueOf(schema.items ?? {}), { maxLength: 4 });
    case 'integer':
    case 'number':
      return fc.oneof(fc.integer({ min: -2, max: 20 }), fc.double());
    case 'boolean':
      return fc.boolean();
    default:
      return text;
  }
};

/** Half of a surrogate pair cannot be percent-encoded; a client could only send its bytes, which Fastify refuses. */
const encode = (value: unknown): string => encodeURIComponent(Buffer.from(typeof value === 'string' ? value : JSON.stringify(value)).toString());

describe('any input', () => {
  it.each(OPERATIONS)('%s is never answered with a 5xx', async (route, path, { parameters = [], requestBody }) => {
    const method = route.split(' ')[0] as Method;
    const of = (place: 'path' | 'query') => fc.record(Object.fromEntries(parameters.filter((parameter) => parameter.in === place).map(({ name, schema }) => [name, valueOf(schema)])), { requiredKeys: place === 'path' ? undefined : [] });
    const body = requestBody === undefined ? fc.constant(undefined) : valueOf(requestBody.content['application/json'].schema);
    await fc.assert(
      fc.property(of('path'), of('query'), body, async (names, query, content) => {
        const address = path.replaceAll(/\{(\w+)\}/g, (_, name: string) => encode((names as Record<string, unknown>)[name]));
        const search = Object.entries(query).map(([name, value]) => `${name}=${encode(value)}`).join('&');
        // A stream of events would not end: its last check refuses this one.
        const headers: Record<string, string> = path === '/v1/events' ? { 'last-event-id': 'none' } : {};
        const reply = await api.request(method, `/${address}?${search}`, content, { 'x-correlation-id': 'fuzz', ...headers });
        // Well-formed credentials are checked with their cloud, and there is none here.
        if (route === 'POST /v1/cloud-accounts' && reply.body.code === 'cloud-unavailable') return;
        if (reply.status >= 500) throw new Error(`${method} ${address}?${search} ${JSON.stringify(content)}: ${reply.status} ${JSON.stringify(reply.body)} ${api.log.filter((line) => line.includes('"err"')).at(-1) ?? ''}`);
      }),
      { numRuns: RUNS },
    );
    expect((await api.get('/catalogue/plans')).status).toBe(200);
  }, 300_000);
});

import { OPERATIONS } from '@holdfast/workflows/operations';

/** As much of JSON Schema as the API's description uses. */
interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly example?: unknown;
  readonly format?: string;
  readonly minimum?: number;
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly minItems?: number;
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
}

interface Description {
  readonly parameters?: readonly { readonly name: string; readonly in: string; readonly required?: boolean; readonly schema?: Schema }[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema?: Schema }>> };
}

export interface Sample {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly body?: unknown;
}

const DAY_MS = 86_400_000;

export const parametersOf = (route: string): string[] => [...route.matchAll(/\{(\w+)\}/g)].map(([, name = '']) => name);

/** Makes the smallest well-formed request of any route from the OpenAPI document. */
export class RequestSamples {
  constructor(private readonly document: { paths: Record<string, Record<string, Description>>; components: { schemas: Record<string, Schema> } }) {}

  /** @param text the value of every required text that has no example */
  of(route: string, parameters: Readonly<Record<string, string>>, text = 'sample'): Sample {
    const [method, template] = route.split(' ') as [Sample['method'], string];
    const path = template.replaceAll(/\{(\w+)\}/g, (_, name: string) => encodeURIComponent(parameters[name] ?? 'nothing'));
    const { query, body } = this.describe(route);
    const search = query.filter(({ required }) => required).map(({ name, schema = {} }) => `${name}=${String(this.valueOf(schema, text))}`);
    // An operation asks for the name of its node or cluster.
    const confirm = body?.properties?.['confirm'] && { confirm: parameters[route.includes('{node}') ? 'node' : 'cluster'] ?? text };
    return { method, path: `${path}?${search.join('&')}`, body: body && { ...(this.valueOf(body, text) as object), ...confirm } };
  }

  /** The request once for each text field of its query and body, with the value in that field. */
  withEachField(route: string, sample: Sample, value: string): Sample[] {
    const { query, body } = this.describe(route);
    return [
      ...query.filter(({ name }) => name !== 'reason').map(({ name }) => ({ ...sample, path: `${sample.path}&${name}=${value}` })),
      ...(body === undefined ? [] : this.variants(body, sample.body, value)).map((variant) => ({ ...sample, body: variant })),
    ];
  }

  private variants(given: Schema, plain: unknown, value: string): unknown[] {
    const schema = this.resolved(given);
    const choices = schema.oneOf ?? schema.anyOf;
    if (choices !== undefined) return choices.flatMap((choice) => this.variants(choice, this.valueOf(choice, 'sample'), value));
    if (schema.type === 'string') return (schema.enum ?? schema.const ?? schema.format) === undefined ? [value] : [];
    if (schema.items !== undefined) return this.variants(schema.items, this.valueOf(schema.items, 'sample'), value).map((item) => [item]);
    const fields = Object.entries(schema.properties ?? {}).filter(([name]) => name !== 'reason');
    return fields.flatMap(([name, field]) => this.variants(field, this.valueOf(field, 'sample'), value).map((variant) => ({ ...(plain as object), [name]: variant })));
  }

  private describe(route: string): { query: NonNullable<Description['parameters']>; body: Schema | undefined } {
    const [method = '', path = ''] = route.split(' ');
    const { parameters = [], requestBody } = this.document.paths[path]?.[method.toLowerCase()] ?? {};
    const body = requestBody?.content['application/json']?.schema;
    // The description of a DELETE calls all fields optional, since the query may have them.
    const required = Object.entries(OPERATIONS.find((operation) => operation.route === route)?.input ?? {}).flatMap(([name, field]) => (field.required === true ? [name] : []));
    // An allowlist needs one of several fields, which the description cannot say.
    if (route === 'PUT /v1/clusters/{cluster}/allowlist') required.push('allow');
    return { query: parameters.filter((parameter) => parameter.in === 'query'), body: body && { required, ...this.resolved(body) } };
  }

  private valueOf(given: Schema, text: string): unknown {
    const schema = this.resolved(given);
    const [choice] = schema.oneOf ?? schema.anyOf ?? [];
    const fixed = schema.const ?? schema.enum?.[0] ?? (schema.type === 'array' ? undefined : schema.example);
    if (fixed !== undefined || choice !== undefined) return fixed ?? this.valueOf(choice!, text);
    if (schema.type === 'string') return schema.format === 'date-time' ? new Date(Date.now() + DAY_MS).toISOString() : text;
    if (schema.type === 'array') return Array.from({ length: schema.minItems ?? 0 }, () => this.valueOf(schema.items ?? {}, text));
    if (schema.type === 'object') return Object.fromEntries((schema.required ?? []).map((name) => [name, this.valueOf(schema.properties?.[name] ?? {}, text)]));
    return schema.type === 'boolean' ? false : (schema.minimum ?? 1);
  }

  private resolved(schema: Schema): Schema {
    return schema.$ref === undefined ? schema : this.document.components.schemas[schema.$ref.split('/').at(-1) ?? '']!;
  }
}

// Checks requests and answers against a vendor's OpenAPI document. The documents are not in the repository.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ValidateFunction } from 'ajv';
import { Ajv2020 } from 'ajv/dist/2020.js';
import formats from 'ajv-formats';
import type { FrontAnswer, FrontRequest } from './types.js';

type Schema = Record<string, unknown>;
type Direction = 'request' | 'answer';

interface Parameter {
  name: string;
  in: string;
  required?: boolean;
  schema: Schema;
}

interface Message {
  required?: boolean;
  content?: Record<string, { schema?: Schema }>;
}

interface Operation {
  deprecated?: boolean;
  parameters?: Parameter[];
  requestBody?: Message;
  responses: Record<string, Message>;
}

export interface OpenApi {
  servers: { url: string }[];
  paths: Record<string, Record<string, Operation>>;
}

const ANNOTATIONS = new Set(['description', 'example', 'examples', 'discriminator', 'nullable', 'default']);

const newAjv = (coerceTypes: 'array' | false): Ajv2020 => {
  const ajv = new Ajv2020({
    strict: false,
    allErrors: true,
    logger: false,
    validateSchema: false,
    unicodeRegExp: false,
    code: { optimize: false },
    coerceTypes,
  });
  formats.default(ajv);
  return ajv.addFormat('decimal', /^-?\d+(?:\.\d+)?$/);
};

export class ApiDocument {
  private readonly ajv = { body: newAjv(false), parameters: newAjv('array') };
  private readonly validators = new Map<object, ValidateFunction>();
  private readonly routes;

  constructor(private readonly document: OpenApi) {
    const base = new URL(document.servers[0]!.url).pathname.replace(/\/$/, '');
    this.routes = Object.entries(document.paths)
      .map(([path, item]) => ({
        item,
        names: [...path.matchAll(/\{(.+?)\}/g)].map((match) => match[1]!),
        pattern: new RegExp(`^${base}${path.replaceAll(/\{.+?\}/g, '([^/]+)')}$`),
      }))
      .sort((a, b) => a.names.length - b.names.length);
  }

  /** Stricter than the document: deprecated calls, unknown query parameters and unknown members at the top of the body are problems too. */
  requestProblems(request: FrontRequest): string[] {
    const at = `${request.method} ${request.url.pathname}`;
    const found = this.find(request);
    if (found === undefined) return [`${at}: the document has no such call`];
    const { operation, path } = found;
    const { searchParams } = request.url;
    const query = Object.fromEntries([...searchParams.keys()].map((name) => [name, searchParams.getAll(name)]));
    const validate = this.validator(operation, 'parameters', () => ({
      properties: { path: this.parameters(operation, 'path'), query: this.parameters(operation, 'query') },
    }));
    return [
      ...(operation.deprecated ? ['the call is deprecated'] : []),
      ...problemsOf(validate, { path, query }, 'parameters'),
      ...(request.body === '' || request.headers['content-type']?.startsWith('application/json') ? [] : ['the content type is not JSON']),
      ...this.bodyProblems(this.resolve(operation.requestBody ?? {}), request.body, 'request'),
    ].map((problem) => `${at}: ${problem}`);
  }

  answerProblems(request: FrontRequest, { status, body }: FrontAnswer): string[] {
    const responses = this.find(request)?.operation.responses;
    if (responses === undefined) return [];
    const group = Math.floor(status / 100);
    const response = responses[status] ?? responses[`${group}xx`] ?? responses[`${group}XX`] ?? (status >= 400 ? responses['default'] : undefined);
    const problems = response === undefined ? ['the document has no such status'] : this.bodyProblems(this.resolve(response), body, 'answer');
    return problems.map((problem) => `answer ${status} to ${request.method} ${request.url.pathname}: ${problem}`);
  }

  private find({ method, url }: FrontRequest): { operation: Operation; path: Record<string, string> } | undefined {
    for (const { item, names, pattern } of this.routes) {
      const operation = item[method.toLowerCase()];
      const match = operation && pattern.exec(url.pathname);
      if (match) return { operation: this.resolve(operation), path: Object.fromEntries(names.map((name, at) => [name, decodeURIComponent(match[at + 1]!)])) };
    }
    return undefined;
  }

  private parameters(operation: Operation, place: string): Schema {
    const parameters = (operation.parameters ?? []).map((parameter) => this.resolve(parameter)).filter((parameter) => parameter.in === place);
    return {
      properties: Object.fromEntries(parameters.map(({ name, schema }) => [name, this.plain(schema, 'request')])),
      required: parameters.filter(({ required }) => required).map(({ name }) => name),
      additionalProperties: false,
    };
  }

  private bodyProblems(message: Message, text: string, direction: Direction): string[] {
    const schema = message.content?.['application/json']?.schema;
    if (schema === undefined) return text === '' ? [] : ['the document expects no body'];
    const validate = this.validator(message, 'body', () => ({
      ...this.plain(schema, direction),
      ...(direction === 'request' && { unevaluatedProperties: false }),
    }));
    let body: unknown;
    try {
      body = JSON.parse(text === '' && direction === 'request' && !message.required ? '{}' : text);
    } catch {
      return ['the body is not JSON'];
    }
    return problemsOf(validate, body, 'body');
  }

  private validator(key: object, kind: 'body' | 'parameters', schema: () => Schema): ValidateFunction {
    if (!this.validators.has(key)) this.validators.set(key, this.ajv[kind].compile(schema()));
    return this.validators.get(key)!;
  }

  private resolve<T extends object>(node: T): T {
    if (!('$ref' in node)) return node;
    const keys = String(node.$ref).split('/').slice(1);
    const step = (parent: unknown, key: string): unknown => (parent as Schema)[decodeURIComponent(key).replaceAll('~1', '/').replaceAll('~0', '~')];
    return this.resolve(keys.reduce(step, this.document) as T);
  }

  /** As JSON Schema without references, with OpenAPI's meaning of `nullable`, `readOnly` and `writeOnly`. */
  private plain(node: Schema, direction: Direction): Schema {
    const source = this.resolve(node);
    const convert = (child: unknown): unknown => (typeof child === 'object' ? this.plain(child as Schema, direction) : child);
    const schema = Object.fromEntries(Object.entries(source).filter(([key]) => !ANNOTATIONS.has(key)));
    for (const key of ['items', 'not', 'additionalProperties']) if (key in schema) schema[key] = convert(schema[key]);
    for (const key of ['allOf', 'anyOf', 'oneOf']) if (key in schema) schema[key] = (schema[key] as unknown[]).map(convert);
    const properties = source['properties'] as Record<string, Schema> | undefined;
    if (properties !== undefined) {
      const isLeftOut = (name: string): boolean => this.resolve(properties[name] ?? {})[direction === 'request' ? 'readOnly' : 'writeOnly'] === true;
      schema['properties'] = Object.fromEntries(Object.entries(properties).map(([name, child]) => [name, convert(child)]));
      schema['required'] = ((source['required'] ?? []) as string[]).filter((name) => !isLeftOut(name));
    }
    return source['nullable'] === true ? { anyOf: [{ type: 'null' }, schema] } : schema;
  }
}

const problemsOf = (validate: ValidateFunction, value: unknown, name: string): string[] =>
  validate(value) ? [] : validate.errors!.map(({ instancePath, message, params }) => `${name}${instancePath} ${message} ${JSON.stringify(params)}`);

const opened = new Map<string, ApiDocument>();

/** Reads the file once from HOLDFAST_CLOUD_SPECS. `amend` corrects places where a document contradicts itself. */
export const openApiDocument = (file: string, amend?: (document: OpenApi) => void): ApiDocument => {
  if (!opened.has(file)) {
    const folder = process.env['HOLDFAST_CLOUD_SPECS'];
    if (!folder || !existsSync(join(folder, file))) throw new Error(`Set HOLDFAST_CLOUD_SPECS to a folder that has the vendor's OpenAPI document as ${file}.`);
    const document = JSON.parse(readFileSync(join(folder, file), 'utf8')) as OpenApi;
    amend?.(document);
    opened.set(file, new ApiDocument(document));
  }
  return opened.get(file)!;
};

// The routes of an OpenAPI document as entries (see entries.mjs). Names of schemas and of path parameters are left out: no caller sees them.

/** Returns the alternatives of a schema, with references resolved. `seen` holds the references on the way to each, which ends a recursion. */
const variantsOf = (document, schema, seen) => {
  if (schema.$ref !== undefined) {
    const target = document.components.schemas[schema.$ref.split('/').at(-1)];
    return seen.includes(schema.$ref) ? [] : variantsOf(document, target, [...seen, schema.$ref]);
  }
  if (schema.allOf !== undefined) {
    const members = schema.allOf.flatMap((member) => variantsOf(document, member, seen));
    if (schema.allOf.length === 1) return members;
    const properties = Object.assign({}, ...members.map((member) => member.properties));
    return [{ type: 'object', properties, required: members.flatMap((member) => member.required ?? []), seen: members.flatMap((member) => member.seen) }];
  }
  const alternatives = schema.oneOf ?? schema.anyOf;
  if (alternatives !== undefined) return alternatives.flatMap((alternative) => variantsOf(document, alternative, seen));
  return [schema.type ?? 'any'].flat().map((type) => ({ ...schema, type, seen }));
};

const valuesOf = (schema) => (schema.const === undefined ? schema.enum : [schema.const]);

/** A request for a plan or a proposal has other fields for each operation, so each is recorded under a path of its own. */
const labelOf = ({ properties }) => {
  const values = valuesOf(properties?.operation ?? {});
  return values?.length === 1 ? `{${values[0]}}` : '';
};

const entriesOfVariants = (document, variants, path, isInput) => {
  const below = (children, childPath) => {
    const inner = children.flatMap(([schema, { seen }]) => variantsOf(document, schema, seen));
    return entriesOfVariants(document, inner, childPath, isInput);
  };
  const contents = (keyword) => variants.filter((variant) => typeof variant[keyword] === 'object').map((variant) => [variant[keyword], variant]);
  const objects = variants.filter(({ type }) => type === 'object');
  const fields = [...Map.groupBy(objects, labelOf)].flatMap(([label, group]) => [
    `${path}${label}:object`,
    ...[...new Set(group.flatMap(({ properties = {} }) => Object.keys(properties)))].flatMap((name) => {
      const field = `${path}${label}.${name}`;
      const children = group.filter(({ properties = {} }) => name in properties).map((variant) => [variant.properties[name], variant]);
      return [`${field}${group.every(({ required = [] }) => required.includes(name)) ? '!' : '?'}`, ...below(children, field)];
    }),
  ]);
  const own = variants
    .filter(({ type }) => type !== 'object' && (isInput || type !== 'any'))
    .flatMap((variant) => (isInput ? valuesOf(variant) : undefined)?.map((value) => `${path}=${JSON.stringify(value)}`) ?? `${path}:${variant.type}`);
  return variants.length === 0 ? [] : [...own, ...fields, ...below(contents('items'), `${path}[]`), ...below(contents('additionalProperties'), `${path}[*]`)];
};

const entriesOf = (document, schemas, path, isInput) =>
  entriesOfVariants(
    document,
    schemas.flatMap((schema) => variantsOf(document, schema ?? {}, [])),
    path,
    isInput,
  );

const schemasOf = ({ content = {} }) => Object.values(content).map(({ schema }) => schema);

const requestOf = (document, { parameters = [], requestBody }) => [
  ...parameters
    .filter((parameter) => parameter.in !== 'path')
    .flatMap(({ in: place, name, required, schema }) => [
      `${place} ${name}${required ? '!' : '?'}`,
      ...entriesOf(document, [schema], `${place} ${name}`, true),
    ]),
  ...(requestBody === undefined ? [] : [`body${requestBody.required ? '!' : '?'}`, ...entriesOf(document, schemasOf(requestBody), 'body', true)]),
];

/**
 * @param {object} document an OpenAPI description
 * @returns {import('./entries.mjs').Interface} the request and the response of each route, and the error response that they share
 */
export const routesOf = (document) => {
  const parts = {};
  const errors = [];
  for (const [path, methods] of Object.entries(document.paths)) {
    for (const [method, operation] of Object.entries(methods)) {
      const route = `${method.toUpperCase()} ${path.replaceAll(/\{[^}]*\}/g, '{}')}`;
      const { successes = [], failures = [] } = Object.groupBy(Object.entries(operation.responses), ([status]) =>
        /^[123]/.test(status) ? 'successes' : 'failures',
      );
      parts[`request ${route}`] = requestOf(document, operation);
      parts[`response ${route}`] = successes.flatMap(([status, response]) => [`${status}?`, ...entriesOf(document, schemasOf(response), status, false)]);
      errors.push(...failures.map(([, { content }]) => content?.['application/problem+json']?.schema).filter((schema) => schema !== undefined));
    }
  }
  return { ...parts, 'response of an error': entriesOf(document, errors, 'problem', false) };
};

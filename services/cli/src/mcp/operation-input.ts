// What an agent may send as the input of an operation. It all follows from the operations' declarations.
import { isAboutNode, type Field, type Operation } from '@holdfast/workflows/operations';
import { CliFailure, EXIT } from '../problem.js';
import { hasUrlWithPassword } from './redaction.js';

const TEXTS = { type: 'array', items: { type: 'string' } };
const SCHEMAS: Readonly<Record<Exclude<Field['type'], 'choice'>, object | undefined>> = {
  secret: undefined,
  text: { type: 'string' },
  number: { type: 'number' },
  duration: { type: 'integer', minimum: 0 },
  flag: { const: true },
  texts: TEXTS,
  networks: TEXTS,
  pairs: { type: 'object', additionalProperties: { type: 'string' } },
};

const NODE: Field = { type: 'text', required: true, description: 'The name or id of the node.' };

export const needsCluster = ({ route }: Operation): boolean => route.includes('{cluster}');

/** The JSON Schema of the input, without its secret fields. */
export const inputSchemaOf = (operation: Operation): object => {
  const fields = Object.entries<Field>({ ...(isAboutNode(operation) && { node: NODE }), ...operation.input });
  const offered = fields.flatMap(([name, field]) => {
    const schema = field.type === 'choice' ? { enum: field.of } : SCHEMAS[field.type];
    if (schema === undefined) return [];
    const examples = field.example === undefined ? undefined : [field.example];
    return [{ name, isRequired: field.required === true, schema: { ...schema, description: field.description, examples } }];
  });
  return {
    type: 'object',
    properties: Object.fromEntries(offered.map(({ name, schema }) => [name, schema])),
    required: offered.filter(({ isRequired }) => isRequired).map(({ name }) => name),
    additionalProperties: false,
  };
};

/** Throws CliFailure for a secret, and for a cluster that is missing or out of place. The API checks the rest. */
export const checkRequest = (operation: Operation, cluster: string | undefined, input: Readonly<Record<string, unknown>>): void => {
  const [secret] = Object.entries(input).find(([name, value]) => operation.input[name]?.type === 'secret' || hasUrlWithPassword(JSON.stringify(value))) ?? [];
  if (secret !== undefined) {
    const problem = { title: 'A secret was given', code: 'secret-not-accepted', detail: `input.${secret} holds a secret, and these tools take none.` };
    throw new CliFailure(EXIT.refused, problem, `Leave it out, or ask a person to run: ./holdfast ${operation.command}`);
  }
  if (needsCluster(operation) === (cluster !== undefined)) return;
  const [detail, remedy] =
    cluster === undefined
      ? [`${operation.name} needs a cluster.`, 'Give its name as `cluster`.']
      : [`${operation.name} creates a cluster.`, 'Leave out `cluster`, and give the name as `input.name`.'];
  throw new CliFailure(EXIT.refused, { title: 'The request is malformed', code: 'malformed-request', detail }, remedy);
};

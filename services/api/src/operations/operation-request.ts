import { ALLOWLIST_ENTRIES_MAX, findNode, HELD_REQUEST, type Cluster, type OperationRequest } from '@holdfast/domain';
import { cleanName, cleanPem } from '@holdfast/domain/grammar';
import { canonicalNetworks } from '@holdfast/infra/networks';
import { isAboutNode, nameToConfirm, OPERATIONS, type Field, type Operation } from '@holdfast/workflows/operations';
import { z } from 'zod';
import { flag, reason } from '../http/requests.js';
import { asDuration, asList, asName, cleanedBy, trimmed } from '../http/values.js';
import { acrossFields, textField, textsField, withAllowlist, withExactTimes } from './clean-input.js';

/** Names of all operations, for response schemas. */
export const operationKind = z.enum([...OPERATIONS.map(({ name }) => name), HELD_REQUEST]).meta({ id: 'OperationKind' });

/** Bounds the input echoed in a refusal; the rules' own limits are far below. */
const TEXT_MAX = 1000;

/** Enough for the bundle of all certificate authorities of a cloud. */
const SECRET_MAX = 250_000;

/** Entries of a list or a record. */
const ENTRIES_MAX = 100;

/** Limits the invalid entries reported in a response: a list may have thousands. */
const FAULTS_MAX = 100;

/** IP addresses and ranges, brought to canonical form. */
export const networks = z
  .array(z.string().max(TEXT_MAX))
  .max(ALLOWLIST_ENTRIES_MAX, `Expected at most ${ALLOWLIST_ENTRIES_MAX} addresses and ranges. Merge adjacent ones into larger ranges.`)
  .transform((texts, context) => {
    const read = canonicalNetworks(texts);
    for (const { at, code, detail } of read.faults.slice(0, FAULTS_MAX)) context.addIssue({ code: 'custom', path: [at], message: detail, params: { code } });
    return read.networks;
  });

/** Fields that every command takes. */
export const AGREEMENT = {
  reason,
  planHash: z
    .string()
    .regex(/^[0-9a-f]{64}$/, 'Expected the hash of a plan: 64 hexadecimal digits.')
    .optional()
    .meta({ description: 'The hash of the confirmed plan: 412 if the plan has changed.' }),
};

/** A deployment has no cluster yet, and so no window. */
export const windowFieldOf = ({ route }: Operation): Record<string, z.ZodType> =>
  route.includes('{cluster}') ? { inWindow: z.boolean().optional().meta({ description: 'Start it in the cluster’s next maintenance window.' }) } : {};

const CONFIRM = trimmed(z.string().max(TEXT_MAX)).meta({ description: 'The name of the target, typed as confirmation.' });
const NODE = asName(z.string().max(TEXT_MAX)).meta({ description: 'Id or name.' });

/** The body of a request for an operation, without the fields of its declaration. */
export interface RequestBody extends Readonly<Record<string, unknown>> {
  readonly confirm?: string;
  readonly reason?: string;
  readonly planHash?: string;
  readonly inWindow?: boolean;
}

/** `some-name` → `SomeName`. */
export const pascalCase = (name: string): string => name.replaceAll(/(?:^|-)([a-z])/g, (_, letter: string) => letter.toUpperCase());

/** The schema of the request body: the declared fields, the confirmation if required, the reason and the plan hash. */
export const bodyOf = (operation: Operation): z.ZodType<RequestBody> =>
  acrossFields(operation, z.strictObject({ ...fieldsOf(operation), ...(operation.confirm ? { confirm: CONFIRM } : {}), ...AGREEMENT, ...windowFieldOf(operation) }))
    .meta({ id: `${pascalCase(operation.name)}Body` }) as z.ZodType<RequestBody>;

/** For clients that cannot send a body with DELETE. */
export const confirmedQuery = z.strictObject({ confirm: CONFIRM, ...AGREEMENT, inWindow: flag }).partial();

/** The schema of a plan request, which needs no confirmation. */
export const planOrderOf = (operation: Operation) =>
  z.strictObject({
    operation: z.literal(operation.name),
    input: acrossFields(operation, z.strictObject({ ...fieldsOf(operation), ...(isAboutNode(operation) ? { node: NODE } : {}) })).optional(),
  });

export const fieldsOf = ({ input }: Operation): Record<string, z.ZodType> =>
  Object.fromEntries(
    Object.entries(input).map(([name, field]) => {
      const { description, example, required } = field;
      const schema = valueOf(name, field);
      return [name, (required === true ? schema : schema.optional()).meta({ description, ...(example === undefined ? {} : { example }) })];
    }),
  );

const valueOf = (name: string, field: Field): z.ZodType => {
  switch (field.type) {
    case 'text':
      return field.exact === true ? z.string().max(TEXT_MAX) : textField(name, z.string().max(TEXT_MAX));
    case 'secret':
      return cleanedBy(field.exact ? String : cleanPem, z.string().max(SECRET_MAX).regex(/^[^\0\p{Cs}]*$/u, 'Expected text.'))
        .meta({ writeOnly: true, format: 'password' });
    case 'number':
      return z.number();
    case 'duration':
      return asDuration(z.int().min(0));
    case 'flag':
      return z.literal(true);
    case 'choice':
      return cleanedBy((text) => field.of.find((choice) => cleanName(String(choice)) === cleanName(text)) ?? text, z.literal([...field.of]));
    case 'texts':
      return textsField(name, z.string().max(TEXT_MAX), ENTRIES_MAX);
    case 'networks':
      return asList(networks);
    case 'pairs':
      return z.record(z.string().max(TEXT_MAX), z.string().max(TEXT_MAX)).refine((pairs) => Object.keys(pairs).length <= ENTRIES_MAX, `Expected at most ${ENTRIES_MAX} entries.`);
  }
};

/** Separates the fields that must reach no fact and no hash. */
export const splitSecrets = ({ input }: Operation, fields: Readonly<Record<string, unknown>>): { readonly secrets: Readonly<Record<string, string>>; readonly rest: RequestBody } => {
  const whose = (isSecret: boolean): object => Object.fromEntries(Object.entries(fields).filter(([name]) => (input[name]?.type === 'secret') === isSecret));
  return { secrets: whose(true) as Record<string, string>, rest: whose(false) as RequestBody };
};

/** Builds the request as it is stored in facts. A node name is resolved to the node's id. */
export const requestOf = (operation: Operation, cluster: Cluster, fields: Readonly<Record<string, unknown>>, { node = '', confirm }: { readonly node?: string | undefined; readonly confirm?: string | undefined }): OperationRequest => {
  const given = Object.fromEntries(Object.entries(splitSecrets(operation, fields).rest).filter(([name, value]) => name in operation.input && value !== undefined));
  const said = withAllowlist(operation, cluster, withExactTimes(operation, given));
  const nodeId = cluster.status === 'absent' ? node : (findNode(cluster, node)?.id ?? node);
  return {
    kind: operation.name,
    input: {
      ...(isAboutNode(operation) ? { nodeId } : {}),
      ...(operation.confirm ? { confirm: confirm ?? nameToConfirm(operation, given) ?? subjectName(operation, cluster, nodeId) } : {}),
      ...(operation.complete?.(said as never) ?? said),
    },
  };
};

const subjectName = (operation: Operation, cluster: Cluster, nodeId: string): string => {
  if (cluster.status === 'absent') return '';
  return isAboutNode(operation) ? (findNode(cluster, nodeId)?.name ?? '') : cluster.name;
};

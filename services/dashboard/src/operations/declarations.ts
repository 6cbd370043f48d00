import { send, type Schemas } from '../api/client.js';
import DECLARATIONS from '../api/operations.generated.json';
import { inWords } from '../parts/format.js';
import { mayHoldPassword, writeDuration } from '../parts/grammar.js';
import { OPERATION_TITLES } from './titles.js';

/** An operation is known by its command, and the flag that selects it: `nodes promote`, `clusters upgrade --finish`. */
export type Command = keyof typeof DECLARATIONS;

export interface Field {
  readonly type: 'text' | 'secret' | 'number' | 'duration' | 'flag' | 'texts' | 'pairs' | 'networks' | 'choice';
  readonly description: string;
  readonly of?: readonly (string | number)[];
  readonly required?: boolean;
  readonly exact?: boolean;
  readonly example?: string | number;
  /** The option of the command line, where it is not the field's name. Without an argument it stands for `means`. */
  readonly option?: string;
  readonly means?: string;
  /** The option that reads the value from a file. */
  readonly fileOption?: string;
}

/** What the operation's file in workflows/src/operations declares. */
export interface Declaration {
  readonly name: string;
  readonly summary: string;
  readonly route: string;
  readonly permission: string;
  readonly command: string;
  readonly confirm: boolean;
  /** The field whose value is typed to confirm, instead of the name of the cluster or node. */
  readonly confirmWith?: string;
  readonly notOnStandby?: boolean;
  /** It would end the log that standbys follow. */
  readonly notOnSource?: boolean;
  readonly input: Readonly<Record<string, Field>>;
}

export const declarationOf = (command: Command): Declaration => DECLARATIONS[command] as Declaration;

/** The kinds of operation that make a cluster. */
export const MAKE_CLUSTERS = (['clusters deploy', 'backups restore', 'clusters undelete', 'clusters clone', 'standbys create'] as const).map(
  (each) => declarationOf(each).name,
);

export type Input = Readonly<Record<string, unknown>>;

/** What both a cluster and its row in the fleet have. */
export type WishCluster = Pick<Schemas['ClusterRow'], 'id' | 'name' | 'engine' | 'mode' | 'provider' | 'plan' | 'standby' | 'standbys'> & {
  readonly nodes: readonly Pick<Schemas['Node'], 'name' | 'role'>[];
};

const TITLES = new Map(Object.entries(DECLARATIONS).map(([command, { name }]) => [name, OPERATION_TITLES[command]]));

/** What lists and headings call a kind of operation. */
export const titleOfKind = (kind: string): string => TITLES.get(kind) ?? inWords(kind);

/** An operation that a control offers. */
export interface OperationWish {
  readonly command: Command;
  /** The control's label: `Promote`. */
  readonly verb: string;
  /** The dialog's title and button. By default the verb and the name of the node or cluster. */
  readonly title?: string;
  /** Absent only for a deployment. */
  readonly cluster?: WishCluster;
  /** The node's name, for an operation about a node. */
  readonly node?: string | undefined;
  /** Values that the control has decided. The dialog does not offer them, unless they are in `ask`. */
  readonly input?: Input;
  /** Fields that are shown at once, like the required ones. The others are under "More options". */
  readonly ask?: readonly string[];
  /** By field: the only values that are offered. */
  readonly choices?: Readonly<Record<string, readonly string[]>>;
  /** Fields that make no sense for this control. Those of other engines and modes are left out by the form. */
  readonly omit?: readonly string[];
  /** Asks for the name although the API does not. */
  readonly typeName?: boolean;
  /** Makes the button red. */
  readonly destroys?: true;
  /** A sentence that is shown as a warning above the plan. */
  readonly warning?: string | undefined;
  readonly onAccepted?: () => void;
}

/** Why a standby, or a cluster that has standbys, refuses the operation whatever its input. */
export const whyNotAtSite = ({ command, cluster }: OperationWish): string | undefined => {
  const [{ notOnStandby, notOnSource }, { standby, standbys }] = [declarationOf(command), { ...cluster }];
  if (standby !== undefined) return notOnStandby === true ? `This is a standby. Do that on ${standby.source.name}.` : undefined;
  return standbys !== undefined && notOnSource === true ? `First delete or detach ${standbys.map(({ name }) => name).join(', ')}.` : undefined;
};

/** The name of what the operation is about. */
export const subjectOf = ({ command, node, cluster, input }: OperationWish): string =>
  (input?.[declarationOf(command).confirmWith ?? ''] as string | undefined)?.trim() ?? node ?? cluster?.name ?? '';

export const titleOf = (wish: OperationWish): string => wish.title ?? `${wish.verb} ${subjectOf(wish)}`;

/** Changes nothing. Throws the refusal as an ApiProblem. */
export const requestPlan = ({ command, cluster, node }: OperationWish, input: Input): Promise<Schemas['PlanAnswer']> =>
  send('POST', cluster === undefined ? '/v1/plans' : `/v1/clusters/${cluster.id}/plans`, { operation: declarationOf(command).name, input: { ...input, node: node ?? input['node'] } });

/** @param idempotencyKey the same for every attempt, so that an answer that was lost does not start the operation twice */
export const requestOperation = (wish: OperationWish, body: Input, idempotencyKey: string): Promise<Schemas['AcceptedOperation']> => {
  const { route, confirm } = declarationOf(wish.command);
  const [method = '', path = ''] = route.replace('{cluster}', wish.cluster?.id ?? '').replace('{node}', encodeURIComponent(wish.node ?? '')).split(' ');
  return send(method, path, { ...body, ...(confirm && { confirm: subjectOf(wish) }) }, { 'idempotency-key': idempotencyKey });
};

/** `crypto.randomUUID` does not exist on plain HTTP. */
export const newIdempotencyKey = (): string => crypto.getRandomValues(new Uint32Array(4)).join('-');

/** The command line that asks for the same. */
export const commandLineOf = (wish: OperationWish, input: Input, reason = ''): string => {
  const { command, confirm, input: fields } = declarationOf(wish.command);
  const argument = /<(\w+)>/.exec(command)?.[1] ?? '';
  const { [argument]: subject = wish.node ?? wish.cluster?.name ?? '', ...rest } = input;
  const listed = wish.command === 'access allow' ? ['add', 'remove'].find((name) => rest[name] !== undefined) : undefined;
  const options = Object.entries(fields).flatMap(([name, field]) => {
    return rest[name] === undefined ? [] : optionOf(name, name === listed ? { ...field, option: '<address...>' } : field, rest[name]);
  });
  const isOpening = wish.command === 'access allow' && (input['allow'] as readonly string[] | undefined)?.length === 0;
  const verb = isOpening ? 'open' : listed;
  const words = [String(subject), ...options, ...(confirm ? ['--confirm', subjectOf(wish)] : []), ...(reason === '' ? [] : ['--reason', reason])];
  return `./holdfast ${verb === undefined ? wish.command : `access ${verb}`} ${words.map(quoted).join(' ')}`;
};

const optionOf = (name: string, { type, option, means, fileOption }: Field, value: unknown): string[] => {
  const flag = option?.split(' ')[0] ?? `--${name.replace(/Ms$/, '').replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
  if (type === 'secret') return [`${flag}-file`, 'FILE'];
  if (fileOption !== undefined && mayHoldPassword(String(value))) return [fileOption.replace(/ .*/, ''), 'FILE'];
  if (type === 'flag' || means !== undefined) return value === (means ?? true) ? [flag] : [];
  if (type === 'duration' && typeof value === 'number') return [flag, writeDuration(value)];
  const values = type === 'pairs' ? Object.entries(value as Record<string, string>).map((pair) => pair.join('=')) : [value].flat().map(String);
  return flag.startsWith('<') ? values : values.flatMap((each) => [flag, each]);
};

const quoted = (word: string): string => (/^[\w./:=@%+,-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`);

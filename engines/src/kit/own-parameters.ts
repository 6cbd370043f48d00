import { type EngineNode, messageOf, type ParameterReading, type ParameterSpec, type ServerParameters } from '@holdfast/domain';
import { ParameterRefused } from './node-errors.js';
import { readIfThere } from '@holdfast/infra/machine-files';

/** Reads and sets the parameters of one kind of server. */
export interface ParameterStore {
  /** The file that the server reads at its start, below the machine's data directory. */
  readonly path: string;
  readonly whyClosed: ParameterSpec['whyClosed'];
  /** Returns the contents of the file. */
  readonly render: (parameters: readonly (readonly [name: string, value: string])[]) => string;
  /** Returns the running server's value. */
  readonly read: (name: string) => Promise<string>;
  /** Sets the value on the running server. Throws if the server rejects it. */
  readonly tell: (name: string, value: string) => Promise<void>;
  /** Holdfast's values that follow from the node's size, which may have changed since a user set another. */
  readonly tuned: Readonly<Record<string, string>>;
  /** Throws ParameterRefused for changes that the node has no room for. Gets only values that are new to the node. */
  readonly requireRoomFor: (changed: ServerParameters) => Promise<void>;
  /** Whether an error says that the server did not answer, and not that it refuses the value. */
  readonly isConnectionProblem: (error: unknown) => boolean;
}

interface OwnParameter {
  readonly value?: string;
  /** The value before the user's change: Holdfast's, or the server's default. */
  readonly before: string;
  /** A change was started but not confirmed, so the server's value is unknown. */
  readonly unsure?: true;
}

const MARK = '# holdfast ';

/**
 * Changes parameters on a running server and in its configuration file. Values that the file has already are set again, since an
 * administrator may have changed them. Returns all values that users have set on the node.
 *
 * @throws ParameterRefused for a name that users may not set (before anything is changed), and for a value that the server rejects
 */
export const changeParameters = async (node: EngineNode, changes: ServerParameters, store: ParameterStore): Promise<ReadonlyMap<string, string>> => {
  const { whyClosed, read, tell, isConnectionProblem } = store;
  const [closed] = Object.entries(changes).flatMap(([name, value]) => whyClosed(name, value) ?? []);
  if (closed !== undefined) throw new ParameterRefused(node.name, closed);
  const known = await ownParametersOf(node, store.path);
  const differs = ([name, value]: [string, string | null]): boolean => known.get(name)?.unsure === true || (known.get(name)?.value ?? null) !== value;
  const changed = Object.entries(changes).filter(differs);
  const wanted = Object.entries(changes).filter((change) => change[1] !== null || differs(change));
  await store.requireRoomFor(Object.fromEntries(changed));
  // Save the original values first: a retry after a crash would mistake the new values for them.
  for (const [name] of changed) known.set(name, { ...(known.get(name) ?? { before: await read(name) }), unsure: true });
  if (changed.length > 0) await save(node, known, store);
  for (const [name, value] of wanted) {
    const before = store.tuned[name] ?? (known.get(name) as OwnParameter).before;
    try {
      await tell(name, value ?? before);
    } catch (error) {
      if (isConnectionProblem(error)) throw error;
      throw new ParameterRefused(node.name, `the server rejected ${name} = ${value ?? before}: ${messageOf(error)}`);
    }
    known.set(name, value === null ? { before } : { value, before });
  }
  if (changed.length > 0) await save(node, known, store);
  return new Map(valuesOf(known));
};

const valuesOf = (known: ReadonlyMap<string, OwnParameter>): (readonly [string, string])[] =>
  [...known].flatMap(([name, { value }]) => (value === undefined ? [] : [[name, value] as const]));

/** Returns the parameters that users have set on the node, for copying to another node. */
export const peoplesParametersOf = async (node: EngineNode, path: string): Promise<ServerParameters> =>
  Object.fromEntries([...(await ownParametersOf(node, path))].map(([name, { value }]) => [name, value ?? null]));

/** Adds to a server's values what each was before a user changed it. */
export const withDefaults = async (node: Pick<EngineNode, 'machine'>, path: string, values: ReadonlyMap<string, string>): Promise<ParameterReading[]> => {
  const own = await ownParametersOf(node, path);
  return [...values].map(([name, value]) => ({ name, value, default: own.get(name)?.value === undefined ? value : (own.get(name)?.before ?? value) }));
};

const ownParametersOf = async ({ machine }: Pick<EngineNode, 'machine'>, path: string): Promise<Map<string, OwnParameter>> => {
  const [first = ''] = ((await readIfThere(machine, path)) ?? '').split('\n', 1);
  return new Map(first.startsWith(MARK) ? Object.entries(JSON.parse(first.slice(MARK.length)) as Record<string, OwnParameter>) : []);
};

const save = async ({ machine }: EngineNode, known: ReadonlyMap<string, OwnParameter>, { path, render }: ParameterStore): Promise<void> => {
  await machine.writeFile(path, `${MARK}${JSON.stringify(Object.fromEntries(known))}\n${render(valuesOf(known))}`, { mode: 0o600 });
};

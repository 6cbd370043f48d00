import { whyParameterIsClosed, type EngineFamily, type EngineNode, type ServerParameters } from '@holdfast/domain';
import { ParameterRefused } from './node-errors.js';
import { readIfThere } from './kept-data.js';

/** How one kind of server is told its parameters. */
export interface ParameterStore {
  /** The file that the server reads at its start, below the machine's data directory. */
  readonly path: string;
  readonly family: EngineFamily;
  /** The file's text for these. */
  readonly render: (parameters: readonly (readonly [name: string, value: string])[]) => string;
  /** What the running server has. */
  readonly read: (name: string) => Promise<string>;
  /** Tells the running server, which refuses what it does not take. */
  readonly tell: (name: string, value: string) => Promise<void>;
  /** Whether an error says that the server did not answer, and not that it refuses the value. */
  readonly isConnectionProblem: (error: unknown) => boolean;
}

interface OwnParameter {
  readonly value?: string;
  /** What the server had without it: Holdfast's value, or its own. */
  readonly before: string;
  /** The server was about to be told another value: nobody knows what it has. */
  readonly unsure?: true;
}

const MARK = '# holdfast ';

/**
 * Changes parameters of a running server, and the file from which it has them after a restart. What is so already is not told again.
 *
 * @throws ParameterRefused before anything is changed for a name that is not open to users, and for a value that the server does not take
 */
export const changeParameters = async (node: EngineNode, changes: ServerParameters, store: ParameterStore): Promise<void> => {
  const { family, read, tell, isConnectionProblem } = store;
  const [closed] = Object.entries(changes).flatMap(([name, value]) => whyParameterIsClosed(family, name, value) ?? []);
  if (closed !== undefined) throw new ParameterRefused(node.name, closed);
  const known = await ownParametersOf(node, store.path);
  const wanted = Object.entries(changes).filter(([name, value]) => known.get(name)?.unsure === true || (known.get(name)?.value ?? null) !== value);
  if (wanted.length === 0) return;
  // Noted first: a call after a kill would take a new value for the one before.
  for (const [name] of wanted) known.set(name, { ...(known.get(name) ?? { before: await read(name) }), unsure: true });
  await save(node, known, store);
  for (const [name, value] of wanted) {
    const { before } = known.get(name) as OwnParameter;
    try {
      await tell(name, value ?? before);
    } catch (error) {
      if (isConnectionProblem(error)) throw error;
      throw new ParameterRefused(node.name, `the server refuses ${name} = ${value ?? before}: ${error instanceof Error ? error.message : String(error)}`);
    }
    known.set(name, value === null ? { before } : { value, before });
  }
  await save(node, known, store);
};

/** What people have set on the node, for another that is to be like it. */
export const peoplesParametersOf = async (node: EngineNode, path: string): Promise<ServerParameters> =>
  Object.fromEntries([...(await ownParametersOf(node, path))].map(([name, { value }]) => [name, value ?? null]));

const ownParametersOf = async ({ machine }: EngineNode, path: string): Promise<Map<string, OwnParameter>> => {
  const [first = ''] = ((await readIfThere(machine, path)) ?? '').split('\n', 1);
  return new Map(first.startsWith(MARK) ? Object.entries(JSON.parse(first.slice(MARK.length)) as Record<string, OwnParameter>) : []);
};

const save = async ({ machine }: EngineNode, known: ReadonlyMap<string, OwnParameter>, { path, render }: ParameterStore): Promise<void> => {
  const set = [...known].flatMap(([name, { value }]) => (value === undefined ? [] : [[name, value] as const]));
  await machine.writeFile(path, `${MARK}${JSON.stringify(Object.fromEntries(known))}\n${render(set)}`, { mode: 0o600 });
};

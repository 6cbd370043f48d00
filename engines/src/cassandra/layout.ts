import type { EngineNode, ServerParameters } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { WrongNodeState } from '../kit/node-errors.js';

export const SOFTWARE = 'cassandra';
export const SERVICE = 'cassandra';
export const TOOL_TIMEOUT_MS = 300_000;
/** The default gc_grace_seconds: how long deletions are remembered. */
export const GRACE_SECONDS = 10 * 86_400;

/** Paths relative to the machine's data directory. */
export const LAYOUT = {
  storage: 'data',
  tables: 'data/data',
  config: 'cassandra.yaml',
  logging: 'logback.xml',
  starter: 'start-server.sh',
  /** Runs a Java class with the server's libraries. */
  tool: 'java-tool.sh',
  nodetool: 'nodetool.sh',
  plugin: 'plugin',
  state: 'node.json',
  /** The settings that need a restart, and their copy from the last start. */
  wanted: 'settings.json',
  started: 'settings-at-start.json',
  /** The name and password hash of Holdfast's superuser. */
  superuser: 'superuser',
  /** Addresses of former members, one a line. */
  banned: 'banned-addresses',
  /** Has a file for each member that this server has missed, named by its address. See java/Absences.java. */
  absences: 'absences',
  rack: 'rack.properties',
  /** The zone of each member's address. */
  zones: 'zones.json',
  /** Both change at every start. */
  jmxPort: 'jmx.port',
  jmxPassword: 'jmx.password',
} as const;

/** What a node's configuration is written from, and what a change of members still owes it. */
export interface NodeState {
  readonly clusterName: string;
  readonly seeds: readonly string[];
  readonly parameters: ServerParameters;
  /** It can never change. All nodes of a cluster have one, or none. */
  readonly rack?: string | undefined;
  /** The server cannot balance tokens over two racks. */
  readonly hasRandomTokens?: boolean;
  /** Only of the nodes that founded the cluster. */
  readonly tokens?: readonly string[] | undefined;
  /** Until it has all its data. It must not be its own seed meanwhile, or it would join empty. */
  readonly isJoining?: boolean;
  /** The address whose tokens it takes. */
  readonly replaces?: string | undefined;
  /** It has taken ranges from the others, which still store them. */
  readonly hasGrownRing?: boolean;
  /** The number of a lost node. It got that node's ranges from a single replica, which may have lacked some writes. */
  readonly repairAfter?: number | undefined;
}

/** Undefined before the first start. */
export const stateOf = async ({ machine }: EngineNode): Promise<NodeState | undefined> => {
  const text = await readIfThere(machine, LAYOUT.state);
  return text === undefined ? undefined : (JSON.parse(text) as NodeState);
};

export const requireState = async (node: EngineNode): Promise<NodeState> => {
  const state = await stateOf(node);
  if (state === undefined) throw new WrongNodeState(node.name, 'its server has never started. Remove or replace the node.');
  return state;
};

export const saveState = ({ machine }: EngineNode, state: NodeState): Promise<void> => machine.writeFile(LAYOUT.state, JSON.stringify(state));

export const changeState = async (node: EngineNode, changes: Partial<NodeState>): Promise<void> =>
  saveState(node, { ...(await requireState(node)), ...changes });

export const isRunning = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(SERVICE)).state === 'running';

import { Option } from 'commander';
import { agree, type CliContext } from '../context.js';
import { malformed } from '../problem.js';

export interface ConfinementOptions {
  readonly confineNodes?: boolean;
  readonly nodeKey?: true;
}

export const CONFINEMENT_OPTIONS: readonly Option[] = [
  new Option('--confine-nodes', 's3 and ssh://: give the nodes a login that reaches only their cluster’s backups (default: as before)'),
  new Option('--no-confine-nodes', 'give the nodes the repository’s own login'),
  new Option('--node-key', 's3: confine the nodes with the key in NODE_AWS_ACCESS_KEY_ID and NODE_AWS_SECRET_ACCESS_KEY; needed for Amazon'),
];

/** Returns the fields to add to the login. Only a person at a terminal is asked, and only where Holdfast can make the nodes' login itself. */
export const confinementOf = async (context: CliContext, { confineNodes, nodeKey }: ConfinementOptions, canBeMade: boolean): Promise<object> => {
  const { NODE_AWS_ACCESS_KEY_ID: nodeAccessKeyId, NODE_AWS_SECRET_ACCESS_KEY: nodeSecretAccessKey, CI } = context.env;
  if (nodeKey) {
    if (!(nodeAccessKeyId && nodeSecretAccessKey)) throw malformed('Set NODE_AWS_ACCESS_KEY_ID and NODE_AWS_SECRET_ACCESS_KEY in the environment.');
    return { confineNodes, nodeAccessKeyId, nodeSecretAccessKey };
  }
  const isInteractive = context.canAsk && context.atTerminal && context.options.yes !== true && CI !== 'true';
  if (confineNodes !== undefined || !canBeMade || !isInteractive) return { confineNodes };
  context.say('With this login, one node could delete the backups of every cluster that uses it.');
  context.say('Confining the nodes needs MinIO with versioning, or over SSH a shell, in which Holdfast adds a key to ~/.ssh/authorized_keys.');
  return (await agree(context, 'Confine the nodes?')) ? { confineNodes: true } : {};
};

export const NODE_ACCESS_WORDS = {
  shared: 'nodes have its whole login, and can delete backups',
  'own-cluster': 'nodes reach only this cluster’s backups, but can delete them',
  'append-only': 'nodes reach only this cluster’s backups, and cannot destroy them',
} as const;

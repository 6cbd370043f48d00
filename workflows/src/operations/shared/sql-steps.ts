// What the operations on databases and users share.
import { isOwnUser, sqlNameFault, type ClusterNode, type ClusterShape, type Refusal, type SqlChange } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookGiven, RunbookSummary, StepTools } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { ONLY_READS } from './common-steps.js';
import { refusalOfEngine } from './peers-rules.js';

export const DATABASE_FIELD = {
  type: 'text',
  required: true,
  exact: true,
  option: '<database>',
  description: 'The name of the database.',
  example: 'orders',
} as const;
export const USER_FIELD = { type: 'text', required: true, exact: true, option: '<user>', description: 'The name of the user.', example: 'reports' } as const;

/** Refuses an engine without SQL, and a name that no server can have. */
export const sqlRefusal = (cluster: ClusterShape, field: string, name: string, isNew: boolean): Refusal | undefined => {
  if (traitsOf(cluster.engine).administeredBy === 'users')
    return refusalOfEngine(cluster, 'not-an-sql-engine', 'is not administered through Holdfast. Use its own client with the administrator’s login.');
  if (traitsOf(cluster.engine).administeredBy !== 'holdfast') {
    return conflict('not-an-sql-engine', `Cluster ${cluster.name} runs ${cluster.engine}. Databases, users and queries are managed only for SQL engines.`);
  }
  const fault = sqlNameFault(field, name, isNew);
  return fault && invalid(fault);
};

/** As `sqlRefusal`, and refuses Holdfast's own users. */
export const userRefusal = (cluster: ClusterShape, user: string, isNew: boolean): Refusal | undefined => {
  const detail = `The user name ${user} belongs to Holdfast. To change the password of app or admin, run ./holdfast credentials rotate ${cluster.name}.`;
  return sqlRefusal(cluster, 'user', user, isNew) ?? (isOwnUser(user) ? invalid({ field: 'user', code: 'protected-user', detail }) : undefined);
};

const writersOf = ({ nodes }: ClusterShape): ClusterNode[] => nodes.filter(({ role }) => role !== 'replica');

interface Titles {
  readonly check: string;
  readonly apply: string;
  /** Absent if the change cannot be undone. */
  readonly undo?: string;
}

/** Lists the check and the change. Both come before the point of no return, so that a lost primary ends the operation and frees the lock for a failover. */
export const changeSteps = ({ cluster, plan, step }: RunbookGiven, change: SqlChange, titles: Titles): Pick<RunbookSummary, 'nodesTouched' | 'whenLate'> => {
  const name = change.action.replace(' ', '-');
  // Earlier releases planned no undo for a drop, and their histories have none.
  const planned = plan?.steps.find((each) => each.name === name)?.undo;
  const { undo: title = 'Record the drop if it has taken effect. What is dropped cannot be brought back.' } = titles;
  const nodes = writersOf(cluster);
  step('preflight', { title: titles.check, nodes, deadline: '1m', do: ({ engine }) => engine.checkSqlChange(change), noUndo: ONLY_READS });
  step(name, {
    title: titles.apply,
    nodes,
    deadline: change.action === 'drop database' ? '30m' : '5m',
    do: ({ engine }) => engine.applySqlChange(change),
    ...(planned !== undefined && 'none' in planned
      ? { noUndo: planned.none }
      : { undo: { title, do: ({ engine }: StepTools) => engine.withdrawSqlChange(change), skippable: true } }),
  });
  return { nodesTouched: nodes, whenLate: 'undo' };
};

export const recordChange = ({ record }: StepTools, { action, name }: SqlChange): Promise<void> => record({ type: 'SqlObjectChanged', action, name });

/** Lists the last step of a change that gives a user a password. */
export const publishPassword = ({ forwardStep }: RunbookGiven, change: SqlChange): void =>
  void forwardStep('publish', {
    title: 'Keep the new password, so that it can be shown, and record the change.',
    deadline: '1m',
    do: async (tools) => {
      await tools.engine.publishUserPassword(change.name);
      await recordChange(tools, change);
    },
  });

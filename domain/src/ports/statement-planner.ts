import type { EngineCredentials, EngineNode } from './engine.js';

/** Its texts may quote users' data, so they must not reach a fact, a history or a log. */
export interface ExpensiveStatement {
  readonly database: string;
  readonly user?: string;
  readonly calls: number;
  readonly totalMs: number;
  /** With placeholders for its values. */
  readonly text: string;
  /** One of its calls, with values. */
  readonly sample?: string;
}

/** A plan has one line for each step, without costs or values, and reads alike in all versions. */
export type StatementPlan = { readonly lines: readonly string[] } | { readonly error: string };

/** Shows how a server would run the statements of another. */
export interface StatementPlanner {
  /** Only reads. By total time, and only those that can have a plan. Undefined if the server keeps no statistics of statements. */
  expensive(node: EngineNode, credentials: EngineCredentials, limit: number, scope?: 'without-catalog'): Promise<readonly ExpensiveStatement[] | undefined>;
  /** Does not execute the statement. Only for a copy: it may create a user for a moment. */
  explain(node: EngineNode, credentials: EngineCredentials, statement: ExpensiveStatement): Promise<StatementPlan>;
}

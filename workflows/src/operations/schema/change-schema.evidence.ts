// What a rehearsal has shown, as sentences of the plan. The plan's hash covers them, and so binds an approval to the file and to this evidence.
import {
  counted,
  durationText,
  effectsInWords,
  longestBlockingMs,
  NOTICEABLE_BLOCKING_MS,
  type AffectedQuery,
  type ClusterShape,
  type RehearsedStatement,
  type SchemaRehearsal,
  type Warning,
} from '@holdfast/domain';
import type { SchemaRun } from '../../contracts/schema-activities.js';
import { asDanger, dangerIf } from '../../lib/plan-review.js';

export interface SchemaChangeInput extends SchemaRun {
  readonly rehearsal: SchemaRehearsal & { readonly at: string };
  /** How many units an earlier operation has applied. */
  readonly done: number;
  /** The same file has run after another rehearsal. */
  readonly again?: true;
  /** Another file has stopped half way. */
  readonly abandons?: true;
}

export const evidenceOf = (cluster: ClusterShape, input: SchemaChangeInput, statements: readonly RehearsedStatement[]): Warning[] => {
  const { rehearsal, done, again, abandons, inDoubt, lockTimeoutMs, retryForMs } = input;
  const { id, at, sha256, queriesCompared, affectedQueries } = rehearsal;
  const unaffected = queriesCompared - affectedQueries.length;
  return [
    `The file with the SHA-256 ${sha256} was rehearsed at ${at}, by ${id}. To read it: ./holdfast schema show ${cluster.name}`,
    ...(abandons ? [asDanger('An earlier file has stopped half way. The rest of it will not run.')] : []),
    ...(again ? [asDanger('This file has already run on the cluster, wholly or in part. Its statements would run again.')] : []),
    ...(done > 0
      ? [`${counted(rehearsal.statements.length - statements.length, 'statement')} of it ran in an earlier operation, and will not run again.`]
      : []),
    ...(inDoubt ? [asDanger(`If the server cannot tell, the interrupted statement counts as ${inDoubt.replace('-', ' ')}.`)] : []),
    ...statements.map(statementSentence),
    ...affectedQueries.map(querySentence),
    queriesCompared === 0
      ? 'No query plans were compared: the cluster has no statistics of its queries.'
      : `${unaffected} of ${queriesCompared} expensive queries keep their plans.`,
    `Clients of a table wait up to ${durationText(lockTimeoutMs)} more while a statement waits for its lock. It is tried for ${durationText(retryForMs)}, ` +
      'unless it calls a procedure, assigns a variable, or has already blocked clients for over a second.',
    ...(cluster.changeCapture === undefined ? [] : ['Change data capture is on. Check that its consumers accept the new schema.']),
  ];
};

const statementSentence = (statement: RehearsedStatement): Warning => {
  const { line, summary, durationMs, discardsData = false } = statement;
  const blocksLong = longestBlockingMs([statement]) >= NOTICEABLE_BLOCKING_MS;
  const effects = [`took ${durationText(Math.max(1, durationMs))}`, ...effectsInWords(statement)];
  return dangerIf(blocksLong || discardsData, `Line ${line}, ${summary}: ${effects.join('; ')}.`);
};

const querySentence = ({ calls, before, after }: AffectedQuery): Warning => {
  const query = `A query with ${counted(calls, 'call')} and the plan “${before}”`;
  return after === undefined ? asDanger(`${query} will fail.`) : `${query} gets the plan “${after}”.`;
};

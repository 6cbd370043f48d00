// What people read of a plan. The plan itself is hashed and compared, so its sentences stay as they are, and their weight is kept beside them.
import { makesCluster, type ClusterShape, type OperationPlan, type PlanReview, type Redesign, type ValueChange, type Warning } from '@holdfast/domain';
import type { Given, Operation, RunbookSummary } from './operation.js';

/** Sorts a plan's warnings into dangers and notes, and lists the values that it changes. @param summary with the runbook's marked warnings */
export const reviewOf = (operation: Operation, given: Given, summary: RunbookSummary, plan: OperationPlan): PlanReview => {
  const changes = [...(operation.changes?.(given) ?? []), ...(makesCluster(operation.name) ? [] : nodeCount(given, summary))];
  return { changes: changes.filter(({ from, to }) => from !== to), ...sorted(plan.warnings, summary.warnings ?? []) };
};

/** A sentence that is not marked is a note. */
export const sorted = (sentences: readonly string[], marks: readonly Warning[]): Pick<PlanReview, 'dangers' | 'notes'> => {
  const marked = marks.filter((mark) => typeof mark !== 'string');
  const distinct = [...new Set(sentences)];
  return {
    dangers: distinct.filter((sentence) => marked.some((mark) => 'danger' in mark && mark.danger === sentence)),
    notes: [...distinct.filter((sentence) => !marked.some((mark) => sentenceOf(mark) === sentence)), ...new Set(marked.filter(isBasis).map(sentenceOf))],
  };
};

const nodeCount = ({ cluster: { nodes } }: Given, { makes = [], destroys = [], setsAside = [] }: RunbookSummary): ValueChange[] => {
  const after = new Set([...nodes, ...makes].map(({ id }) => id));
  for (const { id } of [...destroys, ...setsAside]) after.delete(id);
  return after.size === 0 ? [] : [{ name: 'nodes', from: String(nodes.length), to: String(after.size) }];
};

/** Undefined if the operation leaves the cluster's design as it is, ends the cluster, or builds a second set of nodes beside the first. */
export const redesignOf = (before: ClusterShape, { makes = [], destroys = [], setsAside = [], becomes }: RunbookSummary): Redesign | undefined => {
  const gone = [...destroys, ...setsAside].map(({ id }) => id);
  const staying = before.nodes.filter(({ id }) => !gone.includes(id) && makes.every((node) => node.id !== id));
  const nodes = [...staying, ...makes];
  const isSecondSet = nodes.filter(({ role }) => role === 'primary').length > 1;
  if (isSecondSet || nodes.length === 0 || (makes.length + gone.length === 0 && becomes === undefined)) return undefined;
  return { before, after: { ...before, nodes, ...becomes } };
};

export const sentenceOf = (warning: Warning): string =>
  typeof warning === 'string' ? warning : 'danger' in warning ? warning.danger : 'basis' in warning ? warning.basis : warning.omitted;

const isBasis = (warning: Warning): boolean => typeof warning !== 'string' && 'basis' in warning;

/** The sentences that a plan's hash covers. */
export const hashedSentences = (warnings: readonly Warning[]): string[] => warnings.filter((warning) => !isBasis(warning)).map(sentenceOf);

export const asDanger = (danger: string): Warning => ({ danger });

export const dangerIf = (isDanger: boolean, sentence: string): Warning => (isDanger ? asDanger(sentence) : sentence);

/** For sentences that are stored in an operation's input, where they cannot be marked. */
export const withDangers = (sentences: readonly string[], dangers: readonly string[] = []): Warning[] =>
  sentences.map((sentence) => dangerIf(dangers.includes(sentence), sentence));

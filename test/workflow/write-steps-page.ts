// The program behind scripts/generate-operation-steps.mjs. Its plans are those of the workflow tests, which follow from the operations' declarations.
import { writeFileSync } from 'node:fs';
import type { PlannedStep } from '@holdfast/domain';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { node } from '../../domain/src/cluster/cluster.test-support.js';
import { PEERS_SCENES } from './peers-scenes.js';
import { namesOf, scenesOf, type Scene } from './scenes.js';

const PAGE = new URL('../../docs/reference/operations/steps.generated.md', import.meta.url);

const INTRODUCTION = `# Steps of operations

This page lists the steps of every operation, and what undoes each. \`scripts/generate-operation-steps.mjs\` generates it from real plans.

The first table of an operation is for a synchronous PostgreSQL cluster of three nodes; an operation on a node is planned for a replica.
A group (MariaDB), a sharded cluster (Valkey) and peers (OpenSearch) have a table only where their steps differ. Names and values are examples.
Options, a node's role and the endpoint's location add or remove steps: \`--plan-only\` prints the plan for your cluster.

A failure or a cancellation before the **point of no return** undoes the steps so far, in reverse order. From that step on, each is retried until it is done.
See [troubleshooting](../../how-to/troubleshoot.md) for a step that is stuck.`;

const MODES: readonly { readonly title: string; readonly scenes: readonly Scene[] }[] = [
  { title: 'One primary', scenes: scenesOf('replicated') },
  { title: 'Group', scenes: scenesOf('groups') },
  { title: 'Sharded cluster', scenes: scenesOf('sharded') },
  { title: 'Peers', scenes: PEERS_SCENES },
];

const undoOf = (step: PlannedStep, steps: readonly PlannedStep[]): string => {
  if (step.afterPointOfNoReturn) return step === steps.find((each) => each.afterPointOfNoReturn) ? '**Point of no return**' : '–';
  return 'how' in step.undo ? step.undo.how : `No undo. ${step.undo.none}`;
};

/** The scenes' clusters have nodes of an earlier release. The page shows the names that they would get now. */
const NUMBERED = new Map(Array.from({ length: 12 }, (_, index) => [node(index + 1).name, `orders-${index + 1}`]));
const numbered = (text: string): string => text.replaceAll(/\bpg-[0-9a-f]{6}\b/g, (name) => NUMBERED.get(name) ?? name);

const rowOf = (cells: readonly string[]): string => `| ${cells.map((cell) => numbered(cell).replaceAll('|', '\\|')).join(' | ')} |`;

const tableOf = (steps: readonly PlannedStep[]): string =>
  [['step', 'what it does', 'undo'], ['---', '---', '---'], ...steps.map((step) => [`\`${step.name}\``, step.title, undoOf(step, steps)])]
    .map(rowOf)
    .join('\n');

/** An operation's first scene in a mode is its plainest request there. A mode whose steps were listed already gets no table. */
const sectionOf = (name: string): string[] => {
  const plans = MODES.flatMap(({ title, scenes }) => {
    const steps = scenes.find(({ request }) => request.input.kind === name)?.request.input.plan.steps;
    return steps === undefined ? [] : [{ title, steps, names: namesOf(steps).join() }];
  });
  if (plans.length === 0) throw new Error(`${name} has no plan in test/workflow/scenes.ts. Add what it needs to clusterFor or requiredOf.`);
  const distinct = plans.filter((plan) => plan === plans.find(({ names }) => names === plan.names));
  return [`## ${name}`, ...distinct.flatMap(({ title, steps }) => [...(title === MODES[0]?.title ? [] : [`${title}:`]), tableOf(steps)])];
};

const names = OPERATIONS.map(({ name }) => name).sort();
writeFileSync(PAGE, `${[INTRODUCTION, ...names.flatMap(sectionOf)].join('\n\n')}\n`);

import { allScenes, operationsOf, planOf, sceneName, type Operation, type Scene } from './scenes.js';

export type Victim = 'worker' | 'api' | 'temporal' | 'event-store';

/** One kill: this part, while this step of this operation runs. */
export interface KillCell {
  readonly scene: Scene;
  readonly operation: Operation;
  readonly step: string;
  readonly victim: Victim;
}

/** One failure for good: in the middle of what this step of this operation does to machines. */
export interface FailureCell {
  readonly scene: Scene;
  readonly operation: Operation;
  readonly step: string;
}

export const killName = ({ scene, operation, step, victim }: KillCell): string => `${sceneName(scene)}/${operation.label}/${step}/${victim}`;
export const failureName = ({ scene, operation, step }: FailureCell): string => `${sceneName(scene)}/${operation.label}/${step}/half`;

/** What the other parts lose when they die has nothing to do with the engine or its machines: one scene is enough for them. */
const OTHER_PARTS_IN = 'postgresql/primary-replica/local';
const OTHER_PARTS_DURING: readonly string[] = ['deploy-cluster', 'promote-node'];

/** The journeys kill the worker in every step, but do not look for the commands and files that this leaves on hosts. */
const victimsOf = (scene: Scene, { label }: Operation): readonly Victim[] => {
  if (scene.machine === 'ssh') return ['worker'];
  return sceneName(scene) === OTHER_PARTS_IN && OTHER_PARTS_DURING.includes(label) ? ['temporal', 'event-store', 'api'] : [];
};

const everyStep = <T>(cellsOf: (scene: Scene, operation: Operation, step: string) => readonly T[]): T[] =>
  allScenes().flatMap((scene) => operationsOf(scene).flatMap((operation) => planOf(scene, operation).steps.flatMap(({ name }) => cellsOf(scene, operation, name))));

export const killCells = (): KillCell[] =>
  everyStep((scene, operation, step) => victimsOf(scene, operation).map((victim) => ({ scene, operation, step, victim })));

/** Each step of each operation of each scene. */
export const failureCells = (): FailureCell[] => everyStep((scene, operation, step) => [{ scene, operation, step }]);

/** What every run takes: the event store while replicas are copied. */
const FIXED_KILLS: readonly string[] = ['postgresql/primary-replica/local/deploy-cluster/join-replicas/event-store'];
const FIXED_FAILURES: readonly string[] = ['postgresql/primary-replica/local/promote-node/promote/half', 'postgresql/primary-replica/local/add-node/clone-data/half'];

/**
 * The cells of a list that HOLDFAST_CHAOS names. `all`: every one. Otherwise words, separated by spaces, commas or slashes: those cells
 * whose name has each of them as a part, such as `valkey promote-node` or `ssh`; throws when no cell has. Without it: a few that are
 * always the same. `./holdfast test --all` runs all cells, group by group.
 */
const chooseCells = <T>(cells: readonly T[], nameOf: (cell: T) => string, fixed: readonly string[], selection: string | undefined): T[] => {
  if (selection === 'all') return [...cells];
  if (selection !== undefined) return cellsWith(cells, nameOf, selection.split(/[\s,/]+/).filter((word) => word !== ''));
  return fixed.flatMap((name) => cellsWith(cells, nameOf, name.split('/')));
};

export const chooseKills = (selection = process.env['HOLDFAST_CHAOS']): KillCell[] => chooseCells(killCells(), killName, FIXED_KILLS, selection);
export const chooseFailures = (selection = process.env['HOLDFAST_CHAOS']): FailureCell[] => chooseCells(failureCells(), failureName, FIXED_FAILURES, selection);

const cellsWith = <T>(cells: readonly T[], nameOf: (cell: T) => string, words: readonly string[]): T[] => {
  const found = cells.filter((cell) => words.every((word) => nameOf(cell).split('/').includes(word)));
  if (found.length > 0) return found;
  throw new Error(`No cell has all of ${words.join(', ')}. A cell is engine/mode/machine/operation/step/what-happens, as ${cells[0] === undefined ? '' : nameOf(cells[0])}.`);
};

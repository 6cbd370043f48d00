import type { CatalogueEngine } from '@holdfast/domain';
import { deployableEngines } from '@holdfast/engines/specs';

const canBeHad = ({ tested = [] }: CatalogueEngine): boolean => tested.length === 0 || tested.some(({ byHand }) => byHand === undefined || process.env[byHand]);

/** The deployable engines, without peers, which have suites of their own, and those that are tested only by hand and whose variable names no server. */
export const testableEngines = (): readonly CatalogueEngine[] => deployableEngines().filter((engine) => engine.traits?.peers === undefined && canBeHad(engine));

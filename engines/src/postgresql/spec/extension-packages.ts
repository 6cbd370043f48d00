import type { PackageRecipe } from '@holdfast/domain';
import { POSTGRESQL_RECIPES } from '../packages.js';
import { EXTENSIONS, softwareOf } from './extensions.js';

/** An extension comes from the same sources as the server, and lies in its folders. */
export const EXTENSION_RECIPES: readonly PackageRecipe[] = POSTGRESQL_RECIPES.filter(({ software }) => software === 'postgresql').flatMap(
  ({ cached: _, ...server }) =>
    EXTENSIONS.flatMap((extension): PackageRecipe[] => {
      const [leading, ...companions] = extension.source?.apt ?? [];
      return leading === undefined ? [] : [{ ...server, software: softwareOf(extension), packagings: [{ leading, companions }] }];
    }),
);

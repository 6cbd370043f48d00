// What may be installed as an add-on to a server. Its names come from users, so the server's recipe decides.
import { AddOnRefused, type AddOn, type PackageRecipe } from '@holdfast/domain';
import { isNamed } from './owners-packages.js';
import { recipeOf } from './package-recipes.js';

/** An exit code of install.sh. The last line of its output is the forbidden line of apt's plan. */
export const PLAN_FORBIDDEN = 67;

/** An add-on comes from the same sources as its server, and lies in its folders. Throws AddOnRefused for a package that is not among the server's add-ons. */
export const addOnRecipe = (
  recipes: readonly PackageRecipe[],
  software: string,
  version: string,
  { of, apt }: AddOn,
): { recipe: PackageRecipe; server: PackageRecipe } => {
  const server = recipeOf(recipes, of);
  const allowed = (server?.addOns ?? []).map((pattern) => pattern.replace('#', 'VERSION'));
  const foreign = apt.flatMap(({ leading, companions }) => [leading, ...companions]).find((name) => !isNamed(name.replace('#', 'VERSION'), allowed));
  if (server === undefined || foreign !== undefined) throw new AddOnRefused(software, version, `${foreign} is no package for ${of} ${version}.`);
  return { server, recipe: { ...server, software, packagings: apt, versions: [] } };
};

/** Matches the lines of apt's plan that remove any package, install a server of another version, or replace the running server. */
export const forbiddenBeside = ({ packagings }: PackageRecipe, version: string, { isBesideRunning }: AddOn): string => {
  const servers = (versions: string): string => packagings.map(({ leading }) => leading.replace('#', versions)).join('|');
  return `^Remv |^Inst (${servers(isBesideRunning ? '\\d+' : `(?!${version}\\b)\\d+`)}) `;
};

/** @param output of install.sh */
export const wouldChangeServer = (packageName: string, version: string, output: string): AddOnRefused => {
  const [verb, other, installed] = (output.split('\n').at(-1) ?? '').split(' ');
  const isUpgrade = verb === 'Inst' && installed?.startsWith('[') === true;
  const why = isUpgrade
    ? `would upgrade the running server, ${other}. Update the cluster first: ./holdfast clusters update CLUSTER`
    : `would ${verb === 'Remv' ? 'remove' : 'install'} ${other}. Use a package source whose build fits the installed packages.`;
  return new AddOnRefused(packageName, version, `Installing ${packageName} ${why}`);
};

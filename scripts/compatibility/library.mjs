// The names that programs use of `holdfast/client`: its exports, the members of its classes and options, and the API's named types.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const membersOf = (source, name) => {
  const [body = ''] = new RegExp(`^export (?:class|interface) ${name}\\b.*?^}`, 'ms').exec(source) ?? [];
  return [...body.matchAll(/^ {2}(?:async \*?|readonly )?(\w+)[?<(:]/gm)].map(([, member]) => `${name}.${member}`);
};

/**
 * @param {string} folder a checkout
 * @param {{ components: { schemas: object } }} description its OpenAPI description
 * @returns {import('./entries.mjs').Interface}
 */
export const libraryOf = (folder, description) => {
  if (!existsSync(join(folder, 'client/src/index.ts'))) return {};
  const read = (module) => readFileSync(join(folder, 'client/src', `${module}.ts`), 'utf8');
  const exported = [...read('index').matchAll(/^export (?:type )?\{([^}]*)\} from '\.\/(.+)\.js'/gm)].flatMap(([, list, module]) =>
    list.match(/\w+(?=\s*(?:,|$))/g).flatMap((name) => [name, ...(module.endsWith('.generated') ? [] : membersOf(read(module), name))]),
  );
  const schemas = Object.keys(description.components.schemas).map((name) => `Schemas.${name}`);
  return { 'library holdfast/client': [...exported, ...schemas].map((name) => `${name}!`) };
};

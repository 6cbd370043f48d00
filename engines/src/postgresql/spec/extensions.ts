// Finds an extension by its name: in the table, or else as a package that Holdfast does not know.
import { EXTENSIONS, packaged, plain, type PostgresqlExtension } from './extension-table.js';

/** Extensions of PostgreSQL that are not marked as trusted, and give no way out of the database. */
export const ADMINISTRATOR_EXTENSIONS =
  'amcheck pg_buffercache pg_freespacemap pg_prewarm pg_stat_statements pg_visibility pgrowlocks pgstattuple postgres_fdw'.split(' ');

/** PostgreSQL marks these as trusted, so every owner can create them. Hyphens are written as underscores. */
const TRUSTED = `btree_gin btree_gist citext cube dict_int fuzzystrmatch hstore intarray isn lo ltree pg_trgm pgcrypto plpgsql seg tablefunc tcn
  tsm_system_rows tsm_system_time unaccent uuid_ossp`.split(/\s+/);

/** Names become parts of packages' names, paths and SQL. */
const NAME = /^(?=.{2,63}$)[a-z][a-z0-9]*(?:_[a-z0-9]+)*$/;
/** Packages that belong to an extension's package, and are none themselves. */
const COMPANION = /_(?:dbgsym|dbg|dev|doc|scripts)$/;
/** `NAME:preload` stands for the library of the extension NAME in shared_preload_libraries. */
const PRELOAD = ':preload';
const UNEXAMINED = 'is not among the extensions that Holdfast has examined, so it may give its users any right';

const listed = (name: string): PostgresqlExtension | undefined => EXTENSIONS.find((each) => each.name === name || each.aliases?.includes(name));

/** Debian leaves out, adds or keeps the `pg` of a name: postgresql-18-dirtyread holds pg_dirtyread, and postgresql-18-pgsphere pg_sphere. */
const unlisted = (name: string): PostgresqlExtension | undefined => {
  if (!NAME.test(name) || COMPANION.test(name) || [...TRUSTED, ...ADMINISTRATOR_EXTENSIONS].includes(name)) return undefined;
  const stem = name.replace(/^pg_?(?=[a-z])/, '');
  const ends = [name, stem, `pg_${stem}`, `pg${stem}`, name.replaceAll('_', '')].map((end) => end.replaceAll('_', '-'));
  const source = { apt: [...new Set(ends)].flatMap((end) => packaged(end).apt) };
  const parameterPrefixes = [...new Set([name, `pg_${stem}`])];
  return plain(name, 'Not examined by Holdfast.', { source, library: name, parameterPrefixes, isUnlisted: true, risk: UNEXAMINED });
};

const preloading = (extension: PostgresqlExtension): PostgresqlExtension => {
  const { name, library = name, source, usage } = extension;
  const entry = { usage, library, requires: [name], creatable: [], isPreloaded: true, risk: UNEXAMINED, ...(source && { source }) };
  return extension.isPreloaded ? extension : plain(`${name}${PRELOAD}`, `Loads ${library} when a server starts.`, entry);
};

export const extensionNamed = (name: string): PostgresqlExtension | undefined => {
  const base = name.endsWith(PRELOAD) ? name.slice(0, -PRELOAD.length) : name;
  const extension = listed(base) ?? unlisted(base);
  return extension && base !== name ? preloading(extension) : extension;
};

/** Those of the table come first, in its order. */
export const extensionsNamed = (names: readonly string[] = []): readonly PostgresqlExtension[] => [
  ...EXTENSIONS.filter(({ name }) => names.includes(name)),
  ...names.flatMap((name) => (listed(name) ? [] : (extensionNamed(name) ?? []))),
];

/** The extension that a package holds. `#` stands for the server's version in its name. */
export const extensionInPackage = (packageName: string): PostgresqlExtension | undefined =>
  EXTENSIONS.find(({ source }) => source?.apt.some(({ leading }) => leading === packageName)) ??
  (packageName.startsWith('postgresql-#-') ? unlisted(packageName.replace('postgresql-#-', '').replaceAll('-', '_')) : undefined);

/** The name under which machines are asked for it. */
export const softwareOf = ({ name }: PostgresqlExtension): string => `postgresql-${name.replace(PRELOAD, '')}`;

/** @param added the cluster's extensions, of which the table may lack some */
export const extensionOfParameter = (parameter: string, added: readonly string[] = []): PostgresqlExtension | undefined =>
  [...EXTENSIONS, ...extensionsNamed(added)].find(({ parameterPrefixes }) => parameterPrefixes.some((prefix) => parameter.startsWith(`${prefix}.`)));

/** Returns why users may not set a parameter of an extension. */
export const whyClosedInExtension = (parameter: string): string | undefined => {
  const open = extensionOfParameter(parameter)?.openParameters;
  const [prefix, ...rest] = parameter.split('.');
  if (open === undefined || open.includes(rest.join('.'))) return undefined;
  return `${parameter} cannot be set: it is locked for safety, or does not exist. You can set ${open.map((name) => `${prefix}.${name}`).join(', ')}.`;
};

// What extensions need in a server's configuration and catalogs.
import type { EngineCredentials, EngineNode, ExtensionVersions } from '@holdfast/domain';
import { extensionOfParameter, extensionsNamed } from '../spec/extensions.js';
import { errorCode, inEachDatabase, quoteIdentifier, quoteLiteral, type Session } from '../sql.js';
import { versionsOn } from './overlay.js';

const UNDEFINED_FILE = '58P01';

export const preloadedFor = (node: EngineNode): string[] =>
  extensionsNamed(node.extensions).flatMap(({ isPreloaded, library }) => (isPreloaded && library) || []);

export const settingsFor = (node: EngineNode, { application }: EngineCredentials): Record<string, string> =>
  Object.fromEntries(
    extensionsNamed(node.extensions)
      .flatMap(({ settings = {} }) => Object.entries(settings))
      .map(([name, value]) => [name, value.replace('{database}', application.database).replace('{user}', application.user)]),
  );

/** On a primary, before it starts with the extensions. */
export const protectSuperuser = async (session: Session, node: EngineNode, { superuser }: EngineCredentials): Promise<void> => {
  for (const setting of extensionsNamed(node.extensions).flatMap(({ superuserSettings = [] }) => superuserSettings)) {
    await session.query(`alter role ${quoteIdentifier(superuser.user)} set ${setting}`);
  }
};

/** A session knows the parameters of an extension that is not preloaded only once it has loaded its library. */
export const loadLibrariesOf = async (session: Session, node: EngineNode, parameters: readonly string[]): Promise<void> => {
  for (const parameter of parameters) {
    const { name = '', isPreloaded, isUnlisted, library } = extensionOfParameter(parameter, node.extensions) ?? {};
    if (isPreloaded || library === undefined || node.extensions?.includes(name) !== true) continue;
    await session.query(`load ${quoteLiteral(isUnlisted ? parameter.replace(/\..*/, '') : library)}`).catch((error: unknown) => {
      // That name was a guess. The caller reports that the server has no such parameter.
      if (!isUnlisted || errorCode(error) !== UNDEFINED_FILE) throw error;
    });
  }
};

/** The extensions that any database has created, each in the newest version that one has. */
export const extensionsInUse = async (node: EngineNode, { superuser }: EngineCredentials): Promise<{ extensions?: ExtensionVersions }> => {
  const offered = Object.keys(await versionsOn(node.machine));
  if (offered.length === 0) return {};
  const found: { name: string; version: string }[] = [];
  await inEachDatabase(node, superuser, async (session) => {
    const sql = 'select extname as name, extversion as version from pg_extension where extname = any($1)';
    found.push(...(await session.query<(typeof found)[number]>(sql, [offered])));
  });
  found.sort((one, other) => one.version.localeCompare(other.version, 'en', { numeric: true }));
  return found.length === 0 ? {} : { extensions: Object.fromEntries(found.map(({ name, version }) => [name, version])) };
};

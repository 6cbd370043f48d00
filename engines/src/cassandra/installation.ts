// Gets the server's programs, and compiles Holdfast's classes against them with the compiler that Cassandra ships.
import type { EngineNode } from '@holdfast/domain';
import { digestOf } from '@holdfast/infra/digest';
import { readScript } from '@holdfast/infra/scripts';
import { javaOf } from '../kit/java.js';
import { LAYOUT, SOFTWARE, TOOL_TIMEOUT_MS } from './layout.js';

const CLASSES = ['Server', 'Roles', 'Absences', 'Bans', 'Sessions', 'Status', 'Load', 'Prove'];
export const SOURCES: Readonly<Record<string, string>> = Object.fromEntries(CLASSES.map((name) => [name, readScript(import.meta.url, `java/${name}.java`)]));

/** Not all of them: the compiler refuses a library that repeats one of Java's own packages. */
const LIBRARIES = 'cassandra-all guava commons-lang3 metrics-core netty-transport netty-common slf4j-api';

/** Arguments: the installation, the folder of the sources, then Java with its flags. */
export const COMPILE = `home=$1 folder=$2; shift 2
jars=$(for name in ${LIBRARIES}; do printf '%s:' "$home/lib/$name"-[0-9]*.jar; done)
"$@" -jar "$home"/lib/ecj-*.jar -17 -nowarn -proc:none -cp "$jars" -d "$folder" "$folder"/*.java &&
  sync -d "$folder"/holdfast/* && : > "$folder/compiled"`;

export interface Installation {
  readonly home: string;
  readonly classPath: string;
  readonly java: Awaited<ReturnType<typeof javaOf>>;
}

export const install = async (node: EngineNode): Promise<Installation> => {
  const { machine } = node;
  const { binDirectory: home } = await machine.ensureSoftware(SOFTWARE, node.engineVersion);
  const java = await javaOf(node);
  // A running server keeps the classes that it started with.
  const folder = `${LAYOUT.plugin}/${digestOf(JSON.stringify([home, SOURCES])).slice(0, 12)}`;
  if (!(await machine.fileExists(`${folder}/compiled`))) {
    await machine.run({ argv: ['mkdir', '-p', folder], timeoutMs: TOOL_TIMEOUT_MS });
    await Promise.all(Object.entries(SOURCES).map(([name, source]) => machine.writeFile(`${folder}/${name}.java`, source)));
    await machine.run({ argv: ['sh', '-c', COMPILE, 'sh', home, folder, java.program, ...java.toolFlags], timeoutMs: TOOL_TIMEOUT_MS });
  }
  return { home, java, classPath: `${home}/lib/*:${machine.dataDirectory}/${folder}` };
};

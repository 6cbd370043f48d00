// The scripts that start Java on a node. The makers' libraries come without any.
import { quoteForShell, readScript } from '@holdfast/infra/scripts';
import type { Installation } from './installation.js';
import { LAYOUT } from './layout.js';

/** The parts of Java's own modules that the server reaches into. */
const OPENED = Object.entries({
  'java.base':
    'java.io java.lang java.lang.module java.lang.reflect java.math java.net java.nio java.util java.util.concurrent java.util.concurrent.atomic ' +
    'jdk.internal.loader jdk.internal.math jdk.internal.misc jdk.internal.module jdk.internal.ref jdk.internal.reflect jdk.internal.util.jar sun.nio.ch',
  'java.management': 'com.sun.jmx.remote.security',
  'java.management.rmi': 'com.sun.jmx.remote.internal.rmi',
  'java.rmi': 'sun.rmi.registry sun.rmi.server sun.rmi.transport.tcp',
  'java.sql': 'java.sql',
  'jdk.management': 'com.sun.management.internal',
  'jdk.unsupported': 'sun.misc',
}).flatMap(([module, packages]) => packages.split(' ').map((name) => `--add-opens=${module}/${name}=ALL-UNNAMED`));

export const FREE_PORT = readScript(import.meta.url, 'free-port.sh');

/** To standard output, which the machine keeps and rotates. */
export const LOGGING = `<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%date{"yyyy-MM-dd'T'HH:mm:ss.SSSX", UTC} %level %logger{0}: %msg%n%ex{8}</pattern></encoder>
  </appender>
  <logger name="org.apache.cassandra.config.Config" level="WARN"/>
  <logger name="org.apache.cassandra.db.ColumnFamilyStore" level="WARN"/>
  <logger name="org.apache.cassandra.db.memtable" level="WARN"/>
  <root level="\${holdfast.log:-INFO}"><appender-ref ref="out"/></root>
</configuration>
`;

/** Java's system properties, without the prefix `cassandra.`. */
export type Properties = Readonly<Record<string, string | number | boolean>>;

/** Arguments: the installation, and Java's command. */
const WITH_AGENT = 'home=$1 java=$2; shift 2; exec "$java" "-javaagent:$(echo "$home"/lib/jamm-*.jar)" "$@"';

/** A server's command line up to its main class. @param folder absolute; holds its configuration and data */
export const serverCommand = ({ home, java, classPath }: Installation, folder: string, heap: string, properties: Properties): string[] => {
  const config = `file://${folder.split('/').map(encodeURIComponent).join('/')}/${LAYOUT.config}`;
  const all = { config, storagedir: `${folder}/${LAYOUT.storage}`, triggers_dir: `${folder}/tmp`, 'autorepair.enable': true, ...properties };
  const flags = [
    `-Xms${heap}`,
    `-Xmx${heap}`,
    '-Dcassandra-foreground=yes',
    `-Dcassandra-rackdc.properties=file:${LAYOUT.rack}`,
    '-Dchronicle.analytics.disable=true',
    '-Dio.netty.tryReflectionSetAccessible=true',
    `-Dlogback.configurationFile=${LAYOUT.logging}`,
    `-Djava.io.tmpdir=${folder}/tmp`,
    `-Djna.tmpdir=${folder}/tmp`,
    ...Object.entries(all).map(([name, value]) => `-Dcassandra.${name}=${value}`),
  ];
  return ['sh', '-c', WITH_AGENT, 'sh', home, java.program, ...java.flags, ...OPENED, ...flags, '-cp', classPath];
};

export const STARTER = readScript(import.meta.url, 'start-server.sh');

export const toolOf = ({ java, classPath }: Installation): string => {
  const flags = ['-Xmx128m', '-Duser.home=tmp', '-Dholdfast.log=ERROR', `-Dlogback.configurationFile=${LAYOUT.logging}`];
  return `exec ${quoteForShell([java.program, ...java.toolFlags, ...OPENED, ...flags, '-cp', classPath])} "$@"\n`;
};

export const NODETOOL = `cd "$(dirname "$0")" &&
exec sh ${LAYOUT.tool} org.apache.cassandra.tools.NodeTool -h 127.0.0.1 -p "$(cat ${LAYOUT.jmxPort})" -u holdfast -pwf ${LAYOUT.jmxPassword} "$@"
`;

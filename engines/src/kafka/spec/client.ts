import type { ClientSpec, SnippetTarget } from '@holdfast/domain';
import { hostAndPort } from '../../kit/spec/values.js';

/** A login module's entry, escaped for a properties file. */
export const jaasOf = (module: 'plain.Plain' | 'scram.Scram', options: Readonly<Record<string, string>>): string => {
  const pairs = Object.entries(options).map(([name, value]) => `${name}=${JSON.stringify(value).replaceAll('\\', '\\\\')}`);
  return `${[`org.apache.kafka.common.security.${module}LoginModule`, 'required', ...pairs].join(' ')};`;
};

const propertiesFor = ({ seeds, user, password, isEncrypted }: SnippetTarget): string =>
  [
    `bootstrap.servers=${seeds.map(({ host, port }) => hostAndPort(host, port)).join(',')}`,
    ...(isEncrypted ? ['security.protocol=SASL_SSL', 'ssl.truststore.type=PEM', 'ssl.truststore.location=ca.pem'] : ['security.protocol=SASL_PLAINTEXT']),
    'sasl.mechanism=SCRAM-SHA-512',
    `sasl.jaas.config=${jaasOf('scram.Scram', { username: user, password })}`,
  ].join('\n');

export const CLIENT: ClientSpec = {
  scheme: 'kafka',
  encrypted: { scheme: 'kafka+ssl', query: '' },
  snippet: { title: 'client.properties for the Java client and Kafka’s tools', text: propertiesFor },
};

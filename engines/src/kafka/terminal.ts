import type { TerminalStartup } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';
import { hostAndPort } from '../kit/spec/values.js';
import { LAYOUT, pathOn } from './layout.js';
import { javaCommand } from './server.js';
import { listenersAt } from './spec/ports.js';

const TOOLS: Readonly<Record<string, string>> = {
  'kafka-topics': 'org.apache.kafka.tools.TopicCommand',
  'kafka-configs': 'org.apache.kafka.tools.ConfigCommand',
  'kafka-acls': 'org.apache.kafka.tools.AclCommand',
  'kafka-consumer-groups': 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  'kafka-console-consumer': 'org.apache.kafka.tools.consumer.ConsoleConsumer',
  'kafka-console-producer': 'org.apache.kafka.tools.ConsoleProducer',
  'kafka-reassign-partitions': 'org.apache.kafka.tools.reassign.ReassignPartitionsCommand',
  'kafka-leader-election': 'org.apache.kafka.tools.LeaderElectionCommand',
  'kafka-metadata-quorum': 'org.apache.kafka.tools.MetadataQuorumCommand',
  'kafka-features': 'org.apache.kafka.tools.FeatureCommand',
};

/** Uses the listener for peers, since a node may be unable to reach the addresses for clients. */
export const terminal: TerminalStartup = async (node) => {
  const java = await javaCommand({ ...node, memoryBytes: 0 }, 'toolFlags');
  const options = [
    '--bootstrap-server',
    hostAndPort(node.machine.addresses.bind, listenersAt(node.port).PEERS),
    '--command-config',
    pathOn(node, LAYOUT.client),
  ];
  return [
    ...Object.entries(TOOLS).map(([name, main]) => `${name}() { ${quoteForShell([...java, '-Xmx256m', main, ...options])} "$@"; }`),
    `echo 'These tools connect to this cluster as the superuser: ${Object.keys(TOOLS).join(', ')}.'`,
  ].join('\n');
};

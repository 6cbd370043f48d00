import type { Command } from 'commander';
import type { Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { showCredentials } from './credentials.js';
import { showFailoverReport } from './failover-report.js';
import { listClusters } from './list.js';
import { maintainCluster } from './maintenance.js';
import { alternativeNames, autoFailover, protectCluster } from './settings.js';
import { showCluster } from './show.js';

export const addClusterCommands = (program: Command, running: Running, verb?: string): Promise<void> => {
  const noun = program.command('clusters').summary('Clusters: deploy, look at, connect to, protect, configure, fail over, repair, stop, start, delete').description('Clusters: deploy, look at, connect to, protect, configure, fail over, repair, stop, start, delete.');
  return addWithOperations(noun, running, verb, [listClusters, showCluster, showCredentials('connect <cluster>', 'clusters connect'), protectCluster, autoFailover, showFailoverReport, alternativeNames, maintainCluster]);
};

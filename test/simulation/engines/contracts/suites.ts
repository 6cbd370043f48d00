// The simulated engines under the contracts of the real drivers. These tests do not apply:
// - encryption, in all topologies: simulated servers have no sockets;
// - the endpoint of a group: it tests HAProxy's health checks;
// - the resumed copy of a migration: it holds a TCP connection half way;
// - the process list, log, metrics and disk of peers: simulated servers have none.
import { successors } from '../../../contracts/engines/engine.contract-successors.js';
import { replicatedEngineContract } from '../../../contracts/engines/engine.contract.js';
import { migrationContract } from '../../../contracts/migration/migration.contract.js';
import { multiPrimaryEngineContract } from '../../../contracts/engines/multi-primary-engine.contract.js';
import { lostShardPrimaries } from '../../../contracts/engines/sharded-engine.contract-lost-primary.js';
import { shardedEngineContract } from '../../../contracts/engines/sharded-engine.contract.js';
import { peersContract } from '../../../peers/peers.contract.js';
import { groupHarness } from './group.js';
import { simulatedPeers } from './peers.js';
import { migrationHarness, replicatedHarness } from './replicated.js';
import { shardsHarness } from './shards.js';

const NAME = 'the model';

replicatedEngineContract(NAME, replicatedHarness, { hasSockets: false });
successors(NAME, replicatedHarness);
migrationContract(NAME, migrationHarness, { hasSockets: false });
multiPrimaryEngineContract(NAME, groupHarness, undefined, { hasSockets: false });
shardedEngineContract(NAME, shardsHarness);
lostShardPrimaries(NAME, shardsHarness);
peersContract(simulatedPeers());

import type { BackupReading, DriverParts, Topology } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { traitsOf } from '@holdfast/engines/specs';
import type { EngineModels } from '../world/engine-model.js';
import type { World } from '../world/world.js';
import { Backups } from './backups/backups.js';
import { changeCapture } from './capture.js';
import { engineExtensions } from './extensions.js';
import { groupModel } from './group/model.js';
import { inPlaceUpgrader, statementPlanner } from './in-place.js';
import { peersModel } from './peers/model.js';
import { peerPasswords } from './peers/password-rounds.js';
import { Readings, ReadingsOfMigrations } from './readings.js';
import { schemaChanger } from './schema.js';
import { rowRestorer } from './rows.js';
import { shardsModel } from './shards/model.js';
import { sqlAdministration } from './sql.js';
import { Links } from './transfer/links.js';
import { migrator } from './transfer/migrator.js';
import { foreignServer } from './transfer/source.js';
import { liveUpgrader } from './transfer/upgrader.js';

export const createEngineModels = (world: World) => {
  const [backups, links, source] = [new Backups(world), new Links(world), foreignServer()];
  const schema = schemaChanger(world);
  const models: EngineModels = {
    topologies: { group: groupModel(world), slots: shardsModel(world), peers: peersModel(world) },
    parts: (engine: string, topology: Topology): DriverParts => ({
      backups: backups.driver(ENGINE_DRIVERS[engine]?.find((driver) => driver.topology === topology)?.backups),
      changeCapture: changeCapture(world),
      extensions: engineExtensions(world, engine),
      inPlace: inPlaceUpgrader(world, backups.archive, traitsOf(engine).runsVersionsSideBySide === true),
      migrator: migrator(world, links, source),
      peerPasswords: peerPasswords(world),
      planner: statementPlanner(world),
      schema,
      rows: rowRestorer(world),
      sql: sqlAdministration(world),
      upgrader: liveUpgrader(world, links),
    }),
    ports: {
      backups: { repositories: backups.repositories, readings: new Readings<BackupReading>(), defaultFolder: '/backups' },
      migrations: new ReadingsOfMigrations(),
    },
  };
  return { ...models, backups, links, source };
};

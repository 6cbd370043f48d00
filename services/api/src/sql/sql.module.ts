import { Module } from '@nestjs/common';
import { ClustersModule } from '../clusters/clusters.module.js';
import { LoadController } from '../load/load.controller.js';
import { NodesModule } from '../nodes/nodes.module.js';
import { ConsoleController } from './console.controller.js';
import { FindingsController } from './findings.controller.js';
import { SqlObjectsController } from './objects.controller.js';
import { QueriesController } from './queries.controller.js';
import { SqlNodes } from './sql-nodes.js';

/** Reads databases, users and queries from the servers. Changes of databases and users are operations. */
@Module({
  imports: [ClustersModule, NodesModule],
  controllers: [SqlObjectsController, QueriesController, FindingsController, ConsoleController, LoadController],
  providers: [SqlNodes],
  exports: [SqlNodes],
})
export class SqlModule {}

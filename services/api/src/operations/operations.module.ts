import { Module } from '@nestjs/common';
import type { EventStore } from '@holdfast/domain';
import { API_DEPENDENCIES, EVENT_STORE, type ApiDependencies } from '../api-dependencies.js';
import { CatalogueModule } from '../catalogue/catalogue.module.js';
import { Offers } from '../catalogue/offers.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { OperationAcceptance, OperationPlanner } from './accept-operation.js';
import { OperationAnswers } from './operation-answers.js';
import { OperationReader } from './operation-history.js';
import { OPERATION_CONTROLLERS, PlansController } from './operation-routes.js';
import { OperationStarter } from './operation-starter.js';
import { OperationsController } from './operations.controller.js';

@Module({
  imports: [ClustersModule, CatalogueModule],
  controllers: [...OPERATION_CONTROLLERS, PlansController, OperationsController],
  providers: [
    OperationReader,
    OperationAnswers,
    { provide: OperationStarter, inject: [API_DEPENDENCIES], useFactory: ({ startWorkflow }: ApiDependencies) => new OperationStarter(startWorkflow) },
    { provide: OperationPlanner, inject: [Offers, ClusterLocator], useFactory: (offers: Offers, locator: ClusterLocator) => new OperationPlanner(offers, locator) },
    {
      provide: OperationAcceptance,
      inject: [EVENT_STORE, ClusterLocator, OperationPlanner, OperationStarter, OperationAnswers],
      useFactory: (store: EventStore, locator: ClusterLocator, planner: OperationPlanner, starter: OperationStarter, answers: OperationAnswers) =>
        new OperationAcceptance(store, locator, planner, starter, answers),
    },
  ],
})
export class OperationsModule {}

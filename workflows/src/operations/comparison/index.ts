export { scheduleOfNew } from './backups.js';
export { compareCluster, type ClusterComparison, type PlannedCall, type PlannedChange, type Planner } from './compare-cluster.js';
export { CONSENTS, SQL_OBJECTS_MAX, type ClusterDocument, type Consent } from './document.js';
export { exportCluster } from './export-cluster.js';
export type { ClusterState, DocumentRefusal, OperationCall, SqlObjects, Surroundings } from './findings.js';
export { listsSqlObjects } from './sql-objects.js';

export * from './activity-context.js';
export type * from './backup-activities.js';
export type * from './capture-activities.js';
export * from './operation-workflow.js';
export * from './engine-activities.js';
export type * from './extension-activities.js';
export type * from './tuning-activities.js';
export * from './machine-activities.js';
export * from './operation-start.js';

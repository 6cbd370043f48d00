export { createBackupRepositories, type BackupRepositoriesOptions } from './repositories.adapter.js';

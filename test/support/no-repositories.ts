import type { ActivityPorts } from '@holdfast/activities';
import { RepositoryFailed } from '@holdfast/domain';

/** For tests that take no backup. */
export const NO_REPOSITORIES: ActivityPorts['backups'] = {
  repositories: {
    generateKey: async () => 'key',
    open: () => {
      throw new RepositoryFailed('repository-unreachable', 'This test has no repository.');
    },
  },
  readings: { read: async () => ({}), write: async () => undefined },
  defaultFolder: '/nowhere',
};

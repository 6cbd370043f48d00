import { existsSync } from 'node:fs';
import { messageOf } from '@holdfast/domain';
import { refuseWhileRecovering } from '@holdfast/infra/configuration';
import { checkTables } from '@holdfast/infra/migrations';
import type { Storage } from '@holdfast/infra/storage';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';
import { becomeOwnerOfHome } from '../stack/home-owner.js';
import { stackPlaces, withStorage, type StackPlaces } from '../stack/stack-places.js';
import { hasOnlyMembers } from '../system/only-members.js';
import { refused } from '../system/own-backup.js';

/** Works on this computer's installation, as the owner of its files. Throws CliFailure if there is none, or its database cannot be used. */
export const onInstallation = async <T>(context: CliContext, work: (places: StackPlaces, storage: Storage) => Promise<T>): Promise<T> => {
  const places = stackPlaces(context.env, context.repository);
  const { home, configuration } = places;
  if (hasOnlyMembers(context.env, home)) {
    throw refused('secrets-on-members', `There is no installation in ${home}. For Holdfast on three servers, run /opt/holdfastcp/holdfast on a member.`);
  }
  refuseWhileRecovering(home);
  becomeOwnerOfHome(places);
  if (!existsSync(configuration.keys.secrets)) {
    throw refused('no-installation', `${configuration.keys.secrets} does not exist, or this user may not read it. Check HOLDFAST_HOME, or use sudo.`);
  }
  return withStorage(places, async (storage) => {
    await checkTables(storage.pool).catch((error: unknown) => {
      const problem = { title: 'The database cannot be used', code: 'database-unavailable', detail: messageOf(error) };
      throw new CliFailure(EXIT.failed, problem, 'Start Holdfast: ./holdfast up');
    });
    return work(places, storage);
  });
};

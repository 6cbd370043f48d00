import type { EngineTuning } from '@holdfast/domain';
import { readParameters } from './read-parameters.js';
import type { Server } from './server.js';
import { raiseToTuning, restartsOf } from './settings-limits.js';
import { reloadAndWait } from './settings.js';
import { settingsFor } from './spec/tuning.js';
import { withSession } from './sql.js';

export const postgresqlTuning = (server: Server): EngineTuning => ({
  read: (node, login) => withSession(node, login, readParameters),
  apply: async (node, credentials) => {
    await server.writeConfiguration(node, credentials);
    await raiseToTuning(node);
    if (!(await server.isRunning(node))) return [];
    return withSession(node, credentials.superuser, async (session) => {
      await reloadAndWait(node, session);
      return (await restartsOf(server, node, session)).restartNeeded.filter((name) => name in settingsFor(node));
    });
  },
});

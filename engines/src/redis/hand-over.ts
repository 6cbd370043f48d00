import type { EngineHandOver } from '@holdfast/domain';
import { acceptedOf, removeOwnTools } from '../kit/hand-over.js';
import { saveUpstreamPassword } from './internal-passwords.js';
import { LAYOUT, roleOf } from './layout.js';
import { STARTER } from './server.js';
import { isWrongPassword, withSession } from './session.js';
import { removeShardKeeper } from './shard-keeper.js';
import { saveAcl } from './standby-login.js';
import { hashOf, reserveReplica } from './users.js';

export const REDIS_HAND_OVER: EngineHandOver = {
  apply: async (node, ours, theirs) => {
    const { machine } = node;
    const { superuser, replication } = theirs;
    const accepted = await acceptedOf(ours, theirs, (login) => withSession(node, login, (session) => session.ask('PING')), isWrongPassword);
    await saveUpstreamPassword(node, replication.password);
    await withSession(node, accepted.superuser, async (session) => {
      const replicas = ((await session.ask('ACL', 'USERS')) as string[]).filter((user) => user.startsWith(replication.user));
      for (const user of replicas) await session.ask('ACL', 'SETUSER', user, 'resetpass', hashOf(replication.password));
      await session.ask('ACL', 'SETUSER', superuser.user, 'resetpass', hashOf(superuser.password));
      await session.ask('CONFIG', 'SET', 'masterauth', replication.password);
      await saveAcl(session);
    });
    // On replicas too, so that the owner can promote any of them. The members of a sharded cluster share one user.
    const others = (await roleOf(node))?.role === 'member' ? [] : (node.members ?? []);
    for (const { name } of others) if (name !== node.name) await reserveReplica(node, name, theirs);
    await machine.writeFile(LAYOUT.starter, STARTER, { mode: 0o600 });
    await machine.writeFile(LAYOUT.released, '');
    await removeShardKeeper(node);
    await removeOwnTools(node);
  },
};

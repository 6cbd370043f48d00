import { statSync } from 'node:fs';
import { ownerOfHome } from '@holdfast/infra/configuration';
import type { StackPlaces } from './stack-places.js';

/**
 * Under root, continues as the user who owns the home, for the rest of the process. That user can put symbolic links anywhere in it, so a command calls this
 * before it works there at length, and after all that needs root. Access to Docker is kept, since machines of clusters may run there.
 */
export const becomeOwnerOfHome = ({ home, env }: StackPlaces): void => {
  const owner = ownerOfHome(home);
  if (owner === undefined) return;
  const socket = env['DOCKER_HOST'] === undefined ? '/var/run/docker.sock' : /^unix:\/\/(.+)/.exec(env['DOCKER_HOST'])?.[1];
  const dockerGroup = socket === undefined ? undefined : statSync(socket, { throwIfNoEntry: false })?.gid;
  process.setgroups?.(dockerGroup === undefined || dockerGroup === 0 ? [] : [dockerGroup]);
  process.setgid?.(owner.gid);
  process.setuid?.(owner.uid);
};

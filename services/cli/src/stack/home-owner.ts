import { statSync } from 'node:fs';
import { ownerOfHome } from '@holdfast/infra/configuration';
import { isInGroup, serviceHasDocker } from './service.js';
import type { StackPlaces } from './stack-places.js';

/**
 * Under root, continues as the user who owns the home, for the rest of the process. That user can put symbolic links anywhere in it, so a command calls this
 * before it works there at length, and after all that needs root. Access to Docker equals root's rights, and the user can replace the programs
 * that are run next, so it is kept only if the user or its service has it anyway.
 */
export const becomeOwnerOfHome = (places: StackPlaces): void => {
  const { home, env } = places;
  const owner = ownerOfHome(home);
  if (owner === undefined) return;
  const socket = env['DOCKER_HOST'] === undefined ? '/var/run/docker.sock' : /^unix:\/\/(.+)/.exec(env['DOCKER_HOST'])?.[1];
  const dockerGroup = socket === undefined ? undefined : statSync(socket, { throwIfNoEntry: false })?.gid;
  const hasDocker = dockerGroup !== undefined && dockerGroup !== 0 && (serviceHasDocker(places) || isInGroup(owner.uid, dockerGroup));
  process.setgroups?.(hasDocker ? [dockerGroup] : []);
  process.setgid?.(owner.gid);
  process.setuid?.(owner.uid);
};

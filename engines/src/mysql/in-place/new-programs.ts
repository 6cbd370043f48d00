// On a host, the packages of the new version replace those of the running server. A trial therefore runs them from a folder.
import type { InPlaceJob } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { oldNode } from '../../kit/in-place.js';
import type { Programs } from '../dialect.js';
import { pathOn } from '../layout.js';
import type { Server } from '../server.js';

export const UNPACKED = 'upgrade-programs';

const SERVER = readScript(import.meta.url, 'unpacked-server.sh');

const INSTALL_DB = `#!/bin/sh
MYSQLD_BOOTSTRAP=\${0%/*}/mariadbd exec "\${0%/*}/usr/bin/mariadb-install-db" "$@" --basedir="\${0%/*}/usr"
`;

/** The new server, with the installed client. The caller removes UNPACKED. */
export const newPrograms = async (server: Server, job: InPlaceJob): Promise<Programs> => {
  const [{ machine }, { software, serverProgram }] = [job.node, server.dialect];
  if (machine.unpackSoftware === undefined) return server;
  await machine.removePath(UNPACKED);
  await machine.unpackSoftware(software, job.to, UNPACKED);
  await machine.writeFile(`${UNPACKED}/${serverProgram}`, SERVER, { mode: 0o700 });
  if (software === 'mariadb') await machine.writeFile(`${UNPACKED}/mariadb-install-db`, INSTALL_DB, { mode: 0o700 });
  return { program: async (node, name) => (name === serverProgram ? pathOn(node, `${UNPACKED}/${name}`) : server.program(oldNode(job), name)) };
};

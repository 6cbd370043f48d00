// What a person would script for one ColumnStore with TLS and three users: the commands of the vendor's units, one after another.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { findSoftware } from '@holdfast/engines/programs';

const SCRIPT = `set -e
export PATH=$1/bin:$1/sbin:$PATH LD_LIBRARY_PATH=$1/lib/x86_64-linux-gnu
mkdir -p /etc/columnstore /var/lib/columnstore/{local,data1/systemFiles/dbrm} /var/log/mariadb/columnstore/install /tmp/columnstore_tmp_files
cp /vendor/* /etc/columnstore
echo pm1 > /var/lib/columnstore/local/module
mcsSetConfig DBBC NumBlocksPct 1024m
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=node
mariadb-install-db --no-defaults --basedir="$1" --datadir="$PWD/data" --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve --force
for program in 'workernode DBRM_Worker1' controllernode 'PrimProc -d' 'WriteEngineServer -d' ExeMgr DMLProc DDLProc 'dbbuilder 7'; do $program; done
mariadbd --no-defaults --user=root --basedir="$1" --datadir="$PWD/data" --socket=/tmp/socket --plugin-dir="$1/lib/mysql/plugin" \\
  --lc-messages-dir="$1/share/mysql" --plugin-load-add=ha_columnstore.so --ssl-cert="$PWD/cert.pem" --ssl-key="$PWD/key.pem" &
sql() { mariadb --no-defaults --socket=/tmp/socket --user=root "$@"; }
until sql -e 'DO 1'; do sleep 0.05; done
grep '^CREATE OR REPLACE.* FUNCTION' "$1/sbin/install_mcs_mysql.sh" | grep -v libudf | sql
sql -e 'CREATE DATABASE app'
for user in holdfast app admin; do sql -e "GRANT ALL ON app.* TO $user IDENTIFIED BY '$RANDOM$RANDOM'"; done
echo ready >&3
wait`;

export const deployByHand = async (folder: string, toolsDirectory: string): Promise<{ stop(): Promise<void> }> => {
  const prefix = dirname((await findSoftware('columnstore', '10.11', toolsDirectory)).binDirectory);
  const readOnly = ['/usr', '/bin', '/lib', '/lib64', '/sys', '/etc/alternatives', '/etc/passwd', '/etc/ssl', prefix];
  const argv = [
    ...['--unshare-all', '--proc', '/proc', '--die-with-parent', '--dev', '/dev', ...readOnly.flatMap((path) => ['--ro-bind', path, path])],
    ...['--tmpfs', '/usr/share', '--ro-bind', `${prefix}/share/mysql`, '/usr/share/mysql'],
    ...['--ro-bind', `${prefix}/../etc/columnstore`, '/vendor', '--bind', folder, '/var', '--chdir', '/var', 'bash', '-c', SCRIPT, 'bash', prefix],
  ];
  const server = spawn('bwrap', argv, { stdio: ['ignore', 'ignore', 'pipe', 'pipe'] });
  const exited = once(server, 'exit');
  let log = '';
  server.stderr?.on('data', (piece) => (log += piece));
  await Promise.race([once(server.stdio[3]!, 'data'), exited.then(() => Promise.reject(new Error(`The script has ended: ${log}`)))]);
  return {
    async stop() {
      server.kill('SIGKILL');
      await exited;
    },
  };
};

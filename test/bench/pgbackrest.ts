// pgBackRest on a node of Holdfast, with its fastest settings for zstd level 1 and encryption.
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import type { EngineNode } from '@holdfast/domain';
import { POSTGRESQL_CREDENTIALS as credentials } from '../contracts/engines/postgresql/engine-postgresql.harness.js';
import { installMissing } from '../support/debian-packages.js';
import { BUCKET } from '../support/s3-server.js';
import type { TlsBucket } from './distant-bucket.js';

const timeoutMs = 3_600_000;

/** Recovers `restored` until it takes writes, and stops it cleanly, as Holdfast's restore does. Arguments: PostgreSQL's programs, shared_buffers. */
const RECOVER = `cd restored
printf '%s\\n' "listen_addresses = ''" "unix_socket_directories = '/proc/self/cwd'" 'hot_standby = off' "shared_buffers = $2" 'max_wal_size = 4GB' \\
  'max_prepared_transactions = 200' > postgresql.conf
echo 'local all all trust' > pg_hba.conf
"$1/postgres" -D "$PWD" > ../restored.log 2>&1 &
until grep -qs ^ready postmaster.pid; do kill -0 $! || { grep -v 'restored log file' ../restored.log | tail -n 20 >&2; exit 1; }; sleep 0.05; done
kill -INT $!
wait $!`;

export class PgBackRest {
  /** For archive_command. */
  readonly command: string;

  private constructor(
    private readonly node: EngineNode,
    private readonly folder: string,
  ) {
    this.command = `pgbackrest --config=${folder}/pgbackrest.conf --stanza=bench`;
  }

  /** With a new repository of this name. @param isDistant more processes than cores hide the round trips */
  static async create(node: EngineNode, name: string, { port, login }: TlsBucket, isDistant: boolean): Promise<PgBackRest> {
    await installMissing({ pgbackrest: 'pgbackrest' });
    const { machine } = node;
    const folder = join(machine.dataDirectory, `pgbackrest-${name}`);
    const settings = `[global]
repo1-type=s3\nrepo1-path=/pgbackrest-${name}\nrepo1-s3-bucket=${BUCKET}\nrepo1-s3-region=us-east-1\nrepo1-s3-uri-style=path
repo1-s3-endpoint=127.0.0.1\nrepo1-storage-port=${port}\nrepo1-storage-verify-tls=n\nrepo1-storage-upload-chunk-size=16MiB
repo1-s3-key=${login.accessKeyId}\nrepo1-s3-key-secret=${login.secretAccessKey}
repo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass=bench\nrepo1-bundle=y\nrepo1-retention-full=9999
compress-type=zst\ncompress-level=1\nprocess-max=${availableParallelism() * (isDistant ? 4 : 2)}\nstart-fast=y
archive-async=y\narchive-get-queue-max=1GiB\nspool-path=${folder}\nlock-path=${folder}\nlog-level-file=off
[bench]
pg1-path=${machine.dataDirectory}/pgdata\npg1-port=${node.port}\npg1-user=${credentials.superuser.user}
`;
    await machine.run({ argv: ['mkdir', folder], timeoutMs });
    await machine.writeFile(`${folder}/pgbackrest.conf`, settings, { mode: 0o600 });
    const made = new PgBackRest(node, folder);
    await made.shell(`${made.command} stanza-create`);
    return made;
  }

  backUp(): Promise<void> {
    return this.shell(`${this.command} --type=full backup`);
  }

  /** Restores the last backup, to its end or to a time. */
  async restore(at?: string): Promise<void> {
    const { machine, engineVersion, memoryBytes } = this.node;
    const { binDirectory } = await machine.ensureSoftware('postgresql', engineVersion);
    const target = at === undefined ? '--type=immediate' : `--type=time --target='${at.replace('T', ' ').replace('Z', '+00')}'`;
    const restore = `${this.command} --pg1-path="$PWD/restored" ${target} --target-action=promote restore`;
    await this.shell(`cd ${this.folder}\n${restore}\n${RECOVER}`, binDirectory, `${Math.floor(memoryBytes / 4 / 2 ** 20)}MB`);
  }

  removeRestored(): Promise<void> {
    return this.node.machine.removePath(`${this.folder}/restored`);
  }

  private async shell(script: string, ...values: string[]): Promise<void> {
    const { machine } = this.node;
    await machine.run({
      argv: ['sh', '-ec', script, 'sh', ...values],
      env: { PGHOST: machine.address, PGPASSWORD: credentials.superuser.password },
      timeoutMs,
    });
  }
}

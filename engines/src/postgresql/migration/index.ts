import type { Migrator } from '@holdfast/domain';
import type { Server } from '../server.js';
import { endExchange, eraseBaseCopy } from './base-copy.js';
import { compare } from './compare.js';
import { copy } from './copy.js';
import { fence } from './fence.js';
import { cleanUpSource, filledTables, open, settle, withSourceAlone } from './opening.js';
import { validate } from './prechecks.js';
import { drain, observe, prepare, turn } from './replication.js';
import { finishRestart, reviveScheduler } from './scheduler.js';
import { cleanUpTarget, erase } from './target.js';

/** Migrates by logical replication after a copy of the rows or a base copy, or offline by the copy of the rows alone. See docs/reference/engines/postgresql-migration.md. */
export const postgresqlMigrator = (server: Server): Migrator => ({
  validate: (job, wanted) => validate(server, job, wanted),
  copy: (job, onTables) => copy(server, job, onTables),
  observe,
  compare,
  prepare: (job, from, { reverse }) => prepare(job, from, reverse),
  settle,
  fence,
  drain,
  turn: (job, writer, { replicate }) => turn(job, writer, replicate),
  open: (job, side) => (side === 'source' ? withSourceAlone(server, job, (each) => open(each, side)) : open(job, side)),
  cleanUp: async (job, side) => {
    if (side === 'source') return withSourceAlone(server, job, cleanUpSource);
    await endExchange(server, job);
    await finishRestart(server, job);
    await cleanUpTarget(job);
  },
  filledTables,
  erase: async (job) => {
    if (job.method === 'fast') await eraseBaseCopy(server, job);
    await finishRestart(server, job);
    await erase(server, job);
    await reviveScheduler(server, job);
  },
});

import { Body, Controller, Delete, Inject, Param, Put } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import {
  backupsIn,
  decideSecond,
  ensureBackupKeys,
  loginTraitsOf,
  newRepositoryId,
  repositoryLoginReference,
  requireUsableByNodes,
  secondAt,
} from '@holdfast/domain';
import { v4 } from 'uuid';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { requireMatch } from '../clusters/precondition.js';
import { cleanLocation } from '../http/repository-location.js';
import { Answers, Context, reason, type RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { requireSecondPerson } from '../proposals/second-person.js';
import { backupsView, viewBackups, type BackupsView } from '../views/backups.view.js';
import { eventsOf, record, requireBackups } from './recording.js';
import { confinedLoginOf, location, login, refuseBorrowedRole, refuseOwnFolder, replacing, shownOf } from './repository-input.js';

const secondBody = location.extend({ login: login.optional(), reason }).meta({ id: 'SecondRepositoryBody' });
const stopBody = z.strictObject({ reason }).default({}).meta({ id: 'StopSecondRepositoryBody' });

/** The repository that gets a copy of a cluster's backups and log. */
@ApiTags('backups')
@Controller('v1/clusters/:cluster/second-repository')
export class SecondRepositoryController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
  ) {}

  @Put()
  @Answers(200, 'Tests a repository, and copies all backups and the log there. Copies in a former one stay until their backups expire.', backupsView)
  async configure(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Body({ schema: secondBody }) { login: given = {}, reason: why, ...typed }: z.infer<typeof secondBody>,
  ): Promise<BackupsView> {
    const place = cleanLocation(typed);
    refuseBorrowedRole(context, given);
    refuseOwnFolder(context, place);
    const subject = await this.locator.findBackups(context, name);
    const [{ cluster }, { secrets }] = [subject, this.ports];
    if (cluster.status === 'deploying') throw new Problem(409, 'cluster-not-running', `Cluster ${cluster.name} is not deployed yet.`);
    requireUsableByNodes(cluster, place, given);
    const newId = newRepositoryId(cluster.id, v4());
    const backups = await record(this.ports, context, cluster.id, why, async (state) => {
      requireMatch(context, { cluster, backups: state });
      const same = secondAt(state, place);
      const [id, kept] = [same?.id ?? newId, await replacing(secrets, confinedLoginOf(cluster.id, same), given)];
      const events = eventsOf(decideSecond(cluster, state, { id, location: place, ...loginTraitsOf(kept) }));
      await requireBackups(this.ports, context, { cluster, backups: state }, events, 'kind');
      const keys = await ensureBackupKeys(this.ports, cluster.id, state);
      await this.ports.backups.repositories
        .open({ clusterId: id, location: place, login: kept, ...keys })
        .check({ mustExist: backupsIn(state, id).length > 0 });
      const input = shownOf(place, given);
      await requireSecondPerson(this.ports, context, { kind: 'set-second-repository', cluster, input, permissions: ['backup.configure'], reason: why });
      await secrets.put(repositoryLoginReference(cluster.id, id), JSON.stringify(kept));
      return events;
    });
    return viewBackups({ ...subject, backups });
  }

  @Delete()
  @Answers(200, 'Ends the copying. The copies stay, and can be restored, until their backups expire.', backupsView)
  async stop(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Body({ schema: stopBody }) { reason: why }: z.infer<typeof stopBody>,
  ): Promise<BackupsView> {
    const subject = await this.locator.findBackups(context, name);
    const { cluster } = subject;
    const backups = await record(this.ports, context, cluster.id, why, async (state) => {
      requireMatch(context, { cluster, backups: state });
      const events = eventsOf(decideSecond(cluster, state, undefined));
      const request = { kind: 'stop-second-repository', cluster, input: {}, permissions: ['backup.configure'], reason: why } as const;
      if (events.length > 0) await requireSecondPerson(this.ports, context, request);
      return events;
    });
    return viewBackups({ ...subject, backups });
  }
}

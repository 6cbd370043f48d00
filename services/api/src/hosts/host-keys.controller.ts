import { KeysNotReplaced, type EventStore, type Secrets } from '@holdfast/domain';
import { cleanPem } from '@holdfast/domain/grammar';
import { HostLedger } from '@holdfast/infra/hosts';
import { faultOfPrivateKey, HostKeyRotation } from '@holdfast/infra/providers/ssh';
import { Body, Controller, Inject, Param, Post } from '@nestjs/common';
import { ApiBody, ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { EVENT_STORE, HOST_GATEWAY, SECRETS, type HostGateway } from '../api-dependencies.js';
import { Answers, Context, reason, type RequestContext } from '../http/requests.js';
import { cleanedBy } from '../http/values.js';
import { notFound, Problem } from '../problems/problem.js';
import { KEY_CHARACTERS_MAX } from './host-fields.js';

const key = (description: string) => cleanedBy(cleanPem, z.string().min(1).max(KEY_CHARACTERS_MAX)).optional().meta({ description, writeOnly: true });

const rotateBody = z
  .strictObject({
    suppliedKey: z
      .enum(['remove', 'keep'])
      .optional()
      .meta({ description: 'What happens on the server to a former key that a user supplied. Required if the present key is one.' }),
    hostKey: z.boolean().optional().meta({ description: 'Also replace the server’s host keys, and restart sshd. Others may have pinned them.' }),
    privateKey: key('A key that the server already accepts. Default: Holdfast makes one, and authorizes it.'),
    jumpPrivateKey: key('A key that the jump host already accepts. Default: its key stays.'),
    reason,
  })
  .meta({ id: 'RotateHostKeysBody' })
  .optional();

const rotationView = z
  .object({
    id: z.string(),
    fingerprint: z.string().optional().meta({ description: 'The host key that is pinned now.' }),
    notices: z.array(z.string()).meta({ description: 'What is left for you to do.' }),
  })
  .meta({ id: 'HostKeyRotation' });

@ApiTags('hosts')
@Controller('v1/hosts')
export class HostKeysController {
  constructor(
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(SECRETS) private readonly secrets: Pick<Secrets, 'get'>,
    @Inject(HOST_GATEWAY) private readonly gateway: HostGateway,
  ) {}

  @Post(':host/rotate-keys')
  @ApiBody({ required: false })
  @Answers(200, 'Replaces the SSH key with which Holdfast logs in to a server, which keeps serving. If it is interrupted, repeat it.', rotationView)
  async rotateKeys(
    @Context() { actor, correlationId }: RequestContext,
    @Param('host') id: string,
    @Body({ schema: rotateBody }) body: z.infer<typeof rotateBody>,
  ): Promise<z.infer<typeof rotationView>> {
    const { reason: why, ...wishes } = body ?? {};
    for (const given of [wishes.privateKey, wishes.jumpPrivateKey]) {
      const fault = given === undefined ? undefined : faultOfPrivateKey(given);
      if (fault !== undefined) throw new Problem(422, 'invalid-host-key', fault);
    }
    const secrets: Pick<Secrets, 'get' | 'put' | 'destroy'> = {
      get: (reference) => this.secrets.get(reference),
      put: (reference, value) => this.gateway.secrets.put(reference, value),
      destroy: (prefix) => this.gateway.secrets.destroy(prefix),
    };
    const ledger = new HostLedger(this.store);
    const rotation = new HostKeyRotation(ledger, secrets, { actor, correlationId, ...(why !== undefined && { reason: why }) });
    const notices = await rotation.rotate(id, wishes).catch((error: unknown) => {
      throw error instanceof KeysNotReplaced ? new Problem(409, error.code, error.message) : error;
    });
    const { host } = await ledger.load(id);
    if (host.status !== 'registered') throw notFound('unknown-host', `There is no host ${id}.`);
    return { id, fingerprint: host.fingerprint, notices: [...notices, 'Back up Holdfast: its earlier backups do not have the new key.'] };
  }
}

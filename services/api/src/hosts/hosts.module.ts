import {
  CLUSTER_FOLD, clusterStream, decideLabelHost, decideRegisterHost, decideRemoveHost, hostIdOf, hostSecretsPrefix, hostStatusWord, machineIdsOf,
  type EventStore, type FactMetadata, type Host, type HostPlaceChange, type HostSetup, type RegisteredHost,
} from '@holdfast/domain';
import { HostLedger } from '@holdfast/infra/hosts';
import { cleanPem } from '@holdfast/domain/grammar';
import { faultOfPrivateKey } from '@holdfast/infra/providers/ssh';
import { Body, Controller, Delete, Get, Inject, Injectable, Module, Param, Post, Put, Query } from '@nestjs/common';
import { ApiBody, ApiTags } from '@nestjs/swagger';
import { v4 } from 'uuid';
import { z } from 'zod';
import { EVENT_STORE, HOST_GATEWAY, type HostGateway } from '../api-dependencies.js';
import { Answers, Context, reason, type RequestContext } from '../http/requests.js';
import { cleanedBy, trimmed } from '../http/values.js';
import { notFound, Problem } from '../problems/problem.js';
import { splitAddress } from './host-address.js';
import { hostSettingsBody, KEY_CHARACTERS_MAX, SETUP_FIELDS, SETUP_VIEW } from './host-fields.js';
import { HostKeysController } from './host-keys.controller.js';

export interface HostRegistration extends Omit<HostSetup, 'jump'> {
  readonly address: string;
  readonly port: number;
  readonly user: string;
  readonly privateKey: string;
  readonly jump?: string | undefined;
  readonly jumpPrivateKey?: string | undefined;
  readonly reason?: string | undefined;
}

/** Registers, checks, lists and removes the servers that the provider `ssh` makes nodes of. */
@Injectable()
class HostsService {
  private readonly ledger: HostLedger;

  constructor(
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(HOST_GATEWAY) private readonly gateway: HostGateway,
  ) {
    this.ledger = new HostLedger(store);
  }

  /** Reads the facts and no read model, so the list is always current. */
  list(): Promise<RegisteredHost[]> {
    return this.ledger.registered();
  }

  /** Stores the key and registers the host; nothing is sent to it yet. */
  async register(context: RequestContext, { privateKey, jump: through, jumpPrivateKey, reason, ...given }: HostRegistration): Promise<RegisteredHost> {
    const fault = faultOfPrivateKey(privateKey);
    if (fault !== undefined) throw new Problem(422, 'invalid-host-key', fault);
    const jumpFault = jumpPrivateKey === undefined ? undefined : faultOfPrivateKey(jumpPrivateKey);
    if (jumpFault !== undefined) throw new Problem(422, 'invalid-host-key', `The key of the jump host cannot be used. ${jumpFault}`);
    if (jumpPrivateKey !== undefined && through === undefined) {
      throw new Problem(422, 'invalid-host', 'There is a key for a jump host, but no jump host. Name it with --jump.');
    }
    const hostId = hostIdOf(given.address, given.port);
    const keyReference = `${hostSecretsPrefix(hostId)}${v4()}`;
    // The second reference begins with the first, so that both keys are destroyed together.
    const jumpReference = jumpPrivateKey === undefined ? keyReference : `${keyReference}/jump`;
    const jump = through === undefined ? {} : { jump: { ...jumpHostOf(through, given.user), keyReference: jumpReference } };
    // Store the key first: a host registered without a key could never be reached.
    await this.gateway.secrets.put(keyReference, privateKey);
    try {
      if (jumpPrivateKey !== undefined) await this.gateway.secrets.put(jumpReference, jumpPrivateKey);
      const registration = { ...given, ...jump, keyReference };
      return registeredOr404(await this.ledger.change(hostId, (host) => decideRegisterHost(host, registration), metaOf(context, reason)), hostId);
    } catch (error) {
      const { host } = await this.ledger.load(hostId);
      if (host.status !== 'registered' || host.keyReference !== keyReference) await this.gateway.secrets.destroy(keyReference);
      throw error;
    }
  }

  async label(context: RequestContext, hostId: string, { reason, ...change }: HostPlaceChange & { reason?: string | undefined }): Promise<RegisteredHost> {
    return registeredOr404(await this.ledger.change(hostId, (host) => decideLabelHost(host, change), metaOf(context, reason)), hostId);
  }

  /** Checks a host over SSH. Problems of the host are returned, not thrown. */
  async check(context: RequestContext, hostId: string, { acceptKey, reason }: { acceptKey?: string | undefined; reason?: string | undefined }): Promise<RegisteredHost> {
    const host = registeredOr404(await this.ledger.load(hostId), hostId);
    await this.gateway.check(host, metaOf(context, reason), acceptKey);
    return registeredOr404(await this.ledger.load(hostId), hostId);
  }

  /** Removes an unused host and its key. A lost host may still have a machine, provided that the machine is no longer part of its cluster. */
  async remove(context: RequestContext, hostId: string, isLost: boolean, reason?: string): Promise<void> {
    const { host } = await this.ledger.load(hostId);
    // Completes a removal that was interrupted before it destroyed the key.
    if (host.status === 'removed') await this.gateway.secrets.destroy(host.keyReference);
    let removed = registeredOr404({ host }, hostId);
    const isWanted = await this.isWanted(host);
    // A host that got another machine since then is in use.
    const decide = (now: Host): ReturnType<typeof decideRemoveHost> => {
      removed = registeredOr404({ host: now }, hostId);
      return decideRemoveHost(now, { isLost, isWanted: isWanted || machineOn(host) !== machineOn(now) });
    };
    await this.ledger.change(hostId, decide, metaOf(context, reason));
    // Destroy only this key: a concurrent request may be registering the host again.
    await this.gateway.secrets.destroy(removed.keyReference);
  }

  private async isWanted(host: Host): Promise<boolean> {
    if (host.status !== 'registered' || host.assignment === undefined) return false;
    const { machineId, clusterId } = host.assignment;
    const cluster = await this.store.readState(clusterStream(clusterId), CLUSTER_FOLD);
    return cluster !== undefined && machineIdsOf(cluster.state).includes(machineId);
  }
}

const jumpHostOf = (text: string, usualUser: string): { address: string; port: number; user: string } => {
  const { address, port = SSH_PORT, user = usualUser } = splitAddress({ address: text });
  return { address, port, user };
};

const machineOn = (host: Host): string | undefined => (host.status === 'registered' ? host.assignment?.machineId : undefined);

const registeredOr404 = ({ host }: { readonly host: Host }, hostId: string): RegisteredHost => {
  if (host.status !== 'registered') throw notFound('unknown-host', `There is no host ${hostId}.`);
  return host;
};

/** Facts of hosts carry the request's id, because they belong to no operation. */
const metaOf = ({ actor, correlationId }: RequestContext, reason?: string): FactMetadata => ({ actor, ...(reason === undefined ? {} : { reason }), correlationId });

const SSH_PORT = 22;

const registerBody = z
  .strictObject({
    address: trimmed(z.string().min(1).max(253)).meta({ description: 'Host name or IP address, also used by clients and the other nodes; or `user@host:port`.' }),
    port: z.int().min(1).max(65_535).optional().meta({ description: `The SSH port. Default: ${SSH_PORT}.` }),
    user: trimmed(z.string().min(1).max(32)).optional().meta({ description: 'Defaults to root. Any other user needs passwordless sudo.' }),
    privateKey: cleanedBy(cleanPem, z.string().min(1).max(KEY_CHARACTERS_MAX))
      .meta({ description: 'OpenSSH or PEM, without a passphrase. Stored encrypted, and never shown again.', writeOnly: true }),
    ...SETUP_FIELDS,
    jumpPrivateKey: cleanedBy(cleanPem, z.string().min(1).max(KEY_CHARACTERS_MAX))
      .optional()
      .meta({ description: 'The key for the jump host. Default: `privateKey`.', writeOnly: true }),
    reason,
  })
  .meta({ id: 'RegisterHostBody' });

const checkBody = z
  .strictObject({
    acceptKey: z
      .string()
      .regex(/^SHA256:[A-Za-z0-9+/]{43}$/, 'Expected SHA256: and 43 characters, as ssh-keygen -lf shows it.')
      .optional()
      .meta({ description: 'The new host key’s fingerprint, read on the host itself. It is accepted instead of the pinned one.' }),
    reason,
  })
  .meta({ id: 'CheckHostBody' })
  .optional();

const removeQuery = z.strictObject({
  lost: z.enum(['true', 'false']).optional().describe('The server is gone for good. Abandons what is on it, provided that its cluster no longer lists it.'),
  reason,
});

const hostView = z
  .object({
    id: z.string(),
    address: z.string(),
    port: z.int(),
    user: z.string(),
    ...SETUP_VIEW,
    status: z.enum(['unchecked', 'refused', 'free', 'in-use']),
    fingerprint: z.string().optional().meta({ description: 'The expected host key fingerprint, pinned on first connection.' }),
    problems: z.array(z.object({ code: z.string(), detail: z.string() })).meta({ description: 'Why it cannot be used, according to the last check.' }),
    measured: z
      .object({
        system: z.string().optional(),
        systemVersion: z.string().optional(),
        cpuCount: z.int().optional(),
        memoryBytes: z.int().optional(),
        diskFreeBytes: z.int().optional(),
        clockOffsetMs: z.int().optional().meta({ description: 'Its clock minus Holdfast’s.' }),
      })
      .optional()
      .meta({ description: 'From the last check; absent before the first.' }),
    machineId: z.string().optional().meta({ description: 'The machine that it hosts.' }),
    clusterId: z.string().optional(),
  })
  .meta({ id: 'Host' });

type HostView = z.infer<typeof hostView>;

const hostList = z.object({ items: z.array(hostView) }).meta({ id: 'HostList' });

@ApiTags('hosts')
@Controller('v1/hosts')
class HostsController {
  constructor(@Inject(HostsService) private readonly hosts: HostsService) {}

  @Get()
  @Answers(200, 'Lists the registered servers, by id.', hostList)
  async list(): Promise<z.infer<typeof hostList>> {
    return { items: (await this.hosts.list()).map(viewHost) };
  }

  @Post()
  @Answers(201, 'Registers a server with its SSH key. Check it next.', hostView)
  async register(@Context() context: RequestContext, @Body({ schema: registerBody }) body: z.infer<typeof registerBody>): Promise<HostView> {
    const { address, port = SSH_PORT, user = 'root' } = splitAddress(body);
    return viewHost(await this.hosts.register(context, { ...body, address, port, user }));
  }

  @Post(':host/check')
  @ApiBody({ required: false })
  @Answers(200, 'Checks a server and reports its problems. Pins its host key on first use.', hostView)
  async check(@Context() context: RequestContext, @Param('host') host: string, @Body({ schema: checkBody }) body: z.infer<typeof checkBody>): Promise<HostView> {
    return viewHost(await this.hosts.check(context, host, body ?? {}));
  }

  @Put(':host/settings')
  @Answers(200, 'Changes the zone or the labels of a server. No node moves.', hostView)
  async label(
    @Context() context: RequestContext,
    @Param('host') host: string,
    @Body({ schema: hostSettingsBody }) body: z.infer<typeof hostSettingsBody>,
  ): Promise<HostView> {
    return viewHost(await this.hosts.label(context, host, body));
  }

  @Delete(':host')
  @Answers(204, 'Removes a server that hosts no machine, and its key. A lost server may still have a machine that no cluster lists.')
  async remove(@Context() context: RequestContext, @Param('host') host: string, @Query({ schema: removeQuery }) query: z.infer<typeof removeQuery>): Promise<void> {
    await this.hosts.remove(context, host, query.lost === 'true', query.reason);
  }
}

const viewHost = (host: RegisteredHost): HostView => ({
  ...{ id: host.id, address: host.address, port: host.port, user: host.user, status: hostStatusWord(host) },
  ...{ ipAddress: host.ipAddress, zone: host.zone, labels: host.labels, dataDirectory: host.dataDirectory },
  ...(host.jump && { jump: { address: host.jump.address, port: host.jump.port, user: host.jump.user, fingerprint: host.jumpFingerprint } }),
  ...(host.fingerprint === undefined ? {} : { fingerprint: host.fingerprint }),
  problems: (host.check?.problems ?? []).map(({ code, detail }) => ({ code, detail })),
  ...(host.check === undefined ? {} : { measured: measuredOf(host.check.measured) }),
  ...(host.assignment === undefined ? {} : { machineId: host.assignment.machineId, clusterId: host.assignment.clusterId }),
});

type Measured = NonNullable<HostView['measured']>;

/** Facts may hold more fields than the API shows. */
const measuredOf = ({ system, systemVersion, cpuCount, memoryBytes, diskFreeBytes, clockOffsetMs }: Measured): Measured =>
  Object.fromEntries(Object.entries({ system, systemVersion, cpuCount, memoryBytes, diskFreeBytes, clockOffsetMs }).filter(([, value]) => value !== undefined));

@Module({ controllers: [HostsController, HostKeysController], providers: [HostsService] })
export class HostsModule {}

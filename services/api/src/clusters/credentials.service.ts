import { Inject, Injectable } from '@nestjs/common';
import {
  allEncrypt, authorityReference, clientAddressOf, clientHostsOf, credentialsStream, hasManagedFailover, identityIn, loginOf, LOGINS, seedsOf,
  topologyOf, type ClusterPool, type CredentialsRevealed, type EngineTraits, type EventStore, type ExistingCluster, type ShownLogin, type Secrets,
  type SqlAccessEvent,
} from '@holdfast/domain';
import { connectionUrl, hostAndPort, percentEncoded, traitsOf } from '@holdfast/engines/specs';
import { z } from 'zod';
import { allows, SEE_ADMINISTRATOR } from '../access/permissions.js';
import { EVENT_STORE, SECRETS } from '../api-dependencies.js';
import { factOf, type RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { ClusterLocator } from './cluster-locator.js';
import { authorityWarnings, readOnlyWarnings, standbyWarnings } from './connection-warnings.js';
import { passwordOf, type DatabaseUser } from './logins.js';

const driverView = z.object({
  driver: z.string(),
  title: z.string(),
  text: z.string().meta({ description: 'May contain the password. JDBC URLs have neither user nor password.' }),
  authorityParameter: z.string().optional().meta({ description: 'The parameter to add to `text`, with the path of the file of `authority`.' }),
});

export const addressView = z.object({
  host: z.string(),
  port: z.int(),
  url: z.string().meta({ description: 'Contains the password.' }),
  hosts: z.array(z.string()).optional().meta({ description: 'Only if `host` is lost with its node: `host:port` of all nodes. One of them listens.' }),
  drivers: z.array(driverView).optional().meta({ description: '`hosts` for each client library that takes several. Empty for Valkey and Redis.' }),
  hasPublicCertificate: z.literal(true).optional().meta({ description: 'Clients verify this address with the CAs of their system, and not with `authority`.' }),
  warnings: z.array(z.string()).optional().meta({ description: 'What can go wrong for clients of this address, with the remedy.' }),
});

export const credentialsView = z
  .object({
    engine: z.string(),
    version: z.string(),
    user: z.string(),
    password: z.string(),
    userOptional: z.literal(true).optional().meta({ description: 'Valkey and Redis with `default-user=yes`: clients may send the password alone.' }),
    formerValidUntil: z.string().optional().meta({ description: 'After a rotation: when the old password is due to be retired. Absent once every server refuses it.' }),
    database: z.string().optional().meta({ description: 'Absent if the engine has no named databases.' }),
    readWrite: addressView,
    readOnly: addressView,
    pooled: addressView
      .optional()
      .meta({ description: 'Read-write, through a pool. In transaction mode its clients stay connected during a switchover. Only after enable-pool.' }),
    direct: z
      .string()
      .optional()
      .meta({ description: 'URL of all nodes, bypassing the endpoint: the client finds the writable one. Only if the engine’s clients support that (PostgreSQL) and there are replicas.' }),
    sites: z
      .object({
        hosts: z.array(z.string()).meta({ description: '`host:port` of the read-write address of each site, the source first.' }),
        url: z.string().optional().meta({ description: 'With it the client finds the site that takes writes (PostgreSQL). Contains the password.' }),
      })
      .optional()
      .meta({ description: 'Only with a standby that is not delayed or stopped. Take a site out of your clients before you detach it: it then takes writes too.' }),
    authority: z.string().optional().meta({ description: 'The CA certificate (PEM) with which clients verify the servers. The URLs require verification but omit its path: save it to a file and add the path. Absent without TLS.' }),
    seeds: z.array(z.string()).optional().meta({
      description:
        'Only without an endpoint: `host:port` of each node in service. Both addresses are then the first of them.',
    }),
    snippet: z.object({ title: z.string(), text: z.string() }).optional().meta({
      description: 'Code or settings for the usual client, where a URL is not enough. Contains the password, and reads `authority` from the file `ca.pem`.',
    }),
  })
  .meta({ id: 'Credentials' });
export type CredentialsView = z.infer<typeof credentialsView>;
export type Details = Omit<CredentialsView, 'password'> & { readonly password?: string | undefined };

/** Shows how clients connect to a cluster. */
@Injectable()
export class CredentialsService {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(SECRETS) private readonly secrets: Pick<Secrets, 'get'>,
  ) {}

  async reveal(context: RequestContext, name: string, kind: ShownLogin): Promise<CredentialsView> {
    if (kind !== 'application' && !allows(context.token, SEE_ADMINISTRATOR))
      throw new Problem(403, 'forbidden', `The token does not have the permission ${SEE_ADMINISTRATOR}.`);
    const { cluster } = await this.locator.findOr404(context, name);
    const who = { user: loginOf(cluster, kind).user, kind };
    const detailsWith = await this.detailsOf(cluster, who, LOGINS.application.database);
    const password = await this.revealPassword(context, cluster, who);
    return { ...detailsWith(password), password };
  }

  /** Records a fact before it returns the password. The caller checks the permission. Throws as `passwordOf` does. */
  async revealPassword(context: RequestContext, cluster: ExistingCluster, who: DatabaseUser): Promise<string> {
    const password = await passwordOf(this.secrets, cluster, who);
    const sourceName = cluster.standby?.sourceName;
    const about = { clusterId: cluster.id, ...(sourceName && { sourceName }) };
    const revealed: CredentialsRevealed | SqlAccessEvent =
      who.kind === undefined
        ? { type: 'UserPasswordRevealed', data: { ...about, user: who.user } }
        : { type: 'CredentialsRevealed', data: { ...about, login: who.kind } };
    await this.store.append(credentialsStream(cluster.id), 'any', [factOf(revealed, context)]);
    return password;
  }

  /** Returns a function that fills a password into the details. Throws 409 for a cluster without addresses. */
  async detailsOf(cluster: ExistingCluster, { user, kind }: DatabaseUser, database: string): Promise<(password: string | undefined) => Details> {
    const { engine, version, name } = cluster;
    if (cluster.status === 'deleted') throw new Problem(409, 'cluster-deleted', `Cluster ${name} is deleted.`);
    const addresses = addressesOf(cluster);
    if (addresses === undefined) throw new Problem(409, 'cluster-not-running', `Cluster ${name} has no addresses yet.`);
    const traits = traitsOf(engine);
    const formerValidUntil = kind && loginOf(cluster, kind).formerValidUntil;
    const authority = await this.authority(cluster);
    const isEncrypted = authority !== undefined;
    const { snippet } = traits.client;
    const ofAuthority = authorityWarnings(cluster, authority);
    const sites = kind !== 'cdc' && (cluster.standby ?? cluster.standbys) ? await this.locator.sitesOf(cluster) : [];
    return (password) => {
      const login = { user, password, ...(traits.namedDatabases ? { database } : {}) };
      const at = (to: Address, warnings = ofAuthority): CredentialsView['readWrite'] => ({
        ...(warnings.length > 0 && { warnings }),
        ...{ host: to.host, port: to.port, url: connectionUrl(traits, [to], login, isEncrypted) },
        ...(addresses.all && severalHostsOf(traits, addresses.all.map((host) => hostAndPort({ host, port: to.port })), login, isEncrypted)),
      });
      const readOnly = at(addresses.readOnly, [...ofAuthority, ...readOnlyWarnings(cluster)]);
      const pooledAt = ({ port, publicCertificate }: ClusterPool): CredentialsView['readWrite'] =>
        publicCertificate ? { ...at({ host: publicCertificate.name, port }, []), hasPublicCertificate: true } : at({ host: addresses.readWrite.host, port });
      const ofSnippet = { seeds: seedsOf(cluster), user, password: password ?? 'PASSWORD', database, isEncrypted };
      return {
        ...{ engine, version, ...login, readWrite: at(addresses.readWrite, [...ofAuthority, ...standbyWarnings(cluster)]), readOnly },
        ...{ ...directOf(cluster, traits, login, isEncrypted), ...viewSites(sites, traits, login, isEncrypted) },
        ...(cluster.pool === undefined || kind === 'cdc' ? {} : { pooled: pooledAt(cluster.pool) }),
        ...(kind === 'application' && cluster.parameters?.['default-user'] === 'yes' ? { userOptional: true as const } : {}),
        ...(formerValidUntil === undefined ? {} : { formerValidUntil }),
        ...(authority === undefined ? {} : { authority }),
        ...(addresses.seeds === undefined ? {} : { seeds: addresses.seeds }),
        ...(snippet && { snippet: { title: snippet.title, text: snippet.text(ofSnippet) } }),
      };
    };
  }

  private async authority({ id, nodes }: ExistingCluster): Promise<string | undefined> {
    return allEncrypt({ nodes }) ? identityIn(await this.secrets.get(authorityReference(id))).certificate : undefined;
  }
}

interface Addresses {
  readonly readWrite: Address;
  readonly readOnly: Address;
  readonly seeds?: string[];
  readonly all?: readonly string[] | undefined;
}

/** The endpoint's addresses, or those of the nodes of a cluster without one. */
const addressesOf = (cluster: ExistingCluster): Addresses | undefined => {
  const { endpoint } = cluster;
  if (!topologyOf(cluster).hasEndpoint) {
    const seeds = seedsOf(cluster);
    return seeds[0] === undefined ? undefined : { readWrite: seeds[0], readOnly: seeds[0], seeds: seeds.map(({ host, port }) => `${host}:${port}`) };
  }
  if (endpoint === undefined) return undefined;
  const { host, all } = clientHostsOf(cluster, endpoint);
  return { readWrite: { host, port: endpoint.readWritePort }, readOnly: { host, port: endpoint.readOnlyPort }, all };
};

type SeveralHostsView = Pick<CredentialsView['readWrite'], 'hosts' | 'drivers'>;

const severalHostsOf = ({ client }: EngineTraits, hosts: string[], { user, password = '', database = '' }: Login, isEncrypted: boolean): SeveralHostsView => {
  const target = { hosts: hosts.join(), user: percentEncoded(user), password: percentEncoded(password), database: percentEncoded(database), isEncrypted };
  const drivers = (client.severalHosts ?? []).map((each) => {
    const { driver, title, authorityParameter } = each;
    return { driver, title, text: each.text(target), ...(isEncrypted && authorityParameter !== undefined && { authorityParameter }) };
  });
  return { hosts, drivers };
};

/** A URL with all nodes, for clients that find the primary by themselves. */
const directOf = (cluster: ExistingCluster, traits: EngineTraits, login: Login, isEncrypted: boolean): Pick<CredentialsView, 'direct'> => {
  const { nodes } = cluster;
  if (traits.client.findsPrimary === undefined || !hasManagedFailover(cluster)) return {};
  const places = nodes.flatMap(({ port, ...node }) => (node.address === undefined || port === undefined ? [] : [{ host: clientAddressOf(cluster, node), port }]));
  return { direct: findingUrl(traits, places, login, isEncrypted) };
};

/** A standby that is behind on purpose is left out: it is there to be detached, and would then get clients' writes. */
const viewSites = (all: readonly ExistingCluster[], traits: EngineTraits, login: Login, isEncrypted: boolean): Pick<CredentialsView, 'sites'> => {
  const sites = all.flatMap((site) => ((site.standby?.delayMs ?? site.standby?.stopAt) === undefined ? (addressesOf(site) ?? []) : []));
  if (sites.length < 2) return {};
  const places = sites.flatMap(({ readWrite: { host, port }, all: hosts = [host] }) => hosts.map((each) => ({ host: each, port })));
  return { sites: { hosts: places.map(hostAndPort), url: findingUrl(traits, places, login, isEncrypted) } };
};

const findingUrl = (traits: EngineTraits, places: readonly Address[], login: Login, isEncrypted: boolean): string | undefined =>
  traits.client.findsPrimary && `${connectionUrl(traits, places, login, isEncrypted)}${isEncrypted ? '&' : '?'}${traits.client.findsPrimary}`;

interface Address {
  readonly host: string;
  readonly port: number;
}

type Login = Pick<Details, 'user' | 'password' | 'database'>;

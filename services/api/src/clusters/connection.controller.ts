import { clientAddressOf, LOGINS, type ExistingCluster } from '@holdfast/domain';
import { connectionTexts, connectionUrl, SYSTEM_AUTHORITIES, traitsOf, withAuthority } from '@holdfast/engines/specs';
import { Controller, Get, Inject, Param, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { Answers, Context, flag, type RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { ClusterLocator } from './cluster-locator.js';
import { nodeWarning } from './connection-warnings.js';
import { addressView, CredentialsService, credentialsView, type Details } from './credentials.service.js';
import { databaseUserOf, nameOnServer, requirePasswordOf, type DatabaseUser } from './logins.js';

const connectionQuery = z.strictObject({
  user: nameOnServer.optional().meta({ description: 'Default: `app`. The servers are not asked whether it exists.' }),
  database: nameOnServer.optional().meta({ description: 'Default: `app`. Only for engines with named databases.' }),
  password: flag
    .optional()
    .meta({ description: 'Includes the password. For `app` that needs `credentials.read`, and for other users `credentials.administrator`.' }),
});

const format = z.object({
  driver: z.string(),
  title: z.string(),
  text: z.string().meta({ description: 'Reads the CA certificate from `authorityFileName`.' }),
  masked: z.string().meta({ description: '`text` with dots in place of the password.' }),
  note: z.string().optional().meta({ description: 'What the client needs besides the text.' }),
  hasAllHosts: z.literal(true).optional().meta({ description: 'It names every address of `hosts`.' }),
});

const namedAddress = addressView.extend({
  name: z.string().meta({ description: '`read-write`, `read-only` or `pooled`, each also after `dns-`; `direct`; `all-sites`; or the name of a node.' }),
  title: z.string(),
  formats: z.array(format).meta({ description: 'For each client, the most useful first.' }),
});

const connectionView = z
  .object({
    ...credentialsView.shape,
    password: z.string().optional().meta({ description: 'Only on request. Without it, no URL or text contains a password.' }),
    whyNoPassword: z.string().optional().meta({ description: 'Present if the password was requested, and Holdfast does not have it.' }),
    authorityFileName: z.string(),
    addresses: z.array(namedAddress),
  })
  .meta({ id: 'Connection' });

type Address = z.infer<typeof addressView>;
type NamedAddress = z.infer<typeof namedAddress>;

/** No syntax encodes or quotes it, so it can be found in every text. */
const STAND_IN = 'PASSWORD0STAND0IN';
const dotted = (text: string): string => text.replaceAll(STAND_IN, '••••••••');

@ApiTags('clusters')
@Controller('v1/clusters/:cluster')
export class ConnectionController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(CredentialsService) private readonly credentials: CredentialsService,
  ) {}

  @Get('connection')
  @Answers(200, 'Shows how a user connects to a database, for each address and driver. Showing a password is recorded as an event.', connectionView)
  async connection(
    @Context() context: RequestContext,
    @Param('cluster') name: string,
    @Query({ schema: connectionQuery }) query: z.output<typeof connectionQuery>,
  ): Promise<z.infer<typeof connectionView>> {
    const { cluster } = await this.locator.findOr404(context, name);
    const who = databaseUserOf(cluster, query.user);
    if (query.password === true) requirePasswordOf(context.token, who);
    if (query.database !== undefined && !traitsOf(cluster.engine).namedDatabases) {
      throw new Problem(422, 'no-named-databases', `Clients of ${cluster.engine} do not choose a database by name when they connect. Omit the database.`);
    }
    const detailsWith = await this.credentials.detailsOf(cluster, who, query.database ?? LOGINS.application.database);
    const found = query.password === true ? await this.reveal(context, cluster, who) : {};
    const details = detailsWith(found.password);
    const authorityFileName = details.snippet ? 'ca.pem' : `${cluster.name}-ca.pem`;
    const masked = addressesOf(cluster, detailsWith(found.password && STAND_IN), authorityFileName);
    const addresses = addressesOf(cluster, details, authorityFileName).map((address, at) => ({
      ...address,
      formats: address.formats.map((each, index) => ({ ...each, masked: dotted(masked[at]?.formats[index]?.text ?? '') })),
    }));
    return { ...details, ...found, authorityFileName, addresses };
  }

  private async reveal(context: RequestContext, cluster: ExistingCluster, who: DatabaseUser): Promise<{ password?: string; whyNoPassword?: string }> {
    try {
      return { password: await this.credentials.revealPassword(context, cluster, who) };
    } catch (error) {
      if (!(error instanceof Problem) || error.status !== 404) throw error;
      const isManaged = traitsOf(cluster.engine).administeredBy === 'holdfast';
      return { whyNoPassword: isManaged ? error.detail : `For ${cluster.engine}, Holdfast has the passwords of app and admin only.` };
    }
  }
}

type Unmasked = Omit<NamedAddress, 'formats'> & { readonly formats: Omit<z.infer<typeof format>, 'masked'>[] };

const addressesOf = (cluster: ExistingCluster, details: Details, fileName: string): Unmasked[] => {
  const traits = traitsOf(cluster.engine);
  const { readWrite, readOnly, pooled, direct, sites, seeds, snippet, authority } = details;
  const authorityFile = authority && fileName;
  const named = (name: string, title: string, address: Address): Unmasked => {
    const target = { ...details, ...address, authorityFile: address.hasPublicCertificate ? SYSTEM_AUTHORITIES : authorityFile, isSeed: seeds !== undefined };
    return { name, title, ...address, formats: [...(snippet ? [{ driver: 'snippet', ...snippet }] : []), ...connectionTexts(traits.client, target)] };
  };
  if (seeds !== undefined) return [named('read-write', 'Seed nodes', readWrite)];

  const at = (host: string, port: number): Address => ({ host, port, url: connectionUrl(traits, [{ host, port }], details, authority !== undefined) });
  const ofEndpoint = [
    named('read-write', 'Read-write', readWrite),
    named('read-only', 'Read-only', readOnly),
    ...(pooled ? [named('pooled', 'Pooled', pooled)] : []),
  ];
  const dnsName = cluster.endpointOnNodes?.dnsName;
  const byDnsName = ofEndpoint.flatMap(({ name, title, host, port, warnings, hasPublicCertificate }) =>
    dnsName === undefined || dnsName === host || hasPublicCertificate ? [] : named(`dns-${name}`, `${title}, by DNS name`, { ...at(dnsName, port), warnings }),
  );
  const onlyUrl = (name: string, title: string, url: string | undefined): Unmasked[] => {
    if (url === undefined) return [];
    const formats = [{ driver: 'url', title: 'URL', text: withAuthority(traits.client, url, authorityFile) }];
    return [{ name, title, host: readWrite.host, port: readWrite.port, url, formats }];
  };
  const ofNodes = cluster.nodes.flatMap(({ name, role, port, status, ...node }) =>
    node.address === undefined || port === undefined || status !== 'active'
      ? []
      : named(name, `Node ${name} (${role})`, { ...at(clientAddressOf(cluster, node), port), warnings: [nodeWarning(name)] }),
  );
  const finding = [...onlyUrl('direct', 'All nodes, without the endpoint', direct), ...onlyUrl('all-sites', 'All sites', sites?.url)];
  return [...ofEndpoint, ...byDnsName, ...finding, ...ofNodes];
};

import { Client, errors } from '@opensearch-project/opensearch';
import { canonical, readEach, tryLogins, type EngineInventory, type Entry, type Login } from './inventory.js';
import { administration, applicationObjects, SECURITY } from './opensearch.objects.js';
import { ANSWER_MS, isInternalAccount, newLogin, type Account, type Server, type Servers } from './servers.js';

type Fields = Readonly<Record<string, unknown>>;
type ByName<T = Fields> = Readonly<Record<string, T>>;
type Get = <Answer = ByName>(path: string) => Promise<Answer>;

const MANAGED_SETTINGS = /^cluster\.(routing\.allocation\.(enable|exclude\._name)|metadata\.holdfast_\w+)$/;
const INDEX_IDENTITY = /^index\.(uuid|history\.uuid|creation_date|provided_name|version\..*)$/;

const connected = async <T>({ host, port, isEncrypted }: Server, { user, password }: Account, work: (client: Client) => Promise<T>): Promise<T> => {
  const node = `${isEncrypted ? 'https' : 'http'}://${host}:${port}`;
  const client = new Client({ node, auth: { username: user, password }, ssl: { rejectUnauthorized: false }, requestTimeout: ANSWER_MS, maxRetries: 0 });
  return work(client).finally(() => client.close());
};

const furnish = async (servers: Servers): Promise<Login[]> => {
  const [reader, application] = [newLogin('inv_reader'), await servers.credentials('application')];
  await connected(servers.writer, application, async ({ transport }) => {
    for (const request of applicationObjects(Math.min(servers.all.length - 1, 1))) await transport.request(request);
  });
  await connected(servers.writer, await servers.credentials('administrator'), async ({ transport }) => {
    for (const request of administration(reader, application.user)) await transport.request(request);
  });
  return [reader];
};

const under = (prefix: string, fields: Fields = {}, omitted?: RegExp): Entry[] =>
  Object.entries(fields)
    .filter(([name]) => !omitted?.test(name))
    .map(([name, value]) => [`${prefix}/${name}`, typeof value === 'string' ? value : canonical(value)]);

const readSecurity = async (get: Get, currentUsers: readonly string[]): Promise<Entry[]> => {
  const entries: Entry[] = [];
  const users = await get<ByName<{ opendistro_security_roles?: string[]; backend_roles: string[]; attributes: Fields; description?: string }>>(
    `${SECURITY}/internalusers`,
  );
  for (const [user, { opendistro_security_roles: roles = [], backend_roles: backendRoles, attributes, description = '' }] of Object.entries(users)) {
    // After a rotation, the account `app` is the user `app_alt`.
    const name = currentUsers.includes(user) ? user.replace(/_alt$/, '') : user;
    if (isInternalAccount(name) || currentUsers.includes(`${user}_alt`)) continue;
    entries.push(...under(`account/${name}`, { roles: roles.toSorted(), 'backend-roles': backendRoles.toSorted(), attributes, description }));
  }
  for (const kind of ['roles', 'rolesmapping', 'actiongroups', 'tenants']) {
    const own = Object.entries(await get(`${SECURITY}/${kind}`)).filter(([, item]) => item['reserved'] !== true && item['static'] !== true);
    entries.push(...under(`right/${kind}`, Object.fromEntries(own)));
  }
  return entries;
};

interface Metadata {
  readonly indices: ByName<{ state: string; system: boolean }>;
  readonly templates: Fields;
  readonly stored_scripts?: Fields;
  readonly index_template?: { index_template: Fields };
  readonly component_template?: { component_template: Fields };
  readonly data_stream?: { data_stream: ByName };
  readonly ingest?: Pipelines;
  readonly search_pipeline?: Pipelines;
}

interface Pipelines {
  readonly pipeline: readonly { id: string; config: Fields }[];
}

const byId = (pipelines?: Pipelines): Fields => Object.fromEntries(pipelines?.pipeline.map(({ id, config }) => [id, config]) ?? []);

const readMetadata = async (get: Get): Promise<Entry[]> => {
  const { metadata } = await get<{ metadata: Metadata }>('/_cluster/state/metadata');
  const entries = [
    ...under('definition/template', metadata.templates),
    ...under('definition/index-template', metadata.index_template?.index_template),
    ...under('definition/component-template', metadata.component_template?.component_template),
    ...under('definition/script', metadata.stored_scripts),
    ...under('definition/ingest-pipeline', byId(metadata.ingest)),
    ...under('definition/search-pipeline', byId(metadata.search_pipeline)),
    ...Object.entries(metadata.data_stream?.data_stream ?? {}).flatMap(([name, stream]) => under(`definition/data-stream/${name}`, stream, /^(name|indices)$/)),
  ];
  for (const [name, { state, system }] of Object.entries(metadata.indices)) {
    if (system || name === '.opendistro_security') continue;
    const { settings, mappings, aliases } = (await get<ByName<ByName>>(`/${encodeURIComponent(name)}?flat_settings=true`))[name] ?? {};
    entries.push(
      ...under(`index/${name}`, { state, mappings }),
      ...under(`index/${name}/alias`, aliases),
      ...under(`index/${name}/setting`, settings, INDEX_IDENTITY),
    );
  }
  return entries;
};

const isRefusal = (error: unknown): boolean => error instanceof errors.ResponseError && error.statusCode === 401;

const logIn = async ({ transport }: Client): Promise<unknown> => transport.request({ method: 'GET', path: '/_plugins/_security/authinfo' });

const read = (servers: Servers, logins: readonly Login[]): Promise<Entry[]> =>
  connected(servers.writer, servers.superuser, async ({ transport }) => {
    const get: Get = async <Answer>(path: string) => (await transport.request({ method: 'GET', path })).body as Answer;
    const { persistent, transient } = await get('/_cluster/settings?flat_settings=true');
    const current = [(await servers.credentials('application')).user, (await servers.credentials('administrator')).user];
    return [
      ...under('setting/server', persistent, MANAGED_SETTINGS),
      ...under('setting/transient', transient, MANAGED_SETTINGS),
      ...(await readSecurity(get, current)),
      ...(await readMetadata(get)),
      ...(await readEach(servers.all, (server) => tryLogins(logins, (login) => connected(server, login, logIn), isRefusal))),
    ];
  });

export const OPENSEARCH: EngineInventory = { furnish, read };

import { externalDatabaseUrl } from '@holdfast/infra/configuration';
import { hostAndPort, MEMBER, MEMBER_PORTS, memberNamed, storeUrlOf, type MemberConfiguration } from '@holdfast/infra/member';
import { providersOfMembers } from './providers.js';
import { runsTemporal, SERVER_NAME, TEMPORAL_ADDRESS } from './temporal-settings.js';

/** They describe a single host, such as the one from which an installation was converted. */
const OF_ONE_HOST = /^HOLDFAST_(?:API_URL|TOKEN_FILE|MACHINES|PARTS|SERVICE)$/;
const TEMPORAL_LOGIN = /^TEMPORAL_(?:TLS|API_KEY$|GRPC_META_)/;

/** The variables of Holdfast's processes on a member. They hold passwords: never to be logged. Throws ConfigurationError. */
export const memberEnvironment = (configuration: MemberConfiguration): Record<string, string> => {
  const isIgnored = (name: string): boolean => OF_ONE_HOST.test(name) || (runsTemporal(configuration) && TEMPORAL_LOGIN.test(name));
  const given = Object.fromEntries(Object.entries(configuration.environment).filter(([name, value]) => value !== '' && !isIgnored(name)));
  const { address, host = address } = memberNamed(configuration, configuration.name);
  return {
    PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
    HOME: MEMBER.state,
    // No other member takes over meanwhile.
    HOLDFAST_SHUTDOWN_GRACE_SECONDS: '5',
    ...(runsTemporal(configuration) && {
      TEMPORAL_ADDRESS,
      TEMPORAL_TLS_SERVER_NAME: SERVER_NAME,
      TEMPORAL_TLS_SERVER_CA_CERT_PATH: MEMBER.authority,
      TEMPORAL_TLS_CLIENT_CERT_PATH: MEMBER.certificate,
      TEMPORAL_TLS_CLIENT_KEY_PATH: MEMBER.key,
      // As with the embedded Temporal, its database is on the same server as the key.
      HOLDFAST_ENCRYPT_PAYLOADS: 'no',
      HOLDFAST_TEMPORAL_UI_URL: `https://${hostAndPort(host, MEMBER_PORTS.temporalUi)}`,
    }),
    ...given,
    HOLDFAST_PROVIDERS: providersOfMembers(given['HOLDFAST_PROVIDERS']),
    HOLDFAST_MEMBER: MEMBER.configuration,
    HOLDFAST_HOME: MEMBER.home,
    HOLDFAST_TOOLS: MEMBER.tools,
    HOLDFAST_DATABASE_URL: externalDatabaseUrl(given) ?? storeUrlOf(configuration),
    HOLDFAST_API_HOST: '127.0.0.1',
    HOLDFAST_API_PORT: String(MEMBER_PORTS.api),
    HOLDFAST_TRUSTED_PROXIES: '127.0.0.1',
  };
};

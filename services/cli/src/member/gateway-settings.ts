// HAProxy on each member: it takes clients' TLS connections, and passes them to the relay of the member whose API answers.
import { createHmac } from 'node:crypto';
import { hostAndPort, MEMBER, MEMBER_PORTS, memberNamed, type MemberConfiguration } from '@holdfast/infra/member';
import { runsTemporal } from './temporal-settings.js';

export const GATEWAY_FILE = `${MEMBER.settings}/gateway.cfg`;
/** The member's certificate and key, which HAProxy reads from one file. */
export const GATEWAY_IDENTITY = `${MEMBER.settings}/gateway.pem`;
/** A connection to it starts Temporal's UI. */
export const UI_SOCKET = '/run/holdfastcp-ui.sock';

export const uiLoginOf = ({ storePassword }: MemberConfiguration): { user: string; password: string } => ({
  user: 'holdfast',
  password: createHmac('sha256', storePassword).update('temporal-ui').digest('hex').slice(0, 32),
});

const MOVING = JSON.stringify({
  type: 'urn:holdfast:problem:control-plane-moving',
  title: 'No member is active',
  status: 503,
  code: 'control-plane-moving',
  detail: 'Holdfast is moving to another server, or two of its three servers are down. The request was not carried out. Repeat it in a minute.',
});
const MUTUAL_TLS = `ssl crt ${GATEWAY_IDENTITY} ca-file ${MEMBER.authority} verify required`;
const UI_HEADER = 'X-Holdfast-Temporal-Ui';

export const gatewaySettings = (configuration: MemberConfiguration, server: { hasIpv6: boolean; hasApiCertificate: boolean }): string => {
  const { user, password } = uiLoginOf(configuration);
  const everywhere = (port: number): string =>
    `bind ${server.hasIpv6 ? `:::${port} v4v6` : `:${port}`} ssl crt ${server.hasApiCertificate ? MEMBER.apiCertificate : GATEWAY_IDENTITY}`;
  const ui = `
userlist operators
  user ${user} insecure-password ${password}

frontend temporal-ui
  ${everywhere(MEMBER_PORTS.temporalUi)}
  http-request auth realm Holdfast unless { http_auth(operators) }
  http-request del-header Authorization
  http-request set-header ${UI_HEADER} yes
  default_backend active
`;
  return `global
  maxconn 2000
  nbthread 1
  ssl-default-bind-options ssl-min-ver TLSv1.2

defaults
  mode http
  timeout connect 2s
  timeout http-request 30s
  # Event streams send a comment more often than this.
  timeout client 5m
  timeout server 5m
  timeout tunnel 12h
  retries 0
  # HAProxy answers 503 only if it has not sent the request on.
  http-error status 503 content-type application/problem+json string '${MOVING}' hdr Retry-After 1

frontend api
  ${everywhere(MEMBER_PORTS.gateway)}
  bind 127.0.0.1:${MEMBER_PORTS.gateway} ssl crt ${GATEWAY_IDENTITY}
  # Clients cannot choose these.
  http-request set-header X-Forwarded-For %[src,regsub(^::ffff:,)]
  http-request set-header X-Forwarded-Proto https
  http-request del-header X-Forwarded-Host
  http-request del-header ${UI_HEADER}
  default_backend active
${runsTemporal(configuration) ? ui : ''}
backend active
  option httpchk GET /healthz
  timeout check 5s
  default-server ${MUTUAL_TLS} check inter 1s downinter 500ms fall 3 rise 1 on-marked-down shutdown-sessions
${configuration.members.map(({ name, address }) => `  server ${name} ${hostAndPort(address, MEMBER_PORTS.relay)}`).join('\n')}

frontend relay
  bind ${hostAndPort(memberNamed(configuration, configuration.name).address, MEMBER_PORTS.relay)} ${MUTUAL_TLS}
  use_backend own-ui if { req.hdr(${UI_HEADER}) -m found }
  default_backend own-api

backend own-api
  server api 127.0.0.1:${MEMBER_PORTS.api}

backend own-ui
  timeout connect 30s
  server ui unix@${UI_SOCKET} ${MUTUAL_TLS}
`;
};

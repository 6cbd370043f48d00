/** The name of the software and of its service. */
export const SERVICE = 'opensearch';
export const TOOL_TIMEOUT_MS = 60_000;
/** Holds the users and roles. Every node has a copy. */
export const SECURITY_INDEX = '.opendistro_security';

/** Below the machine's data directory, or a sandbox's. The server may read certificates only inside its configuration folder. */
export const LAYOUT = {
  data: 'data',
  logs: 'opensearch-logs',
  temporary: 'opensearch-tmp',
  snapshots: 'snapshots',
  config: 'config',
  settings: 'config/opensearch.yml',
  logging: 'config/log4j2.properties',
  seeds: 'config/unicast_hosts.txt',
  javaArguments: 'config/java.args',
  heapArguments: 'config/heap.args',
  security: 'config/opensearch-security',
  tls: 'config/tls',
  identity: 'config/tls/server.pem',
  authority: 'config/tls/authority.pem',
  adminIdentity: 'config/tls/admin.pem',
  /** Exists between the two restarts that replace `adminIdentity`. */
  nextAdminIdentity: 'config/tls/next-admin.pem',
  adminAuthority: 'config/tls/admin-authority.pem',
} as const;

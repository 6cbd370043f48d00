const ENDPOINT_VARIABLES = { hetzner: 'HOLDFAST_HETZNER_ENDPOINT', digitalocean: 'HOLDFAST_DIGITALOCEAN_ENDPOINT', aws: 'HOLDFAST_AWS_ENDPOINT' };

/** The providers whose nodes have machines of their own. */
export const ISOLATED_PROVIDERS: readonly string[] = ['docker', 'ssh', ...Object.keys(ENDPOINT_VARIABLES)];

export interface CloudSettings {
  /** By provider: the origin that replaces the vendor's own. */
  readonly endpoints: Readonly<Record<string, string>>;
  /** Of the machines of new clusters. */
  readonly debianRelease: number;
}

/** Credentials are sent there, so plain HTTP must stay on this computer. */
export const originOf = (text: string): string | undefined => {
  if (!/^https?:\/\/[^/@?#]+\/?$/.test(text) || !URL.canParse(text)) return undefined;
  const { protocol, hostname, origin } = new URL(text);
  return protocol === 'https:' || /^(?:127(?:\.\d+){3}|localhost|\[::1\])$/.test(hostname) ? origin : undefined;
};

export const readCloudSettings = (env: NodeJS.ProcessEnv, Failure: new (message: string) => Error): CloudSettings => {
  const release = env['HOLDFAST_CLOUD_DEBIAN'] || '13';
  if (release !== '12' && release !== '13') throw new Failure(`HOLDFAST_CLOUD_DEBIAN is ${JSON.stringify(release)}; use 12 or 13.`);
  const endpoints: Record<string, string> = {};
  for (const [provider, name] of Object.entries(ENDPOINT_VARIABLES)) {
    if (!env[name]) continue;
    const origin = originOf(env[name]);
    if (origin === undefined)
      throw new Failure(`${name} must be an address without a path, such as https://cloud.example.org. Plain HTTP is allowed only on localhost.`);
    endpoints[provider] = origin;
  }
  return { endpoints, debianRelease: Number(release) };
};

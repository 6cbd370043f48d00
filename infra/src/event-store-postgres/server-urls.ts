/** Scheme and login, hosts, and the rest. The login ends at the last `@` before the path. */
const PARTS = /^(postgres(?:ql)?:\/\/(?:[^/?]*@)?)([^/?]*)(.*)$/s;

/** Splits a URL with several hosts, as libpq writes them (`postgresql://user@one:5432,two:5432/name`), into one URL for each. */
export const serverUrls = (url: string): string[] => {
  const [, login = '', hosts = '', rest = ''] = PARTS.exec(url) ?? [];
  return hosts.includes(',') ? hosts.split(',').map((host) => `${login}${host}${rest}`) : [url];
};

/** Returns a URL for PostgreSQL's own programs, which leads to the primary, and the password that it no longer has. */
export const forLibpq = (url: string): { readonly url: string; readonly password: string } => {
  const servers = serverUrls(url).map((each) => new URL(each));
  const [first = new URL(url)] = servers;
  const password = first.searchParams.get('password') ?? decodeURIComponent(first.password);
  first.password = '';
  first.searchParams.delete('password');
  if (servers.length > 1) first.searchParams.set('target_session_attrs', 'read-write');
  const hosts = servers.map(({ host }) => host).join(',');
  return { url: first.href.replace(PARTS, (_, login: string, __: string, rest: string) => `${login}${hosts}${rest}`), password };
};

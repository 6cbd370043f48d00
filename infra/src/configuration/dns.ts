import { isAbsolute } from 'node:path';
import { splitList } from '@holdfast/domain/grammar';

/** The operator's program that changes DNS, and the domains under which clusters may have names. */
export interface DnsSettings {
  readonly hook: string;
  /** In lower case, without a dot at either end. */
  readonly suffixes: readonly string[];
}

const DOMAIN = /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]*[a-z0-9])?)*$/;

/** Returns undefined without a hook. The suffixes are required, since any user who deploys could otherwise overwrite any name of the zone. */
export const readDnsSettings = (env: NodeJS.ProcessEnv, Failure: new (message: string) => Error): DnsSettings | undefined => {
  const { HOLDFAST_DNS_HOOK: hook, HOLDFAST_DNS_SUFFIXES: listed = '' } = env;
  if (!hook) return undefined;
  if (!isAbsolute(hook)) throw new Failure(`HOLDFAST_DNS_HOOK is ${JSON.stringify(hook)}; use the absolute path of a program, without arguments.`);
  const suffixes = splitList(listed).map((suffix) => suffix.toLowerCase().replaceAll(/^\.|\.$/g, ''));
  if (suffixes.length > 0 && suffixes.every((suffix) => DOMAIN.test(suffix))) return { hook, suffixes };
  throw new Failure(`HOLDFAST_DNS_SUFFIXES is ${JSON.stringify(listed)}; list the domains under which clusters may have names, such as db.example.org.`);
};

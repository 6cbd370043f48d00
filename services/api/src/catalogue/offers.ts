import { findEngine, specOf } from '@holdfast/engines/specs';
import { messageOf, portsOfCluster, scopeOfLoading, type DeployClusterInput, type MachineSupply, type Offer, type SupplyScope } from '@holdfast/domain';
import { unavailable } from '../problems/problem.js';

/** Asks one provider for the versions of a software that its machines can get, newest first. */
export type VersionSource = (software: string) => Promise<readonly string[]>;

/** Returns the remaining machines of a provider with a fixed pool. */
export type SupplySource = (ports: readonly number[], scope?: SupplyScope) => Promise<MachineSupply>;

/** A version that is installed or removed is noticed after at most this time. */
const MEMORY_MS = 5_000;

const WITHOUT_VERSIONS: Readonly<Record<string, string>> = {
  local: 'Its programs are not installed on this host: see docs/reference/compatibility.md.',
  docker: 'The node image’s package sources do not have it.',
  ssh: 'No free host has it in its package sources. Add and check a host: see docs/how-to/add-servers.md.',
};

interface Remembered {
  readonly until: number;
  readonly versions: Promise<readonly string[]>;
}

/** Versions and machines that each provider offers now. Versions are cached for a few seconds, so that accepting a command does not wait for them. */
export class Offers {
  private readonly known = new Map<string, Remembered>();
  /** Why the last request for versions failed, by the same keys. */
  private readonly failures = new Map<string, string>();

  /**
   * @param sources by the provider's id
   * @param supplies by the provider's id; only providers with a limited number of machines
   */
  constructor(
    private readonly sources: Readonly<Record<string, VersionSource>>,
    private readonly supplies: Readonly<Record<string, SupplySource>> = {},
    private readonly now: () => number = () => performance.now(),
    private readonly allowed?: readonly string[],
  ) {}

  /** Returns the reason if HOLDFAST_PROVIDERS leaves the provider out. */
  whyNotAllowed(provider: string): string | undefined {
    if (this.allowed === undefined || this.allowed.includes(provider)) return undefined;
    return `This installation does not allow it (HOLDFAST_PROVIDERS). Allowed providers: ${this.allowed.join(', ') || 'none'}.`;
  }

  /**
   * The offer for a deployment. For an unknown or unsupported engine or provider it holds the catalogue's versions, so that the rules report
   * that fault and not a missing version.
   */
  async offerFor({ provider, engine, mode, version }: Pick<DeployClusterInput, 'provider' | 'engine' | 'mode' | 'version'>, scope?: SupplyScope): Promise<Offer> {
    const known = findEngine(engine);
    if (known === undefined) return { engineVersions: [] };
    const notAllowed = this.whyNotAllowed(provider);
    if (notAllowed !== undefined) return { engineVersions: known.versions, notAllowed };
    if (known.notDeployable !== undefined || this.sources[provider] === undefined) {
      return { engineVersions: known.versions };
    }
    const ofEmpty = known.versions.includes(version) && scopeOfLoading(specOf(engine), version, { isEmpty: true });
    const [engineVersions, machines] = await Promise.all([
      this.versions(provider, engine),
      this.machinesFor(provider, portsOfCluster(specOf(engine), mode), { ...ofEmpty, ...scope }),
    ]);
    return { engineVersions, ...machines };
  }

  /** Machines that the provider still has; empty for a provider without a limit. Not cached, because users add hosts just before they deploy. */
  async machinesFor(provider: string, ports: readonly number[], scope?: SupplyScope): Promise<Pick<Offer, 'machines'>> {
    const ask = this.supplies[provider];
    if (ask === undefined) return {};
    try {
      return { machines: await ask(ports, scope) };
    } catch (error) {
      throw unavailable('provider-unavailable', `Provider ${provider} could not list its machines: ${messageOf(error)}`);
    }
  }

  /** Versions of an engine by usable provider. A provider that does not answer has none; a deployment on it reports why. */
  async versionsByProvider(engine: string): Promise<Record<string, readonly string[]>> {
    const names = Object.keys(this.sources).filter((name) => this.whyNotAllowed(name) === undefined);
    return Object.fromEntries(await Promise.all(names.map(async (name) => [name, await this.versions(name, engine).catch(() => [])] as const)));
  }

  /** Why a provider has no version of an engine, and what to do. */
  whyNone(provider: string, engine: string): string {
    const failure = this.whyNotAllowed(provider) ?? this.failures.get(`${provider}/${engine}`);
    return failure ?? [WITHOUT_VERSIONS[provider] ?? 'Its machines cannot install it.', findEngine(engine)?.howToInstall].join(' ').trim();
  }

  private async versions(provider: string, software: string): Promise<readonly string[]> {
    const key = `${provider}/${software}`;
    const known = this.known.get(key);
    if (known !== undefined && known.until > this.now()) return known.versions;
    const versions = this.ask(provider, software);
    this.known.set(key, { until: this.now() + MEMORY_MS, versions });
    // Errors and empty results are not cached: a host may be added next.
    versions.then(({ length }) => length === 0 && this.known.delete(key), () => this.known.delete(key));
    return versions;
  }

  private async ask(provider: string, software: string): Promise<readonly string[]> {
    try {
      const versions = (await this.sources[provider]?.(software)) ?? [];
      this.failures.delete(`${provider}/${software}`);
      return versions;
    } catch (error) {
      const cause = messageOf(error);
      this.failures.set(`${provider}/${software}`, cause);
      throw unavailable('provider-unavailable', `Provider ${provider} could not list its versions: ${cause}`);
    }
  }
}

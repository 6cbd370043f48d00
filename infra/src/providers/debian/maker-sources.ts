import type { AptSource, MakerOffer, MakerSourcePolicy, PackageRecipe } from '@holdfast/domain';

export interface Platform {
  readonly system: string;
  readonly release: string;
  readonly architecture: string;
}

export const platformIn = (output: string): Platform => {
  const [, system = '', release = '', architecture = ''] = /^platform=([a-z]+)\/([a-z]*)\/([a-z0-9]+)$/m.exec(output) ?? [];
  return { system, release, architecture };
};

/** Returns what the maker has for this platform; nothing if makers' sources are forbidden. */
export const makerOffers = (recipe: PackageRecipe, platform: Platform, policy: MakerSourcePolicy | undefined): readonly MakerOffer[] =>
  (policy?.isAllowed === true ? (recipe.fromMaker ?? []) : []).filter(
    ({ releases, architectures }) => releases.includes(platform.release) && architectures.some((one) => one === platform.architecture),
  );

export const mirrored = (url: string, policy: MakerSourcePolicy | undefined): string =>
  policy?.mirror === undefined ? url : `${policy.mirror}/${url.replace(/^https?:\/\//, '')}`;

/** Fills in the platform and the mirror. */
export const sourceFor = (source: AptSource, { system, release }: Platform, policy: MakerSourcePolicy | undefined): AptSource => {
  const { mirror, mirrorKey } = policy ?? {};
  const filled = (text: string): string => text.replace('{system}', system).replace('{release}', release);
  const key = mirrorKey === undefined ? { keyUrl: mirrored(source.keyUrl, policy) } : { keyUrl: `${mirror}/key.asc`, fingerprint: mirrorKey };
  return { ...source, ...key, url: mirrored(filled(source.url), policy), suite: filled(source.suite) };
};

/** An exit code of scripts/add-source.sh. */
export const KEY_REFUSED = 65;

/** A maker's key is not the pinned one, or is no longer valid. Trying again does not help. */
export class PackageKeyRefused extends Error {
  override readonly name = 'PackageKeyRefused';
  constructor(machineId: string, { url, keyUrl, fingerprint }: AptSource, reason: string) {
    super(
      `Machine ${machineId} cannot use the package source ${url}: ${keyUrl} must be the valid key ${fingerprint}. ${reason} Nothing was installed from it. ` +
        "Check the host's clock and any mirror or proxy. If the vendor has a new key, update Holdfast, or add the source to the host yourself.",
    );
  }
}

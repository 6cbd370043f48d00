import { choicesNeedingPreview, CLUSTER_MODES, FEATURE_TITLES, previewsOf, providerOf, unmaintainedOf, type CatalogueEngine } from '@holdfast/domain';
import { z } from 'zod';

export const versionSupport = z
  .object({
    untested: z.array(z.string()).meta({ description: 'The capabilities that are previews, in words.' }),
    needsPreview: z.array(z.enum([...CLUSTER_MODES, 'sync'])).meta({ description: 'A deployment with one of these modes, or with `sync`, needs `preview`.' }),
    testedOn: z.array(z.string()).meta({ description: 'The providers on which tests have passed.' }),
    standIn: z.string().optional().meta({ description: 'What the tests ran on, if none ran on the real server.' }),
    unmaintained: z
      .object({ reason: z.string(), instead: z.string().meta({ description: 'What to use instead.' }) })
      .optional()
      .meta({ description: 'Present if its vendor no longer maintains this version.' }),
  })
  .meta({ id: 'VersionSupport' });

type VersionSupport = z.infer<typeof versionSupport>;

const viewVersion = (engine: CatalogueEngine, version: string): VersionSupport => {
  const unmaintained = unmaintainedOf(engine, version);
  const tested = engine.tested?.filter((evidence) => evidence.version === version) ?? [];
  const standIn = tested.every((evidence) => evidence.standIn !== undefined) ? tested[0]?.standIn : undefined;
  return {
    untested: previewsOf(engine, version).map((feature) => FEATURE_TITLES[feature]),
    needsPreview: choicesNeedingPreview(engine, version),
    testedOn: [...new Set(tested.map(providerOf))],
    ...(standIn !== undefined && { standIn }),
    ...(unmaintained && { unmaintained: { reason: unmaintained.reason, instead: unmaintained.instead } }),
  };
};

export const viewSupport = (engine: CatalogueEngine): Record<string, VersionSupport> =>
  Object.fromEntries(engine.versions.map((version) => [version, viewVersion(engine, version)]));
